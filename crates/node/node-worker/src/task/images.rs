//! Provides the images that attempts wait for, and clears away what containers have left.

use std::collections::HashMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant, SystemTime};

use container::StateDir;
use container::engine::{self, Engine, Identity, PullError};
use model::{Container, NodeId, Pull};
use proto::job::{EngineEnforcement, ImagePull};
use proto::supervisor::EngineTraits;
use tokio::sync::watch;

/// A download without progress for this long is given up.
const STALL: Duration = Duration::from_secs(60);
/// The pauses before a pull is tried again.
const PAUSES: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(4)];
/// How long the other elements of a task get the same final error, without asking the registry.
const FINAL_FOR: Duration = Duration::from_secs(60);
/// For how many tasks of an image the last pull is remembered.
const TASKS_MAX: usize = 1_000;
/// How long the start of a node waits for the traits of its engine.
const FIRST_LOOK_TIMEOUT: Duration = Duration::from_secs(2);
const UPKEEP_INTERVAL: Duration = Duration::from_secs(60);

/// A run and the position of a task in it.
type TaskKey = (u64, u32);
/// When the image was last pulled for each task, and how that ended.
type Pulls = HashMap<TaskKey, (Instant, Result<(), PullError>)>;

/// The images of a node.
pub struct Images {
    /// The socket of the engine, and what is in it.
    engine: Option<(PathBuf, engine::Images)>,
    /// Each image is pulled by one attempt at a time.
    turns: Mutex<HashMap<String, Arc<tokio::sync::Mutex<Pulls>>>>,
    progress: watch::Sender<Vec<ImagePull>>,
    /// What the engine has last said about itself.
    traits: Mutex<Option<EngineTraits>>,
    /// Which limits it enforces.
    enforcement: watch::Sender<Option<EngineEnforcement>>,
    /// Whether it has been asked since the start of the node, or need not be.
    has_looked: watch::Sender<bool>,
}

/// An image that is in an engine.
pub(super) struct Provided {
    pub(super) socket: String,
    pub(super) traits: EngineTraits,
    pub(super) image: Identity,
}

/// What an attempt waits for.
pub(super) struct Wanted {
    pub(super) task: TaskKey,
    pub(super) container: Container,
    pub(super) login: Option<String>,
}

impl Images {
    /// Those in the engine at this socket. They are looked after until the result is dropped.
    pub fn open(socket: Option<PathBuf>, data_dir: &Path, node: NodeId) -> Arc<Images> {
        let state = StateDir::within(data_dir);
        let engine = socket.map(|socket| {
            (socket.clone(), engine::Images::new(Engine::new(socket), state.clone()))
        });
        let enforcement = engine.as_ref().map(|(socket, _)| presumed_enforcement(socket));
        let images = Arc::new(Images {
            traits: Mutex::default(),
            enforcement: watch::Sender::new(enforcement),
            has_looked: watch::Sender::new(engine.is_none()),
            engine,
            turns: Mutex::default(),
            progress: watch::Sender::default(),
        });
        background::Lasting.spawn("images upkeep", upkeep(Arc::downgrade(&images), state, node));
        images
    }

    /// The images that are being pulled.
    pub(crate) fn progress(&self) -> watch::Receiver<Vec<ImagePull>> {
        self.progress.subscribe()
    }

    /// Which limits the engine enforces.
    pub(crate) fn enforcement(&self) -> watch::Receiver<Option<EngineEnforcement>> {
        self.enforcement.subscribe()
    }

    /// Waits a moment for the engine's first answer, so that the first job is not accepted on a guess.
    pub(crate) async fn first_look(&self) {
        let mut has_looked = self.has_looked.subscribe();
        let _ = tokio::time::timeout(FIRST_LOOK_TIMEOUT, has_looked.wait_for(|has| *has)).await;
    }

    /// Returns once the image is there.
    pub(super) async fn provide(self: Arc<Self>, wanted: Wanted) -> Result<Provided, PullError> {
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
    ) -> Result<Provided, PullError> {
        let no_engine = || PullError::Transient("this node has no container engine".to_owned());
        let (socket, images) = self.engine.as_ref().ok_or_else(no_engine)?;
        let image = &wanted.container.image;
        let policy = wanted.container.pull;

        let has_pulled = match pulls.get(&wanted.task) {
            Some((at, Err(error @ PullError::Final(_)))) if at.elapsed() < FINAL_FOR => {
                return Err(error.clone());
            }
            Some((at, Err(error))) if *at > asked => return Err(error.clone()),
            last => last.is_some_and(|(_, pulled)| pulled.is_ok()),
        };

        let found = self.with_retries(image, || Ok(images.find(image, false)?))?;
        let known = self.traits.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let traits = known.map_or_else(|| self.ask_traits(&images.engine), Ok)?;

        let id = match (found, policy) {
            (Some(id), _) if has_pulled || policy != Pull::Always => Some(id),
            (_, Pull::Never) => {
                return Err(PullError::Final(
                    "the image is not on the node, and `pull` is `never`".to_owned(),
                ));
            }
            (before, _) => {
                let pulled =
                    self.with_retries(image, || self.pull(&images.engine, &traits, wanted));
                if pulls.len() >= TASKS_MAX {
                    pulls.clear();
                }
                pulls.insert(wanted.task, (Instant::now(), pulled.clone()));
                pulled?;

                let after = images.find(image, false)?;
                if after == before { after } else { images.find(image, true)? }
            }
        };

        let image =
            id.ok_or_else(|| PullError::Transient("its pull has ended early".to_owned()))?;
        Ok(Provided { socket: socket.to_string_lossy().into_owned(), traits, image })
    }

    fn ask_traits(&self, engine: &Engine) -> Result<EngineTraits, engine::Error> {
        let traits = engine.traits()?;
        *self.traits.lock().unwrap_or_else(PoisonError::into_inner) = Some(traits.clone());
        self.enforcement.send_replace(Some(engine::enforcement(&traits)));
        Ok(traits)
    }

    fn pull(
        &self,
        engine: &Engine,
        traits: &EngineTraits,
        wanted: &Wanted,
    ) -> Result<(), PullError> {
        let image = &wanted.container.image;
        let login = wanted.login.as_deref();
        self.report(image, Some("it waits for the registry".to_owned()));
        engine.pull(image, login, traits, STALL, |progress| self.report(image, Some(progress)))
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

    /// A node that has never run a container leaves its engine alone, except to ask once what a user's own can do.
    fn look_after_engine(&self, node: NodeId, is_used: bool) -> Result<(), engine::Error> {
        let Some((socket, images)) = &self.engine else { return Ok(()) };
        let is_known = self.traits.lock().unwrap_or_else(PoisonError::into_inner).is_some();
        if is_used || !(is_known || engine::is_of_system(socket)) {
            // The next attempt asks again, and reports the error.
            let _ = self.ask_traits(&images.engine);
        }
        self.has_looked.send_replace(true);
        if !is_used {
            return Ok(());
        }
        let containers = images.remove_leftovers(node)?;
        let removed = images.remove_unused()?;
        if containers > 0 || !removed.is_empty() {
            tracing::info!(containers, images = ?removed, "removed what was no longer needed from the container engine");
        }
        Ok(())
    }
}

/// Until an engine has answered, one of root is taken to enforce all limits, and one of another user none.
fn presumed_enforcement(socket: &Path) -> EngineEnforcement {
    if socket.metadata().is_ok_and(|socket| socket.uid() != 0) && !engine::is_of_system(socket) {
        let reason = "its container engine has not yet said which it enforces".to_owned();
        return EngineEnforcement { controllers: 0, reason };
    }
    engine::enforcement(&EngineTraits::default())
}

async fn upkeep(images: Weak<Images>, state: StateDir, node: NodeId) {
    while let Some(images) = images.upgrade() {
        let state = state.clone();
        let cleared = on_thread(move || {
            let cleared = images.look_after_engine(node, state.path().exists());
            container::remove_unused_rootfs(&state, SystemTime::now());
            cleared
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
