//! The content of an object: a line of JSON for each chunk, as the task wrote it.
//!
//! Users' programs read these lines, and so do later versions: fields may only be added.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use model::{Attempt, Element, RunId};
use segments::{Chunk, Entry, ReadPosition, Stream};
use serde::{Deserialize, Serialize};

use crate::names::Name;
use crate::parcel::{Origin, stream_name};

#[derive(Serialize, Deserialize)]
struct Record<'a> {
    at: String,
    time_us: u64,
    run: u64,
    job: Option<Cow<'a, str>>,
    task: Option<Cow<'a, str>>,
    task_number: u32,
    index: u32,
    attempt: u32,
    node: Cow<'a, str>,
    stream: Cow<'a, str>,
    position: u64,
    /// For a mark: how many bytes it stands for.
    #[serde(skip_serializing_if = "Option::is_none")]
    missing: Option<u64>,
    /// For a mark that stands for none: its number among those at this position.
    #[serde(skip_serializing_if = "Option::is_none")]
    mark: Option<u32>,
    encoding: Encoding,
    data: Cow<'a, str>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Encoding {
    #[serde(rename = "utf-8")]
    Utf8,
    Base64,
}

pub(super) fn write(entry: &Entry, origin: &Origin, name: &Name, body: &mut Vec<u8>) {
    let Entry { chunk: Chunk { attempt, stream, time_us, ref data }, position, after } = *entry;
    let (encoding, data) = match str::from_utf8(data) {
        Ok(text) => (Encoding::Utf8, text.into()),
        Err(_) => (Encoding::Base64, BASE64.encode(data).into()),
    };
    let [job, task] = [&name.job, &name.task].map(|name| (!name.is_empty()).then(|| name.into()));
    let record = Record {
        at: model::instant::rfc3339_us(time_us),
        time_us,
        run: attempt.element.run.0,
        job,
        task,
        task_number: attempt.element.task,
        index: attempt.element.index,
        attempt: attempt.number,
        node: origin.name.as_str().into(),
        stream: stream_name(stream).into(),
        position,
        missing: (stream == Stream::Mark).then(|| after.bytes - position),
        mark: (after.marks > 0).then_some(after.marks),
        encoding,
        data,
    };
    serde_json::to_writer(&mut *body, &record).expect("numbers and texts can be written to memory");
    body.push(b'\n');
}

/// The valid records of an object. Positions tell a reader what the others contained.
pub(super) fn read(body: &[u8]) -> Vec<Entry> {
    body.split(|byte| *byte == b'\n').filter_map(entry).collect()
}

fn entry(line: &[u8]) -> Option<Entry> {
    let record: Record<'_> = serde_json::from_slice(line).ok()?;
    let streams = [Stream::Stdout, Stream::Stderr, Stream::Mark];
    let stream = streams.into_iter().find(|stream| stream_name(*stream) == record.stream)?;
    let data = match record.encoding {
        Encoding::Utf8 => record.data.into_owned().into_bytes(),
        Encoding::Base64 => BASE64.decode(&*record.data).ok()?,
    };
    let bytes = if stream == Stream::Mark { record.missing? } else { data.len() as u64 };
    let bytes = record.position.checked_add(bytes)?;
    let element = Element { run: RunId(record.run), task: record.task_number, index: record.index };
    let attempt = Attempt { element, number: record.attempt };
    Some(Entry {
        chunk: Chunk { attempt, stream, time_us: record.time_us, data },
        position: record.position,
        after: ReadPosition { bytes, marks: record.mark.unwrap_or(0) },
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parcel::examples::{entry, origin};

    #[test]
    fn text_bytes_and_marks_come_back_and_damage_costs_its_line() {
        let after = ReadPosition { bytes: 9, marks: 2 };
        let all = [
            entry(Stream::Stdout, 0, b"a\n"),
            entry(Stream::Stderr, 2, b"\xff\0"),
            entry(Stream::Mark, 4, b"[gap]"),
            Entry { after, ..entry(Stream::Mark, 9, b"[note]") },
        ];
        let (name, mut body) = (Name { job: String::new(), task: "main".into() }, Vec::new());
        for entry in all.iter() {
            write(entry, &origin(), &name, &mut body);
        }
        assert_eq!(read(&body), all);
        assert_eq!(read(&body[1..]), all[1..]);
        assert_eq!(
            str::from_utf8(&body).unwrap().lines().next().unwrap(),
            r#"{"at":"2027-01-15T08:00:00.000001Z","time_us":1800000000000001,"run":812,"job":null,"task":"main","task_number":1,"index":3,"attempt":2,"node":"alpha","stream":"stdout","position":0,"encoding":"utf-8","data":"a\n"}"#
        );
    }
}
