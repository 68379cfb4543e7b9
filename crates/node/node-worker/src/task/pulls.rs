//! Lets attempts wait for their images, and tries again after failures.
//!
//! Of the attempts that want one image with one login, only one asks the registry at a time. An attempt whose image is
//! on the node must never wait for that turn.
//!
//! A pull that keeps failing must not hold the node's room. It is reported as a fault, for which the cluster takes the
//! attempts back, and goes on without them.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use container::engine::{
    self, Failure, FailureKind, Fetch, Identity, PullError, Reference, Requester, Step, TaskUser,
};
use model::{Container, Pull, UnfitFor};
use proto::job::ImagePull;
use tokio::sync::{OwnedMutexGuard, watch};

use super::pull_pauses::{OUTAGE_WAIT, ROOM_WAIT, Registry, Tries, frees_room, patience};
use super::pull_reports::{Report, Reports};

/// How long the other elements of a task get the same final error, without asking the registry.
const FINAL_FOR: Duration = Duration::from_secs(60);
/// How long the failures of a pull that has gone on without attempts count for the next attempt.
const UNREPORTED_FOR: Duration = Duration::from_secs(3600);
/// How many tasks, turns and registries are remembered.
const REMEMBERED_MAX: usize = 1_000;
/// How soon a pause notices that its attempt has ended, or that a rate limit is over.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// A run and the position of a task in it.
type TaskKey = (u64, u32);

/// What an attempt waits for.
#[derive(Clone)]
pub(super) struct Wanted {
    pub(super) task: TaskKey,
    /// The name of the image as the task has it. That of `container` may be its digest or id.
    pub(super) name: String,
    pub(super) container: Container,
    /// Whether `missing` does not settle for a copy that the node has pulled earlier.
    pub(super) refresh: bool,
    pub(super) login: Option<String>,
    pub(super) user: Option<TaskUser>,
    /// Can be upgraded until the attempt is forgotten.
    pub(super) attempt: Weak<()>,
}

/// The pulls of a node.
#[derive(Default)]
pub(super) struct Pulls {
    /// By [`Requester::key`].
    turns: Mutex<HashMap<String, Arc<tokio::sync::Mutex<Turn>>>>,
    registries: Mutex<HashMap<String, Registry>>,
    /// The tasks with `pull: always` or a refresh that have had their pull.
    pulled: Mutex<HashSet<TaskKey>>,
    reports: Arc<Reports>,
}

/// What an attempt leaves for those that get the turn after it.
#[derive(Default)]
struct Turn {
    refused: HashMap<TaskKey, (Instant, PullError)>,
    /// It holds for all that were waiting then, or each would wait as long again.
    given_up: Option<(Instant, PullError)>,
    /// The tries of a pull that has given up without attempts. If the next try fails alike, that counts as a loss.
    unreported: Option<(Instant, Tries)>,
    /// How often the pull has stalled since its last success.
    stalls: AtomicU32,
}

/// The turn, and the report of the attempt that has it. A pull keeps both, even if nothing waits for it any more.
struct Holder {
    turn: OwnedMutexGuard<Turn>,
    report: Report,
}

/// The wait of one attempt.
struct Wait<'a> {
    pulls: &'a Pulls,
    images: &'a Arc<engine::Images>,
    wanted: &'a Wanted,
    requester: Requester,
    registry: String,
    began: Instant,
    /// Whether the attempts were given back, so that the pull goes on without this one.
    keeps_work_away: AtomicBool,
}

impl Pulls {
    /// The images that are being pulled.
    pub(super) fn progress(&self) -> watch::Receiver<Vec<ImagePull>> {
        self.reports.watch()
    }

    /// Returns once the image is there, and the attempt may use it.
    pub(super) async fn provide(
        &self,
        images: &Arc<engine::Images>,
        wanted: &Wanted,
    ) -> Result<Identity, PullError> {
        let wait = Wait {
            pulls: self,
            images,
            wanted,
            requester: Requester { secret: wanted.login.clone(), user: wanted.user.clone() },
            registry: Reference::parse(&wanted.container.image).registry,
            began: Instant::now(),
            keeps_work_away: AtomicBool::new(false),
        };
        match wait.look().await {
            Ok(Step::Use(image)) => Ok(image),
            Err(Failure { kind: FailureKind::NoSuchImage | FailureKind::Denied, message }) => {
                Err(PullError::Final(message))
            }
            _ => wait.take_turn().await,
        }
    }

    fn turn(&self, key: String) -> Arc<tokio::sync::Mutex<Turn>> {
        let mut turns = lock(&self.turns);
        if turns.len() > REMEMBERED_MAX {
            turns.retain(|_, turn| Arc::strong_count(turn) > 1);
        }
        turns.entry(key).or_default().clone()
    }
}

impl Turn {
    /// The error of an earlier attempt that holds for this one too.
    fn error_for(&self, task: TaskKey, began: Instant) -> Option<PullError> {
        let refused = self.refused.get(&task).filter(|(at, _)| at.elapsed() < FINAL_FOR);
        let given_up = self.given_up.as_ref().filter(|(at, _)| *at > began);
        refused.or(given_up).map(|(_, error)| error.clone())
    }

    fn note(&mut self, task: TaskKey, error: PullError) {
        if matches!(error, PullError::Final(_)) {
            self.refused.retain(|_, (at, _)| at.elapsed() < FINAL_FOR);
            self.refused.insert(task, (Instant::now(), error));
        } else {
            self.given_up = Some((Instant::now(), error));
        }
    }
}

impl Wait<'_> {
    async fn take_turn(&self) -> Result<Identity, PullError> {
        let image = &self.wanted.container.image;
        let mut turn = self.pulls.turn(self.requester.key(image)).lock_owned().await;
        if let Some(error) = turn.error_for(self.wanted.task, self.began) {
            return Err(error);
        }

        if !self.is_wanted() {
            return Err(ended());
        }

        let unreported = turn.unreported.take().filter(|(at, _)| at.elapsed() < UNREPORTED_FOR);
        let mut tries = unreported.map(|(_, tries)| tries).unwrap_or_default();
        let mut holder = Arc::new(Holder { turn, report: self.pulls.reports.begin(image) });
        let result = self.try_until_decided(&holder, &mut tries).await;

        if let Err(error) = &result
            && let Some(holder) = Arc::get_mut(&mut holder)
        {
            if self.is_wanted() {
                holder.turn.note(self.wanted.task, error.clone());
            } else if matches!(error, PullError::Transient(_)) {
                holder.turn.unreported = Some((Instant::now(), tries));
            }
        }
        result
    }

    async fn try_until_decided(
        &self,
        holder: &Arc<Holder>,
        tries: &mut Tries,
    ) -> Result<Identity, PullError> {
        let mut last_failure = None;
        while self.goes_on() {
            let result = match self.look().await {
                Ok(Step::Use(image)) => Ok(image),
                Ok(Step::Fetch(fetch)) => {
                    self.until_admitted(&holder.report).await?;
                    holder.report.say(match &last_failure {
                        Some(failure) => format!("it tries again, after this error: {failure}"),
                        None => "it waits for the registry".to_owned(),
                    });
                    self.fetch(fetch, holder).await
                }
                Err(failure) => Err(failure),
            };
            let failure = match result {
                Ok(image) => return Ok(image),
                Err(failure) => failure,
            };

            let pause =
                self.with_registry(|registry| tries.failed(&failure, registry, Instant::now()))?;
            holder.report.say(format!("it will try again, after this error: {failure}"));
            if !frees_room(failure.kind) {
                self.keep_away(&holder.report, None);
            }
            let until = Instant::now() + pause;
            while self.goes_on() && Instant::now() < until {
                if frees_room(failure.kind) {
                    self.free_room_in_time(&holder.report, &failure.message).await?;
                }
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
            last_failure = Some(failure);
        }
        Err(ended())
    }

    /// Once the attempt has waited long enough, has the cluster take back all that need this pull.
    async fn free_room_in_time(&self, report: &Report, why: &str) -> Result<(), PullError> {
        if self.began.elapsed() < ROOM_WAIT || self.keeps_work_away.load(Ordering::Relaxed) {
            return Ok(());
        }

        let Wanted { name, container, .. } = self.wanted;
        let has_copy = matches!(self.look_for(name, Pull::Missing).await, Ok(Step::Use(_)));
        // The cluster cannot tell this task from those that the copy would serve.
        if has_copy && container.pull != Pull::Always {
            return Err(PullError::Postponed(why.to_owned()));
        }

        tracing::warn!(
            image = name,
            error = why,
            "a pull keeps failing, so its tasks are queued again"
        );
        let name = Reference::parse(name).in_full();
        self.keep_away(report, Some(&UnfitFor::Image { name, has_copy }));
        Ok(())
    }

    fn keep_away(&self, report: &Report, work: Option<&UnfitFor>) {
        self.keeps_work_away.store(work.is_some(), Ordering::Relaxed);
        report.keep_away(work);
    }

    async fn look(&self) -> Result<Step, Failure> {
        let Container { image, pull, .. } = &self.wanted.container;
        if *pull != Pull::Never && lock(&self.pulls.pulled).contains(&self.wanted.task) {
            return self.look_for(image, Pull::Missing).await;
        }

        let step = self.look_for(image, *pull).await?;
        // A pull would replace an image that was built here.
        if let Step::Use(copy) = &step
            && self.wanted.refresh
            && *pull == Pull::Missing
            && self.has_pulled(copy).await?
        {
            return self.look_for(image, Pull::Always).await;
        }
        Ok(step)
    }

    async fn look_for(&self, image: &str, policy: Pull) -> Result<Step, Failure> {
        let images = self.images.clone();
        let image = image.to_owned();
        let requester = self.requester.clone();
        let looked = on_thread(move || images.look(&image, policy, &requester)).await;
        looked.unwrap_or_else(|| Err(no_thread()))
    }

    async fn has_pulled(&self, copy: &Identity) -> Result<bool, Failure> {
        let images = self.images.clone();
        let id = copy.id.clone();
        on_thread(move || images.has_pulled(&id)).await.unwrap_or_else(|| Err(no_thread()))
    }

    /// Waits while the registry limits the node's requests.
    async fn until_admitted(&self, report: &Report) -> Result<(), PullError> {
        let began = Instant::now();
        while self.goes_on() {
            let left = match self.with_registry(|registry| registry.admit(Instant::now())) {
                Ok(()) => return Ok(()),
                Err(left) => left,
            };
            let why = format!("the node has reached the rate limit of {}", self.registry);
            if began.elapsed() >= OUTAGE_WAIT {
                return Err(PullError::Postponed(why));
            }
            report.say(format!("it waits, because {why}"));
            self.free_room_in_time(report, &why).await?;
            tokio::time::sleep(left.min(CHECK_INTERVAL)).await;
        }
        Err(ended())
    }

    async fn fetch(&self, fetch: Fetch, holder: &Arc<Holder>) -> Result<Identity, Failure> {
        let began = Instant::now();
        let stalls = &holder.turn.stalls;
        let patience = patience(stalls.load(Ordering::Relaxed));
        let holder = holder.clone();
        let images = self.images.clone();
        let requester = self.requester.clone();
        let fetched = on_thread(move || {
            // The holder is dropped before the result is sent, so that the attempt can change the turn.
            images.fetch(&fetch, &requester, patience, &move |text| holder.report.say(text))
        });
        let fetched = fetched.await.unwrap_or_else(|| Err(no_thread()));

        let failure = fetched.as_ref().err().map(|failure| failure.kind);
        self.with_registry(|registry| registry.note(failure, began, Instant::now()));
        match failure {
            Some(FailureKind::Stall) => _ = stalls.fetch_add(1, Ordering::Relaxed),
            Some(_) => {}
            None => stalls.store(0, Ordering::Relaxed),
        }
        if fetched.is_ok() && (self.wanted.container.pull == Pull::Always || self.wanted.refresh) {
            let mut pulled = lock(&self.pulls.pulled);
            if pulled.len() >= REMEMBERED_MAX {
                pulled.clear();
            }
            pulled.insert(self.wanted.task);
        }
        fetched
    }

    fn with_registry<T>(&self, work: impl FnOnce(&mut Registry) -> T) -> T {
        let mut registries = lock(&self.pulls.registries);
        if registries.len() > REMEMBERED_MAX {
            registries.clear();
        }
        work(registries.entry(self.registry.clone()).or_default())
    }

    fn goes_on(&self) -> bool {
        self.is_wanted() || self.keeps_work_away.load(Ordering::Relaxed)
    }

    fn is_wanted(&self) -> bool {
        self.wanted.attempt.strong_count() > 0
    }
}

fn ended() -> PullError {
    PullError::Postponed("the attempt has ended".to_owned())
}

fn no_thread() -> Failure {
    let message = "no thread could be started for it".to_owned();
    Failure { kind: FailureKind::Unclear, message }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Unlike those of the runtime, such a thread does not keep the node from stopping.
pub(super) async fn on_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let (done, result) = tokio::sync::oneshot::channel();
    std::thread::Builder::new()
        .name("images".to_owned())
        .spawn(move || _ = done.send(work()))
        .ok()?;
    result.await.ok()
}
