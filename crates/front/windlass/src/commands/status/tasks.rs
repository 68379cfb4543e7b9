//! What `status` shows of a graph: its tasks and its children.

use model::TaskState;
use proto::api::{GetRunResponse, TaskStatus};

use crate::show::table::{Align, Table};

/// The most tasks and children that are listed; `graph` shows all.
const TASKS_MAX: usize = 1_000;
const CHILDREN_MAX: usize = 20;

/// A line for each task, unless the table of elements has one anyway.
pub(super) fn table(answer: &GetRunResponse) -> Option<String> {
    let elements: u64 = answer.tasks.iter().map(|task| task.elements).sum();
    let is_whole = answer.elements_total == elements;
    if answer.tasks.len() < 2 || !is_whole || answer.elements.len() as u64 == elements {
        return None;
    }
    let columns = [("TASK", Align::Left), ("STATE", Align::Left), ("ELEMENTS", Align::Left)];
    let mut table = Table::new(&columns).with_state_column(1);
    for task in answer.tasks.iter().take(TASKS_MAX) {
        let counts: Vec<_> =
            task.counts.iter().map(|of| format!("{} {}", of.count, of.state)).collect();
        table.row(vec![task.name.clone(), state(task).to_string(), counts.join(", ")]);
    }
    Some(table.render() + &more(answer.tasks.len(), TASKS_MAX, answer.run.as_ref()?.run))
}

fn more(count: usize, shown: usize, run: u64) -> String {
    match count.saturating_sub(shown) {
        0 => String::new(),
        more => format!("and {more} more, which `windlass graph {run}` shows\n"),
    }
}

fn state(task: &TaskStatus) -> TaskState {
    TaskState::overall(task.counts.iter().filter_map(|count| count.state.parse().ok()))
}

/// A table of the runs that the tasks of this run have submitted, if there are any.
pub(super) fn children(answer: &GetRunResponse) -> Option<String> {
    if answer.children.is_empty() {
        return None;
    }
    let run = answer.run.as_ref()?.run;

    let mut table = Table::new(&[
        ("CHILD", Align::Right),
        ("NAME", Align::Left),
        ("STATE", Align::Left),
        ("SUBMITTED BY", Align::Left),
    ])
    .with_state_column(2);
    for child in answer.children.iter().take(CHILDREN_MAX) {
        let name = if child.name.is_empty() { "-" } else { &child.name };
        let is_array = answer.tasks.iter().any(|task| task.name == child.task && task.elements > 1);
        let index = if is_array { format!("[{}]", child.index) } else { String::new() };
        let by = format!("{run}/{}{index}", child.task);
        table.row(vec![child.run.to_string(), name.to_owned(), child.state.clone(), by]);
    }
    Some(table.render() + &more(answer.children.len(), CHILDREN_MAX, run))
}
