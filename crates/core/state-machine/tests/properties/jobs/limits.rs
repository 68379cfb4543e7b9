//! The limits on secrets, sizes of locks, and runs of one schedule.

use model::{TickOutcome, level};
use proto::record::{Batch, Command, Header, command::Kind};
use state_machine::secrets::NamedSecrets;
use state_machine::{Answer, Locks, Refusal, State};

use super::support::*;
use crate::world::World;

/// Applies commands in one batch, since [`World`] would check the whole state after each.
fn apply_many(state: &mut State, kinds: impl Iterator<Item = Kind>) -> Vec<Answer> {
    let header = Some(Header { level: level::HIGHEST, incarnation: 1, ..Header::default() });
    let commands = kinds.map(|kind| Command { kind: Some(kind) }).collect();
    state.apply(state.applied() + 1, (0, 0), &Batch { header, commands }).answers
}

#[test]
fn at_their_limit_secrets_and_locks_can_be_changed_but_not_added() {
    let check = |most: usize, set: fn(&str) -> Kind| {
        let names = (0..=most).chain([0]).map(|at| format!("n{at}"));
        let answers = apply_many(&mut World::with_node().state, names.map(|name| set(&name)));
        let last = &answers[most - 1..];
        let is_full = |answer: &Answer| matches!(answer, Answer::Refused(Refusal::Full { .. }));
        assert!(matches!(last, [Answer::Done, over, Answer::Done] if is_full(over)), "{last:?}");
    };
    check(NamedSecrets::MAX, |name| set_secret(name, "ann", b"sealed"));
    check(Locks::SIZES_MAX, |name| set_lock(name, 2));
}

#[test]
fn a_schedule_has_at_most_a_thousand_runs_even_if_they_are_forced() {
    let mut state = World::with_job(&nightly(|_| ())).state;
    let answers = apply_many(&mut state, (1..=1_001).map(|second| run_now(second, true)));
    let Some(Answer::TickDecided(last)) = answers.last() else { panic!("{:?}", answers.last()) };
    assert_eq!((last.outcome, state.runs().len()), (TickOutcome::Refused, 1_000));
}
