//! Delivers alerts while this node leads. Whatever its receiver, the state calls one a webhook.
//!
//! A webhook stays in the state until its end is committed, so the next leader delivers what this
//! one has not. A receiver may therefore get one twice, with the same id. Those of one job to one
//! receiver are sent in order: `recovered` must not arrive before `failed`.

mod cause;
mod send;
pub(crate) mod troubles;

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use alert_sender::oauth::Tokens;
use backoff::Backoff;
use journal::{Leadership, while_leading};
use model::job::alerts::AlertTarget;
use proto::record::{EndWebhook, FailWebhook, Webhook, command::Kind};
use query::View;
use system::now_ms;
use tokio::sync::{OnceCell, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use cause::Cause;
use node_base::secrets::Secrets;
use node_cluster::commit::Committer;
use node_services::Handle;
use node_services::parts::Parts;
use send::Sender;

/// Requests at the same time.
const REQUESTS_MAX: usize = 64;
/// The pause after the first failure. It doubles up to the second value.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(600);
/// An alert of this age is not tried again, in milliseconds.
const AGE_MS_MAX: u64 = 86_400_000;

/// The owner, the job, the receiver, and the number of a test.
type Receiver = (String, String, String, u64);

/// What the delivery needs.
pub(crate) struct Alerts {
    views: watch::Receiver<Arc<View>>,
    committer: Committer,
    secrets: Arc<Secrets>,
    mail_tokens: Tokens,
    handle: Handle,
    /// Where people reach the API.
    url: String,
    requests: Semaphore,
    /// Until when receivers have asked to be left alone, by all alerts.
    quiet_until: Mutex<HashMap<String, Instant>>,
}

impl Alerts {
    pub(crate) fn new(parts: &Parts, handle: Handle, url: String) -> Arc<Alerts> {
        Arc::new(Alerts {
            views: parts.views.clone(),
            committer: parts.peers.committer.clone(),
            secrets: parts.stores.secrets.clone(),
            mail_tokens: Tokens::default(),
            handle,
            url,
            requests: Semaphore::new(REQUESTS_MAX),
            quiet_until: Mutex::default(),
        })
    }

    /// Runs until the journal ends. Deliveries are dropped when this node stops to lead.
    pub(crate) async fn run(self: Arc<Self>, leadership: watch::Receiver<Leadership>) {
        while_leading(leadership, || self.clone().deliver_all()).await;
    }

    /// Sends an alert to the cluster's receivers from a node that can commit nothing. Returns when
    /// each has accepted it or refused it for good.
    pub(crate) async fn send_uncommitted(&self, kind: &str, subject: &str, summary: &str) {
        let receivers = self.views.borrow().state.alerts().for_cluster().clone();
        let deliveries = receivers.into_iter().zip(0..).map(|(name, id)| {
            let target = AlertTarget::Receiver(name);
            self.send_with_retries(Webhook {
                id,
                kind: kind.to_owned(),
                subject: subject.to_owned(),
                raised_ms: now_ms(),
                summary: summary.to_owned(),
                url: target.receiver(),
                receiver: Some((&target).into()),
                ..Webhook::default()
            })
        });
        futures::future::join_all(deliveries).await;
    }

    async fn send_with_retries(&self, alert: Webhook) {
        let cause = OnceCell::new();
        let mut pauses = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        while let Err(error) = self.send(&alert, &cause).await {
            tracing::warn!(kind = alert.kind, %error, "an alert could not be sent");
            if matches!(error, alert_sender::Error::Permanent(_)) {
                return;
            }
            tokio::time::sleep(pauses.failed()).await;
        }
    }

    /// Delivers pending and new alerts, in order for each receiver, until the node stops.
    async fn deliver_all(self: Arc<Self>) {
        let mut views = self.views.clone();
        // The first of each queue is being delivered.
        let mut queues: HashMap<Receiver, VecDeque<Arc<Webhook>>> = HashMap::new();
        let mut deliveries = JoinSet::new();
        let mut last_id = 0;

        loop {
            let added: Vec<_> =
                views.borrow_and_update().state.webhooks().after(last_id).cloned().collect();
            for webhook in added {
                last_id = webhook.id;
                let queue = queues.entry(receiver(&webhook)).or_default();
                if queue.is_empty() {
                    background::Essential.spawn_in(
                        &mut deliveries,
                        "alert delivery",
                        self.clone().deliver(webhook.clone()),
                    );
                }
                queue.push_back(webhook);
            }

            tokio::select! {
                changed = self.changed(&mut views, last_id) => if !changed { return },
                Some(Ok(key)) = deliveries.join_next() => {
                    let queue = queues.entry(key.clone()).or_default();
                    queue.pop_front();
                    match queue.front() {
                        Some(next) => {
                            let delivery = self.clone().deliver(next.clone());
                            background::Essential.spawn_in(&mut deliveries, "alert delivery", delivery);
                        }
                        None => _ = queues.remove(&key),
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
        let mut reported = None;
        let cause = OnceCell::new();
        let mut pauses = Backoff::new(PAUSE_MIN, PAUSE_MAX);

        let error = loop {
            if !self.views.borrow().state.webhooks().contains(webhook.id) {
                // An earlier leader has delivered it.
                return receiver(&webhook);
            }

            let now_ms = self.views.borrow().state.cluster_time().time_at(now_ms());
            let is_last = webhook.test > 0 || now_ms > webhook.raised_ms.saturating_add(AGE_MS_MAX);
            let posted = self.send(&webhook, &cause).await;
            self.handle.metrics().schedules.count_request(posted.is_ok());
            match posted {
                Ok(()) => break String::new(),
                Err(alert_sender::Error::Retry(error) | alert_sender::Error::Wait(error, _))
                    if !is_last =>
                {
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
            tokio::time::sleep(pauses.failed()).await;
        };

        let end = Kind::EndWebhook(EndWebhook { id: webhook.id, error });
        while self.committer.commit(end.clone()).await.is_err() {
            tokio::time::sleep(PAUSE_MIN).await;
        }
        receiver(&webhook)
    }

    /// Commits that a request has failed, so that users see it. Returns whether it is committed.
    async fn report(&self, webhook: &Webhook, error: &str) -> bool {
        let fail = Kind::FailWebhook(FailWebhook { id: webhook.id, error: error.to_owned() });
        self.committer.commit(fail).await.is_ok()
    }

    async fn send(
        &self,
        alert: &Webhook,
        cause: &OnceCell<Cause>,
    ) -> Result<(), alert_sender::Error> {
        // A test ignores the pause that the receiver has asked for, because a user waits for it.
        while let Some(until) = self.quiet(&alert.url)
            && alert.test == 0
        {
            tokio::time::sleep_until(until).await;
        }

        let _permit = self.requests.acquire().await;
        let view = self.views.borrow().clone();
        let cause = cause.get_or_init(|| cause::find(&self.handle, alert)).await;
        let sender = Sender {
            state: &view.state,
            secrets: &self.secrets,
            mail_tokens: &self.mail_tokens,
            url: &self.url,
            alert,
            cause,
        };
        let sent = sender.send().await;

        if let Err(alert_sender::Error::Wait(_, pause)) = &sent {
            self.quiet_until().insert(alert.url.clone(), Instant::now() + *pause);
        }
        sent
    }

    /// Until when this receiver is left alone, if it is.
    fn quiet(&self, url: &str) -> Option<Instant> {
        let mut all = self.quiet_until();
        all.retain(|_, until| *until > Instant::now());
        all.get(url).copied()
    }

    fn quiet_until(&self) -> MutexGuard<'_, HashMap<String, Instant>> {
        self.quiet_until.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Alerts with the same key are sent in order. A test waits for no other alert.
fn receiver(alert: &Webhook) -> Receiver {
    (alert.owner.clone(), alert.job.clone(), alert.url.clone(), alert.test)
}
