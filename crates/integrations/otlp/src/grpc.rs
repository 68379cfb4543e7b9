//! Spans, over gRPC.

use std::time::Duration;

use tonic::transport::Channel;
use tonic::{Code, Status};
use tonic_types::StatusExt;

use crate::endpoint::Endpoint;
use crate::trace_service_client::TraceServiceClient;
use crate::{ExportTraceServiceRequest, Resource, ResourceSpans, ScopeSpans, Sent, Span, scope};

/// The time limit for connecting to the collector.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The time limit for one request.
const SEND_TIMEOUT: Duration = Duration::from_secs(10);

/// A collector of spans.
#[derive(Clone)]
pub struct SpanCollector(Channel);

impl SpanCollector {
    /// It connects only when there is something to send. Must be called within a runtime.
    pub fn new(endpoint: &Endpoint) -> SpanCollector {
        let channel =
            Channel::from_shared(endpoint.to_string()).expect("an endpoint is a valid URI");
        SpanCollector(channel.connect_timeout(CONNECT_TIMEOUT).timeout(SEND_TIMEOUT).connect_lazy())
    }

    /// Sends one request.
    pub async fn send(self, resource: Resource, spans: Vec<Span>) -> Sent {
        let scope_spans = vec![ScopeSpans { scope: scope(), spans }];
        let resource_spans = vec![ResourceSpans { resource: Some(resource), scope_spans }];
        let mut client = TraceServiceClient::new(self.0);
        let sent = client.export(ExportTraceServiceRequest { resource_spans });
        // The channel's own timeout starts only once it is connected.
        let sent = tokio::time::timeout(CONNECT_TIMEOUT + SEND_TIMEOUT, sent).await;
        match sent.unwrap_or_else(|_| Err(Status::deadline_exceeded("the request timed out"))) {
            Ok(answer) => match answer.into_inner().partial_success {
                Some(part) if part.rejected_spans > 0 => Sent::PartlyTaken {
                    rejected: part.rejected_spans.unsigned_abs(),
                    why: part.error_message,
                },
                _ => Sent::Taken,
            },
            Err(status) if is_retryable(&status) => {
                let was_seen = !is_unreachable(&status);
                Sent::Failed { why: reason(&status), pause: Duration::ZERO, was_seen }
            }
            Err(status) => Sent::Refused(reason(&status)),
        }
    }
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
