//! Sends output of a node to a client.

use std::collections::BTreeMap;

use model::{Attempt, Element, RunId};
use node_services::{Chunk, Logs, Refused, Streams};
use proto::api::OutputChunk;
use proto::api::logs_request::Streams as Wanted;
use tonic::Status;

use crate::calls::transfer::tail::{Preceding, is_since};
use crate::reply::refusal::{invalid, status};
use crate::reply::streams::ResponseSender;

/// Parses the requested streams.
pub(crate) fn streams(wanted: i32) -> Result<Streams, Refused> {
    match Wanted::try_from(wanted) {
        Ok(Wanted::Both) => Ok(Streams::Both),
        Ok(Wanted::Stdout) => Ok(Streams::Stdout),
        Ok(Wanted::Stderr) => Ok(Streams::Stderr),
        Err(_) => Err(invalid(format!("streams: {wanted} is not one of BOTH, STDOUT, STDERR"))),
    }
}

/// Sends what of `logs` was written since then, without what precedes the wanted lines; `wrap` makes
/// a message of each chunk.
pub(crate) async fn forward<T>(
    mut logs: Logs,
    since_ms: u64,
    mut preceding: Preceding,
    responses: ResponseSender<T>,
    wrap: impl Fn(OutputChunk) -> T + Send,
) -> Result<(), Status> {
    let mut offsets = Offsets::after(&preceding);
    while let Some(chunk) = logs.next_with_permit().await {
        let (chunk, waiting) = chunk.map_err(|refused| status(&refused))?;
        let attempt = chunk.attempt;
        let chunk = offsets.message(&logs, chunk);
        let new = Some(chunk).filter(|chunk| is_since(chunk.time_us, since_ms));
        if let Some(chunk) = new.and_then(|chunk| preceding.lines.rest(attempt, chunk)) {
            responses.send_holding(wrap(chunk), waiting).await?;
        }
    }
    Ok(())
}

/// How much of each stream this call has sent.
#[derive(Default)]
pub(crate) struct Offsets(BTreeMap<(Attempt, u8), u64>);

impl Offsets {
    /// The offsets that a reader of all output would have reached.
    fn after(preceding: &Preceding) -> Offsets {
        let mut offsets = Offsets::default();
        for (attempt, skipped) in &preceding.skipped {
            let shown = shown_attempt(*attempt, preceding.continued.contains(attempt));
            *offsets.0.entry((shown, 1)).or_default() += skipped.stdout_bytes;
            *offsets.0.entry((shown, 2)).or_default() += skipped.stderr_bytes;
        }
        offsets
    }

    /// The message for the next chunk of `logs`.
    pub(crate) fn message(&mut self, logs: &Logs, chunk: Chunk) -> OutputChunk {
        let element = chunk.attempt.element;
        OutputChunk {
            task: element.task,
            task_name: logs.task_name(element.task).to_owned(),
            index: element.index,
            attempt: shown_attempt(chunk.attempt, chunk.is_continued).number,
            stream: u32::from(chunk.stream),
            time_us: chunk.time_us,
            offset: self.advance(&chunk),
            data: chunk.data,
            is_gap: chunk.gap.is_certain,
            is_node_absent: chunk.gap.is_node_absent,
            many: logs.is_many(),
            node: logs.node_of(element).to_owned(),
            without_index: logs.omits_index(element.task),
        }
    }

    /// The offset of the chunk in its stream.
    fn advance(&mut self, chunk: &Chunk) -> u64 {
        let shown = shown_attempt(chunk.attempt, chunk.is_continued);
        let sent = self.0.entry((shown, chunk.stream)).or_default();
        let offset = *sent;
        *sent += chunk.data.len() as u64;
        offset
    }
}

/// All that an element has written in earlier runs counts as its attempt 0. Each run counts its attempts from 1, and
/// clients skip what they have seen under the same number.
fn shown_attempt(attempt: Attempt, is_continued: bool) -> Attempt {
    if !is_continued {
        return attempt;
    }
    Attempt { element: Element { run: RunId(0), ..attempt.element }, number: 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_stream_of_every_attempt_has_its_own_offset() {
        let mut offsets = Offsets::default();
        let mut check = |number, stream, data: &str, offset| {
            let attempt = Attempt { element: Element { run: RunId(1), task: 0, index: 0 }, number };
            let chunk = Chunk::new(attempt, stream, 0, data.into());
            assert_eq!(offsets.advance(&chunk), offset, "{number} {stream} {data}");
        };
        check(1, 1, "abc", 0);
        check(1, 2, "x", 0);
        check(1, 1, "d", 3);
        check(2, 1, "e", 0);
        check(1, 1, "f", 4);
    }

    #[test]
    fn an_unknown_stream_is_refused() {
        assert!(streams(3).is_err_and(|refused| refused.to_string().contains("BOTH")));
    }
}
