//! Provides the images that attempts wait for, and clears away what containers have left.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant, SystemTime};

use container::StateDir;
use container::engine::{self, Engine, PullError};
use model::{Container, NodeId, Pull};
use proto::job::ImagePull;
use tokio::sync::watch;

/// A pull without progress for this long is given up.
const STALL: Duration = Duration::from_secs(60);
/// The pauses before a pull is tried again.
const PAUSES: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(4)];
/// How long the other elements of a task get the same final error, without asking the registry.
const FINAL_FOR: Duration = Duration::from_secs(60);
/// For how many tasks of an image the last pull is remembered.
const TASKS_MAX: usize = 1_000;
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);
const UPKEEP_INTERVAL: Duration = Duration::from_secs(60);

/// A run and the position of a task in it.
type TaskKey = (u64, u32);
/// When the image was last pulled for each task, and how that ended.
type Pulls = HashMap<TaskKey, (Instant, Result<(), PullError>)>;

/// The images of a node.
pub(crate) struct Images {
    /// The socket of the engine, and what is in it.
    engine: Option<(PathBuf, engine::Images)>,
    /// Each image is pulled by one attempt at a time.
    turns: Mutex<HashMap<String, Arc<tokio::sync::Mutex<Pulls>>>>,
    progress: watch::Sender<Vec<ImagePull>>,
}

/// What an attempt waits for.
pub(super) struct Wanted {
    pub(super) task: TaskKey,
    pub(super) container: Container,
    pub(super) login: Option<String>,
}

impl Images {
    /// Those in the engine at this socket. They are looked after until the result is dropped.
    pub(crate) fn open(socket: Option<PathBuf>, data_dir: &Path, node: NodeId) -> Arc<Images> {
        let state = StateDir::within(data_dir);
        let engine = socket.map(|socket| {
            (socket.clone(), engine::Images::new(Engine::new(socket), state.clone()))
        });
        let images = Arc::new(Images {
            engine,
            turns: Mutex::default(),
            progress: watch::Sender::default(),
        });
        tokio::spawn(upkeep(Arc::downgrade(&images), state, node));
        images
    }

    /// The images that are being pulled.
    pub(crate) fn progress(&self) -> watch::Receiver<Vec<ImagePull>> {
        self.progress.subscribe()
    }

    /// The socket of the engine and the id of the image, once that is there.
    pub(super) async fn provide(
        self: Arc<Self>,
        wanted: Wanted,
    ) -> Result<(String, String), PullError> {
        let asked = Instant::now();
        let turn = {
            let mut turns = self.turns.lock().unwrap_or_else(PoisonError::into_inner);
            if turns.len() > TASKS_MAX {
                turns.retain(|_, turn| Arc::strong_count(turn) > 1);
            }
            turns.entry(wanted.container.image.clone()).or_default().clone()
        };
        let mut pulls = turn.lock_owned().await;
        let provided = on_thread(move || self.find_or_pull(&wanted, &mut pulls, asked)).await;
        provided.unwrap_or_else(|| {
            Err(PullError::Transient("no thread could be started for it".to_owned()))
        })
    }

    fn find_or_pull(
        &self,
        wanted: &Wanted,
        pulls: &mut Pulls,
        asked: Instant,
    ) -> Result<(String, String), PullError> {
        let no_engine = || PullError::Transient("this node has no container engine".to_owned());
        let (socket, images) = self.engine.as_ref().ok_or_else(no_engine)?;
        let (image, policy) = (&wanted.container.image, wanted.container.pull);
        let has_pulled = match pulls.get(&wanted.task) {
            Some((at, Err(error @ PullError::Final(_)))) if at.elapsed() < FINAL_FOR => {
                return Err(error.clone());
            }
            Some((at, Err(error))) if *at > asked => return Err(error.clone()),
            last => last.is_some_and(|(_, pulled)| pulled.is_ok()),
        };
        let found = self.with_retries(image, || Ok(images.find(image, false)?))?;
        let id = match (found, policy) {
            (Some(id), _) if has_pulled || policy != Pull::Always => Some(id),
            (_, Pull::Never) => {
                return Err(PullError::Final(
                    "the node lacks it, and `pull` is `never`".to_owned(),
                ));
            }
            (before, _) => {
                let pulled = self.with_retries(image, || self.pull(&images.engine, wanted));
                if pulls.len() >= TASKS_MAX {
                    pulls.clear();
                }
                pulls.insert(wanted.task, (Instant::now(), pulled.clone()));
                pulled?;
                let after = images.find(image, false)?;
                if after == before { after } else { images.find(image, true)? }
            }
        };
        let id = id.ok_or_else(|| PullError::Transient("its pull has ended early".to_owned()))?;
        Ok((socket.to_string_lossy().into_owned(), id))
    }

    fn pull(&self, engine: &Engine, wanted: &Wanted) -> Result<(), PullError> {
        let (image, mut reported) = (&wanted.container.image, None::<Instant>);
        self.report(image, Some("it waits for the registry".to_owned()));
        engine.pull(image, wanted.login.as_deref(), STALL, |progress| {
            if reported.is_none_or(|at| at.elapsed() >= PROGRESS_INTERVAL) {
                reported = Some(Instant::now());
                self.report(image, Some(progress));
            }
        })
    }

    fn with_retries<T>(
        &self,
        image: &str,
        call: impl Fn() -> Result<T, PullError>,
    ) -> Result<T, PullError> {
        let mut result = call();
        for pause in PAUSES {
            let Err(PullError::Transient(why)) = &result else { break };
            self.report(image, Some(format!("it will try again, after this error: {why}")));
            std::thread::sleep(pause);
            result = call();
        }
        self.report(image, None);
        result
    }

    fn report(&self, image: &str, progress: Option<String>) {
        self.progress.send_if_modified(|pulls| {
            let was_listed = pulls.extract_if(.., |pull| pull.image == image).count() > 0;
            let is_listed = progress.is_some();
            pulls.extend(progress.map(|progress| ImagePull { image: image.to_owned(), progress }));
            was_listed || is_listed
        });
    }

    fn clear_engine(&self, node: NodeId) -> Result<(), engine::Error> {
        let Some((_, images)) = &self.engine else { return Ok(()) };
        let containers = images.remove_leftovers(node)?;
        let removed = images.remove_unused()?;
        if containers > 0 || !removed.is_empty() {
            tracing::info!(containers, images = ?removed, "removed what was no longer needed from the container engine");
        }
        Ok(())
    }
}

async fn upkeep(images: Weak<Images>, state: StateDir, node: NodeId) {
    while let Some(images) = images.upgrade() {
        let state = state.clone();
        let cleared = on_thread(move || {
            container::remove_unused_rootfs(&state, SystemTime::now());
            // A node that has never run a container leaves its engine alone.
            if state.path().exists() { images.clear_engine(node) } else { Ok(()) }
        });
        if let Some(Err(error)) = cleared.await {
            tracing::debug!(%error, "the container engine could not be cleared");
        }
        tokio::time::sleep(UPKEEP_INTERVAL).await;
    }
}

/// Unlike those of the runtime, such a thread does not keep the node from stopping.
async fn on_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    let (done, result) = tokio::sync::oneshot::channel();
    std::thread::Builder::new()
        .name("images".to_owned())
        .spawn(move || _ = done.send(work()))
        .ok()?;
    result.await.ok()
}
