//! Provides the images that attempts wait for, and clears away what containers have left.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, SystemTime};

use container::StateDir;
use container::engine::{self, Engine, Identity, PullError};
use model::NodeId;
use proto::job::{EngineEnforcement, ImagePull};
use proto::supervisor::EngineTraits;
use tokio::sync::watch;

pub(super) use super::pulls::Wanted;
use super::pulls::{Pulls, on_thread};

/// How long the start of a node waits for the traits of its engine.
const FIRST_LOOK_TIMEOUT: Duration = Duration::from_secs(2);
const UPKEEP_INTERVAL: Duration = Duration::from_secs(60);

/// The images of a node.
pub struct Images {
    /// The socket of the engine, and what is in it.
    engine: Option<(PathBuf, Arc<engine::Images>)>,
    pulls: Pulls,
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

impl Images {
    /// Those in the engine at this socket. They are looked after until the result is dropped.
    pub fn open(socket: Option<PathBuf>, data_dir: &Path, node: NodeId) -> Arc<Images> {
        let state = StateDir::within(data_dir);
        let engine = socket.map(|socket| {
            (socket.clone(), Arc::new(engine::Images::new(Engine::new(socket), state.clone())))
        });
        let enforcement = engine.as_ref().map(|(socket, _)| presumed_enforcement(socket));
        let images = Arc::new(Images {
            traits: Mutex::default(),
            enforcement: watch::Sender::new(enforcement),
            has_looked: watch::Sender::new(engine.is_none()),
            engine,
            pulls: Pulls::default(),
        });
        background::Lasting.spawn("images upkeep", upkeep(Arc::downgrade(&images), state, node));
        images
    }

    /// The images that are being pulled.
    pub(crate) fn progress(&self) -> watch::Receiver<Vec<ImagePull>> {
        self.pulls.progress()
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
        let no_engine = || PullError::Transient("this node has no container engine".to_owned());
        let (socket, images) = self.engine.as_ref().ok_or_else(no_engine)?;
        let image = self.pulls.provide(images, &wanted).await?;

        let known = self.traits.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let traits = match known {
            Some(traits) => traits,
            None => self.clone().first_traits(images.engine.clone()).await?,
        };
        Ok(Provided { socket: socket.to_string_lossy().into_owned(), traits, image })
    }

    /// The engine has just found an image. If it is gone now, the next attempt waits for it.
    async fn first_traits(self: Arc<Self>, engine: Engine) -> Result<EngineTraits, PullError> {
        match on_thread(move || self.ask_traits(&engine)).await {
            Some(Ok(traits)) => Ok(traits),
            Some(Err(engine::Error::Refused { message, .. })) => Err(PullError::Transient(message)),
            Some(Err(error)) => Err(PullError::Postponed(error.to_string())),
            None => Err(PullError::Transient("no thread could be started for it".to_owned())),
        }
    }

    fn ask_traits(&self, engine: &Engine) -> Result<EngineTraits, engine::Error> {
        let traits = engine.traits()?;
        *self.traits.lock().unwrap_or_else(PoisonError::into_inner) = Some(traits.clone());
        self.enforcement.send_replace(Some(engine::enforcement(&traits)));
        Ok(traits)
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
