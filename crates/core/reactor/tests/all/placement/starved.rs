//! Tests that a big task gets its turn among an endless stream of small ones, and that no node is
//! reserved in vain.

use model::{Attempt, Ending, NodeId, NotStarted, Outcome, RunId, StopCause};
use proto::record::{self, command::Kind};
use reactor::placement::{parked, plan};
use state_machine::State;

use super::support::{NOW_MS, Task, apply, cluster, commit, input, submit};

/// Submits one big task during an endless stream of small ones, on nodes with `cpu` CPUs
/// each. Returns after how many milliseconds the big one has its resources.
fn big_waits_ms(
    (nodes, cpu, small_ms): (usize, u64, u64),
    prefetched: u64,
    policy: &str,
) -> Option<u64> {
    let mut state = cluster(&vec![(cpu, 0); nodes]);
    let input = input(nodes, prefetched);
    let small = Task::of(1, 1, policy);
    let mut big = None;
    for now_ms in (NOW_MS..NOW_MS + 60_000).step_by(50) {
        if now_ms == NOW_MS + 1_000 {
            big = Some(submit(&mut state, now_ms, &Task { cpu, ..small.clone() }));
        }
        while state.waiting() < 2 * nodes as u64 * cpu {
            submit(&mut state, now_ms, &small);
        }
        return_parked(&mut state, now_ms);
        let plan = plan(&state, &input);
        commit(&mut state, now_ms, plan);
        let big_run = big.and_then(|big| state.run(big));
        let allocated =
            big_run.and_then(|run| run.tasks[0].live.get(&0).cloned()).is_some_and(|live| {
                state.node(live.node).is_some_and(|node| !node.assigned[&live.seq].prefetched)
            });
        if allocated {
            return Some(now_ms - NOW_MS - 1_000);
        }
        end_small(&mut state, now_ms, small_ms, big);
    }
    None
}

/// Does what nodes do when they are asked for the elements that are stuck there.
fn return_parked(state: &mut State, now_ms: u64) {
    for (node, attempts) in parked(state, now_ms) {
        let outcome = Outcome {
            stopped: Some(StopCause::Drain),
            ..Outcome::from_ending(Ending::NotStarted(NotStarted::Withdrawn))
        };
        let end = |attempt: Attempt| proto::job::AttemptEnd {
            attempt: Some(attempt.into()),
            outcome: Some(outcome.clone().into()),
        };
        let (node_id, ends) = (node.to_bytes(), attempts.into_iter().map(end).collect());
        apply(
            state,
            now_ms,
            Kind::Report(record::Report { node_id, epoch: 1, ends, ..Default::default() }),
        );
    }
}

/// Ends the small tasks that have run for about `small_ms`.
fn end_small(state: &mut State, now_ms: u64, small_ms: u64, big: Option<RunId>) {
    let nodes: Vec<NodeId> = state.nodes().keys().copied().collect();
    for id in nodes {
        let node = state.node(id).expect("it is registered");
        let (epoch, mut ends) = (node.epoch, Vec::new());
        for at in node.assigned.values().filter(|at| !at.prefetched && Some(at.run) != big) {
            let run = state.run(at.run).expect("it has something placed");
            let live = &run.tasks[0].live[&at.ordinal];
            // The durations vary, so that the tasks never all end at once.
            let lasts_ms = small_ms / 2 + at.run.0 * 7919 % small_ms;
            if live.placed_ms + lasts_ms <= now_ms {
                let attempt = run.attempt(at.run, at.task, at.ordinal, live.number);
                let ending = Some(proto::job::outcome::Ending::Exited(0));
                let outcome = Some(proto::job::Outcome { ending, ..Default::default() });
                ends.push(proto::job::AttemptEnd { attempt: Some(attempt.into()), outcome });
            }
        }
        let node_id = id.to_bytes();
        let report = record::Report { node_id, epoch, ends, ..Default::default() };
        apply(state, now_ms, Kind::Report(report));
    }
}

#[test]
fn a_big_task_is_not_starved_by_a_stream_of_small_ones() {
    let worlds = [(1, 2, 100), (1, 8, 2_000), (3, 4, 700), (4, 16, 5_000)];
    // If nothing may be prefetched, a node must be reserved. Otherwise the task waits on a node.
    let worlds = worlds.into_iter().flat_map(|world| [(world, 0), (world, 2)]);
    let policies = ["pull", "spread", "pack", "round_robin", "random"];
    let worlds = worlds.flat_map(|world| policies.map(|policy| (world, policy)));
    for (((nodes, cpu, small_ms), prefetched), policy) in worlds {
        let waited_ms = big_waits_ms((nodes, cpu, small_ms), prefetched, policy);
        // The time until a task that waits on a node is taken back, and for older ones to end.
        let most_ms = prefetched.min(1) * 10_000 + 4 * small_ms + 1_000;
        assert!(
            waited_ms.is_some_and(|waited_ms| waited_ms <= most_ms),
            "{policy}: {nodes} nodes of {cpu}, {prefetched} prefetched, small ones of {small_ms} ms: {waited_ms:?}"
        );
    }
}

#[test]
fn an_array_that_makes_progress_reserves_no_node() {
    let mut state = cluster(&[(4_000, 0)]);
    let input = input(1, 0);
    let plain = |elements, cpu| Task::of(elements, cpu, "pull");
    let array = submit(&mut state, NOW_MS, &plain(100, 3_000));
    let first = plan(&state, &input);
    commit(&mut state, NOW_MS, first);
    // The array is old by now, and most of its elements are still waiting.
    let mut now_ms = NOW_MS + 20_000;
    let small = submit(&mut state, now_ms, &plain(1, 1_000));
    for _ in 0..3 {
        end_first(&mut state, now_ms, array);
        let plan = plan(&state, &input);
        commit(&mut state, now_ms, plan);
        now_ms += 5_000;
    }
    let live = |run| state.run(run).map_or(0, |run| run.tasks[0].live.len());
    assert_eq!((live(array), live(small)), (1, 1), "there is room for both");
}

/// Lets the first placed element of a run succeed.
fn end_first(state: &mut State, now_ms: u64, id: RunId) {
    let run = state.run(id).expect("it has not ended");
    let (ordinal, live) = run.tasks[0].live.get_min().expect("something is placed");
    let attempt = Some(run.attempt(id, 0, *ordinal, live.number).into());
    let ending = Some(proto::job::outcome::Ending::Exited(0));
    let outcome = Some(proto::job::Outcome { ending, ..Default::default() });
    let epoch = state.node(live.node).expect("it is known").epoch;
    let node_id = live.node.to_bytes();
    let ends = vec![proto::job::AttemptEnd { attempt, outcome }];
    let report = record::Report { node_id, epoch, ends, ..Default::default() };
    apply(state, now_ms, Kind::Report(report));
}
