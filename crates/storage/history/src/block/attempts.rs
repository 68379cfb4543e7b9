//! Attempts in columns. Each value is stored as the difference to the previous row, so that what
//! many neighbours have in common takes almost no space.

use std::collections::HashMap;
use std::sync::Arc;

use model::{Cause, Ending, Fence, NodeId, Outcome, OutputRef, RunId, StopCause, TaskState};
use uuid::Uuid;

use super::table::{Key, Kind, Table};
use super::{artifacts, checkpoints, occupancy, remote, results, usage};
use crate::bytes::{Decoder, Encoder};
use crate::codes;
use crate::fact::{AttemptFact, StateSet};

/// The table of attempts, ordered by run, task, ordinal and number.
pub(crate) struct Attempts;

/// The number of columns. Their order is part of the format. Later versions may append more, which
/// this one ignores; where a new column is missing, its values have their default.
const COLUMNS: usize = 17;
/// Memory peaks are usually whole pages.
const PAGE: u64 = 4096;
/// Bytes of text in the rows of a block: far more than is ever written, and a limit for damaged
/// data.
const TEXT_MAX: usize = 16 << 20;

/// The values that many rows share.
#[derive(Clone, Debug)]
struct Shape {
    ending: Ending,
    stopped: Option<StopCause>,
    state: Option<TaskState>,
    because: Option<Arc<Cause>>,
    output: bool,
    truncated: bool,
    masked: bool,
    started: bool,
    ended: bool,
}

impl Table for Attempts {
    type Row = AttemptFact;
    const KIND: Kind = Kind::Attempts;

    fn key(row: &AttemptFact) -> Key {
        Key { run: row.run.0, task: row.task, ordinal: row.ordinal, number: row.number }
    }

    fn states(row: &AttemptFact) -> StateSet {
        StateSet::default().with(row.state)
    }

    fn memory_bytes(row: &AttemptFact) -> usize {
        let results = &row.outcome.results;
        let results = results.bytes() + results.fault.len() + results.left_out.len();
        let usage = row.outcome.usage.get().map_or(0, std::mem::size_of_val);
        let remote = row.outcome.remote.id.len() + row.outcome.remote.interruption.len();
        usage
            + remote
            + std::mem::size_of::<AttemptFact>()
            + failure_text(&row.outcome.ending).len()
            + results
    }

    fn encode(rows: &[&AttemptFact]) -> Vec<u8> {
        let mut columns: [Encoder; COLUMNS] = Default::default();
        for column in &mut columns {
            column.0.reserve(2 * rows.len());
        }

        let mut shapes = Dictionary::default();
        let mut nodes = Dictionary::default();
        let mut scratch = Encoder::default();
        let mut last = Previous::default();
        for row in rows {
            write_shape(&mut scratch, row);
            let shape = shapes.number(&scratch.0);
            let node = nodes.number(row.node.0.as_bytes());
            last.write(&mut columns, row, shape, node);
        }

        let mut out = Encoder(Vec::with_capacity(16 * rows.len() + 64));
        shapes.write(&mut out);
        nodes.write(&mut out);
        for column in &columns {
            out.bytes(&column.0);
        }

        // Empty columns at the end are left out.
        let later = [
            results::column(rows),
            usage::column(rows),
            artifacts::column(rows),
            artifacts::details_column(rows),
            checkpoints::column(rows),
            remote::column(rows),
            occupancy::column(rows),
        ];
        let used = later.iter().rposition(|column| !column.is_empty()).map_or(0, |last| last + 1);
        for column in &later[..used] {
            out.bytes(column);
        }
        out.0
    }

    fn decode(bytes: &[u8], rows: usize) -> Option<Vec<AttemptFact>> {
        let mut bytes = Decoder(bytes);
        let count = bytes.count()?;
        let shapes: Vec<Shape> =
            (0..count).map(|_| read_shape(bytes.bytes()?)).collect::<Option<_>>()?;
        let count = bytes.count()?;
        let node = |bytes: &mut Decoder<'_>| Uuid::from_slice(bytes.bytes()?).ok().map(NodeId);
        let nodes: Vec<NodeId> = (0..count).map(|_| node(&mut bytes)).collect::<Option<_>>()?;
        let mut columns = [Decoder(&[]); COLUMNS];
        for column in &mut columns {
            *column = Decoder(bytes.bytes()?);
        }

        let mut last = Previous::default();
        let mut found = Vec::with_capacity(rows);
        let mut text_bytes = 0;
        for _ in 0..rows {
            let row = last.read(&mut columns, &shapes, &nodes)?;
            text_bytes += failure_text(&row.outcome.ending).len();
            if text_bytes > TEXT_MAX {
                return None;
            }
            found.push(row);
        }

        for read in [
            results::read,
            usage::read,
            artifacts::read,
            artifacts::read_details,
            checkpoints::read,
            remote::read,
            occupancy::read,
        ] {
            read(Decoder(if bytes.is_empty() { &[] } else { bytes.bytes()? }), &mut found)?;
        }
        columns.iter().all(Decoder::is_empty).then_some(found)
    }
}

/// The previous row, against which the next one is encoded.
#[derive(Default)]
struct Previous {
    run: u64,
    task: u32,
    ordinal: u32,
    fence: u64,
    placed_ms: u64,
    segment: u32,
    offset: u64,
}

impl Previous {
    fn write(&mut self, to: &mut [Encoder; COLUMNS], row: &AttemptFact, shape: u64, node: u64) {
        // Destructured completely, so that a new field cannot be forgotten.
        let Outcome {
            ending: _,
            stopped: _,
            started_us,
            ended_us,
            cpu_us,
            memory_peak_bytes,
            output,
            output_bytes,
            output_dropped_bytes,
            output_truncated: _,
            stdout_masked: _,
            remote: _,
            results: _,
            usage: _,
        } = &row.outcome;

        to[0].number(shape);
        to[1].number(node);
        to[2].number(row.run.0.wrapping_sub(self.run));
        if (row.run.0, row.task) != (self.run, self.task) {
            self.ordinal = 0;
        }
        to[3].delta(u64::from(self.task), u64::from(row.task));
        to[4].number(u64::from(row.ordinal.wrapping_sub(self.ordinal)));
        to[5].number(u64::from(row.number));
        to[6].delta(self.fence, row.fence.0);

        to[7].delta(self.placed_ms, row.placed_ms);
        let placed_us = row.placed_ms.wrapping_mul(1000);
        let begun_us = if *started_us > 0 { *started_us } else { placed_us };
        // If a time is unknown, the shape says so; every column still gets a value.
        to[8].delta(placed_us, begun_us);
        to[9].delta(begun_us, if *ended_us > 0 { *ended_us } else { begun_us });

        to[10].number(*cpu_us);
        to[11].number(memory_peak_bytes / PAGE);
        to[12].number(memory_peak_bytes % PAGE);

        let at = output.unwrap_or(OutputRef { segment: self.segment, offset: self.offset });
        to[13].delta(u64::from(self.segment), u64::from(at.segment));
        to[14].delta(self.offset, at.offset);
        to[15].number(*output_bytes);
        to[16].number(*output_dropped_bytes);

        *self = Previous {
            run: row.run.0,
            task: row.task,
            ordinal: row.ordinal,
            fence: row.fence.0,
            placed_ms: row.placed_ms,
            segment: at.segment,
            offset: at.offset,
        };
    }

    fn read(
        &mut self,
        from: &mut [Decoder<'_>; COLUMNS],
        shapes: &[Shape],
        nodes: &[NodeId],
    ) -> Option<AttemptFact> {
        let shape = shapes.get(usize::try_from(from[0].number()?).ok()?)?;
        let node = *nodes.get(usize::try_from(from[1].number()?).ok()?)?;
        let run = self.run.wrapping_add(from[2].number()?);
        let task = u32::try_from(from[3].delta(u64::from(self.task))?).ok()?;
        if (run, task) != (self.run, self.task) {
            self.ordinal = 0;
        }
        let ordinal = self.ordinal.wrapping_add(from[4].number32()?);
        let number = from[5].number32()?;
        let fence = from[6].delta(self.fence)?;

        let placed_ms = from[7].delta(self.placed_ms)?;
        let begun_us = from[8].delta(placed_ms.wrapping_mul(1000))?;
        let ended_us = from[9].delta(begun_us)?;

        let cpu_us = from[10].number()?;
        let memory = from[11].number()?.wrapping_mul(PAGE).wrapping_add(from[12].number()?);
        let segment = u32::try_from(from[13].delta(u64::from(self.segment))?).ok()?;
        let offset = from[14].delta(self.offset)?;

        let outcome = Outcome {
            ending: shape.ending.clone(),
            stopped: shape.stopped,
            started_us: if shape.started { begun_us } else { 0 },
            ended_us: if shape.ended { ended_us } else { 0 },
            cpu_us,
            memory_peak_bytes: memory,
            output: shape.output.then_some(OutputRef { segment, offset }),
            output_bytes: from[15].number()?,
            output_dropped_bytes: from[16].number()?,
            output_truncated: shape.truncated,
            stdout_masked: shape.masked,
            remote: model::Rare::default(),
            results: model::Rare::default(),
            usage: model::Rare::default(),
        };

        *self = Previous { run, task, ordinal, fence, placed_ms, segment, offset };

        Some(AttemptFact {
            run: RunId(run),
            task,
            ordinal,
            number,
            fence: Fence(fence),
            node,
            placed_ms,
            outcome,
            occupancy: model::Occupancy::default(),
            because: shape.because.clone(),
            state: shape.state,
        })
    }
}

/// A set of byte strings, in which each frequent value is stored once.
#[derive(Default)]
struct Dictionary {
    all: Vec<Vec<u8>>,
    numbers: HashMap<Vec<u8>, u64>,
    latest: u64,
}

impl Dictionary {
    fn number(&mut self, bytes: &[u8]) -> u64 {
        if self.all.get(self.latest as usize).is_some_and(|latest| latest == bytes) {
            return self.latest;
        }
        self.latest = match self.numbers.get(bytes) {
            Some(number) => *number,
            None => {
                let number = self.all.len() as u64;
                self.all.push(bytes.to_vec());
                self.numbers.insert(bytes.to_vec(), number);
                number
            }
        };
        self.latest
    }

    fn write(&self, out: &mut Encoder) {
        out.number(self.all.len() as u64);
        for bytes in &self.all {
            out.bytes(bytes);
        }
    }
}

fn write_shape(out: &mut Encoder, row: &AttemptFact) {
    out.0.clear();
    let outcome = &row.outcome;
    let flags = u64::from(outcome.output.is_some())
        | u64::from(outcome.output_truncated) << 1
        | u64::from(outcome.started_us > 0) << 2
        | u64::from(outcome.ended_us > 0) << 3
        | u64::from(outcome.stdout_masked) << 4;
    out.number(flags);
    out.number(row.state.map_or(0, |state| u64::from(codes::state_code(state))));
    codes::write_stop(out, outcome.stopped);
    codes::write_ending(out, &outcome.ending);
    codes::write_cause(out, row.because.as_deref());
}

fn read_shape(bytes: &[u8]) -> Option<Shape> {
    let mut bytes = Decoder(bytes);
    let flags = bytes.number()?;
    let state = match bytes.number()? {
        0 => None,
        code => Some(codes::state(code)?),
    };
    let shape = Shape {
        output: flags & 1 != 0,
        truncated: flags & 2 != 0,
        started: flags & 4 != 0,
        ended: flags & 8 != 0,
        masked: flags & 16 != 0,
        state,
        stopped: codes::read_stop(&mut bytes)?,
        ending: codes::read_ending(&mut bytes)?,
        because: codes::read_cause(&mut bytes)?,
    };
    bytes.is_empty().then_some(shape)
}

fn failure_text(ending: &Ending) -> &str {
    use model::NotStarted::{
        NoDirectory, NotExecutable, NotFound, Postponed, Refused, Transient, Unreachable, Withdrawn,
    };
    match ending {
        Ending::NotStarted(
            NotFound(why) | NotExecutable(why) | Refused(why) | NoDirectory(why) | Transient(why)
            | Postponed(why) | Unreachable(why),
        ) => why,
        Ending::NotStarted(Withdrawn)
        | Ending::Exited { .. }
        | Ending::Signaled { .. }
        | Ending::Gone => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_of_a_later_version_are_ignored() {
        let row = AttemptFact {
            run: RunId(7),
            task: 0,
            ordinal: 3,
            number: 1,
            fence: Fence(9),
            node: NodeId(Uuid::from_u128(5)),
            placed_ms: 1_000,
            outcome: Outcome {
                results: model::Results {
                    result: Some("7".into()),
                    checkpoint: Some(Box::new(model::Artifacts {
                        tree: [7; 32],
                        attributes: Some([8; 32]),
                        files: 1,
                        bytes: 3,
                    })),
                    left_out: "`a` belongs to another user".into(),
                    artifacts: Some(model::Artifacts {
                        tree: [5; 32],
                        attributes: Some([6; 32]),
                        files: 2,
                        bytes: 9,
                    }),
                    ..Default::default()
                }
                .into(),
                remote: model::RemoteJob { id: "arn".into(), interruption: "spot".into() }.into(),
                usage: model::Usage {
                    read_bytes: 9,
                    oom: Some(model::Oom::Machine),
                    ..Default::default()
                }
                .into(),
                ..Outcome::from_ending(Ending::Exited { code: 3 })
            },
            occupancy: model::Occupancy {
                is_since_placement: true,
                until_ms: 4_000,
                shared_cpu_ms: 0,
                raised_memory_bytes: 7,
                extra_gpu_milli: 2_000,
            },
            because: None,
            state: Some(TaskState::Failed),
        };
        let mut block = Encoder(Attempts::encode(&[&row]));
        block.bytes(b"a column that this version does not know");
        assert_eq!(Attempts::decode(&block.0, 1).unwrap(), [row]);
    }
}
