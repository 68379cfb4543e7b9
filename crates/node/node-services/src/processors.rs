//! Adds processors and clusters of ECS as nodes, and makes their drivers.

use std::sync::Arc;
use std::time::Duration;

use model::job::limits::{LABELS_MAX, NAME_BYTES_MAX};
use model::{Cause, Container, Hinted, NodeId, NodeState, Refused};
use proto::job::{Label, Processor};
use proto::record::{AddProcessor, command::Kind};

use model::SecretRef;
use node_base::secrets::Secrets;
use node_cluster::commit::Committer;
use node_cluster::read::StateReader;
use query::View;
use task_driver::Driver;
use tokio::sync::watch;

const SLOTS_MAX: u32 = 10_000;
const URL_BYTES_MAX: usize = 2_000;
const CA_BYTES_MAX: usize = 64 << 10;
/// How long the response waits for the node to take work.
const READY_TIMEOUT: Duration = Duration::from_secs(5);

/// Adds processors.
#[derive(Clone, Copy)]
pub struct Processors<'a> {
    pub(crate) state: &'a StateReader,
    pub(crate) committer: &'a Committer,
    pub(crate) secrets: &'a Arc<Secrets>,
}

impl Processors<'_> {
    /// Adds a node for a processor that answers, and returns its id.
    pub async fn add(
        &self,
        name: String,
        mut processor: Processor,
        mut labels: Vec<Label>,
        because: Cause,
    ) -> Result<NodeId, Refused> {
        if processor.url.starts_with(driver_ecs::SCHEME) || processor.ecs.is_some() {
            driver_ecs::complete(&mut processor).map_err(Refused::invalid)?;
            if labels.iter().all(|label| label.key != Container::ENGINE_LABEL) {
                labels.push(Label { key: Container::ENGINE_LABEL.into(), value: "ecs".into() });
            }
        }
        check(&name, &processor, &labels).map_err(Refused::invalid)?;

        let view = self.state.view().await?;
        if query::nodes(&view).iter().any(|node| node.name == name) {
            return Err(Refused::Conflict(Hinted::new(
                format!("there is a node `{name}` already"),
                "choose another name, or remove that node",
            )));
        }
        if let Some(secret) = &mut processor.secret {
            let unknown = || {
                Refused::invalid(format!(
                    "there is no secret `{}`; `windlass secret set` stores one",
                    secret.name
                ))
            };
            secret.owner =
                view.state.secrets().get(&secret.name).ok_or_else(unknown)?.owner.clone();
        }

        let node = NodeId(uuid::Uuid::new_v4());
        self.probe(&processor).await.map_err(Refused::invalid)?;
        let add = AddProcessor {
            node_id: node.to_bytes(),
            name,
            processor: Some(processor),
            labels,
            because: Some(because.into()),
            from: self.committer.source(),
        };
        self.committer.commit_done(Kind::AddProcessor(add)).await?;

        // The node's session is published a moment after its registration.
        let is_connected = |view: &Arc<query::View>| {
            query::nodes(view)
                .iter()
                .any(|shown| shown.node_id() == node && shown.state != NodeState::Disconnected)
        };
        let _ =
            tokio::time::timeout(READY_TIMEOUT, self.state.views().wait_for(is_connected)).await;
        Ok(node)
    }

    async fn probe(&self, processor: &Processor) -> Result<(), Hinted> {
        let views = self.state.views();
        let secrets = self.secrets.clone();
        if processor.ecs.is_some() {
            return ecs_client(processor, views, secrets)?.check().await;
        }
        driver(processor, views, secrets)?.probe().await.map_err(|why| {
            let hint =
                "check that the processor is running, that the URL is the part before `/job/new`, and that the token is correct";
            Hinted::new(format!("no processor answers at `{}`: {why}", processor.url), hint)
        })
    }
}

fn check(name: &str, processor: &Processor, labels: &[Label]) -> Result<(), &'static str> {
    let is_text = |text: &str| text.len() <= NAME_BYTES_MAX && !text.contains(char::is_control);
    let is_label = |label: &Label| {
        !label.key.is_empty()
            && !label.key.contains(['=', '!', ' '])
            && is_text(&label.key)
            && is_text(&label.value)
    };
    if !(1..=64).contains(&name.len()) || !is_text(name) || name.contains(char::is_whitespace) {
        Err("a node's name has 1 to 64 bytes and no spaces")
    } else if !(1..=SLOTS_MAX).contains(&processor.slots) || processor.memory_bytes > 1 << 60 {
        Err("a processor has 1 to 10,000 slots, and at most 1 EiB of memory")
    } else if processor.url.len() > URL_BYTES_MAX || processor.ca.len() > CA_BYTES_MAX {
        Err("a URL has at most 2,000 bytes, and a CA certificate at most 64 KiB")
    } else if labels.len() > LABELS_MAX || !labels.iter().all(is_label) {
        Err("a node has at most 64 labels, each KEY=VALUE with at most 200 bytes on either side")
    } else {
        Ok(())
    }
}

/// The driver for a node. Its secret is read from the current state for each request.
pub fn driver(
    processor: &Processor,
    views: watch::Receiver<Arc<View>>,
    secrets: Arc<Secrets>,
) -> Result<Arc<dyn Driver>, String> {
    if processor.ecs.is_some() {
        return Ok(Arc::new(ecs_client(processor, views, secrets)?));
    }
    let client = driver_http::Client::new(&processor.url, &processor.ca)?;
    Ok(Arc::new(match secret(processor, views, secrets) {
        Some(token) => client.with_token(token),
        None => client,
    }))
}

fn ecs_client(
    processor: &Processor,
    views: watch::Receiver<Arc<View>>,
    secrets: Arc<Secrets>,
) -> Result<driver_ecs::Client, String> {
    let cluster = views.borrow().state.cluster().ok_or("the cluster is not founded yet")?;
    let settings = driver_ecs::Settings::new(processor, cluster.id, cluster.incarnation);
    Ok(driver_ecs::Client::new(
        settings.ok_or("it is not on ECS")?,
        secret(processor, views, secrets),
    ))
}

/// What gives the current value of a node's secret, if it has one.
fn secret(
    processor: &Processor,
    views: watch::Receiver<Arc<View>>,
    secrets: Arc<Secrets>,
) -> Option<driver_ecs::SecretKeys> {
    let secret = SecretRef::from(processor.secret.clone()?);
    Some(Box::new(move || {
        let sealed = views.borrow().state.secrets().sealed(&secret.name, &secret);
        let value = secrets.unseal(&sealed).ok().map(|variable| variable.value);
        let missing =
            || format!("the secret `{}` was removed, or cannot be decrypted", secret.name);
        value.filter(|value| !value.is_empty()).ok_or_else(missing)
    }))
}
