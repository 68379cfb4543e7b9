//! Stands between the supervisor and the reactor for attempts that have a directory, an image or a user of the machine's directory: it
//! answers the request for them, and holds an end back until the artifacts are stored. It also stores
//! the dumps that frozen attempts wait with.
//!
//! The supervisor repeats requests and ends on each new connection, so what was begun for an earlier
//! one is dropped.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

use container::Handover;
use container::engine::Engine;
use files::Error;
use model::{Artifacts, Attempt, NodeId, PinnedImage};
use node_cluster::files::{Files, on_thread};
use proto::job::outcome::Ending;
use proto::job::{AttemptEnd, Outcome, StopCause};
use proto::supervisor::{Ended, Stage, Staged, User};
use tokio::sync::{Mutex, Semaphore, watch};
use tokio::task::JoinSet;

use super::directory::{Collected, Directories, SPARE_WAIT, checkpoint_dir};
use super::images::{Images, Wanted};
use super::run_image::{self, Undecided};
use super::task_users::TaskUsers;
use super::unstored::Waiting;

/// How many directories are filled at once.
const STARTS_MAX: usize = 8;
/// How many are searched or removed at once. Small artifacts are delivered together, so most of these only wait.
const ENDS_MAX: usize = 32;
/// The pause before files are fetched again, while control nodes are unreachable.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The pauses before a directory is removed again, which may need an engine that was down. The next daemon tries too.
const REMOVAL_PAUSES_S: [u64; 6] = [10, 60, 300, 1_800, 4 * 3_600, 24 * 3_600];
/// How often an attempt that CRIU dumps is looked at.
const DUMP_INTERVAL: Duration = Duration::from_millis(100);

/// What has been done for an attempt.
pub(super) enum Done {
    /// The answer for the supervisor.
    Staged(Staged),
    /// An attempt that now has to be told the image of its run.
    Resolved(Box<Undecided>),
    /// The end for the reactor.
    Collected(Ended),
}

impl From<Result<Box<Undecided>, Box<Staged>>> for Done {
    fn from(result: Result<Box<Undecided>, Box<Staged>>) -> Done {
        result.map_or_else(|failed| Done::Staged(*failed), Done::Resolved)
    }
}

/// The attempts that have a directory, and the work on them.
pub struct Staging {
    pub(super) images: Arc<Images>,
    pub(super) waiting: Waiting,
    pub(super) users: TaskUsers,
    /// The node's CRIU; empty if it has none.
    criu: String,
    directories: Arc<Directories>,
    /// Each with the lock for its directory.
    attempts: BTreeMap<Attempt, Arc<Mutex<()>>>,
    /// Those whose directory or image is still wanted. The work on it has a weak reference.
    wanted: BTreeMap<Attempt, Arc<()>>,
    /// Those of a former supervisor. They stay until their ends are committed.
    former: Vec<Attempt>,
    collecting: BTreeSet<Attempt>,
    /// Those that wait to be told the image of their run.
    undecided: BTreeMap<Attempt, Box<Undecided>>,
    /// For each attempt that CRIU dumps, the task that stores its dumps. It ends when this is dropped.
    dumped: BTreeMap<Attempt, JoinSet<()>>,
    work: JoinSet<Done>,
    /// Ends have slots of their own, so that they never wait behind large uploads.
    starts: Arc<Semaphore>,
    ends: Arc<Semaphore>,
    /// Whether the supervisor reports that the data disk does not respond.
    pub(super) disk_hangs: watch::Sender<bool>,
}

/// The turn of one attempt for work on its directory.
#[derive(Clone)]
struct Turn {
    attempt: Attempt,
    directories: Arc<Directories>,
    lock: Arc<Mutex<()>>,
    slots: Arc<Semaphore>,
    waiting: Waiting,
}

impl Turn {
    /// The lock is held until the work ends, even if nothing waits for it any more.
    async fn run<T: Send + 'static>(
        self,
        work: impl FnOnce(&Directories, Attempt) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let held = (self.lock.lock_owned().await, self.slots.acquire_owned().await);
        on_thread(move || {
            let _held = held;
            work(&self.directories, self.attempt)
        })
        .await
    }

    /// Makes the directory. Files that may be on a control node that is unreachable are waited for.
    async fn make(
        self,
        stage: Stage,
        user: Option<User>,
        wanted: Weak<()>,
    ) -> Result<std::path::PathBuf, Error> {
        let stage = Arc::new(stage);
        let mut is_logged = false;
        loop {
            let stage = stage.clone();
            let user = user.clone();
            let wanted = wanted.clone();
            // This is checked in the turn, or a directory could be made after its removal.
            let made = self.clone().run(move |directories, attempt| match wanted.upgrade() {
                // Half a directory could make the disk look full to the probe that follows a failure.
                Some(_) => directories
                    .make(attempt, &stage, user)
                    .inspect_err(|_| directories.remove(attempt)),
                None => Err(Error::Failed("the attempt has ended".to_owned())),
            });

            match made.await {
                Err(Error::Unavailable(error)) if !is_logged => {
                    is_logged = true;
                    tracing::warn!(error, attempt = %self.attempt, "a task waits for its files");
                }
                Err(Error::Unavailable(_)) => {}
                made => return made,
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Removes the directory with this function, and later again if that fails.
    async fn remove(self, remove: fn(&Directories, Attempt)) {
        let run = |remove: fn(&Directories, Attempt)| {
            self.clone().run(move |directories, attempt| {
                remove(directories, attempt);
                Ok(())
            })
        };
        let is_left_behind = || self.directories.is_left_behind(self.attempt);

        let _ = run(remove).await;
        for pause_s in REMOVAL_PAUSES_S {
            if !is_left_behind() {
                return;
            }
            tokio::time::sleep(Duration::from_secs(pause_s)).await;
            if is_left_behind() {
                let _ = run(Directories::remove).await;
            }
        }
    }

    /// Adds the artifacts to an outcome. If they cannot be trusted, the attempt counts as lost.
    async fn collect(self, outcome: &mut Outcome) {
        let ran = matches!(outcome.ending, Some(Ending::Exited(_) | Ending::Signaled(_)));
        if !ran
            || matches!(outcome.stopped(), StopCause::Down | StopCause::Lease | StopCause::Drain)
        {
            return;
        }
        if outcome.stopped() == StopCause::Checkpoint {
            return self.collect_checkpoint(outcome).await;
        }
        if self.has_saved_at_timeout(outcome).await {
            self.clone().collect_checkpoint(outcome).await;
        }

        let collect = || self.clone().run(Directories::collect);
        let (artifacts, fault) = match self.waiting.until_stored(self.attempt, collect).await {
            Ok(Collected { artifacts: None, .. }) => return,
            Ok(Collected { artifacts, missing, unwritten, excess, left_out }) => {
                let kept = if left_out.is_empty() { "" } else { " that can be kept" };
                outcome.results.get_or_insert_default().left_out = left_out;
                let fault = missing
                    .map(|path| format!("{} `{path}`{kept}", model::Results::MISSING_ARTIFACT));
                let stale = unwritten.map(|path| {
                    format!(
                        "{} new `{path}`, only the uploaded one; make that artifact optional if it may stay as it is",
                        model::Results::MISSING_ARTIFACT
                    )
                });
                (artifacts, fault.or(stale).or(excess))
            }
            Err(Error::Missing) => {
                outcome.ending = Some(Ending::Gone(Default::default()));
                return;
            }
            Err(error) => (None, Some(format!("its artifacts cannot be kept: {error}"))),
        };

        let results = outcome.results.get_or_insert_default();
        results.artifacts = artifacts.map(|artifacts| Box::new(artifacts.into()));
        if results.fault.is_empty()
            && let Some(fault) = fault
        {
            results.fault = fault;
        }
    }

    /// Whether the attempt has timed out, and has written a checkpoint by itself before it ended.
    async fn has_saved_at_timeout(&self, outcome: &Outcome) -> bool {
        let says_so = matches!(outcome.stopped(), StopCause::Timeout | StopCause::Deadline)
            && model::Outcome::try_from(outcome.clone())
                .is_ok_and(|end| end.has_saved_at_timeout());
        if !says_so {
            return false;
        }
        let saves = self.clone().run(|directories, attempt| Ok(directories.saves_itself(attempt)));
        saves.await.unwrap_or(false)
    }

    /// Adds the checkpoint to an outcome, or the reason why there is none.
    async fn collect_checkpoint(self, outcome: &mut Outcome) {
        let results = outcome.results.get_or_insert_default();
        match self.store_checkpoint().await {
            Ok(stored) => results.checkpoint = Some(Box::new(stored.into())),
            Err(error) => results.fault = format!("its checkpoint cannot be kept: {error}"),
        }
    }

    /// Control nodes that are unreachable are waited for.
    async fn store_checkpoint(&self) -> Result<Artifacts, Error> {
        let collect = || self.clone().run(Directories::collect_checkpoint);
        self.waiting.until_stored(self.attempt, collect).await
    }

    /// Stores each dump that the shim asks for, and tells it whether it may end its task.
    async fn store_dumps(self) {
        let handover = Handover::of(&self.directories.own_checkpoint_dir(self.attempt));
        loop {
            tokio::time::sleep(DUMP_INTERVAL).await;
            if handover.is_asked() {
                let stored = self.store_checkpoint().await;
                handover.answer(stored.map(drop).map_err(|error| error.to_string()));
            }
        }
    }
}

impl Staging {
    pub fn open(
        files: Arc<Files>,
        images: Arc<Images>,
        engine: Option<&Path>,
        criu: Option<&Path>,
        data_dir: &Path,
        node: NodeId,
    ) -> Staging {
        let directories =
            Arc::new(Directories::new(files, engine.map(Engine::new), data_dir, node));
        Staging {
            attempts: directories
                .list()
                .into_iter()
                .map(|attempt| (attempt, Arc::default()))
                .collect(),
            directories,
            images,
            waiting: Waiting::default(),
            users: TaskUsers::new(),
            criu: criu.map(|path| path.display().to_string()).unwrap_or_default(),
            dumped: BTreeMap::new(),
            wanted: BTreeMap::new(),
            former: Vec::new(),
            collecting: BTreeSet::new(),
            undecided: BTreeMap::new(),
            work: JoinSet::new(),
            starts: Arc::new(Semaphore::new(STARTS_MAX)),
            ends: Arc::new(Semaphore::new(ENDS_MAX)),
            disk_hangs: watch::Sender::new(false),
        }
    }

    fn turn(&self, attempt: Attempt, slots: &Arc<Semaphore>) -> Option<Turn> {
        let lock = self.attempts.get(&attempt)?.clone();
        Some(Turn {
            attempt,
            directories: self.directories.clone(),
            lock,
            slots: slots.clone(),
            waiting: self.waiting.clone(),
        })
    }

    fn watch_dumps(&mut self, attempt: Attempt) {
        let Some(turn) = self.turn(attempt, &self.ends) else { return };
        let mut task = JoinSet::new();
        background::Essential.spawn_in(&mut task, "dumps", turn.store_dumps());
        self.dumped.insert(attempt, task);
    }

    /// Starts anew with a supervisor that holds these attempts, and completes the ends of its
    /// predecessor.
    pub(super) async fn connected(
        &mut self,
        held: BTreeSet<Attempt>,
        recovered: &mut [AttemptEnd],
    ) {
        self.work = JoinSet::new();
        self.collecting = BTreeSet::new();
        self.undecided.clear();
        self.disk_hangs.send_replace(false);
        for AttemptEnd { attempt, outcome } in recovered {
            let turn = attempt.and_then(|attempt| self.turn(attempt.into(), &self.ends));
            if let Some((turn, outcome)) = turn.zip(outcome.as_mut()) {
                turn.collect(outcome).await;
            }
        }
        self.wanted.retain(|attempt, _| held.contains(attempt));
        self.dumped.clear();
        for attempt in &held {
            if self.attempts.contains_key(attempt) && self.directories.is_dumped(*attempt) {
                self.watch_dumps(*attempt);
            }
        }
        self.former =
            self.attempts.keys().filter(|attempt| !held.contains(attempt)).copied().collect();
    }

    /// The node is registered, so the cluster knows what became of the former attempts.
    pub(super) fn registered(&mut self) {
        for attempt in std::mem::take(&mut self.former) {
            self.forget(attempt);
        }
    }

    /// Provides what the supervisor asks for.
    pub(super) fn stage(&mut self, mut stage: Stage) {
        let Some(attempt) = stage.attempt else { return };
        let mut is_wanted = Weak::new();
        let has_files = stage.files.is_some();
        let has_checkpoint = stage.checkpoint.is_some();
        if has_files || has_checkpoint {
            self.attempts.entry(attempt.into()).or_default();
            is_wanted = Arc::downgrade(self.wanted.entry(attempt.into()).or_default());
        }
        if stage.checkpoint.as_ref().is_some_and(|checkpoint| checkpoint.criu) {
            self.watch_dumps(attempt.into());
        }

        let turn = self.turn(attempt.into(), &self.starts);
        let images = self.images.clone();
        let criu = self.criu.clone();
        let users = self.users.clone();
        let container = stage.container.take().filter(|container| !container.image.is_empty());
        let pinned = container.as_ref().and_then(|container| container.pinned.clone());
        let awaits_gang = container.as_ref().is_some_and(|container| container.awaits_gang);
        let mut wanted = container.map(|container| Wanted {
            task: (attempt.run, attempt.task),
            name: pinned.as_ref().map_or(&container.image, |pinned| &pinned.name).clone(),
            refresh: container.refresh,
            container: (*container).into(),
            login: stage
                .registry_secret
                .take()
                .and_then(|secret| String::from_utf8(secret.value).ok()),
            user: None,
            attempt: Arc::downgrade(self.wanted.entry(attempt.into()).or_default()),
        });

        background::Essential.spawn_in(&mut self.work, "staging", async move {
            let mut staged = Staged { attempt: Some(attempt), criu, ..Staged::default() };
            // An attempt that waited here would keep its room from the tasks of others.
            match users.find(&stage.run_as).await {
                Ok(user) => staged.user = user,
                Err(fault) => {
                    return Done::Staged(Staged {
                        fault,
                        is_transient: true,
                        is_postponed: true,
                        ..staged
                    });
                }
            }

            if let Some(wanted) = &mut wanted {
                wanted.user = users.resolve(&stage.run_as, staged.user.clone());
            }

            // The directory comes first: the attempt may be canceled and forgotten during a long pull.
            if let Some(turn) = turn {
                match turn.make(stage, staged.user.clone(), is_wanted).await {
                    Ok(dir) => {
                        if has_files {
                            staged.dir = dir.display().to_string();
                        }
                        if has_checkpoint {
                            staged.checkpoint_dir = checkpoint_dir(&dir).display().to_string();
                        }
                    }
                    Err(error) => {
                        staged.is_transient = !matches!(error, Error::Invalid(_) | Error::Missing);
                        staged.fault = format!("its files cannot be provided: {error}");
                    }
                }
            }

            if !staged.fault.is_empty() {
                return Done::Staged(staged);
            }
            let Some(wanted) = wanted else { return Done::Staged(staged) };
            let Some(pinned) = pinned else {
                return run_image::resolve(images, wanted, staged).await.into();
            };
            match run_image::provide(images, wanted, (*pinned).into(), staged).await {
                Ok(provided) if !awaits_gang => Done::Staged(provided.into_staged()),
                result => result.into(),
            }
        });
    }

    /// Holds an attempt back until [`Staging::use_image`].
    pub(super) fn hold(&mut self, undecided: Box<Undecided>) {
        self.undecided.insert(undecided.attempt(), undecided);
    }

    /// Lets an attempt go on with the image of its run.
    pub(super) fn use_image(&mut self, attempt: Attempt, pinned: PinnedImage) {
        let Some(undecided) = self.undecided.remove(&attempt) else { return };
        let images = self.images.clone();
        background::Essential.spawn_in(&mut self.work, "staging", async move {
            if undecided.found.is_same_as(&pinned) {
                return Done::Staged(undecided.into_staged());
            }
            undecided.replace(images, pinned).await.into()
        });
    }

    /// Returns the end, unless its attempt has a directory to be searched first.
    pub(super) fn ended(&mut self, mut ended: Ended) -> Option<Ended> {
        let turn = ended.attempt.and_then(|attempt| self.turn(attempt.into(), &self.ends));
        let Some(turn) = turn else { return Some(ended) };
        self.collecting.insert(turn.attempt);
        self.dumped.remove(&turn.attempt);
        let mut disk_hangs = self.disk_hangs.subscribe();
        background::Essential.spawn_in(&mut self.work, "artifacts", async move {
            if let Some(outcome) = &mut ended.outcome {
                // A cancel or a timeout does without its artifacts rather than wait for the disk.
                let may_skip = matches!(
                    outcome.stopped(),
                    StopCause::Cancel | StopCause::Timeout | StopCause::Deadline
                );
                tokio::select! {
                    () = turn.collect(outcome) => {}
                    _ = disk_hangs.wait_for(|hangs| *hangs), if may_skip => {}
                }
            }
            Done::Collected(ended)
        });
        None
    }

    /// How many attempts have ended, and wait for their artifacts to be stored.
    pub(super) fn collecting(&self) -> usize {
        self.collecting.len()
    }

    /// Waits until something is done. It may be cancelled.
    pub(super) async fn next(&mut self) -> Done {
        let done = match self.work.join_next().await {
            Some(done) => done.expect("the work on directories neither panics nor is aborted"),
            None => std::future::pending().await,
        };
        if let Done::Collected(Ended { attempt: Some(attempt), .. }) = &done {
            self.collecting.remove(&(*attempt).into());
        }
        done
    }

    /// Removes the directory of an attempt whose end is committed, unless the next element takes it over.
    pub(super) fn forget(&mut self, attempt: Attempt) {
        self.wanted.remove(&attempt);
        self.undecided.remove(&attempt);
        let Some(turn) = self.turn(attempt, &self.ends) else { return };
        self.attempts.remove(&attempt);
        self.dumped.remove(&attempt);
        // An attempt that is still being staged holds its lock.
        let is_offered = turn.lock.try_lock().is_ok() && self.directories.offer(attempt);
        background::Isolated.spawn("directory removal", async move {
            if is_offered {
                tokio::time::sleep(SPARE_WAIT).await;
            }
            let remove =
                if is_offered { Directories::remove_unless_taken } else { Directories::remove };
            turn.remove(remove).await;
        });
    }
}
