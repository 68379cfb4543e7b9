//! Output as log records of OTLP.
//!
//! Records are given up only if the receiver objects to their content, and then takes the marks that replace them.

use std::collections::{BTreeMap, BTreeSet};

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
/// By default, Loki refuses a record that is more than this behind the newest one of its stream.
const WINDOW_US: u64 = 3_600_000_000;
/// An older record is late. The rest of the window allows for a clock that is set back.
const FRESH_US_MAX: u64 = WINDOW_US / 2;
/// The streams for late records are used again after a week. By default, Loki refuses what is older anyway.
const LATE_STREAMS: u64 = 7 * 24;

/// A collector.
#[derive(Clone)]
pub(crate) struct Otlp(pub(crate) LogCollector);

/// Late lines get a stream for each hour, so that no order of lines puts one too far behind another.
///
/// A backlog is in order only within each attempt, and sorting it would mean reading the files of all attempts at once.
/// A stream for each attempt would exceed Loki's limit on streams.
pub(crate) fn encode(lines: &[Entry], origin: &Origin, names: &Names, now_us: u64) -> Vec<Parcel> {
    let mut late_by_hour = BTreeMap::<u64, Vec<&Entry>>::new();
    let mut fresh = Vec::new();
    for line in lines {
        if now_us.saturating_sub(line.chunk.time_us) > FRESH_US_MAX {
            late_by_hour.entry(line.chunk.time_us / WINDOW_US).or_default().push(line);
        } else {
            fresh.push(line);
        }
    }

    let mut parcels = Vec::new();
    for (hour, late) in late_by_hour {
        let stream = format!("windlass-late-{}", hour % LATE_STREAMS);
        parcels.extend(encode_for(&resource_of_stream(origin, &stream), late, names));
    }
    parcels.extend(encode_for(&resource(origin), fresh, names));
    parcels
}

fn encode_for(resource: &Resource, lines: Vec<&Entry>, names: &Names) -> Vec<Parcel> {
    let mut parcels = Vec::new();
    let mut lines = lines.into_iter().peekable();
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

/// A resource that Loki keeps in another stream than fresh output.
///
/// By default, Loki tells streams apart by a few attributes of the resource. `service.namespace` is one of them, and a
/// query by `service.name` still finds all streams.
fn resource_of_stream(origin: &Origin, stream: &str) -> Resource {
    let mut resource = resource(origin);
    resource.attributes.push(text("service.namespace", stream));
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
        // With their current time, they would put the output that still waits too far behind in its stream.
        let resource = resource_of_stream(origin, "windlass-marks");
        for request in encode_for(&resource, marks.iter().collect(), names) {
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
