//! Delivers the webhooks of alerts while this node leads.
//!
//! A webhook stays in the state until its end is committed, so the next leader delivers what this
//! one has not. A receiver may therefore get one twice, with the same id. Those of one job to one
//! URL are sent in order: `recovered` must not arrive before `failed`.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use journal::{Leadership, while_leading};
use machine::LEVEL_ALERTS;
use model::SecretRef;
use model::instant::{rfc3339_ms, rfc3339_seconds};
use proto::record::{EndWebhook, FailWebhook, Webhook, command::Kind};
use query::View;
use serde_json::json;
use system::{now_ms, now_s};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

use node_base::metrics::Metrics;
use node_base::secrets::Secrets;
use node_cluster::commit::Committer;

/// Requests at the same time.
const REQUESTS_MAX: usize = 64;
/// The pause after the first failure. It doubles up to the second value.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(600);
/// An alert of this age is not tried again, in milliseconds.
const AGE_MS_MAX: u64 = 86_400_000;

/// The job and the URL.
type Receiver = (String, String);

/// What the delivery needs.
pub(crate) struct Webhooks {
    views: watch::Receiver<Arc<View>>,
    committer: Committer,
    secrets: Arc<Secrets>,
    metrics: Arc<Metrics>,
    requests: Semaphore,
}

impl Webhooks {
    pub(crate) fn new(
        views: watch::Receiver<Arc<View>>,
        committer: Committer,
        secrets: Arc<Secrets>,
        metrics: Arc<Metrics>,
    ) -> Arc<Webhooks> {
        let requests = Semaphore::new(REQUESTS_MAX);
        Arc::new(Webhooks { views, committer, secrets, metrics, requests })
    }

    /// Runs until the journal ends. Deliveries are dropped when this node stops to lead.
    pub(crate) async fn run(self: Arc<Self>, leadership: watch::Receiver<Leadership>) {
        while_leading(leadership, || self.clone().deliver_all()).await;
    }

    /// Delivers what waits and what is added, until there are no more views.
    async fn deliver_all(self: Arc<Self>) {
        let mut views = self.views.clone();
        // The first of each queue is being delivered.
        let mut queues: HashMap<Receiver, VecDeque<Arc<Webhook>>> = HashMap::new();
        let (mut deliveries, mut last_id) = (JoinSet::new(), 0);
        loop {
            let added: Vec<_> =
                views.borrow_and_update().state.webhooks().after(last_id).cloned().collect();
            for webhook in added {
                last_id = webhook.id;
                let queue = queues.entry((webhook.job.clone(), webhook.url.clone())).or_default();
                if queue.is_empty() {
                    deliveries.spawn(self.clone().deliver(webhook.clone()));
                }
                queue.push_back(webhook);
            }
            tokio::select! {
                changed = self.changed(&mut views, last_id) => if !changed { return },
                Some(Ok(receiver)) = deliveries.join_next() => {
                    let queue = queues.entry(receiver.clone()).or_default();
                    queue.pop_front();
                    match queue.front() {
                        Some(next) => _ = deliveries.spawn(self.clone().deliver(next.clone())),
                        None => _ = queues.remove(&receiver),
                    }
                }
            }
        }
    }

    /// Waits for a webhook after this one. The pause keeps this task from waking for every commit.
    async fn changed(&self, views: &mut watch::Receiver<Arc<View>>, last_id: u64) -> bool {
        while views.changed().await.is_ok() {
            if views.borrow().state.webhooks().after(last_id).next().is_some() {
                return true;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        false
    }

    /// Posts a webhook until it is delivered or hopeless, and commits its end.
    async fn deliver(self: Arc<Self>, webhook: Arc<Webhook>) -> Receiver {
        let (mut pause, mut reported) = (PAUSE_MIN, None);
        let error = loop {
            if !self.views.borrow().state.webhooks().contains(webhook.id) {
                // An earlier leader has delivered it.
                return (webhook.job.clone(), webhook.url.clone());
            }
            let is_old = now_ms() > webhook.raised_ms.saturating_add(AGE_MS_MAX);
            let posted = self.post(&webhook).await;
            self.metrics.schedules.count_request(posted.is_ok());
            match posted {
                Ok(()) => break String::new(),
                Err(webhook::Error::Retry(error)) if !is_old => {
                    tracing::warn!(
                        job = webhook.job,
                        error,
                        "a webhook has failed and is tried again"
                    );
                    if reported.as_ref() != Some(&error) && self.report(&webhook, &error).await {
                        reported = Some(error);
                    }
                }
                Err(error) => {
                    tracing::warn!(job = webhook.job, %error, "a webhook is given up");
                    break error.to_string();
                }
            }
            tokio::time::sleep(pause).await;
            pause = PAUSE_MAX.min(pause * 2);
        };
        let end = Kind::EndWebhook(EndWebhook { id: webhook.id, error });
        while self.committer.commit(end.clone()).await.is_err() {
            tokio::time::sleep(PAUSE_MIN).await;
        }
        (webhook.job.clone(), webhook.url.clone())
    }

    /// Commits that a request has failed, so that users see it. Returns whether it is committed.
    async fn report(&self, webhook: &Webhook, error: &str) -> bool {
        let level = self.views.borrow().state.level();
        let fail = Kind::FailWebhook(FailWebhook { id: webhook.id, error: error.to_owned() });
        level >= LEVEL_ALERTS && self.committer.commit(fail).await.is_ok()
    }

    async fn post(&self, webhook: &Webhook) -> Result<(), webhook::Error> {
        let _permit = self.requests.acquire().await;
        webhook::post(self.request(webhook)?).await
    }

    fn request(&self, webhook: &Webhook) -> Result<webhook::Request, webhook::Error> {
        let view = self.views.borrow().clone();
        let unseal = |secret: &proto::job::SecretRef| {
            let sealed =
                view.state.secrets().sealed(&secret.name, &SecretRef::from(secret.clone()));
            let opened = self.secrets.unseal(&sealed);
            opened
                .map(|variable| variable.value)
                .map_err(|error| webhook::Error::Retry(error.to_string()))
        };
        let cluster =
            view.state.cluster().map(|cluster| cluster.id.to_string()).unwrap_or_default();
        Ok(webhook::Request {
            url: webhook.url.clone(),
            // After a restore the same number may be used again, but not at the same time.
            id: format!("{cluster}_{}_{}", webhook.raised_ms, webhook.id),
            timestamp_s: now_s(),
            body: body(webhook),
            secret: webhook.secret.as_ref().map(unseal).transpose()?,
            allow_loopback: webhook.allow_loopback,
        })
    }
}

/// `docs/concepts/schedules.md` describes it. Chat programs show `text`.
fn body(webhook: &Webhook) -> String {
    let Webhook { job, schedule, kind, summary, .. } = webhook;
    let data = json!({
        "job": job,
        "schedule": schedule,
        "tick": rfc3339_seconds(webhook.tick_ms),
        "run": (webhook.run > 0).then_some(webhook.run),
        "summary": summary,
    });
    let (text, timestamp) = (format!("{job}: {summary}"), rfc3339_ms(webhook.raised_ms));
    json!({ "type": format!("schedule.{kind}"), "timestamp": timestamp, "text": text, "data": data }).to_string()
}
