//! A processor as this node calls it.

use std::sync::Arc;

use model::{Attempt, Element, NodeId, SecretRef};
use processor::{Client, Error};
use proto::job::Processor;
use query::View;
use tokio::sync::watch;

use crate::secrets::Secrets;

pub(crate) struct Endpoint {
    pub(crate) node: NodeId,
    client: Client,
    secret: Option<SecretRef>,
    views: watch::Receiver<Arc<View>>,
    secrets: Arc<Secrets>,
}

impl Endpoint {
    pub(crate) fn new(
        node: NodeId,
        processor: &Processor,
        views: watch::Receiver<Arc<View>>,
        secrets: Arc<Secrets>,
    ) -> Result<Endpoint, String> {
        let (client, secret) = (
            Client::new(&processor.url, &processor.ca)?,
            processor.secret.clone().map(SecretRef::from),
        );
        Ok(Endpoint { node, client, secret, views, secrets })
    }

    /// The id of the job for an attempt on a node. It is known to every node once the attempt is committed.
    pub(crate) fn job_id(
        node: NodeId,
        Attempt { element: Element { run, task, index }, number }: Attempt,
    ) -> String {
        format!("{:.12}-{run}-{task}-{index}-{number}", node.0.simple().to_string())
    }

    /// The client, with the current value of the processor's token.
    pub(crate) fn client(&self) -> Result<Client, Error> {
        let Some(secret) = &self.secret else { return Ok(self.client.clone()) };
        let sealed = self.views.borrow().state.secrets().sealed(&secret.name, secret);
        let token = self.secrets.unseal(&sealed).ok().filter(|token| !token.value.is_empty());
        let missing = || {
            Error::Unreachable(format!("the secret `{}` is gone, or cannot be opened", secret.name))
        };
        self.client.with_token(&token.ok_or_else(missing)?.value)
    }

    /// Checks that it answers.
    pub(crate) async fn probe(&self) -> Result<(), String> {
        async { self.client()?.probe().await }.await.map_err(|error| error.to_string())
    }
}
