//! What a node reports about itself whenever it changes.

use proto::job::{EngineEnforcement, Forwarding, ImagePull, Unstored};
use reactor::worker::Event;
use task_variables::gpus::Gpus;
use tokio::sync::watch;

use super::local_tasks::LocalTasks;

/// The sources of a node's condition. An executor that runs nothing on this machine has none.
#[derive(Default)]
pub(super) struct Conditions {
    loads: Option<watch::Receiver<model::Load>>,
    health: Option<watch::Receiver<Option<String>>>,
    gpus: Option<watch::Receiver<Gpus>>,
    host: Option<watch::Receiver<String>>,
    pulls: Option<watch::Receiver<Vec<ImagePull>>>,
    unstored: Option<watch::Receiver<Vec<Unstored>>>,
    engine: Option<watch::Receiver<Option<EngineEnforcement>>>,
    forwarding: Option<watch::Receiver<Vec<Forwarding>>>,
}

impl Conditions {
    /// Begins with the present pulls and forwarding.
    pub(super) fn of(local: &LocalTasks) -> Conditions {
        let mut pulls = local.staging.images.progress();
        let mut forwarding = local.forwarder.as_ref().map(output_forwarding::Forwarder::status);
        let mut unstored = local.staging.waiting.watch();
        pulls.mark_changed();
        unstored.mark_changed();
        if let Some(forwarding) = &mut forwarding {
            forwarding.mark_changed();
        }
        let loads = local.loads.clone();
        let engine = local.staging.images.enforcement();
        Conditions {
            loads: Some(loads),
            health: local.health.clone(),
            gpus: Some(local.gpus.clone()),
            host: Some(local.host.clone()),
            pulls: Some(pulls),
            unstored: Some(unstored),
            engine: Some(engine),
            forwarding,
        }
    }

    /// The next change. Cancel safe.
    pub(super) async fn next(&mut self) -> Event {
        tokio::select! {
            load = next_value(&mut self.loads) => Event::Measured(load),
            failure = next_value(&mut self.health) => Event::Checked(failure),
            gpus = next_value(&mut self.gpus) => Event::FoundGpus(gpus),
            host = next_value(&mut self.host) => Event::Moved(host),
            pulls = next_value(&mut self.pulls) => Event::Pulling(pulls),
            all = next_value(&mut self.unstored) => Event::Storing(all),
            engine = next_value(&mut self.engine) => Event::EngineEnforces(engine),
            all = next_value(&mut self.forwarding) => Event::Forwarding(all),
        }
    }
}

async fn next_value<T: Clone>(values: &mut Option<watch::Receiver<T>>) -> T {
    if let Some(values) = values
        && values.changed().await.is_ok()
    {
        return values.borrow_and_update().clone();
    }
    std::future::pending().await
}
