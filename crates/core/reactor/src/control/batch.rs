//! The open batch, the batch in flight, and the origin of each command.

use std::collections::VecDeque;

use bytes::Bytes;
use prost::Message;
use proto::record::{Batch, Command, Header, command::Kind};

use super::effect::{Effect, RequestId, SessionId, Unavailable};

/// Where a command came from, and so where its answer goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    Request(RequestId),
    /// Registers a node, in response to this hello of the session.
    Register {
        session: SessionId,
        hello: u64,
    },
    Report {
        session: SessionId,
        number: u64,
    },
    Plan,
    /// The ticks of schedules that are due.
    Ticks,
    /// Changes the extensions of this node, which is told afterwards.
    Extensions(model::NodeId),
    Internal,
}

/// The most commands in one batch.
const COMMANDS_MAX: usize = 4096;
/// The most bytes in one batch, unless the first command alone is larger.
const BYTES_MAX: usize = 1 << 20;
/// The most commands that may wait before requests are refused. What nodes report is limited by
/// their sessions instead.
const WAITING_MAX: usize = 65_536;
/// The most bytes of waiting commands before requests are refused.
const WAITING_BYTES_MAX: usize = 64 << 20;

#[derive(Debug, Default)]
pub(super) struct Batcher {
    open: VecDeque<Waiting>,
    /// Total size of the waiting commands.
    open_bytes: usize,
    in_flight: Option<InFlight>,
    last_number: u64,
    /// Commands of a plan that wait or are in flight. A large plan takes several batches.
    plan_commands: usize,
    /// A command with ticks waits or is in flight.
    has_ticks: bool,
    /// The last batch had no room for all commands that were waiting.
    was_full: bool,
}

#[derive(Debug)]
struct Waiting {
    origin: Origin,
    command: Command,
    bytes: usize,
}

#[derive(Debug)]
struct InFlight {
    number: u64,
    record: Bytes,
    origins: Vec<Origin>,
}

impl Waiting {
    fn new(origin: Origin, command: Kind) -> Waiting {
        let command = Command { kind: Some(command) };
        Waiting { origin, bytes: command.encoded_len(), command }
    }
}

impl Batcher {
    /// Adds a command to the open batch. Returns the origin of a request if too much is waiting.
    pub(super) fn push(&mut self, origin: Origin, command: Kind) -> Result<(), Origin> {
        let full = self.open.len() >= WAITING_MAX || self.open_bytes >= WAITING_BYTES_MAX;
        if full && matches!(origin, Origin::Request(_)) {
            return Err(origin);
        }
        let waiting = Waiting::new(origin, command);
        self.open_bytes += waiting.bytes;
        self.open.push_back(waiting);
        self.plan_commands += usize::from(origin == Origin::Plan);
        Ok(())
    }

    /// Whether commands of a plan are still waiting or in flight.
    pub(super) fn has_plan(&self) -> bool {
        self.plan_commands > 0
    }

    /// Whether the open batch is about to be sealed, and has no ticks yet.
    pub(super) fn takes_ticks(&self) -> bool {
        self.in_flight.is_none() && !self.has_ticks
    }

    /// Adds ticks before all waiting commands, which might change or remove their schedules. After
    /// a full batch they queue like any other command, or a large one might never get its turn.
    pub(super) fn push_ticks(&mut self, command: Kind) {
        self.has_ticks = true;
        if self.was_full {
            _ = self.push(Origin::Ticks, command);
        } else {
            self.push_first(Origin::Ticks, command)
        }
    }

    /// Whether nothing is waiting or in flight.
    pub(super) fn is_idle(&self) -> bool {
        self.open.is_empty() && self.in_flight.is_none()
    }

    /// Adds a command before all waiting ones.
    pub(super) fn push_first(&mut self, origin: Origin, command: Kind) {
        let waiting = Waiting::new(origin, command);
        self.open_bytes += waiting.bytes;
        self.open.push_front(waiting);
    }

    /// Closes the open batch, puts it in flight, and returns its number. Does nothing if the batch
    /// is empty or another is in flight. `more` returns placements to append.
    pub(super) fn seal(
        &mut self,
        header: Header,
        more: impl FnOnce(&Batch) -> Vec<Kind>,
    ) -> Option<u64> {
        if self.in_flight.is_some() || self.open.is_empty() {
            return None;
        }

        self.last_number += 1;
        let number = self.last_number;
        let mut batch = Batch { header: Some(Header { number, ..header }), commands: Vec::new() };

        let mut origins = Vec::new();
        let mut bytes = 0;
        let fits = |bytes: usize, count: usize, next: &Waiting| {
            count < COMMANDS_MAX && (bytes == 0 || bytes + next.bytes <= BYTES_MAX)
        };
        while let Some(next) = self.open.pop_front_if(|next| fits(bytes, origins.len(), next)) {
            bytes += next.bytes;
            origins.push(next.origin);
            batch.commands.push(next.command);
        }
        self.open_bytes -= bytes;
        self.was_full = !self.open.is_empty();

        for command in more(&batch) {
            batch.commands.push(Command { kind: Some(command) });
            origins.push(Origin::Plan);
            self.plan_commands += 1;
        }

        let record = Bytes::from(state_machine::encode(&batch));
        self.in_flight = Some(InFlight { number, record, origins });
        Some(number)
    }

    /// Returns the origins of batch `number` if it is the one in flight and this leader proposed
    /// it.
    pub(super) fn delivered(&mut self, is_own: bool, number: u64) -> Option<Vec<Origin>> {
        let flight = self.in_flight.take_if(|flight| is_own && flight.number == number)?;
        Some(self.take_origins(flight))
    }

    /// The record and the number of commands of the batch in flight, to propose it, possibly again.
    pub(super) fn in_flight(&self, number: u64) -> Option<(Bytes, usize)> {
        let flight = self.in_flight.as_ref().filter(|flight| flight.number == number)?;
        Some((flight.record.clone(), flight.origins.len()))
    }

    /// Stops waiting for this batch, if it is in flight.
    pub(super) fn drop_in_flight(&mut self, number: u64) -> Vec<Origin> {
        let flight = self.in_flight.take_if(|flight| flight.number == number);
        flight.map(|flight| self.take_origins(flight)).unwrap_or_default()
    }

    /// Stops waiting for the batch in flight, whichever it is.
    pub(super) fn drop_any_in_flight(&mut self) -> Vec<Origin> {
        let flight = self.in_flight.take();
        flight.map(|flight| self.take_origins(flight)).unwrap_or_default()
    }

    fn take_origins(&mut self, flight: InFlight) -> Vec<Origin> {
        let plan_commands = flight.origins.iter().filter(|origin| **origin == Origin::Plan);
        self.plan_commands -= plan_commands.count();
        self.has_ticks &= !flight.origins.contains(&Origin::Ticks);
        flight.origins
    }

    /// Drops the waiting commands of sessions after a batch was lost. A report of recovered ends
    /// and the registration that depends on it must stay in order, so both are sent again.
    pub(super) fn drop_session_commands(&mut self) {
        self.open.retain(|next| {
            matches!(next.origin, Origin::Request(_) | Origin::Plan | Origin::Ticks)
        });
        self.open_bytes = self.open.iter().map(|next| next.bytes).sum();
    }

    /// Drops everything. Returns the origins in flight, whose commands may still be written, and
    /// those that were only waiting.
    pub(super) fn drop_all(&mut self) -> (Vec<Origin>, Vec<Origin>) {
        let in_flight = self.in_flight.take().map(|flight| flight.origins).unwrap_or_default();
        self.open_bytes = 0;
        self.plan_commands = 0;
        self.has_ticks = false;
        self.was_full = false;
        (in_flight, self.open.drain(..).map(|next| next.origin).collect())
    }
}

/// Tells the callers among `origins` that their commands have no answer.
pub(super) fn unavailable(
    origins: impl IntoIterator<Item = Origin>,
    why: Unavailable,
) -> impl Iterator<Item = Effect> {
    origins.into_iter().filter_map(move |origin| match origin {
        Origin::Request(id) => Some(Effect::Answer { id, answer: Err(why) }),
        _ => None,
    })
}
