//! Works out which runs a rerun waits for.
//!
//! A dependency follows the awaited run to its reruns. One that the old run had met stays met while there is no new
//! one. A rerun must never start on input that is missing, or that is being written again.

use std::collections::BTreeSet;

use history::{History, RunHead};
use model::job::limits::AFTER_MAX;
use model::{
    After, Awaited, Hinted, JobSpec, ParentEnd, RangeSet, Refused, Rule, RunId, TaskState,
};

use crate::after::{end_for_followers, look_up};
use crate::element::older_runs;
use crate::rerun::Plan;
use crate::resolve::{Resolved, ended_run};
use crate::view::View;

/// The final states that an element can reach while it waits for another run.
const NOT_RUN: [TaskState; 3] =
    [TaskState::Skipped, TaskState::UpstreamFailed, TaskState::Canceled];

/// The dependencies of the rerun of `old`. Refuses one that could never start. It reads history, which may take long.
pub fn rerun_after(
    view: &View,
    history: &History,
    old: &Resolved,
    plan: &Plan,
) -> Result<Vec<After>, Refused> {
    let Some(head) = &old.ended else { return Ok(Vec::new()) };

    let mut dependencies: Vec<(&After, bool)> = Vec::new();
    for after in &old.spec.graph.after {
        dependencies.push((after, was_met(view, history, after, &old.spec, head)?));
    }
    // If the old run is a rerun itself, it lacks the dependencies that were met by then.
    let first_run = older_runs(view, history, old).pop();
    let first_job = first_run.and_then(|run| crate::resolve::job(history, run).ok());
    if let Some(job) = &first_job {
        dependencies.extend(job.graph.after.iter().map(|after| (after, true)));
    }

    let active = Vec::from_iter(view.state.runs().reruns());
    let is_unfinished = |run: RunId| view.state.runs().contains(run);
    let has_started =
        |run: RunId| matches!(ended_run(history, run), Ok(Some(head)) if head.started_us > 0);
    let mut kept = Vec::new();
    for (after, is_met) in dependencies {
        // A repair does not take back the failure that the old run was for.
        if is_met && after.is_broken_by(ParentEnd::Succeeded) {
            continue;
        }

        let mut awaited = all_reruns(history, &active, after.run);
        if is_met {
            awaited.retain(|run| is_unfinished(*run) || has_started(*run));
        }
        let latest = awaited.last().copied().unwrap_or(after.run);
        let is_repeated_since = latest != after.run && latest > old.run;
        awaited.retain(|run| is_unfinished(*run));
        if !is_met || is_repeated_since {
            awaited.insert(latest);
        }

        for run in awaited {
            if after.rule == Rule::AllDone && !is_unfinished(run) {
                continue;
            }
            let after = After { run, ..*after };
            check_can_start(view, history, &after, plan)?;
            kept.push(after);
        }
    }

    if is_singleton(&plan.spec) {
        add_namesakes(view, &plan.spec, &mut kept);
    }

    // Two awaited runs may have the same latest rerun. The rule that asks for more counts.
    kept.sort_by_key(|one| (one.run, one.awaited, one.rule == Rule::AllDone, one.or_start));
    kept.dedup_by(|next, first| {
        (next.run, next.awaited) == (first.run, first.awaited)
            && (next.rule == first.rule || next.rule == Rule::AllDone)
    });
    Ok(kept)
}

/// Whether a dependency was met for all elements of a run when that ended. Its rerun may leave some to a later one.
fn was_met(
    view: &View,
    history: &History,
    after: &After,
    job: &JobSpec,
    head: &RunHead,
) -> Result<bool, Refused> {
    // The run's own record is asked first, since the awaited run may have expired.
    let main = head.profile.counts.iter().take(job.main_tasks());
    let mut have_run = main.flatten().map(|(state, _)| !NOT_RUN.contains(state));
    let has_passed = if after.awaited == Awaited::SameIndex {
        have_run.all(|has_run| has_run)
    } else {
        job.main_tasks() == job.tasks.len() || have_run.any(|has_run| has_run)
    };
    if head.started_us > 0 && has_passed {
        return Ok(true);
    }

    let Some(awaited) = ended_run(history, after.run)? else { return Ok(false) };
    Ok(awaited.ended_ms <= head.ended_ms && never_starting(view, history, after, job)?.is_empty())
}

/// The runs that repeat this one or its reruns. `active` has the unfinished reruns, each with its source.
fn all_reruns(history: &History, active: &[(RunId, RunId)], run: RunId) -> BTreeSet<RunId> {
    let mut found = BTreeSet::new();
    let mut unvisited = BTreeSet::from([run]);
    while let Some(next) = unvisited.pop_first() {
        found.insert(next);
        unvisited.extend(active.iter().filter(|(_, of)| *of == next).map(|(rerun, _)| *rerun));
        unvisited.extend(history.reruns(next).map(|head| head.run));
    }
    found.remove(&run);
    found
}

/// Refuses a rerun of which a dependency lets nothing start.
fn check_can_start(
    view: &View,
    history: &History,
    after: &After,
    plan: &Plan,
) -> Result<(), Refused> {
    let run = after.run;
    if !view.state.runs().contains(run) && ended_run(history, run)?.is_none() {
        return Err(Refused::Conflict(Hinted::new(
            format!("the rerun would wait for run {run}, which is no longer in history"),
            "submit the job again without that dependency",
        )));
    }

    let never = never_starting(view, history, after, &plan.spec)?;
    let mut repeated = proto::element_ranges(&plan.rerun.tasks[0].ordinals);
    if never.is_empty() || !repeated.all(|range| never.contains_range(range)) {
        return Ok(());
    }

    let needs_success = !after.is_broken_by(ParentEnd::Succeeded);
    let (outcome, hint) = if needs_success {
        let first = format!("rerun that first, as with `windlass rerun --failed {run}`");
        ("has not succeeded", format!("{first}, or submit the job again without the dependency"))
    } else {
        ("has not failed", "submit the job again without the dependency".to_owned())
    };
    let message = format!("the rerun would wait for {}, which {outcome}", after.describe());
    Err(Refused::Conflict(Hinted::new(message, hint)))
}

/// The elements of the job's first task for which a dependency can no longer be met.
fn never_starting(
    view: &View,
    history: &History,
    after: &After,
    job: &JobSpec,
) -> Result<RangeSet, Refused> {
    let ended = ended_run(history, after.run)?;
    let is_broken = ended.is_some_and(|head| after.is_broken_by(end_for_followers(&head)));
    if !after.is_element_wise() {
        return Ok(if is_broken { job.tasks[0].ordinals(None) } else { RangeSet::new() });
    }

    let (other, states) = look_up(view, history, after)?;
    let mut never = if is_broken { after.unpaired(job, &other.spec) } else { RangeSet::new() };
    for (state, ordinals) in states.iter() {
        if after.is_broken_by(ParentEnd::of_element(state)) {
            let followers = after.followers(job, &other.spec, ordinals);
            followers.ranges().for_each(|range| never.insert_range(range));
        }
    }
    Ok(never)
}

/// Whether a job has `sbatch --dependency singleton`. Its `after` has only the runs that this stood for back then.
fn is_singleton(job: &JobSpec) -> bool {
    let tasks = job.tasks.iter().filter(|task| task.process.slurm.is_some());
    tasks.flat_map(|task| &task.env).any(|(name, list)| {
        name == "SLURM_JOB_DEPENDENCY" && list.split(',').any(|one| one == "singleton")
    })
}

/// Adds the owner's unfinished runs of the same name. The latest come first, since they wait for the others.
fn add_namesakes(view: &View, job: &JobSpec, all: &mut Vec<After>) {
    let name = crate::slurm::name(job);
    let runs = view.state.runs().before(RunId::MAX);
    let namesakes = runs
        .filter(|(_, run)| run.spec.owner == job.owner && crate::slurm::name(&run.spec) == name);
    let end_of = |run| After { run, rule: Rule::AllDone, or_start: false, awaited: Awaited::Run };
    let ends = Vec::from_iter(namesakes.map(|(run, _)| end_of(run)));

    all.retain(|after| !ends.contains(after));
    let room = AFTER_MAX.saturating_sub(all.len());
    all.extend(ends.into_iter().take(room));
}

#[cfg(test)]
mod tests {
    use model::{ArraySpec, Ending, Outcome, TaskSpec};
    use proto::record::command::Kind;
    use proto::record::{Cancel, EndedRun, Range, SubmitJob};

    use super::*;
    use crate::resolve::resolve;
    use crate::tests::World;

    /// A world in which run 2 waits for run 1. Both are arrays of two elements.
    fn waiting(awaited: Awaited) -> World {
        waiting_by(Rule::AllSuccess, awaited)
    }

    fn waiting_by(rule: Rule, awaited: Awaited) -> World {
        let mut task = TaskSpec::new(vec!["true".into()]);
        task.array = ArraySpec::parse("1-2").ok();
        let mut job = JobSpec { owner: "ann".into(), tasks: vec![task], ..JobSpec::default() };
        let mut world = World::new();
        world.submit(&job);
        job.graph.after = vec![After { run: RunId(1), rule, or_start: false, awaited }];
        world.submit(&job);
        world
    }

    fn finish(world: &mut World, run: u64, ordinal: u32, code: i32) {
        world.place(run, ordinal, ordinal);
        let exited = Outcome::from_ending(Ending::Exited { code });
        world.end_with(run, ordinal, Outcome { started_us: 1, ..exited });
    }

    /// Reruns the failures of a run, and returns the runs that the rerun waits for.
    fn rerun(world: &mut World, id: &str) -> Result<Vec<u64>, String> {
        repeat(world, id, TaskState::UNSUCCESSFUL)
    }

    /// The same for the elements in `states`, or for all without any.
    fn repeat(world: &mut World, id: &str, states: &[TaskState]) -> Result<Vec<u64>, String> {
        let view = world.view();
        let history = &world.history;
        let old = resolve(&view, history, id).unwrap();
        let plan = crate::rerun::plan(history, &old, states, None);
        let mut plan = plan.unwrap().unwrap();
        let after = rerun_after(&view, history, &old, &plan).map_err(|why| why.to_string())?;

        let runs = Vec::from_iter(after.iter().map(|one| one.run.0));
        let heads = after.iter().filter_map(|one| ended_run(history, one.run).unwrap());
        let ended =
            Vec::from_iter(heads.map(|head| EndedRun {
                run: head.run.0,
                end: end_for_followers(&head).to_string(),
            }));
        plan.spec.graph.after = after;
        let submit = SubmitJob {
            job: proto::encode_job(&plan.spec),
            after: ended,
            broken_after: crate::broken_after(&view, history, &plan.spec).unwrap(),
            rerun: Some(plan.rerun),
            ..SubmitJob::default()
        };
        world.apply(Kind::SubmitJob(submit));
        Ok(runs)
    }

    #[test]
    fn an_unmet_dependency_follows_the_latest_rerun() {
        let mut world = waiting(Awaited::Run);
        finish(&mut world, 1, 0, 0);
        finish(&mut world, 1, 1, 1);
        assert!(rerun(&mut world, "2").unwrap_err().contains("run 1, which has not succeeded"));

        rerun(&mut world, "1").unwrap();
        finish(&mut world, 3, 1, 1);
        assert!(rerun(&mut world, "2").unwrap_err().contains("run 3, which has not succeeded"));

        rerun(&mut world, "3").unwrap();
        assert_eq!(rerun(&mut world, "2").unwrap(), [4]);
    }

    #[test]
    fn the_rerun_of_a_canceled_run_goes_on_waiting() {
        let mut world = waiting(Awaited::Run);
        let ordinals = vec![Range { first: 0, last: 1 }];
        world.apply(Kind::Cancel(Cancel { run: 2, ordinals, ..Cancel::default() }));
        assert_eq!(rerun(&mut world, "2").unwrap(), [1]);
    }

    #[test]
    fn a_met_dependency_stays_met() {
        let mut world = waiting(Awaited::Run);
        for (run, ordinal, code) in [(1, 0, 0), (1, 1, 0), (2, 0, 0), (2, 1, 1)] {
            finish(&mut world, run, ordinal, code);
        }
        assert_eq!(rerun(&mut world, "2").unwrap(), Vec::<u64>::new());
    }

    #[test]
    fn a_met_dependency_follows_later_reruns() {
        let mut world = waiting(Awaited::Run);
        for (run, ordinal) in [(1, 0), (1, 1), (2, 0), (2, 1)] {
            finish(&mut world, run, ordinal, 0);
        }
        assert_eq!(repeat(&mut world, "2[1]", &[]).unwrap(), Vec::<u64>::new());
        finish(&mut world, 3, 0, 0);

        repeat(&mut world, "1[1]", &[]).unwrap();
        repeat(&mut world, "1[2]", &[]).unwrap();
        assert_eq!(repeat(&mut world, "2", &[]).unwrap(), [4, 5]);
        assert_eq!(repeat(&mut world, "3", &[]).unwrap(), [4, 5]);

        finish(&mut world, 4, 0, 0);
        finish(&mut world, 5, 1, 1);
        let refusal = repeat(&mut world, "2", &[]).unwrap_err();
        assert!(refusal.contains("run 5, which has not succeeded"), "{refusal}");
    }

    #[test]
    fn a_met_dependency_outlasts_a_rerun_that_never_started() {
        let mut world = waiting(Awaited::Run);
        for (run, ordinal, code) in [(1, 0, 0), (1, 1, 0), (2, 0, 0), (2, 1, 1)] {
            finish(&mut world, run, ordinal, code);
        }
        repeat(&mut world, "1", &[]).unwrap();
        world.apply(Kind::Cancel(Cancel { run: 3, ..Default::default() }));
        assert_eq!(rerun(&mut world, "2").unwrap(), Vec::<u64>::new());
    }

    #[test]
    fn a_met_dependency_on_a_failure_outlasts_its_repair() {
        let mut world = waiting_by(Rule::AllFailed, Awaited::Run);
        for (run, ordinal, code) in [(1, 0, 0), (1, 1, 1), (2, 0, 0), (2, 1, 1)] {
            finish(&mut world, run, ordinal, code);
        }
        rerun(&mut world, "1").unwrap();
        finish(&mut world, 3, 1, 0);
        assert_eq!(rerun(&mut world, "2").unwrap(), Vec::<u64>::new());
    }

    #[test]
    fn a_dependency_is_kept_for_the_elements_that_a_rerun_leaves_out() {
        let mut world = waiting(Awaited::SameIndex);
        for (run, ordinal, code) in [(1, 0, 0), (1, 1, 1), (2, 0, 1)] {
            finish(&mut world, run, ordinal, code);
        }
        assert_eq!(rerun(&mut world, "2[1]").unwrap(), [1]);
        finish(&mut world, 3, 0, 0);
        assert!(rerun(&mut world, "3").unwrap_err().contains("its element of run 1"));

        rerun(&mut world, "1").unwrap();
        assert_eq!(rerun(&mut world, "3").unwrap(), [4]);
    }
}
