//! Log records, as protobuf over HTTP.
//!
//! OTLP repeats a request only after 429, 502, 503 and 504, and drops it otherwise. That would lose all output to an
//! expired token or a wrong path. So a request counts as refused only if the receiver objects to its content.

use std::time::Duration;

use http::{HeaderMap, HeaderValue, Request, StatusCode, header};
use http_client::Authorities;
use prost::Message as _;

use crate::logs::{
    ExportLogsServiceRequest, ExportLogsServiceResponse, LogRecord, ResourceLogs, ScopeLogs, Status,
};
use crate::{Resource, Sent, scope};

const TIMEOUT: Duration = Duration::from_secs(30);
const ANSWER_BYTES_MAX: usize = 64 << 10;
const PAUSE_MAX: Duration = Duration::from_secs(300);

/// A collector of log records.
#[derive(Clone)]
pub struct LogCollector {
    url: String,
    headers: HeaderMap,
    client: http_client::Client,
}

impl LogCollector {
    /// The collector at `url`, which gets these headers with each request.
    pub fn new(url: String, mut headers: HeaderMap, authorities: Authorities) -> LogCollector {
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/x-protobuf"));
        let client = http_client::Client::new(TIMEOUT, ANSWER_BYTES_MAX);
        LogCollector { url, headers, client: http_client::Client { authorities, ..client } }
    }

    /// The body of a request.
    pub fn encode(resource: Resource, log_records: Vec<LogRecord>) -> Vec<u8> {
        let scope_logs = vec![ScopeLogs { scope: scope(), log_records }];
        let resource_logs = vec![ResourceLogs { resource: Some(resource), scope_logs }];
        ExportLogsServiceRequest { resource_logs }.encode_to_vec()
    }

    /// Sends one request.
    pub async fn send(&self, body: Vec<u8>) -> Sent {
        let unseen = |why| Sent::Failed { why, pause: Duration::ZERO, was_seen: false };
        let mut request = match Request::post(&self.url).body(body) {
            Ok(request) => request,
            Err(error) => return unseen(error.to_string()),
        };
        *request.headers_mut() = self.headers.clone();
        let (head, body) = match self.client.send(request).await {
            Ok(response) => response.into_parts(),
            Err(error) => return unseen(error.to_string()),
        };

        if head.status.is_success() {
            let answer = ExportLogsServiceResponse::decode(&body[..]).unwrap_or_default();
            let part = answer.partial_success.filter(|part| part.rejected_log_records > 0);
            let Some(part) = part else { return Sent::Taken };
            let rejected = part.rejected_log_records.unsigned_abs();
            let detail = self.detail(&part.error_message);
            let why = format!("the receiver has rejected {rejected} of the records{detail}");
            return Sent::PartlyTaken { rejected, why };
        }

        let kind = head.headers.get(header::CONTENT_TYPE);
        let detail = if kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/plain")) {
            self.detail(String::from_utf8_lossy(&body).trim())
        } else {
            self.detail(&Status::decode(&body[..]).unwrap_or_default().message)
        };
        let why = format!("the receiver answers {}{detail}", head.status);
        if matches!(head.status, StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE) {
            return Sent::Refused(why);
        }
        let pause = http_client::retry_after(&head.headers).unwrap_or_default().min(PAUSE_MAX);
        Sent::Failed { why, pause, was_seen: true }
    }

    /// What the receiver has said, unless that repeats a header, which may be a key.
    fn detail(&self, message: &str) -> String {
        let secrets = self.headers.values().filter(|value| value.is_sensitive());
        let mut secrets = secrets.filter_map(|value| value.to_str().ok()?.rsplit(' ').next());
        if message.is_empty() || secrets.any(|secret| message.contains(secret)) {
            String::new()
        } else {
            format!(": {}", &message[..message.floor_char_boundary(300)])
        }
    }
}
