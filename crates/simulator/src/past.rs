//! Turns the history of a cluster into a workload.

use model::{Amounts, ArraySpec, Counted, TaskSpec};
use proto::{InvalidField, api, required};

use crate::{Error, Job, Node, Workload};

impl Workload {
    /// Adds a page of history.
    pub fn add_history(&mut self, page: api::Workload) -> Result<(), Error> {
        self.locks.extend(page.locks.into_iter().map(|lock| (lock.name, lock.amount)));
        for api::WorkloadNode { name, capacity, labels } in page.nodes {
            let capacity = required(capacity, "capacity")?;
            let capacity =
                Amounts { counted: Counted::from(&capacity), resources: capacity.into() };
            let labels = labels.into_iter().map(|label| (label.key, label.value)).collect();
            self.nodes.push(Node { name, capacity, labels });
        }
        for api::PastRun { owner, submitted_ms, tasks } in page.runs {
            let (first, count) = (self.jobs.len(), tasks.len());
            for api::PastTask { task, needs, started_ms, ran_ms } in tasks {
                let mut task = TaskSpec::try_from(required(task, "task")?)?;
                let is_valid = needs.iter().all(|need| (*need as usize) < count);
                if !is_valid || ran_ms.is_empty() || ran_ms.len() != started_ms.len() {
                    return Err(InvalidField("tasks").into());
                }
                if let (None, Some(array)) = (task.gang, &mut task.array) {
                    *array =
                        ArraySpec { first: 0, last: ran_ms.len() as u32 - 1, step: 1, ..*array };
                }
                self.jobs.push(Job {
                    owner: owner.clone(),
                    submitted_ms,
                    needs: needs.iter().map(|need| first + *need as usize).collect(),
                    task,
                    run_ms: ran_ms,
                    started_ms: started_ms
                        .iter()
                        .map(|ms| submitted_ms.saturating_add(*ms))
                        .collect(),
                });
            }
        }
        Ok(())
    }
}
