//! The sequential specification of one name: no run yet, a run in progress, or a run that has
//! ended.
//!
//! Each name is checked separately. A history is linearizable if the history of each object is.

use todc_utils::specifications::Specification;

use crate::wire::{Reply, Request, Status};

/// The object to check: everything about one job name.
pub(super) struct Name;

/// The state of a name. The number of its run becomes known with the first reply that contains it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum State {
    Nothing,
    GoesOn(Option<u64>),
    Ended(Option<u64>),
}

/// A request and its reply. `None` if the result is unknown.
pub(super) type Operation = (Request, Option<Reply>);

impl Specification for Name {
    type State = State;
    type Operation = Operation;

    fn init() -> State {
        State::Nothing
    }

    fn apply((request, reply): &Operation, state: &State) -> (bool, State) {
        match step(*request, *reply, *state) {
            Some(next) => (true, next),
            None => (false, *state),
        }
    }
}

/// The state after an operation. `None` if the reply is impossible in this state.
fn step(request: Request, reply: Option<Reply>, state: State) -> Option<State> {
    let Some(reply) = reply else { return Some(unknown(request, state)) };
    match (request, reply, state) {
        // A host retries if it does not know the result of its first attempt. Its own earlier
        // attempt may then be reported as a repetition.
        (Request::Submit { .. }, Reply::Submitted { run, .. }, State::Nothing) => {
            Some(State::GoesOn(Some(run)))
        }
        (Request::Submit { .. }, Reply::Submitted { run, repeated: true }, _) => state.of(run),
        (Request::Cancel { run }, Reply::Canceled, State::GoesOn(_)) => state.of(run)?.ended(),
        (Request::Cancel { run }, Reply::HadEnded, _) => state.of(run)?.ended(),
        (Request::Named { .. }, Reply::NotThere, State::Nothing) => Some(state),
        (Request::Named { .. } | Request::Status { .. }, Reply::Run { run, status }, _) => {
            let found = state.of(run)?;
            let fits = match found {
                State::Nothing => false,
                State::GoesOn(_) => status == Status::GoesOn,
                State::Ended(_) => status == Status::Ended,
            };
            fits.then_some(found)
        }
        _ => None,
    }
}

/// The state if the request took effect. If it did not, it is ordered last, where it cannot be
/// observed.
fn unknown(request: Request, state: State) -> State {
    match (request, state) {
        (Request::Submit { .. }, State::Nothing) => State::GoesOn(None),
        (Request::Cancel { run }, State::GoesOn(_)) => {
            state.of(run).and_then(State::ended).unwrap_or(state)
        }
        _ => state,
    }
}

impl State {
    fn ended(self) -> Option<State> {
        match self {
            State::Nothing => None,
            State::GoesOn(run) | State::Ended(run) => Some(State::Ended(run)),
        }
    }

    /// The same state with this run number. `None` if it has another run, or none.
    fn of(self, run: u64) -> Option<State> {
        let fits = |known: Option<u64>| known.is_none_or(|known| known == run);
        match self {
            State::GoesOn(known) if fits(known) => Some(State::GoesOn(Some(run))),
            State::Ended(known) if fits(known) => Some(State::Ended(Some(run))),
            _ => None,
        }
    }
}
