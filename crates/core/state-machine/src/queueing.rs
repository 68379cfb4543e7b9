//! Keeps the queue and the reservations in step with the runs.

use model::{RunId, TaskPosition};

use crate::queue::{QueuedTask, Shape, timeout_ms};
use crate::run::Run;
use crate::state::State;

impl State {
    /// The shape that a task of this run has in the queue.
    pub fn shape(&self, run: &Run, task: QueuedTask) -> Shape {
        let spec = &run.spec.tasks[task.1 as usize];
        let shape = Shape::of(&run.spec, spec).after(self.sharing.times_of_task(task));
        let shape = self.shape_for_nodes(shape, spec);
        Shape { suspects: self.suspects(task).cloned(), ..shape }.in_queue(task)
    }

    /// Sets the parts of a task's shape that it has only while some node has a fault or a planned drain.
    pub(crate) fn shape_for_nodes(&self, shape: Shape, task: &model::TaskSpec) -> Shape {
        let unmet_needs = self.unmet_needs_of(task);
        Shape { unmet_needs, exact_timeout_ms: self.exact_timeout_of(task), ..shape }
    }

    /// Reads every queued task. That happens only for the first and the last node with the same fault, or
    /// with a planned drain.
    pub(crate) fn reshape_queue(&mut self) {
        for (shape, id, position) in self.queue.clone().iter() {
            let Some(run) = self.run(id) else { continue };
            let spec = &run.spec.tasks[position as usize];
            let new = self.shape_for_nodes(shape.clone(), spec);
            if new != shape {
                self.queue.remove(&shape, (id, position));
                self.queue.insert(new, (id, position), crate::queue::timeout_ms(spec));
            }
        }
    }

    /// Whether a task exists, and has elements that can be placed.
    pub(crate) fn is_queued(&self, task: QueuedTask) -> bool {
        let (id, position) = task;
        self.run(id).is_some_and(|run| {
            (position as usize) < run.tasks.len() && run.can_place_more(position)
        })
    }

    /// Updates the place of all tasks of a run in the queue.
    pub(crate) fn update_queue_of_run(&mut self, run: RunId) {
        let tasks = self.runs.get_if_decoded(run).map_or(0, |run| run.tasks.len());
        for task in 0..tasks as TaskPosition {
            self.update_queue(run, task);
        }
    }

    /// Removes all tasks of a run from the queue.
    pub(crate) fn remove_from_queue(&mut self, id: RunId) {
        let Some(run) = self.runs.get_if_decoded(id) else { return };
        for task in (0..run.tasks.len() as TaskPosition).map(|task| (id, task)) {
            let shape = self.shape(run, task);
            self.queue.remove(&shape, task);
            self.sharing.end_reservation(task);
        }
    }

    /// Adds a task to the queue or removes it, depending on whether more of its elements can be
    /// placed.
    pub(crate) fn update_queue(&mut self, id: RunId, task: TaskPosition) {
        let Some(run) = self.runs.get_if_decoded(id) else { return };
        let shape = self.shape(run, (id, task));
        if run.can_place_more(task) {
            self.queue.insert(shape, (id, task), timeout_ms(&run.spec.tasks[task as usize]));
        } else {
            self.queue.remove(&shape, (id, task));
            self.sharing.end_reservation((id, task));
        }
    }
}
