//! The task that turns records into spans and sends them to the collector.

use std::future::Future;
use std::pin::Pin;
use std::time::{Duration, Instant};

use node_services::Handle;
use node_services::traces::Record;
use otlp::{Endpoint, Resource, Sent, SpanCollector};
use tokio::sync::{mpsc, oneshot};

use crate::ids::Ids;
use crate::queue::Queue;
use crate::resource::{OtelVariables, resource};
use crate::spans::SpanBuilder;

/// The module for `--log`.
const LOG_TARGET: &str = "api::traces::exporter";

/// Records received at once.
const RECORDS: usize = 256;
/// The time limit for the last spans when the node stops.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to sleep if nothing is due.
const IDLE: Duration = Duration::from_secs(3600);

/// Sends traces to a collector.
pub struct Exporter {
    records: mpsc::Receiver<Record>,
    handle: Handle,
    endpoint: Endpoint,
    collector: SpanCollector,
    resource: Resource,
    spans: SpanBuilder,
    queue: Queue,
    failing: bool,
}

/// A request in flight: the number of its spans, and its result.
type Sending = Pin<Box<dyn Future<Output = (usize, Sent)> + Send>>;

impl Exporter {
    /// Exports the records of the node behind `handle` to `endpoint`; `host` is this machine's
    /// name. It connects only when there is something to send. Must be called within a runtime.
    pub fn new(
        records: mpsc::Receiver<Record>,
        handle: Handle,
        endpoint: Endpoint,
        host: &str,
    ) -> Exporter {
        let info = handle.info();
        let ids = Ids { cluster: info.cluster, incarnation: info.incarnation };
        Exporter {
            resource: resource(info, host, &OtelVariables::from_environment()),
            spans: SpanBuilder::new(ids),
            queue: Queue::new(handle.metrics().traces.dropped.clone()),
            records,
            handle,
            collector: SpanCollector::new(&endpoint),
            endpoint,
            failing: false,
        }
    }

    /// Runs until `end` is signalled or dropped; the remaining spans then have a second to be sent.
    pub async fn run(mut self, mut end: oneshot::Receiver<()>) {
        tracing::info!(target: LOG_TARGET, endpoint = %self.endpoint, "traces go to a collector");
        let mut sending: Option<Sending> = None;
        let mut records = Vec::with_capacity(RECORDS);

        loop {
            let due = if sending.is_none() { self.queue.due() } else { None };
            let wake = due.unwrap_or_else(|| Instant::now() + IDLE);
            tokio::select! {
                count = self.records.recv_many(&mut records, RECORDS) => {
                    if count == 0 {
                        break;
                    }
                    self.take(&mut records);
                }
                (count, sent) = next_response(&mut sending) => {
                    sending = None;
                    self.sent(count, sent);
                }
                () = tokio::time::sleep_until(wake.into()), if due.is_some() => {
                    sending = Some(self.send());
                }
                _ = &mut end => break,
            }
        }

        let _ = tokio::time::timeout(FLUSH_TIMEOUT, self.flush(sending)).await;
    }

    /// Sends the remaining spans, until a request fails.
    async fn flush(mut self, mut sending: Option<Sending>) {
        let mut records = Vec::with_capacity(RECORDS);
        loop {
            while records.len() < RECORDS
                && let Ok(record) = self.records.try_recv()
            {
                records.push(record);
            }
            self.take(&mut records);
            if sending.is_none() {
                if self.queue.is_empty() {
                    return;
                }
                sending = Some(self.send());
            }
            let (count, sent) = next_response(&mut sending).await;
            sending = None;
            let failed = matches!(sent, Sent::Refused(_) | Sent::Failed { .. });
            self.sent(count, sent);
            if failed {
                return;
            }
        }
    }

    fn take(&mut self, records: &mut Vec<Record>) {
        let now = Instant::now();
        for record in records.drain(..) {
            let spans = self.spans.of(record);
            self.queue.add(spans, now);
        }
    }

    fn send(&self) -> Sending {
        let spans = self.queue.batch();
        let count = spans.len();
        let sent = self.collector.clone().send(self.resource.clone(), spans);
        Box::pin(async move { (count, sent.await) })
    }

    fn sent(&mut self, count: usize, sent: Sent) {
        match sent {
            Sent::Taken => self.taken(count, 0),
            Sent::PartlyTaken { rejected, .. } => self.taken(count, rejected.min(count as u64)),
            Sent::Refused(why) => self.failed(Some(count), &why),
            Sent::Failed { why, was_seen, .. } => {
                let is_given_up = was_seen && self.queue.refused(count);
                self.failed(is_given_up.then_some(count), &why);
            }
        }
    }

    fn taken(&mut self, count: usize, rejected: u64) {
        let measured = &self.handle.metrics().traces;
        measured.dropped.inc_by(rejected);
        measured.exported.inc_by(count as u64 - rejected);
        self.queue.done(count, Instant::now());
        self.queue.reset_backoff();
        if std::mem::take(&mut self.failing) {
            tracing::info!(target: LOG_TARGET, endpoint = %self.endpoint, "the collector takes traces again");
        }
    }

    fn failed(&mut self, given_up: Option<usize>, why: &str) {
        let now = Instant::now();
        let measured = &self.handle.metrics().traces;
        measured.failures.inc();
        self.failing = true;
        self.queue.back_off(now);
        if let Some(count) = given_up {
            measured.dropped.inc_by(count as u64);
            self.queue.done(count, now);
        }
        if self.queue.may_log(now) {
            let dropped = measured.dropped.get();
            tracing::warn!(target: LOG_TARGET, endpoint = %self.endpoint, why, dropped, "traces cannot be sent; the node continues without them");
        }
    }
}

/// Never completes if no request is in flight.
async fn next_response(sending: &mut Option<Sending>) -> (usize, Sent) {
    match sending {
        Some(sending) => sending.await,
        None => std::future::pending().await,
    }
}
