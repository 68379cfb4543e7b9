//! What is left of an answer for somebody who does not see all details.
//!
//! Each outline is built from the fields that may be shown, so a new field is hidden until it is named here.

use std::sync::Arc;

use model::job::Handover;
use model::{
    Cause, Ending, JobDefinition, JobSpec, NotStarted, Observer, Outcome, ScheduleSpec, Sight,
    Source, Sweep, TaskGraph, TaskSpec,
};
use proto::api;
use proto::job::{Because, Schedule};

use crate::{AttemptStatus, ElementStatus, Reason, ReasonCode, RunDetail, RunGraph, Why};

const HIDDEN: &str = "only its owner sees more";

/// An answer that can be reduced.
pub trait Outline: Sized {
    /// The least sight that shows all of it.
    const WHOLE_FROM: Sight = Sight::Use;

    /// It without what that sight does not show.
    fn outline(self, sight: Sight) -> Self;

    /// It as somebody sees it.
    fn seen(self, sight: Sight) -> Self {
        if sight >= Self::WHOLE_FROM { self } else { self.outline(sight) }
    }
}

impl<T: Outline> Outline for Vec<T> {
    const WHOLE_FROM: Sight = T::WHOLE_FROM;

    fn outline(self, sight: Sight) -> Self {
        self.into_iter().map(|one| one.outline(sight)).collect()
    }
}

impl<T: Outline> Outline for Option<T> {
    const WHOLE_FROM: Sight = T::WHOLE_FROM;

    fn outline(self, sight: Sight) -> Self {
        self.map(|one| one.outline(sight))
    }
}

/// What an observer sees of a run with this job.
pub fn sight_of(observer: &Observer, job: &JobSpec) -> Sight {
    let sight = observer.of_run(&job.owner, &job.namespace, &job.name);
    // It stays its author's job when the right to start it is gone.
    if job.narrowing.is_only_jobs && observer.narrowing.hides_any() {
        sight.min(Sight::Use)
    } else {
        sight
    }
}

/// A run in a list, as an observer sees it.
pub fn listed_run(observer: &Observer, run: api::RunSummary) -> Option<api::RunSummary> {
    let sight = observer.of_run(&run.owner, &run.namespace, &run.name);
    (sight > Sight::Nothing).then(|| run.seen(sight))
}

impl Outline for api::RunSummary {
    const WHOLE_FROM: Sight = Sight::Details;

    fn outline(self, sight: Sight) -> Self {
        if sight == Sight::Use {
            return api::RunSummary { command: String::new(), ..self };
        }

        api::RunSummary {
            run: self.run,
            name: self.name,
            namespace: self.namespace,
            owner: self.owner,
            state: self.state,
            counts: self.counts,
            elements: self.elements,
            tasks: self.tasks,
            submitted_ms: self.submitted_ms,
            started_us: self.started_us,
            ended_ms: self.ended_ms,
            exit_code: self.exit_code,
            held: self.held.outline(sight),
            running_tasks: self.running_tasks,
            awaiting_approval: self.awaiting_approval,
            awaiting_retry: self.awaiting_retry,
            gpu_milli: self.gpu_milli,
            gpu_milli_needed: self.gpu_milli_needed,
            tick_ms: self.tick_ms,
            tick_offset_s: self.tick_offset_s,
            repaired_by: self.repaired_by,
            details_hidden: true,
            ..Default::default()
        }
    }
}

impl Outline for Because {
    fn outline(self, _: Sight) -> Self {
        Because { actor: self.actor, reason: String::new() }
    }
}

impl Outline for Cause {
    fn outline(self, _: Sight) -> Self {
        Cause::new(self.actor, "")
    }
}

impl Outline for Arc<JobSpec> {
    const WHOLE_FROM: Sight = Sight::Details;

    fn outline(self, sight: Sight) -> Self {
        Arc::new(job(&self, sight))
    }
}

fn job(job: &JobSpec, sight: Sight) -> JobSpec {
    let task = |task: &TaskSpec| TaskSpec {
        name: task.name.clone(),
        array: task.array,
        sweep: Sweep { indices: task.sweep.indices.clone(), ..Sweep::default() }.into(),
        resources: task.resources,
        counted: task.counted.clone(),
        gang: task.gang,
        priority: task.priority,
        preemptible: task.preemptible,
        timeout_ms: task.timeout_ms,
        graph: TaskGraph {
            needs: task.graph.needs.clone(),
            rule: task.graph.rule,
            is_finally: task.graph.is_finally,
            each: task.graph.each.clone(),
            approvers: task.graph.approvers.clone(),
            approval: task.graph.approval.as_ref().map(|_| Box::default()),
            ..TaskGraph::default()
        }
        .into(),
        ..TaskSpec::new(Vec::new())
    };

    // What a chained run has received are the parameters of other runs.
    let source =
        |source: &Source| Box::new(Source { received: Handover::default(), ..source.clone() });

    JobSpec {
        namespace: job.namespace.clone(),
        owner: job.owner.clone(),
        run_as: job.run_as.clone(),
        actor: job.actor.clone(),
        name: job.name.clone(),
        description: if sight == Sight::Use { job.description.clone() } else { String::new() },
        source: job.source.as_deref().map(source),
        graph: job.graph.clone(),
        tasks: job.tasks.iter().map(task).collect(),
        ..JobSpec::default()
    }
}

impl Outline for RunDetail {
    const WHOLE_FROM: Sight = Sight::Details;

    fn outline(self, sight: Sight) -> Self {
        let RunDetail {
            summary,
            spec,
            counts,
            canceled,
            elements,
            elements_total,
            rerun_of,
            kept,
            children,
            failure_site,
        } = self;
        RunDetail {
            summary: summary.seen(sight),
            spec: spec.seen(sight),
            counts,
            canceled: canceled.seen(sight),
            elements: elements.seen(sight),
            elements_total,
            rerun_of,
            kept: kept.seen(sight),
            children,
            failure_site,
        }
    }
}

impl Outline for RunGraph {
    const WHOLE_FROM: Sight = Sight::Details;

    fn outline(self, sight: Sight) -> Self {
        let RunGraph { summary, spec, counts, awaiting_approval, children } = self;
        RunGraph {
            summary: summary.seen(sight),
            spec: spec.seen(sight),
            counts,
            awaiting_approval,
            children,
        }
    }
}

impl Outline for api::RunEnd {
    const WHOLE_FROM: Sight = Sight::Details;

    fn outline(self, sight: Sight) -> Self {
        let api::RunEnd { exit_code, summary, run } = self;
        let summary = match (sight, exit_code) {
            (Sight::Use, _) => summary,
            (_, 0) => "succeeded".to_owned(),
            _ => format!("it has not succeeded; {HIDDEN}"),
        };
        api::RunEnd { exit_code, summary, run: run.seen(sight) }
    }
}

impl Outline for ElementStatus {
    fn outline(self, sight: Sight) -> Self {
        let ElementStatus { element, id, task, owner, item: _, state, attempts, because } = self;
        ElementStatus {
            element,
            id,
            task,
            owner,
            item: None,
            state,
            attempts: attempts.outline(sight),
            because: because.outline(sight),
        }
    }
}

impl Outline for AttemptStatus {
    fn outline(self, sight: Sight) -> Self {
        let AttemptStatus {
            number,
            state,
            node,
            fence,
            placed_ms,
            started_us,
            held_until_ms,
            outcome,
            because,
        } = self;
        AttemptStatus {
            number,
            state,
            node,
            fence,
            placed_ms,
            started_us,
            held_until_ms,
            outcome: outcome.outline(sight),
            because: because.outline(sight),
        }
    }
}

impl Outline for Outcome {
    fn outline(self, _: Sight) -> Self {
        let ending = match self.ending {
            Ending::NotStarted(why) if why != NotStarted::Withdrawn => {
                Ending::NotStarted(NotStarted::Refused(format!("it could not start; {HIDDEN}")))
            }
            other => other,
        };
        let Outcome { stopped, started_us, ended_us, cpu_us, memory_peak_bytes, usage, .. } = self;
        Outcome {
            stopped,
            started_us,
            ended_us,
            cpu_us,
            memory_peak_bytes,
            usage,
            output_bytes: self.output_bytes,
            ..Outcome::from_ending(ending)
        }
    }
}

impl Outline for Why {
    fn outline(self, sight: Sight) -> Self {
        let Why {
            id,
            task,
            elements,
            count,
            state,
            since_ms,
            reasons,
            usual,
            attempts,
            items: _,
            expected,
        } = self;

        let reason = |Reason { code, node, until_ms, .. }: Reason| {
            let text = match code {
                ReasonCode::Runs => "it runs".to_owned(),
                ReasonCode::Ended => "it has ended".to_owned(),
                code => format!("the reason is `{code}`"),
            };
            Reason { node, until_ms, ..Reason::new(code, text, HIDDEN) }
        };

        Why {
            id,
            task,
            elements,
            count,
            state,
            since_ms,
            reasons: reasons.into_iter().map(reason).collect(),
            usual,
            attempts: attempts.outline(sight),
            items: Vec::new(),
            expected,
        }
    }
}

impl Outline for JobDefinition {
    const WHOLE_FROM: Sight = Sight::Details;

    fn outline(self, sight: Sight) -> Self {
        let schedule =
            |all: ScheduleSpec| ScheduleSpec { params: Vec::new(), alerts: Vec::new(), ..all };
        JobDefinition {
            job: job(&self.job, sight),
            params: if sight == Sight::Use { self.params } else { Vec::new() },
            schedules: self.schedules.into_iter().map(schedule).collect(),
            ..JobDefinition::default()
        }
    }
}

impl Outline for api::JobSummary {
    const WHOLE_FROM: Sight = Sight::Details;

    fn outline(self, sight: Sight) -> Self {
        let api::JobSummary { job, owner, version, schedules, next_ms, .. } = self;
        let version = version.outline(sight);
        api::JobSummary {
            job,
            owner,
            version,
            schedules,
            next_ms,
            details_hidden: true,
            ..Default::default()
        }
    }
}

impl Outline for api::JobVersion {
    const WHOLE_FROM: Sight = Sight::Details;

    fn outline(self, sight: Sight) -> Self {
        let api::JobVersion { number, because, applied_ms } = self;
        api::JobVersion { number, because: because.outline(sight), applied_ms }
    }
}

impl Outline for api::ScheduleStatus {
    const WHOLE_FROM: Sight = Sight::Details;

    fn outline(self, sight: Sight) -> Self {
        api::ScheduleStatus {
            id: self.id,
            job: self.job,
            schedule: self.schedule.map(|all| Schedule {
                params: Vec::new(),
                alerts: Vec::new(),
                ..all
            }),
            description: self.description,
            first_applied_ms: self.first_applied_ms,
            next_ms: self.next_ms,
            last: self.last.outline(sight),
            paused: self.paused.outline(sight),
            paused_ms: self.paused_ms,
            running: self.running,
            waiting: self.waiting,
            backfill: self.backfill,
            failures: self.failures,
            backfill_failed: self.backfill_failed,
            backfill_failures: self.backfill_failures,
            failed: self.failed,
            failed_ticks: self.failed_ticks,
            period: self.period,
            stale: self.stale,
            stale_origin: self.stale_origin,
            missed: self.missed,
            waiting_ticks: self.waiting_ticks,
            ..Default::default()
        }
    }
}

impl Outline for api::TickStatus {
    const WHOLE_FROM: Sight = Sight::Details;

    fn outline(self, _: Sight) -> Self {
        let api::TickStatus { mut record, run_state, run_waits_for, repaired_by, state, result } =
            self;
        if let Some(record) = &mut record {
            record.detail.clear();
        }
        api::TickStatus { record, run_state, run_waits_for, repaired_by, state, result }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hidden_output_keeps_its_size() {
        let outcome = Outcome { output_bytes: 6, ..Outcome::from_ending(Ending::Gone) };
        assert_eq!(outcome.outline(Sight::Outline).output_bytes, 6);
    }

    #[test]
    fn a_chained_run_hides_the_parameters_that_it_has_received() {
        let params = vec![("customer".to_owned(), "acme".to_owned())];
        let received = Handover { moment: None, params };
        let source = Source { version: 3, received, ..Source::default() };
        let whole = JobSpec { source: Some(Box::new(source)), ..JobSpec::default() };

        let outline = job(&whole, Sight::Use);

        assert_eq!(outline.source.as_deref(), Some(&Source { version: 3, ..Source::default() }));
    }
}
