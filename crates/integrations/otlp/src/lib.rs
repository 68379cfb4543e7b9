//! Sends to a collector of OpenTelemetry: spans over gRPC, and log records over HTTP.
//!
//! Both say in the same way what has become of a request, and leave the next step to the caller. This crate must never
//! retry, keep what it has sent, or show a header.

mod endpoint;
mod grpc;
mod http;
#[allow(missing_docs, reason = "they are those of the specification")]
pub mod logs;

#[allow(missing_docs, clippy::all, clippy::too_many_lines, unreachable_pub)]
mod generated {
    tonic::include_proto!("opentelemetry.proto.collector.trace.v1");
}

use std::time::Duration;

pub use endpoint::Endpoint;
pub use generated::*;
pub use grpc::SpanCollector;

pub use self::http::LogCollector;

/// What has become of a request.
#[derive(Debug, PartialEq, Eq)]
pub enum Sent {
    /// All of it was taken.
    Taken,
    /// Some of it was, and it is not known which part. It must not be repeated.
    PartlyTaken {
        /// How many spans or records were not.
        rejected: u64,
        /// What the collector has said.
        why: String,
    },
    /// The collector would refuse the same again, for this reason.
    Refused(String),
    /// It may be repeated.
    Failed {
        /// What went wrong.
        why: String,
        /// The pause that the collector asks for; zero if it does not.
        pause: Duration,
        /// Whether the collector has seen it, so that its content may be to blame.
        was_seen: bool,
    },
}

/// Says that it is Windlass which sends.
fn scope() -> Option<InstrumentationScope> {
    let version = env!("CARGO_PKG_VERSION").to_owned();
    Some(InstrumentationScope { name: "windlass".to_owned(), version })
}

/// An attribute with a text.
pub fn text(key: &str, value: impl Into<String>) -> KeyValue {
    attribute(key, any_value::Value::StringValue(value.into()))
}

/// An attribute with a number.
pub fn number(key: &str, value: u64) -> KeyValue {
    attribute(key, any_value::Value::IntValue(i64::try_from(value).unwrap_or(i64::MAX)))
}

/// An attribute that is true or false.
pub fn boolean(key: &str, value: bool) -> KeyValue {
    attribute(key, any_value::Value::BoolValue(value))
}

fn attribute(key: &str, value: any_value::Value) -> KeyValue {
    KeyValue { key: key.to_owned(), value: Some(AnyValue { value: Some(value) }) }
}
