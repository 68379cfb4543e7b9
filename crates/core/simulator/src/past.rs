//! Turns the history of a cluster into a workload.

use std::collections::BTreeMap;

use model::{Amounts, ArraySpec, Attempt, Counted, Element, RunId, TaskSpec};
use proto::{InvalidField, api, required};

use crate::gone::Uses;
use crate::{Child, ElementPosition, Error, Job, Node, Workload};

/// Collects the pages of a history.
#[derive(Debug, Default)]
pub struct Past {
    workload: Workload,
    /// The elements that may have children, each as in [`Child::parent`].
    parents: BTreeMap<Element, ElementPosition>,
    gone: Uses,
}

impl Past {
    /// Adds a page.
    pub fn add(&mut self, page: api::Workload) -> Result<(), Error> {
        self.workload.locks.extend(page.locks.into_iter().map(|lock| (lock.name, lock.amount)));
        for api::WorkloadNode { name, capacity, labels } in page.nodes {
            let capacity = required(capacity, "capacity")?;
            let capacity =
                Amounts { counted: Counted::from(&capacity), resources: capacity.into() };
            let labels = labels.into_iter().map(|label| (label.key, label.value)).collect();
            self.workload.nodes.push(Node { name, capacity, labels, stay: None });
        }
        page.runs.into_iter().try_for_each(|run| self.add_run(run))
    }

    /// The workload, with the nodes that have gone.
    pub fn finish(mut self) -> Workload {
        self.workload.nodes.extend(self.gone.nodes());
        self.workload
    }

    fn add_run(&mut self, run: api::PastRun) -> Result<(), Error> {
        let first = self.workload.jobs.len();
        let count = run.tasks.len();
        let parent = run
            .parent
            .and_then(|attempt| self.parents.get(&Attempt::from(attempt).element).copied());

        for past in run.tasks {
            let mut task = TaskSpec::try_from(required(past.task, "task")?)?;
            let is_valid = past.needs.iter().all(|need| (*need as usize) < count);
            if !is_valid || past.ran_ms.is_empty() || past.ran_ms.len() != past.started_ms.len() {
                return Err(InvalidField("tasks").into());
            }

            if let (None, Some(array)) = (task.gang, &mut task.array) {
                *array =
                    ArraySpec { first: 0, last: past.ran_ms.len() as u32 - 1, step: 1, ..*array };
            }

            task.graph.children = !past.indices.is_empty();
            for (at, index) in past.indices.into_iter().enumerate() {
                let element = Element { run: RunId(run.run), task: past.position, index };
                let position = ElementPosition {
                    job: self.workload.jobs.len(),
                    element: at.min(past.ran_ms.len() - 1),
                };
                self.parents.insert(element, position);
            }

            let mut job = Job {
                needs: past.needs.iter().map(|need| first + *need as usize).collect(),
                run_ms: past.ran_ms,
                started_ms: past
                    .started_ms
                    .iter()
                    .map(|ms| run.submitted_ms.saturating_add(*ms))
                    .collect(),
                shared_cpu_ms: past.shared_cpu_ms,
                ..Job::new(run.owner.clone(), run.submitted_ms, task, 0)
            };
            job.child = parent.map(|parent| self.child(&job, parent));
            self.gone.add(&mut job, past.gone_nodes.into_iter().collect());
            self.workload.jobs.push(job);
        }
        Ok(())
    }

    /// A parent that has ended after its child is taken to have waited for it.
    fn child(&self, job: &Job, parent: ElementPosition) -> Child {
        let time = self.workload.jobs[parent.job].real_time(parent.element);
        let ended_ms = (0..job.run_ms.len()).map(|at| job.real_time(at).end).max().unwrap_or(0);
        Child {
            parent,
            after_ms: job.submitted_ms.saturating_sub(time.start),
            tail_ms: time.end.checked_sub(ended_ms),
        }
    }
}

#[cfg(test)]
mod tests {
    use model::Resources;

    use super::*;
    use crate::{Policies, Report, simulate};

    /// A run with one element of a CPU that has started at once.
    fn run(run: u64, submitted_s: u64, ran_s: u64) -> api::PastRun {
        let mut task = TaskSpec::new(Vec::new());
        task.resources.cpu_milli = 1000;
        let task = api::PastTask {
            task: Some((&task).into()),
            started_ms: vec![0],
            ran_ms: vec![ran_s * 1000],
            ..Default::default()
        };
        api::PastRun {
            owner: "ann".into(),
            submitted_ms: submitted_s * 1000,
            tasks: vec![task],
            run,
            parent: None,
        }
    }

    /// What has really happened on a node with one CPU, and what is simulated.
    fn reports(runs: Vec<api::PastRun>) -> [(u64, f64, f64); 2] {
        let capacity = Some(Resources { cpu_milli: 1000, memory_bytes: 0 }.into());
        let nodes = vec![api::WorkloadNode { name: "a".into(), capacity, labels: Vec::new() }];
        let mut past = Past::default();
        past.add(api::Workload { nodes, runs, ..Default::default() }).unwrap();
        let workload = past.finish();
        [Report::real(&workload).unwrap(), simulate(&workload, &Policies::default())]
            .map(|report| (report.all.jobs, report.all.wait_max_s, report.all.utilization))
    }

    #[test]
    fn a_child_borrows_the_cpu_of_its_parent_and_that_counts_once() {
        let mut parent = run(1, 0, 100);
        parent.tasks[0].indices = vec![0];
        let mut child = run(2, 10, 80);
        child.tasks[0].shared_cpu_ms = 80_000_000;
        let element = Element { run: RunId(1), task: 0, index: 0 };
        child.parent = Some(Attempt { element, number: 1 }.into());
        assert_eq!(reports(vec![parent, child]), [(2, 0.0, 1.0); 2]);
    }

    #[test]
    fn a_machine_that_has_gone_counts_while_it_had_work() {
        let mut runs = vec![run(1, 0, 50), run(2, 10, 20), run(3, 10, 20), run(4, 90, 10)];
        runs[1..3]
            .iter_mut()
            .for_each(|run| run.tasks[0].gone_nodes = [(0, "p-1".to_owned())].into());
        assert_eq!(reports(runs), [(4, 0.0, 100.0 / 140.0); 2]);
    }
}
