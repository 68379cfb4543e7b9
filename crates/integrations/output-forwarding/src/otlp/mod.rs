//! OTLP logs, as protobuf over HTTP.
//!
//! OTLP repeats a request only after 429, 502, 503 and 504, and drops it otherwise. That would lose
//! all output to an expired token or a wrong path. So records are given up only if the receiver objects
//! to their content, and then takes the marks that replace them.

mod messages;

use std::collections::BTreeSet;
use std::time::Duration;

use http::{HeaderMap, HeaderValue, Request, StatusCode, header};
use http_client::Authorities;
use messages::{
    Body, ExportLogsServiceRequest, ExportLogsServiceResponse, LogRecord, ResourceLogs, ScopeLogs,
    Status,
};
use prost::Message as _;
use proto::otlp::any_value::Value;
use proto::otlp::{AnyValue, InstrumentationScope, KeyValue, Resource};
use segments::{Chunk, Entry, Stream};

use crate::names::Names;
use crate::parcel::{Failure, Origin, Parcel, stream_name};

pub(crate) const LINE_BYTES_MAX: usize = 16 << 10;
/// With its last record, a request stays below the 1 MiB that proxies often allow.
const REQUEST_BYTES: usize = 900 << 10;
const TIMEOUT: Duration = Duration::from_secs(30);
const ANSWER_BYTES_MAX: usize = 64 << 10;
const PAUSE_MAX: Duration = Duration::from_secs(300);
const SEVERITY_WARN: i32 = 13;

/// A collector.
#[derive(Clone)]
pub(crate) struct Otlp {
    url: String,
    headers: HeaderMap,
    client: http_client::Client,
}

/// What has become of a request that must not be repeated.
enum Answer {
    Taken,
    /// Some records were taken, and it is not known which.
    PartlyTaken(String),
    Refused(String),
}

pub(crate) fn encode(lines: &[Entry], origin: &Origin, names: &Names) -> Vec<Parcel> {
    let (mut parcels, mut lines) = (Vec::new(), lines.iter().peekable());
    while lines.peek().is_some() {
        let (mut records, mut bytes) = (Vec::new(), 0);
        let (mut firsts, mut seen) = (Vec::new(), BTreeSet::new());
        while let Some(line) = lines.next_if(|_| bytes < REQUEST_BYTES) {
            let record = record(line, names);
            bytes += record.encoded_len() + 4;
            records.push(record);
            if seen.insert(line.chunk.attempt) {
                firsts.push(line.clone());
            }
        }
        parcels.push(Parcel { body: request(records, origin), firsts, ..Parcel::default() });
    }
    parcels
}

fn request(log_records: Vec<LogRecord>, origin: &Origin) -> Vec<u8> {
    let version = env!("CARGO_PKG_VERSION");
    let attributes = vec![
        text("service.name", "windlass"),
        text("service.version", version),
        text("service.instance.id", &origin.node.to_string()),
        text("windlass.cluster", &origin.cluster.to_string()),
        text("windlass.node.name", &origin.name),
    ];
    let scope = InstrumentationScope { name: "windlass".to_owned(), version: version.to_owned() };
    let scope_logs = vec![ScopeLogs { scope: Some(scope), log_records }];
    let resource_logs = vec![ResourceLogs { resource: Some(Resource { attributes }), scope_logs }];
    ExportLogsServiceRequest { resource_logs }.encode_to_vec()
}

fn record(line: &Entry, names: &Names) -> LogRecord {
    let Chunk { attempt, stream, time_us, ref data } = line.chunk;
    let name = names.of(attempt);
    let mut attributes = vec![
        number("windlass.run", attempt.element.run.0),
        number("windlass.task_number", attempt.element.task.into()),
        number("windlass.index", attempt.element.index.into()),
        number("windlass.attempt", attempt.number.into()),
        number("windlass.position", line.position),
        text("log.iostream", stream_name(stream)),
    ];
    for (key, value) in [("windlass.job.name", &name.job), ("windlass.task", &name.task)] {
        attributes.extend((!value.is_empty()).then(|| text(key, value)));
    }
    let body = match String::from_utf8(data.clone()) {
        Ok(text) => Body { string_value: Some(text), bytes_value: None },
        Err(error) => Body { string_value: None, bytes_value: Some(error.into_bytes()) },
    };
    let time_unix_nano = time_us.saturating_mul(1000);
    // How severe a line of a task is, only the task knows.
    let severity_number = if stream == Stream::Mark { SEVERITY_WARN } else { 0 };
    let observed_time_unix_nano = time_unix_nano;
    LogRecord { time_unix_nano, severity_number, body, attributes, observed_time_unix_nano }
}

fn text(key: &str, value: &str) -> KeyValue {
    attribute(key, Value::StringValue(value.to_owned()))
}

fn number(key: &str, value: u64) -> KeyValue {
    attribute(key, Value::IntValue(value.try_into().unwrap_or(i64::MAX)))
}

fn attribute(key: &str, value: Value) -> KeyValue {
    KeyValue { key: key.to_owned(), value: Some(AnyValue { value: Some(value) }) }
}

impl Otlp {
    pub(crate) fn new(url: String, mut headers: HeaderMap, authorities: Authorities) -> Otlp {
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/x-protobuf"));
        let client = http_client::Client::new(TIMEOUT, ANSWER_BYTES_MAX);
        Otlp { url, headers, client: http_client::Client { authorities, ..client } }
    }

    /// Returns why records were given up, if any were.
    pub(crate) async fn send(
        &self,
        parcel: &Parcel,
        origin: &Origin,
        names: &Names,
    ) -> Result<Option<String>, Failure> {
        let (why, has_some) = match self.post(parcel.body.clone()).await? {
            Answer::Taken => return Ok(None),
            Answer::PartlyTaken(why) => (why, true),
            Answer::Refused(why) => (why, false),
        };
        let data = format!("[windlass: output may be missing from here on: {why}]").into_bytes();
        let mark = |first: &Entry| {
            // The receiver may have objected to the time.
            let (stream, time_us) = (Stream::Mark, system::now_us());
            let chunk = Chunk { stream, time_us, data: data.clone(), ..first.chunk };
            Entry { chunk, ..*first }
        };
        for marks in encode(&parcel.firsts.iter().map(mark).collect::<Vec<_>>(), origin, names) {
            let is_taken = matches!(self.post(marks.body).await, Ok(Answer::Taken));
            if !is_taken && !has_some {
                return Err(Failure::new(why));
            }
        }
        Ok(Some(why))
    }

    async fn post(&self, body: Vec<u8>) -> Result<Answer, Failure> {
        let mut request = Request::post(&self.url).body(body).map_err(Failure::new)?;
        *request.headers_mut() = self.headers.clone();
        let (head, body) = self.client.send(request).await.map_err(Failure::new)?.into_parts();
        if head.status.is_success() {
            let answer = ExportLogsServiceResponse::decode(&body[..]).unwrap_or_default();
            return Ok(match answer.partial_success.filter(|part| part.rejected_log_records > 0) {
                Some(part) => Answer::PartlyTaken(format!(
                    "the receiver has rejected {} of the records{}",
                    part.rejected_log_records,
                    self.detail(&part.error_message)
                )),
                None => Answer::Taken,
            });
        }
        let is_text = head
            .headers
            .get(header::CONTENT_TYPE)
            .is_some_and(|is| is.as_bytes().starts_with(b"text/plain"));
        let detail = match is_text {
            true => self.detail(String::from_utf8_lossy(&body).trim()),
            false => self.detail(&Status::decode(&body[..]).unwrap_or_default().message),
        };
        let why = format!("the receiver answers {}{detail}", head.status);
        if matches!(head.status, StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE) {
            return Ok(Answer::Refused(why));
        }
        let pause = http_client::retry_after(&head.headers).unwrap_or_default().min(PAUSE_MAX);
        Err(Failure { why, pause })
    }

    /// What the receiver has said, unless that repeats a header, which may be a key.
    fn detail(&self, message: &str) -> String {
        let secrets = self.headers.values().filter(|value| value.is_sensitive());
        let mut secrets = secrets.filter_map(|value| value.to_str().ok()?.rsplit(' ').next());
        match message.is_empty() || secrets.any(|secret| message.contains(secret)) {
            true => String::new(),
            false => format!(": {}", &message[..message.floor_char_boundary(300)]),
        }
    }
}

#[cfg(test)]
mod tests;
