//! Queries read as many blocks of a long history as of a short one, if they show the same.

use std::sync::Arc;

use history::{AttemptFact, Fact, History, RunFact, RunHead};
use model::{Ending, Fence, JobSpec, NodeId, Outcome, RunId, TaskSpec, TaskState};
use proto::api::ListSlurmJobsRequest;

use crate::sharing::{self, GroupBy};
use crate::summary::{self, HOUR_MS};
use crate::tests::World;
use crate::view::View;

const DAY_MS: u64 = 24 * HOUR_MS;
const NOW_MS: u64 = 20_000 * DAY_MS;
const RUNS_PER_DAY: u64 = 20;

/// A run of one attempt. It fails if its job is called `bad`.
fn run(run: u64, name: &str, submitted_ms: u64, ended_ms: u64) -> [Fact; 2] {
    let tasks = vec![TaskSpec::new(vec!["true".into()])];
    let spec = JobSpec {
        namespace: "default".into(),
        owner: "ann".into(),
        name: name.into(),
        tasks,
        ..JobSpec::default()
    };
    let state = if name == "bad" { TaskState::Failed } else { TaskState::Succeeded };
    let verdict = state_machine::Verdict { state, exit_code: 0, summary: String::new() };
    let profile = Arc::new(crate::facts::profile(&spec, verdict, vec![vec![(state, 1)]]));

    let run = RunId(run);
    let started_us = submitted_ms * 1000;
    let exited = Outcome::from_ending(Ending::Exited { code: 0 });
    let attempt = AttemptFact {
        run,
        task: 0,
        ordinal: 0,
        number: 1,
        fence: Fence(1),
        node: NodeId::from_bytes(&[1; 16]).unwrap(),
        placed_ms: submitted_ms,
        outcome: Outcome { started_us, ended_us: ended_ms * 1000, ..exited },
        occupancy: Default::default(),
        because: None,
        state: Some(state),
    };
    let head = RunHead { run, submitted_ms, started_us, ended_ms, profile };
    let job = proto::encode_job(&spec).into();
    [Fact::Attempt(attempt), Fact::Run(Box::new(RunFact { head, job }))]
}

/// A history with a file for each day. Run 1 has failed long ago, and run 2 only today.
fn world(days: u64) -> World {
    let world = World::new();
    let begin_ms = NOW_MS - (days + 1) * DAY_MS;
    let mut files = vec![Vec::from(run(1, "bad", begin_ms, begin_ms + 1))];
    for day in 1..=days {
        let noon_ms = begin_ms + day * DAY_MS + 12 * HOUR_MS;
        let of_job =
            |job| run(day * RUNS_PER_DAY + job, &format!("job-{job}"), noon_ms, noon_ms + 9);
        files.push((0..RUNS_PER_DAY).flat_map(of_job).collect());
    }
    files.push(run(2, "bad", begin_ms, NOW_MS - 1).into());

    for entry in (10..).zip(files) {
        world.history.add([entry]);
        world.history.flush().unwrap();
    }
    world
}

#[track_caller]
fn assert_cost_is_constant(query: impl Fn(&View, &History)) {
    let [short, long] = [3, 12].map(|days| {
        let world = world(days);
        query(&world.view(), &world.history);
        world.history.blocks_read()
    });
    assert_eq!(short, long);
}

#[test]
fn usage_reads_only_the_runs_of_its_period() {
    assert_cost_is_constant(|view, history| {
        let report = sharing::usage(
            view,
            history,
            NOW_MS - DAY_MS..NOW_MS,
            GroupBy::Owner,
            &model::Observer::default(),
            NOW_MS,
        );
        assert_eq!((report.rows[0].attempts, report.is_complete), (RUNS_PER_DAY + 1, true));
    });
    assert_cost_is_constant(|view, history| {
        assert!(
            sharing::usage(
                view,
                history,
                0..DAY_MS,
                GroupBy::Owner,
                &model::Observer::default(),
                NOW_MS
            )
            .rows
            .is_empty()
        );
    });
}

#[test]
fn sacct_reads_only_the_runs_of_its_period() {
    for (since_ms, until_ms, jobs) in [(NOW_MS - DAY_MS, 0, RUNS_PER_DAY + 1), (0, DAY_MS, 0)] {
        assert_cost_is_constant(|view, history| {
            let ended_since_ms = Some(since_ms);
            let request = ListSlurmJobsRequest { ended_since_ms, until_ms, ..Default::default() };
            let listing =
                crate::slurm::Listing::new(view.clone(), history, Default::default(), request);
            assert_eq!(listing.unwrap().next_page(history).unwrap().len() as u64, jobs);
        });
    }
}

#[test]
fn the_overview_reads_the_day_and_follows_failing_jobs_by_name() {
    // The hash of the failing name is outside of those in the other files. Otherwise the index of
    // names would cost one block for each file, and merges keep the number of files small.
    assert_cost_is_constant(|view, history| {
        let day = summary::day(view, history, NOW_MS);
        assert!(day.is_complete);
        assert_eq!(day.hours.iter().flat_map(|hour| hour.values()).sum::<u64>(), RUNS_PER_DAY + 1);
        let failing = day.failing.iter().map(|job| (job.latest.run, job.failures));
        assert_eq!(Vec::from_iter(failing), [(2, 2)]);
    });
}

#[test]
fn lists_searches_and_reruns_read_only_what_they_find() {
    assert_cost_is_constant(|view, history| {
        let page = crate::runs(view, history, &Default::default(), true, RunId::MAX, 10);
        assert_eq!(page.runs.len(), 10);
        assert_eq!(summary::search(view, history, &Default::default(), "job").runs.len(), 10);
        assert!(summary::reruns(view, history, RunId(1)).is_empty());
    });
}

#[test]
fn a_page_of_elements_reads_their_block_once() {
    let mut world = World::new();
    let mut task = TaskSpec::new(vec!["true".into()]);
    task.array = Some(model::ArraySpec { first: 1, last: 20, step: 1, parallel_max: 0 });
    world.submit(&JobSpec { tasks: vec![task], ..JobSpec::default() });
    world.place(1, 0, 14);
    for ordinal in 0..10 {
        world.end(1, ordinal, 0);
    }
    world.history.flush().unwrap();

    let view = world.view();
    let resolved = crate::resolve(&view, &world.history, "1").unwrap();
    let page = crate::elements(&view, &world.history, &resolved, &[], None, 100);
    assert!(page.elements.iter().map(|status| status.element.index).eq(1..=20));
    assert_eq!(world.history.blocks_read(), 1);
}

#[test]
fn a_name_is_resolved_without_reading_the_runs_of_other_names() {
    assert_cost_is_constant(|view, history| {
        for (owner, expected) in [("ann", Some(RunId(2))), ("bob", None)] {
            let observer = model::Observer { owner: owner.into(), ..Default::default() };
            assert_eq!(
                crate::NamedRuns::of_job(view, history, &observer, &model::JobId::new("", "bad"))
                    .latest(),
                expected
            );
        }
    });
}
