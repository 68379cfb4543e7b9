//! Draws a graph as a tree for the terminal.

use std::collections::{BTreeMap, HashMap};

use json::{Graph, GraphOfRun, GraphTask};
use model::Rule;

use super::{label_of, run_label, task_label};
use crate::show::color;
use crate::show::table::{printable, width};

/// Deeper tasks are not indented any further, so that a long chain stays on the screen.
const DEPTH_MAX: usize = 16;
/// The most parents that a line names.
const NAMES_MAX: usize = 3;

/// A line of the tree.
#[derive(Default)]
struct Branch {
    label: String,
    state: String,
    notes: Vec<String>,
    below: Vec<usize>,
}

pub(super) fn text(graph: &Graph) -> String {
    let branches = branches(graph);
    let mut lines = Vec::new();
    // Each branch with the drawing before its label, and before the branches below it.
    let mut stack = vec![(0, 0, String::new(), String::new())];
    while let Some((at, depth, before, indent)) = stack.pop() {
        let Some(branch) = branches.get(at) else { break };
        lines.push((before + &printable(&branch.label), branch));
        for (position, &next) in branch.below.iter().rev().enumerate() {
            let (before, more) = match position {
                _ if depth >= DEPTH_MAX => ("… ", ""),
                0 => ("└─ ", "   "),
                _ => ("├─ ", "│  "),
            };
            stack.push((next, depth + 1, indent.clone() + before, indent.clone() + more));
        }
    }
    let labels = lines.iter().map(|(label, _)| width(label)).max().unwrap_or(0);
    let states = lines.iter().map(|(_, branch)| branch.state.len()).max().unwrap_or(0);
    let line = |(label, branch): &(String, &Branch)| {
        let gap = labels - width(label);
        let notes = printable(&branch.notes.join("; "));
        let state = color::state(&branch.state);
        let rest = states - branch.state.len();
        format!("{label}{:gap$}  {state}{:rest$}  {notes}", "", "").trim_end().to_owned() + "\n"
    };
    lines.iter().map(line).collect()
}

/// All lines; the first is the root.
fn branches(graph: &Graph) -> Vec<Branch> {
    let mut branches: Vec<Branch> = Vec::new();
    // A run comes after its parent, which has made a branch for it.
    let mut of_run: HashMap<u64, usize> = HashMap::new();
    for run in &graph.runs {
        let root = of_run.get(&run.run.run).copied().unwrap_or_else(|| {
            let notes = run.parent.iter().map(|of| format!("child of run {}", of.run)).collect();
            branches.push(Branch {
                label: label_of(&run.run),
                state: run.run.state.clone(),
                notes,
                below: Vec::new(),
            });
            branches.len() - 1
        });

        let after = run.after.iter().map(|after| match Rule::from(after.rule) {
            Rule::AllSuccess => format!("after run {}", after.run),
            rule => format!("after run {} ({rule})", after.run),
        });
        branches[root].notes.extend(after);

        let of_task = add_tasks(&mut branches, run, root);
        for child in &run.children {
            let at = branches.len();
            let label = run_label(child.run, child.name.as_deref());
            branches.push(Branch { label, state: child.state.clone(), ..Branch::default() });
            branches[of_task.get(child.task.as_str()).copied().unwrap_or(root)].below.push(at);
            of_run.insert(child.run, at);
        }
    }
    branches
}

/// Adds the tasks of a run below `root`, and returns the branch of each.
fn add_tasks<'a>(
    branches: &mut Vec<Branch>,
    run: &'a GraphOfRun,
    root: usize,
) -> HashMap<&'a str, usize> {
    if let [only] = &run.tasks[..]
        && only.name == "main"
    {
        branches[root].notes.extend(notes(only, None));
        return HashMap::new();
    }
    let first = branches.len();
    let above = last_parents(&run.tasks);
    branches.extend(run.tasks.iter().zip(&above).map(|(task, above)| Branch {
        label: task_label(task),
        state: task.state.clone(),
        notes: notes(task, above.map(|above| run.tasks[above].name.as_str())),
        below: Vec::new(),
    }));
    for (at, above) in above.iter().enumerate() {
        branches[above.map_or(root, |above| first + above)].below.push(first + at);
    }
    run.tasks.iter().enumerate().map(|(at, task)| (task.name.as_str(), first + at)).collect()
}

/// For each task, the parent with the longest chain of tasks before it.
fn last_parents(tasks: &[GraphTask]) -> Vec<Option<usize>> {
    let positions: HashMap<&str, usize> =
        tasks.iter().enumerate().map(|(at, task)| (task.name.as_str(), at)).collect();
    let mut dependents = vec![Vec::new(); tasks.len()];
    let mut parents_left = vec![0; tasks.len()];
    for (at, task) in tasks.iter().enumerate() {
        for parent in task.needs.iter().filter_map(|name| positions.get(name.as_str())) {
            dependents[*parent].push(at);
            parents_left[at] += 1;
        }
    }

    // Tasks are visited level by level, so the last parent to be visited is the deepest.
    let mut last = vec![None; tasks.len()];
    let mut level: Vec<usize> = (0..tasks.len()).filter(|at| parents_left[*at] == 0).collect();
    while !level.is_empty() {
        for parent in std::mem::take(&mut level) {
            for &at in &dependents[parent] {
                last[at] = Some(parent);
                parents_left[at] -= 1;
                if parents_left[at] == 0 {
                    level.push(at);
                }
            }
        }
    }
    last
}

/// The facts about a task that its position in the tree, below the task `above`, does not show.
fn notes(task: &GraphTask, above: Option<&str>) -> Vec<String> {
    let mut notes = Vec::new();
    if task.counts.len() > 1 {
        notes.push(counts(&task.counts));
    }
    if task.awaits_approval {
        notes.push("waits for approval".to_owned());
    }

    let others: Vec<&str> =
        task.needs.iter().map(String::as_str).filter(|name| Some(*name) != above).collect();
    if others.len() > NAMES_MAX {
        let (named, rest) = others.split_at(NAMES_MAX - 1);
        notes.push(format!("also needs {} and {} more", named.join(", "), rest.len()));
    } else if !others.is_empty() {
        notes.push(format!("also needs {}", others.join(", ")));
    }
    if !task.element_wise.is_empty() {
        notes.push("element by element".to_owned());
    }

    let rule = Rule::from(task.rule);
    if rule != Rule::default() {
        notes.push(rule.to_string());
    }
    notes.extend(task.condition.as_ref().map(|condition| format!("if {condition}")));
    notes.extend(task.each.as_ref().map(|list| format!("each item of {list}")));
    if task.allow_failure {
        notes.push("may fail".to_owned());
    }
    if task.finally {
        notes.push("finally".to_owned());
    }
    notes
}

fn counts(counts: &BTreeMap<String, u64>) -> String {
    counts.iter().map(|(state, count)| format!("{count} {state}")).collect::<Vec<_>>().join(", ")
}
