//! Users, and tasks that act as users: they submit, approve and rerun jobs.

use std::collections::BTreeMap;

use model::{Element, JobSpec, Parent, RunId, TaskSpec, TaskState};
use proto::record::{self, command::Kind};
use state_machine::Answer;

use crate::cluster::Cluster;
use crate::draw::{JobFeature, Scenario};
use crate::random::Random;
use crate::work::Lasts;
use crate::{Fault, registered};

pub(crate) struct Clients<'a> {
    random: &'a Random,
    scenario: &'a Scenario,
    /// The run that each driver or parent waits for; `None` if it was refused.
    pub(crate) awaited: BTreeMap<Element, Option<RunId>>,
    /// The runs that may be repeated, with their jobs as they were submitted.
    pub(crate) submitted: BTreeMap<RunId, &'a JobSpec>,
}

impl<'a> Clients<'a> {
    pub(crate) fn new(random: &'a Random, scenario: &'a Scenario) -> Clients<'a> {
        Clients { random, scenario, awaited: BTreeMap::new(), submitted: BTreeMap::new() }
    }

    pub(crate) fn act(&mut self, cluster: &mut Cluster, second: u64) {
        self.submit_for_drivers(cluster);
        for arrival in self.scenario.arrivals.iter().filter(|arrival| arrival.second == second) {
            cluster.trace(|| format!("a job arrives with {:?}", arrival.features));
            let definition = &arrival.definition;
            if definition.has_triggers() || !definition.schedules.is_empty() {
                registered::apply(cluster, definition);
                continue;
            }
            let is_staged = arrival.features.contains(&JobFeature::Staged);
            if let Some(run) = self.submit(cluster, definition.job.clone(), is_staged) {
                self.submitted.insert(run, &definition.job);
            }
        }
        self.feed_stream(cluster);
        if second.is_multiple_of(10) {
            approve_and_release(cluster);
        }
    }

    fn feed_stream(&self, cluster: &mut Cluster) {
        let Scenario { stream, programs, .. } = self.scenario;
        let state = cluster.state();
        let queued = state.queue().iter().filter_map(|(_, run, _)| state.run(run));
        let waiting = queued.filter(|run| programs.of(&run.spec.tasks[0]).is_stream).count();
        for _ in waiting..stream.waiting {
            let task = if self.random.chance(100) { &stream.long } else { &stream.usual };
            let owner = stream.owner.to_owned();
            let job = JobSpec { owner, tasks: vec![task.clone()], ..JobSpec::default() };
            self.submit(cluster, job, false);
        }
    }

    /// Each running task that waits for a job submits it: as its child, or like any other client.
    fn submit_for_drivers(&mut self, cluster: &mut Cluster) {
        for placed in cluster.placed() {
            let Lasts::UntilEnded(job) = &self.scenario.programs.of(placed.spec()).lasts else {
                continue;
            };
            let is_running = placed.live.started_us > 0 && placed.live.stop.is_none();
            if !is_running || self.awaited.contains_key(&placed.attempt.element) {
                continue;
            }

            let mut job = JobSpec::clone(job);
            if placed.spec().graph.children {
                job.graph.parent =
                    Some(Parent { attempt: placed.attempt, fence: placed.live.fence });
            }
            if placed.spec().process.slurm.is_some() {
                job.actor = format!("run:{}", placed.at.run);
            }
            let run = self.submit(cluster, job, false);
            self.awaited.insert(placed.attempt.element, run);
        }
    }

    fn submit(&self, cluster: &mut Cluster, mut job: JobSpec, is_staged: bool) -> Option<RunId> {
        if !job.graph.after.is_empty() {
            let is_element_wise = job.graph.after[0].is_element_wise();
            let runs = cluster.state().runs().iter();
            let runs = runs.filter(|(_, run)| !is_element_wise || run.spec.sole_array().is_some());
            job.graph.after[0].run = self.random.choose(runs.map(|(id, _)| id))?;
        }

        let mut submit = record::SubmitJob {
            job: proto::encode_job(&job),
            broken_after: query::broken_after(&cluster.view, &cluster.history, &job).ok()?,
            ..Default::default()
        };
        if is_staged {
            let id = cluster.state().applied();
            let part = std::mem::replace(&mut submit.job, proto::encode_head(&job).into());
            let before = Some(record::StagedTasks { id, parts: 0 });
            cluster.commit(Kind::StageTasks(record::StageTasks { before, part }));
            submit.staged = Some(record::StagedTasks { id, parts: 1 });
        }
        commit_submission(cluster, submit)
    }

    /// Repeats the failed elements of an ended run, or all of it. With `--latest`, the job is given anew.
    pub(crate) fn rerun(&self, cluster: &mut Cluster) -> Result<(), Fault> {
        let ended = self.submitted.iter().filter(|(id, _)| !cluster.state().runs().contains(**id));
        let Some((id, job)) = self.random.choose(ended) else { return Ok(()) };
        let resolved = query::resolve(&cluster.view, &cluster.history, &id.to_string());
        let resolved = resolved.expect("the history has each ended run");
        let mut latest = self.random.chance(500).then(|| JobSpec::clone(job));
        if let Some(job) = &mut latest {
            job.keep_nodes_of(&resolved.spec);
        }

        let plan = |states: &[TaskState]| {
            query::rerun::plan(&cluster.history, &resolved, states, latest.clone())
                .map_err(|refused| format!("refused rerun: of run {id}: {refused:?}"))
        };
        let failed = [TaskState::Failed, TaskState::TimedOut, TaskState::Dead, TaskState::Lost];
        let Some(plan) = plan(&failed)?.or(plan(&[TaskState::Succeeded])?) else { return Ok(()) };
        let submit = record::SubmitJob {
            job: proto::encode_job(&plan.spec),
            rerun: Some(plan.rerun),
            ..Default::default()
        };
        let rerun = commit_submission(cluster, submit).and_then(|run| cluster.state().run(run));
        let Some(rerun) = rerun else { return Ok(()) };

        cluster.note("reruns");
        let max_time_ms = cluster.state().sharing().max_time_ms(&job.owner).unwrap_or(0);
        let is_outdated = |(given, now): (&TaskSpec, &TaskSpec)| {
            given.timeout_ms == 0 && now.timeout_ms != max_time_ms
        };
        if job.tasks.iter().zip(&rerun.spec.tasks).any(is_outdated) {
            return Err(format!("outdated timeout: the rerun of run {id} ignores today's quota"));
        }
        Ok(())
    }
}

fn commit_submission(cluster: &mut Cluster, submit: record::SubmitJob) -> Option<RunId> {
    match cluster.commit(Kind::SubmitJob(submit)) {
        Answer::Submitted { run, .. } => Some(run),
        _ => None,
    }
}

/// People look after the runs that wait for them.
fn approve_and_release(cluster: &mut Cluster) {
    for (id, run) in cluster.state().runs().clone().iter() {
        if run.held.is_some() {
            cluster
                .commit(Kind::ReleaseRun(record::ReleaseRun { run: id.0, ..Default::default() }));
        }
        for (spec, task) in run.spec.tasks.iter().zip(0..) {
            if spec.graph.approval.is_some() && run.tasks[task as usize].approved.is_none() {
                cluster.commit(Kind::Approve(record::Approve {
                    run: id.0,
                    task,
                    ..Default::default()
                }));
            }
        }
    }
}
