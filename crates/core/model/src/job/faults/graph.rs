//! Validates how the tasks of a job depend on each other.

use std::collections::BTreeSet;

use super::{Faults, limits};
use crate::ids::TaskPosition;
use crate::job::graph::reference::{self, Part};
use crate::job::graph::{Edge, Rule, Topology, TopologyError, condition};
use crate::job::script_position;
use crate::job::{JobSpec, TaskSpec};

/// How many tasks of a cycle are named.
const CYCLE_SHOWN_MAX: usize = 10;

/// A task in its graph.
struct Node<'a> {
    job: &'a JobSpec,
    topology: &'a Topology,
    first_finally: Option<TaskPosition>,
    position: TaskPosition,
    task: &'a TaskSpec,
}

fn approvers_fault(graph: &crate::TaskGraph, by: &[String]) -> Option<String> {
    if graph.approval.is_none() || by.len() > 100 {
        return Some(
            "can name at most 100 approvers, and only if an approval is required".to_owned(),
        );
    }
    let is_valid = |name: &str| match name.split_once(':') {
        None | Some(("oidc", _)) => format!("user:{name}").parse::<crate::Subject>().is_ok(),
        Some(_) => name
            .parse()
            .is_ok_and(|subject: crate::Subject| subject.kind != crate::SubjectKind::Node),
    };
    let wrong = by.iter().find(|name| !is_valid(name))?;
    Some(format!(
        "`{wrong:.60}` is neither an owner nor `user:`, `group:`, `oidc-user:` or `oidc-group:` with a name"
    ))
}

impl Faults {
    fn after(&mut self, job: &JobSpec) {
        let all = &job.graph.after;
        let distinct: BTreeSet<_> = all.iter().map(|after| (after.run, after.awaited)).collect();
        self.check(distinct.len() == all.len(), "after", "names a run twice");
        self.check(distinct.len() <= limits::AFTER_MAX, "after", "names more than 1,000 runs");

        if all.iter().any(|after| after.is_element_wise()) {
            let is_plain = matches!(&job.tasks[..], [task] if task.each_node.is_none());
            let problem =
                "only a job with one task and no `each_node` can wait for single elements";
            self.check(is_plain, "after", problem);
        }
        let awaits_start = all.iter().any(|after| after.is_element_wise() && after.or_start);
        self.check(
            !awaits_start,
            "after",
            "can wait for the start of a run, but not of an element",
        );
    }

    pub(super) fn graph(&mut self, job: &JobSpec) {
        for (field, ms) in [
            ("timeout", job.graph.timeout_ms),
            ("finally_timeout", job.graph.finally_timeout_ms),
            ("start_delay", job.graph.start_delay_ms),
        ] {
            self.check(ms <= limits::DURATION_MS_MAX, field, "must be at most ten years");
        }

        self.after(job);

        let has_main = job.tasks.first().is_none_or(|task| !task.graph.is_finally);
        self.check(has_main, "tasks", "a job needs at least one task besides `finally`");
        let is_sorted = job.tasks.is_sorted_by_key(|task| task.graph.is_finally);
        self.check(is_sorted, "tasks", "tasks with `finally` must come last");

        let fan_outs = job.tasks.iter().filter(|task| task.graph.each.is_some()).count();
        self.check(fan_outs <= limits::FAN_OUTS_MAX, "tasks", "more than 1,000 have `each`");
        let edges: usize = job.tasks.iter().map(|task| task.graph.needs.len()).sum();
        if edges > limits::EDGES_MAX {
            self.add("tasks", "have more than 2,000,000 `needs` together");
            return;
        }

        let topology = match Topology::new(job) {
            Ok(topology) => topology,
            Err(error) => return self.topology(job, error),
        };
        let first_finally =
            job.tasks.iter().position(|task| task.graph.is_finally).map(|at| at as TaskPosition);
        let mut last_child = vec![None; job.tasks.len()];
        for (task, position) in job.tasks.iter().zip(0..) {
            let node = Node { job, topology: &topology, first_finally, position, task };
            self.node(&node, &mut last_child);
        }
    }

    fn topology(&mut self, job: &JobSpec, error: TopologyError) {
        let needs = |task: TaskPosition| format!("{}.needs", job.task_field(task as usize));
        match error {
            TopologyError::Unknown(all) => {
                for (task, name) in all.into_iter().take(limits::FAULTS_MAX) {
                    self.add(&needs(task), &format!("`{name}` is not a task of this job"));
                }
            }
            TopologyError::Cycle(cycle) => {
                let name = |task: &TaskPosition| job.tasks[*task as usize].name.as_str();
                let mut names: Vec<&str> = cycle.iter().take(CYCLE_SHOWN_MAX).map(name).collect();
                if cycle.len() > CYCLE_SHOWN_MAX {
                    names.push("…");
                }
                names.push(names[0]);
                let problem = format!("`{}` closes a cycle: {}", names[1], names.join(" needs "));
                self.add(&needs(cycle[0]), &problem);
            }
        }
    }

    fn add_to(&mut self, node: &Node<'_>, field: &str, problem: &str) {
        let at = node.job.task_field(node.position as usize);
        self.add(&format!("{at}.{field}"), problem);
    }

    /// Checks one task of a graph. To find duplicates, `last_child` holds for each task the last task that needs it.
    fn node(&mut self, node: &Node<'_>, last_child: &mut [Option<TaskPosition>]) {
        let Some(graph) = node.task.graph.get() else { return };
        if graph.needs.is_empty() && graph.rule != Rule::default() {
            self.add_to(node, "rule", "applies to the tasks in `needs`, but `needs` is empty");
        }

        if graph.approval.as_ref().is_some_and(|asked| asked.len() > limits::REASON_BYTES_MAX) {
            self.add_to(node, "approval", "must be at most 1,000 bytes");
        }
        if let Some(approvers) = &graph.approvers
            && let Some(problem) = approvers_fault(graph, &approvers.by)
        {
            self.add_to(node, "approval", &problem);
        }

        for parent in node.topology.parents(node.position) {
            let problem = match last_child[parent.task as usize].replace(node.position) {
                Some(child) if child == node.position => Some("is named twice"),
                _ => node.edge_fault(parent),
            };
            if let Some(problem) = problem {
                let name = &node.job.tasks[parent.task as usize].name;
                self.add_to(node, "needs", &format!("`{name}` {problem}"));
            }
        }
        if let Some(problem) = node.each_fault() {
            self.add_to(node, "each", &problem);
        }

        if !node.task.may_have_references() {
            return;
        }
        if let Err(problem) = node.check_condition() {
            self.add_to(node, "if", &problem);
        }
        if node.task.texts().any(|text| text.contains(reference::OPENING)) {
            self.references_to_tasks(node);
        }
    }

    fn references_to_tasks(&mut self, node: &Node<'_>) {
        let task = node.task;
        let script = script_position(&task.command);
        for (position, word) in task.command.iter().enumerate() {
            let why_not = match position {
                0 => Some("the program must be a literal name, without references"),
                _ if Some(position) == script => Some(
                    "the shell would run the value as code; put it into `env`, and use that variable",
                ),
                _ if !task.process.replace.is_empty() => Some(
                    "`replace` would change its value; put it into `env`, or use `$WINDLASS_ITEM`",
                ),
                _ => None,
            };
            self.text(node, &format!("command[{position}]"), word, why_not);
        }
        for (name, value) in &task.env {
            self.text(node, &format!("env.{name}"), value, None);
        }
        self.text(node, "cwd", &task.cwd, None);
    }

    fn text(&mut self, node: &Node<'_>, field: &str, text: &str, why_not: Option<&str>) {
        for reference in reference::all(text) {
            let problem = node.check_reference(&reference).err().or_else(|| {
                Some(format!("`${{tasks.{reference}}}` cannot be used here: {}", why_not?))
            });
            if let Some(problem) = problem {
                self.add_to(node, field, &problem);
            }
        }
    }
}

impl Node<'_> {
    fn needs(&self, task: TaskPosition) -> bool {
        self.topology.parents(self.position).iter().any(|parent| parent.task == task)
    }

    fn edge_fault(&self, edge: &Edge) -> Option<&'static str> {
        // Among many tasks, fetching the parent from memory is what takes time.
        if !edge.is_element_wise && self.first_finally.is_none_or(|first| edge.task < first) {
            return None;
        }
        let task = self.task;
        let parent = &self.job.tasks[edge.task as usize];
        if parent.graph.is_finally && !task.graph.is_finally {
            return Some("is a task of `finally`, which runs after this one");
        }
        if edge.is_element_wise && (task.each_node.is_some() || parent.each_node.is_some()) {
            return (!task.selects_same_nodes(parent)).then_some(
                "is needed node by node, so both must have `each_node` and the same `nodes`",
            );
        }
        let is_same_size = match (&task.graph.each, &parent.graph.each) {
            (Some(own), Some(other)) => own.task == other.task,
            (None, None) => task.array.zip(parent.array).is_some_and(|(own, other)| {
                own.first <= own.last && other.first <= other.last && own.count() == other.count()
            }),
            _ => false,
        };
        (edge.is_element_wise && !is_same_size)
            .then_some("is needed element by element, so both must be arrays of one size, or have the same `each`")
    }

    fn each_fault(&self) -> Option<String> {
        let name = &self.task.graph.each.as_ref()?.task;
        let Some(position) = self.topology.position(name) else {
            return Some(format!("`{name}` is not a task of this job"));
        };
        let source = &self.job.tasks[position as usize];
        if !self.needs(position) {
            Some(format!("`{name}` is not a task that this one needs; add it to `needs`"))
        } else if source.array.is_some() || source.graph.each.is_some() {
            Some(format!("`{name}` is an array; only a single task can write a list"))
        } else {
            self.task.items.map(|_| "cannot be combined with `items`".to_owned())
        }
    }

    fn check_condition(&self) -> Result<(), String> {
        let text = &self.task.graph.condition;
        if text.len() > limits::CONDITION_BYTES_MAX {
            return Err("must be at most 128 KiB".to_owned());
        }
        let value = |reference: &str| match reference.split_once('.') {
            Some(("tasks", reference)) => {
                self.check_reference(reference).map(|()| condition::Value::default())
            }
            Some(("params", name)) => Err(format!("`{name}` is not a parameter of this job")),
            _ => Err(format!("`{reference}` is neither a parameter nor a part of a task")),
        };
        if text.is_empty() {
            Ok(())
        } else {
            condition::evaluate(text, condition::Edition::Current, value).map(drop)
        }
    }

    fn check_reference(&self, reference: &str) -> Result<(), String> {
        if reference.starts_with(reference::OPENING) {
            return Err("a reference lacks its `}`".to_owned());
        }
        let Some((position, part)) = self.topology.resolve(reference) else {
            return Err(match reference::readings(reference).next() {
                Some((name, _)) => format!("`{name}` is not a task of this job"),
                None => format!(
                    "`${{tasks.{reference}}}` must name the `result` or the `state` of a task"
                ),
            });
        };
        let other = &self.job.tasks[position as usize];
        let has_ended_before = self.task.graph.is_finally && !other.graph.is_finally;
        if part == Part::Items {
            Err(format!("`${{tasks.{reference}}}` can only be the value of `each`"))
        } else if has_ended_before || self.needs(position) {
            Ok(())
        } else {
            Err(format!("`{}` is not a task that this one needs; add it to `needs`", other.name))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::ArraySpec;
    use crate::job::graph::Each;

    /// Checks a job of `a`, `b` that needs `a`, and `c` in `finally`.
    #[track_caller]
    fn check(change: impl FnOnce(&mut [TaskSpec]), expected: &str) {
        let task =
            |name: &str| TaskSpec { name: name.into(), ..TaskSpec::new(vec!["true".into()]) };
        let mut tasks = ["a", "b", "c"].map(task).to_vec();
        tasks[1].graph.needs = vec!["a"].into();
        tasks[2].graph.is_finally = true;
        change(&mut tasks);
        let faults = JobSpec { namespace: "default".into(), tasks, ..JobSpec::default() }.faults();
        let faults: Vec<String> = faults.iter().map(ToString::to_string).collect();
        assert_eq!(faults.len(), usize::from(!expected.is_empty()), "{faults:?}");
        assert!(faults.concat().starts_with(expected), "{faults:?}");
    }

    fn words(words: &[&str]) -> Vec<String> {
        words.iter().map(|word| (*word).to_owned()).collect()
    }

    #[test]
    fn edges_must_lead_to_tasks_and_form_no_cycle() {
        let needs = |at: usize, names: &[&str], expected| {
            check(|tasks| tasks[at].graph.needs = names.to_vec().into(), expected);
        };
        needs(2, &["a", "b"], "");
        needs(2, &["x"], "finally[0].needs: `x` is not a task");
        needs(0, &["b"], "tasks[0].needs: `b` closes a cycle: a needs b needs a");
        needs(1, &["b"], "tasks[1].needs: `b` closes a cycle: b needs b");
        needs(1, &["a", "a"], "tasks[1].needs: `a` is named twice");
        needs(1, &["c"], "tasks[1].needs: `c` is a task of `finally`");
        needs(1, &["a[*]"], "tasks[1].needs: `a` is needed element by element");
        check(|tasks| tasks[0].graph.rule = Rule::AllDone, "tasks[0].rule");
    }

    #[test]
    fn an_unknown_parent_is_reported_at_its_task_in_a_long_chain() {
        let task = |at: usize| {
            let mut task = TaskSpec { name: format!("t{at}"), ..TaskSpec::new(words(&["true"])) };
            task.graph.needs = vec![format!("t{}", at + 1)].into();
            task
        };
        let tasks = (0..200).map(task).collect();
        let faults = JobSpec { namespace: "default".into(), tasks, ..JobSpec::default() }.faults();
        let faults: Vec<String> = faults.iter().map(ToString::to_string).collect();
        assert_eq!(faults, ["tasks[199].needs: `t200` is not a task of this job"]);
    }

    #[test]
    fn names_are_unique_and_edges_are_limited() {
        check(|tasks| tasks[2].name = "a".into(), "finally[0].name: `a` is the name of an earlier");
        let unknown = vec!["x"; limits::EDGES_MAX + 1];
        check(|tasks| tasks[1].graph.needs = unknown.into(), "tasks: have more than 2,000,000");
    }

    #[test]
    fn a_result_never_becomes_a_program_or_a_script() {
        let command = |at: usize, command: &[&str], expected| {
            check(|tasks| tasks[at].command = words(command), expected);
        };
        command(1, &["echo", "${tasks.a.result.x}", "$${tasks.x}"], "");
        command(2, &["echo", "${tasks.b.state}"], "");
        command(1, &["${tasks.a.result}"], "tasks[1].command[0]: `${tasks.a.result}` cannot");
        command(
            1,
            &["sh", "-ec", "echo ${tasks.a.result}"],
            "tasks[1].command[2]: `${tasks.a.result}` cannot",
        );
        command(1, &["echo", "${tasks.c.result}"], "tasks[1].command[1]: `c` is not a task that");
        command(
            1,
            &["echo", "${tasks.a.items}"],
            "tasks[1].command[1]: `${tasks.a.items}` can only",
        );
        command(1, &["echo", "${tasks.a.result"], "tasks[1].command[1]: a reference lacks");
    }

    #[test]
    fn tasks_on_the_same_nodes_can_be_needed_node_by_node() {
        let paired = |tasks: &mut [TaskSpec], names: &[&str]| {
            tasks[0].each_node = Some(Box::default());
            tasks[0].nodes.names = words(&["x", "y"]);
            tasks[1].each_node = Some(Box::default());
            tasks[1].nodes.names = words(names);
            tasks[1].graph.needs = vec!["a[*]"].into();
        };
        check(|tasks| paired(tasks, &["y", "x"]), "");
        check(|tasks| paired(tasks, &["x", "z"]), "tasks[1].needs");
    }

    #[test]
    fn lists_and_conditions_come_from_needed_tasks() {
        let each = || Some(Box::new(Each { task: "a".into(), parallel_max: 0 }));
        check(|tasks| tasks[1].graph.each = each(), "");
        check(|tasks| tasks[2].graph.each = each(), "finally[0].each: `a` is not a task that");
        let array = |tasks: &mut [TaskSpec]| {
            tasks[0].array = ArraySpec::parse("1-2").ok();
            tasks[1].graph.each = each();
        };
        check(array, "tasks[1].each: `a` is an array");
        check(|tasks| tasks[1].graph.condition = "tasks.a.result > 1".into(), "");
        check(
            |tasks| tasks[0].graph.condition = "tasks.b.result".into(),
            "tasks[0].if: `b` is not",
        );
        check(|tasks| tasks[0].graph.condition = "a ==".into(), "tasks[0].if: lacks a value");
    }
}
