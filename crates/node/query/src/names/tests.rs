//! Tests of `last` and of names, where several owners submit.

use model::{JobDefinition, JobSpec, Narrowing, Purpose, RunSelector, Source, TaskSpec};

use super::*;
use crate::summary;
use crate::tests::World;

fn ad_hoc(owner: &str) -> JobSpec {
    JobSpec {
        namespace: "default".into(),
        name: "backup".into(),
        owner: owner.into(),
        tasks: vec![TaskSpec::new(vec!["true".into()])],
        ..JobSpec::default()
    }
}

/// A run of the registered job, which this owner has started.
fn of_job(owner: &str) -> JobSpec {
    JobSpec { source: Some(Box::new(Source { version: 1, ..Source::default() })), ..ad_hoc(owner) }
}

fn register(world: &mut World, job: JobSpec) {
    world.register_as("", &JobDefinition { job, ..JobDefinition::default() });
}

fn finish(world: &mut World, run: u64, code: i32) {
    world.place(run, 0, 0);
    world.end(run, 0, code);
}

fn observer(owner: &str) -> Observer {
    Observer { owner: owner.into(), ..Observer::default() }
}

fn selected(world: &World, observer: &Observer) -> Option<u64> {
    let view = world.view();
    let job = JobId::new("", "backup");
    NamedRuns::of_job(&view, &world.history, observer, &job).latest().map(|run| run.0)
}

/// Checks that selectors, lists and the dashboard agree on the runs of the name.
#[track_caller]
fn check(world: &World, owner: &str, expected: &[u64]) {
    let view = world.view();
    let history = &world.history;
    let observer = observer(owner);
    let numbers = |runs: &[RunSummary]| Vec::from_iter(runs.iter().map(|run| run.run));

    let anybodys = crate::resolve(&view, history, "backup").unwrap().run.0;
    assert_eq!(selected(world, &observer).unwrap_or(anybodys), expected[0]);

    let mut listed = crate::runs(&view, history, &RunFilter::default(), true, RunId::MAX, 99).runs;
    let jobs = [JobId::new("default", "backup")];
    NamedRuns::of_job(&view, history, &observer, &jobs[0]).narrow(&mut listed);
    assert_eq!(numbers(&listed), expected);

    assert_eq!(numbers(&summary::latest(&view, history, &observer, &jobs, 9)[&jobs[0]]), expected);
}

#[test]
fn a_name_means_own_runs_and_those_of_the_registered_job() {
    let mut world = World::new();
    register(&mut world, ad_hoc("ann"));
    for job in [ad_hoc("dan"), of_job("ann"), of_job("eve"), ad_hoc("ann"), ad_hoc("bob")] {
        world.submit(&job);
    }

    // The answers stay the same while the runs move to history.
    for run in [3, 5, 1, 4, 2] {
        finish(&mut world, run, 0);
        world.history.flush().unwrap();
        check(&world, "ann", &[4, 3, 2]);
        check(&world, "bob", &[5, 3, 2]);
        check(&world, "cy", &[3, 2]);
        check(&world, "dan", &[3, 2, 1]);
    }
}

#[test]
fn with_neither_a_name_means_everybodys_runs() {
    let mut world = World::new();
    // The job of the first run has been removed.
    world.submit(&of_job("ann"));
    world.submit(&ad_hoc("bob"));
    for run in [2, 1] {
        finish(&mut world, run, 0);
        check(&world, "ann", &[1]);
        check(&world, "cy", &[2, 1]);
    }
}

#[test]
fn many_runs_of_a_colleague_hide_nothing() {
    let mut world = World::new();
    for run in 1..=PAGE_MAX as u64 + 10 {
        world.submit(&if run == 1 { of_job("ann") } else { ad_hoc("bob") });
        finish(&mut world, run, 0);
    }
    world.history.flush().unwrap();

    assert_eq!(selected(&world, &observer("ann")), Some(1));
    register(&mut world, ad_hoc("ann"));
    assert_eq!(selected(&world, &observer("cy")), Some(1));
}

/// The id with a run's number that a text means to its owner, or why it is refused.
fn located(world: &World, text: &str) -> String {
    let selector = model::Selector::parse(text).unwrap();
    let found = crate::locate(
        &world.view(),
        &world.history,
        &observer("ann"),
        "",
        selector,
        Purpose::Change,
    );
    found.map_or_else(|refused| refused.to_string(), |selector| selector.to_string())
}

#[test]
fn a_bare_name_selects_no_run_of_another_namespace() {
    let mut world = World::new();
    register(&mut world, JobSpec { namespace: "lab".into(), ..ad_hoc("ann") });
    world.submit(&JobSpec { namespace: "lab".into(), ..of_job("ann") });
    assert!(located(&world, "backup").starts_with("no run of a job named `backup`"));

    world.submit(&ad_hoc("ann"));
    world.submit(&JobSpec { namespace: "lab".into(), ..of_job("ann") });
    for run in [3, 1, 2] {
        let texts = ["backup", "default/backup", "lab/backup#1", "lab/backup/main", "backup/main"];
        assert_eq!(texts.map(|text| located(&world, text)), ["2", "2", "3#1", "3/main", "2/main"]);
        finish(&mut world, run, 0);
    }
}

#[test]
fn an_id_that_names_both_a_job_and_a_task_is_refused() {
    let mut world = World::new();
    world.submit(&JobSpec { namespace: "lab".into(), ..ad_hoc("ann") });
    let mut lab = JobSpec { name: "lab".into(), ..ad_hoc("ann") };
    world.submit(&lab);
    assert_eq!(located(&world, "lab/backup"), "1");

    lab.tasks[0].name = "backup".into();
    world.submit(&lab);
    assert!(located(&world, "lab/backup").contains("names both"));
}

#[test]
fn a_name_selects_no_run_that_the_observer_cannot_see() {
    let mut world = World::new();
    register(&mut world, ad_hoc("ann"));
    world.submit(&of_job("support"));
    world.submit(&of_job("ann"));

    let jobs = vec![JobId::new("default", "backup")];
    let narrowing = Narrowing { jobs, is_only_jobs: true, ..Narrowing::default() };
    assert_eq!(selected(&world, &Observer { narrowing, ..observer("support") }), Some(1));
}

#[test]
fn a_colleagues_success_hides_no_failure_in_the_overview() {
    let mut world = World::new();
    register(&mut world, ad_hoc("ann"));
    let steps = [
        (of_job("ann"), 1, vec![(1, true)]),
        (ad_hoc("bob"), 0, vec![(1, true)]),
        (ad_hoc("cy"), 1, vec![(1, true), (3, false)]),
        (of_job("bob"), 0, vec![(3, false)]),
        (ad_hoc("cy"), 0, vec![]),
    ];
    for (run, (job, code, expected)) in (1..).zip(steps) {
        world.submit(&job);
        finish(&mut world, run, code);
        let day = summary::day(&world.view(), &world.history, 23 * summary::HOUR_MS);
        let failing = day.failing.iter().map(|job| (job.latest.run, job.is_registered));
        assert_eq!(Vec::from_iter(failing), expected);
    }
}

/// The run that an id selects for looking at it, for depending on it and for changing it.
fn by_purpose(world: &World, observer: &Observer, wanted: &RunSelector) -> [Option<u64>; 3] {
    [Purpose::Look, Purpose::Depend, Purpose::Change].map(|purpose| {
        let found = crate::own::latest_of(&world.view(), &world.history, observer, wanted, purpose);
        found.ok().map(|run| run.0)
    })
}

#[test]
fn last_is_the_own_run_also_with_a_shared_owner() {
    let mut world = World::new();
    for (owner, actor) in
        [("ann", "user:ann"), ("lab", "token:bob"), ("lab", "user:cy"), ("dan", "token:dan")]
    {
        world.submit(&JobSpec { actor: actor.into(), ..ad_hoc(owner) });
    }

    // The answers stay the same while the runs move to history.
    for run in [3, 1, 4, 2] {
        finish(&mut world, run, 0);
        for (owner, actor, expected) in [
            ("ann", None, Some(1)),
            ("ann", Some("token:laptop"), Some(1)),
            ("lab", Some("token:bob"), Some(2)),
            ("lab", Some("user:cy"), Some(3)),
            ("lab", Some("oidc:eve"), None),
            ("fay", None, None),
        ] {
            let observer = Observer { actor: actor.map(str::to_owned), ..observer(owner) };
            assert_eq!(by_purpose(&world, &observer, &RunSelector::Last), [expected; 3]);
        }
    }
}

#[test]
fn last_skips_what_ticks_triggers_and_tasks_have_started() {
    let mut world = World::new();
    for (actor, origin) in [
        ("user:ann", "cli"),
        ("schedule", model::definition::MANUAL_ORIGIN),
        ("run:1", "cli"),
        ("schedule", "schedule"),
        ("webhook", "webhook"),
        ("run:2", "cli"),
    ] {
        world.submit(&JobSpec { actor: actor.into(), origin: origin.into(), ..ad_hoc("ann") });
    }

    let task = Observer { run: Some(RunId(1)), ..observer("ann") };
    for run in [6, 4, 3, 2, 5, 1] {
        finish(&mut world, run, 0);
        assert_eq!(by_purpose(&world, &observer("ann"), &RunSelector::Last), [Some(2); 3]);
        assert_eq!(by_purpose(&world, &task, &RunSelector::Last), [Some(3); 3]);
    }
}

#[test]
fn a_name_selects_a_colleagues_run_only_where_no_mistake_is_likely() {
    let name = RunSelector::Name("backup".into());
    let of = |world: &World, owner| by_purpose(world, &observer(owner), &name);
    let mut world = World::new();
    world.submit(&ad_hoc("bob"));
    assert_eq!(of(&world, "bob"), [Some(1); 3]);
    assert_eq!(of(&world, "cy"), [Some(1), None, None]);

    register(&mut world, ad_hoc("ann"));
    assert_eq!(of(&world, "cy"), [None; 3]);

    world.submit(&of_job("ann"));
    assert_eq!(of(&world, "cy"), [Some(2); 3]);
    assert_eq!(of(&world, "bob"), [Some(2), None, None]);
    finish(&mut world, 1, 0);
    assert_eq!(of(&world, "bob"), [Some(2), Some(2), None]);
}

#[test]
fn what_needs_an_unfinished_run_prefers_the_callers_own() {
    let mut world = World::new();
    for actor in ["token:ann", "token:bob", "token:ann"] {
        world.submit(&JobSpec { actor: actor.into(), ..ad_hoc("lab") });
    }
    let ann = Observer { actor: Some("token:ann".into()), ..observer("lab") };
    let name = RunSelector::Name("backup".into());
    let controlled = |world: &World| {
        crate::own::latest_of(&world.view(), &world.history, &ann, &name, Purpose::Control).unwrap()
    };
    assert_eq!(controlled(&world), RunId(3));

    finish(&mut world, 3, 0);
    assert_eq!(controlled(&world), RunId(1));
    assert_eq!(by_purpose(&world, &ann, &name), [Some(3); 3]);

    finish(&mut world, 1, 0);
    assert_eq!(controlled(&world), RunId(3));
}
