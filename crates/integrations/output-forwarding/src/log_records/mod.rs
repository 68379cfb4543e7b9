//! Output as log records of OTLP.
//!
//! Records are given up only if the receiver objects to their content, and then takes the marks that replace them.

use std::collections::BTreeSet;

use otlp::logs::{Body, LogRecord};
use otlp::{LogCollector, Resource, Sent, number, text};
use prost::Message as _;
use segments::{Chunk, Entry, Stream};

use crate::names::Names;
use crate::parcel::{Failure, Origin, Parcel, stream_name};

pub(crate) const LINE_BYTES_MAX: usize = 16 << 10;
/// With its last record, a request stays below the 1 MiB that proxies often allow.
const REQUEST_BYTES: usize = 900 << 10;
const SEVERITY_WARN: i32 = 13;

/// A collector.
#[derive(Clone)]
pub(crate) struct Otlp(pub(crate) LogCollector);

pub(crate) fn encode(lines: &[Entry], origin: &Origin, names: &Names) -> Vec<Parcel> {
    encode_for(&resource(origin), lines, names)
}

fn encode_for(resource: &Resource, lines: &[Entry], names: &Names) -> Vec<Parcel> {
    let mut parcels = Vec::new();
    let mut lines = lines.iter().peekable();
    while lines.peek().is_some() {
        let mut records = Vec::new();
        let mut bytes = 0;
        let mut firsts = Vec::new();
        let mut seen = BTreeSet::new();
        while let Some(line) = lines.next_if(|_| bytes < REQUEST_BYTES) {
            let record = record(line, names);
            bytes += record.encoded_len() + 4;
            records.push(record);
            if seen.insert(line.chunk.attempt) {
                firsts.push(line.clone());
            }
        }
        let body = LogCollector::encode(resource.clone(), records);
        parcels.push(Parcel { body, firsts, ..Parcel::default() });
    }
    parcels
}

fn resource(origin: &Origin) -> Resource {
    let attributes = vec![
        text("service.name", "windlass"),
        text("service.version", env!("CARGO_PKG_VERSION")),
        text("service.instance.id", origin.node.to_string()),
        text("windlass.cluster", origin.cluster.to_string()),
        text("windlass.node.name", &origin.name),
    ];
    Resource { attributes }
}

/// The resource of the marks for refused records, which Loki keeps in another stream than the output.
///
/// These marks have the current time, and Loki refuses what is an hour behind the newest record of its stream. So in
/// the stream of the output, one mark would cost the rest of a backlog. By default, Loki tells streams apart by a few
/// attributes of the resource. `service.namespace` is one of them, and a query by `service.name` still finds the marks.
fn resource_of_marks(origin: &Origin) -> Resource {
    let mut resource = resource(origin);
    resource.attributes.push(text("service.namespace", "windlass-marks"));
    resource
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
        if !value.is_empty() {
            attributes.push(text(key, value));
        }
    }

    let body = match String::from_utf8(data.clone()) {
        Ok(text) => Body { string_value: Some(text), bytes_value: None },
        Err(error) => Body { string_value: None, bytes_value: Some(error.into_bytes()) },
    };
    let time_unix_nano = time_us.saturating_mul(1000);
    // Only marks get a severity: that of a task's own lines is unknown.
    let severity_number = if stream == Stream::Mark { SEVERITY_WARN } else { 0 };
    let observed_time_unix_nano = time_unix_nano;
    LogRecord { time_unix_nano, severity_number, body, attributes, observed_time_unix_nano }
}

impl Otlp {
    /// Returns why records were given up, if any were.
    pub(crate) async fn send(
        &self,
        parcel: &Parcel,
        origin: &Origin,
        names: &Names,
    ) -> Result<Option<String>, Failure> {
        let (why, is_partly_taken) = match self.0.send(parcel.body.clone()).await {
            Sent::Taken => return Ok(None),
            Sent::PartlyTaken { why, .. } => (why, true),
            Sent::Refused(why) => (why, false),
            Sent::Failed { why, pause, .. } => return Err(Failure { why, pause }),
        };

        let data = format!("[windlass: output may be missing from here on: {why}]").into_bytes();
        let mark = |first: &Entry| {
            // The receiver may have objected to the time.
            let chunk = Chunk {
                stream: Stream::Mark,
                time_us: system::now_us(),
                data: data.clone(),
                ..first.chunk
            };
            Entry { chunk, ..*first }
        };

        let marks = Vec::from_iter(parcel.firsts.iter().map(mark));
        for request in encode_for(&resource_of_marks(origin), &marks, names) {
            let is_taken = self.0.send(request.body).await == Sent::Taken;
            if !is_taken && !is_partly_taken {
                return Err(Failure::new(why));
            }
        }
        Ok(Some(why))
    }
}

#[cfg(test)]
mod tests;
