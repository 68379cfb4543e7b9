//! The task that turns records into spans and sends them to the collector.

use std::future::Future;
use std::pin::Pin;
use std::time::{Duration, Instant};

use node_services::traces::Record;
use node_services::{Handle, metrics};
use proto::otlp::trace_service_client::TraceServiceClient;
use proto::otlp::{
    ExportTraceServiceRequest, InstrumentationScope, Resource, ResourceSpans, ScopeSpans, Span,
};
use tokio::sync::{mpsc, oneshot};
use tonic::transport::Channel;
use tonic::{Code, Status};
use tonic_types::StatusExt;

use super::endpoint::Endpoint;
use super::ids::Ids;
use super::queue::Queue;
use super::resource::{OtelVariables, resource};
use super::spans::SpanBuilder;

/// Records received at once.
const RECORDS: usize = 256;
/// The time limit for connecting to the collector.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The time limit for one request.
const SEND_TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit for the last spans when the node stops.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to sleep if nothing is due.
const IDLE: Duration = Duration::from_secs(3600);

/// Sends traces to a collector.
pub struct Exporter {
    records: mpsc::Receiver<Record>,
    handle: Handle,
    endpoint: Endpoint,
    channel: Channel,
    resource: Resource,
    spans: SpanBuilder,
    queue: Queue,
    failing: bool,
}

/// A request in flight: the number of its spans, and its result.
type Sending = Pin<Box<dyn Future<Output = (usize, Result<i64, Status>)> + Send>>;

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
        let channel = Channel::from_shared(endpoint.as_str().to_owned())
            .expect("an endpoint is a valid URI")
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(SEND_TIMEOUT)
            .connect_lazy();
        Exporter {
            resource: resource(info, host, &OtelVariables::from_environment()),
            spans: SpanBuilder::new(ids),
            queue: Queue::new(handle.metrics().traces.dropped.clone()),
            records,
            handle,
            endpoint,
            channel,
            failing: false,
        }
    }

    /// Runs until `end` is signalled or dropped; the remaining spans then have a second to be sent.
    pub async fn run(mut self, mut end: oneshot::Receiver<()>) {
        tracing::info!(endpoint = %self.endpoint, "traces go to a collector");
        let mut sending: Option<Sending> = None;
        let mut records = Vec::with_capacity(RECORDS);
        loop {
            let due = self.queue.due().filter(|_| sending.is_none());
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
            let failed = sent.is_err();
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
        let request = request(&self.resource, spans);
        let mut client = TraceServiceClient::new(self.channel.clone());
        Box::pin(async move {
            // The channel's own timeout starts only once it is connected.
            let limit = CONNECT_TIMEOUT + SEND_TIMEOUT;
            let sent = match tokio::time::timeout(limit, client.export(request)).await {
                Ok(sent) => sent,
                Err(_) => Err(Status::deadline_exceeded("it takes too long")),
            };
            let rejected = |answer: proto::otlp::ExportTraceServiceResponse| {
                answer.partial_success.map_or(0, |partial| partial.rejected_spans)
            };
            (count, sent.map(|answer| rejected(answer.into_inner())))
        })
    }

    fn sent(&mut self, count: usize, sent: Result<i64, Status>) {
        let now = Instant::now();
        let measured: &metrics::Traces = &self.handle.metrics().traces;
        match sent {
            Ok(rejected) => {
                let rejected = u64::try_from(rejected).unwrap_or(0).min(count as u64);
                measured.dropped.inc_by(rejected);
                measured.exported.inc_by(count as u64 - rejected);
                self.queue.done(count, now);
                self.queue.reset_backoff();
                if std::mem::take(&mut self.failing) {
                    tracing::info!(endpoint = %self.endpoint, "the collector takes traces again");
                }
            }
            Err(status) => {
                measured.failures.inc();
                self.failing = true;
                self.queue.back_off(now);
                let is_refused = match is_retryable(&status) {
                    true => !is_unreachable(&status) && self.queue.refused(count),
                    false => true,
                };
                if is_refused {
                    measured.dropped.inc_by(count as u64);
                    self.queue.done(count, now);
                }
                if self.queue.may_log(now) {
                    let why = reason(&status);
                    let dropped = measured.dropped.get();
                    tracing::warn!(endpoint = %self.endpoint, why, dropped, "traces cannot be sent; the node goes on without");
                }
            }
        }
    }
}

/// Never completes if no request is in flight.
async fn next_response(sending: &mut Option<Sending>) -> (usize, Result<i64, Status>) {
    match sending {
        Some(sending) => sending.await,
        None => std::future::pending().await,
    }
}

fn request(resource: &Resource, spans: Vec<Span>) -> ExportTraceServiceRequest {
    let scope = InstrumentationScope {
        name: "windlass".to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
    };
    let scope_spans = vec![ScopeSpans { scope: Some(scope), spans }];
    let resource = Some(resource.clone());
    ExportTraceServiceRequest { resource_spans: vec![ResourceSpans { resource, scope_spans }] }
}

/// Whether OTLP allows a retry. After any other status the collector would refuse the same spans
/// again. `ResourceExhausted` can also mean that the request is too large, unless it comes with a
/// retry delay. `Unknown` is a transport error only if it has a source; a status from the collector
/// has none.
fn is_retryable(status: &Status) -> bool {
    match status.code() {
        Code::Cancelled
        | Code::DeadlineExceeded
        | Code::Aborted
        | Code::OutOfRange
        | Code::Unavailable
        | Code::DataLoss => true,
        Code::ResourceExhausted => status.get_details_retry_info().is_some(),
        Code::Unknown => is_transport_error(status),
        _ => false,
    }
}

/// Whether the collector has not seen the spans at all, so that the failure says nothing about
/// them.
fn is_unreachable(status: &Status) -> bool {
    status.code() == Code::Unavailable || is_transport_error(status)
}

fn is_transport_error(status: &Status) -> bool {
    std::error::Error::source(status).is_some()
}

/// The message with its sources: a transport error alone is not informative.
fn reason(status: &Status) -> String {
    let mut text = status.message().to_owned();
    let mut source = std::error::Error::source(status);
    while let Some(error) = source {
        let more = error.to_string();
        if !text.ends_with(&more) {
            text = format!("{text}: {more}");
        }
        source = error.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use tonic_types::ErrorDetails;

    use super::*;

    #[test]
    fn transport_errors_are_retried_and_refusals_are_not() {
        assert!(is_retryable(&Status::unavailable("away")));
        let refusals =
            [Code::Unknown, Code::InvalidArgument, Code::Unimplemented, Code::ResourceExhausted];
        for code in refusals {
            assert!(!is_retryable(&Status::new(code, "no")), "{code}");
        }
        let later = ErrorDetails::with_retry_info(Some(Duration::from_secs(1)));
        let full = Status::with_error_details(Code::ResourceExhausted, "later", later);
        assert!(is_retryable(&full) && !is_unreachable(&full));
        let broken = std::io::Error::from(std::io::ErrorKind::BrokenPipe);
        let mut unknown = Status::unknown("the way");
        unknown.set_source(std::sync::Arc::new(broken));
        assert!(is_retryable(&unknown));
    }
}
