//! Rejects jobs that could never run because no node is suitable.

use std::sync::Arc;

use model::job::Fault;
use model::job::limits::FAULTS_MAX;
use model::{Counted, JobSpec, Resources, TaskSpec, counted, gpus};
use state_machine::{Demand, Locks, Misfit, Node, Room};

use crate::tasks_to_run::TasksToRun;

/// A fault for each task that no node could ever hold. None if there are no nodes yet. In a cluster
/// that may grow, a gang only needs room for one member.
pub(crate) fn faults<'a>(
    nodes: impl Iterator<Item = &'a Arc<Node>>,
    tasks: TasksToRun<'_>,
    may_grow: bool,
) -> Vec<Fault> {
    let spec = tasks.spec;
    let nodes: Vec<&Node> = nodes.map(|node| &**node).collect();
    if nodes.is_empty() {
        return Vec::new();
    }

    let faults = tasks.iter().filter(|(_, task)| !task.is_gate()).filter_map(|(at, task)| {
        let Fault { field, problem } = fault(&nodes, spec, task, may_grow)?;
        Some(Fault { field: format!("{}.{field}", spec.task_field(at)), problem })
    });
    faults.take(FAULTS_MAX).collect()
}

/// The node once its drained and paused GPUs are back in service. A job that needs them waits for that.
pub(crate) fn with_all_gpus(view: &query::View, node: &Node) -> Arc<Node> {
    let connection = view.connections.get(&node.id);
    let paused = connection.map_or(0, |one| one.condition.unfit_gpus().0) & node.missing_gpus.0;

    let mut node = node.clone();
    node.drained_gpus.clear();
    node.missing_gpus.0 &= !paused;
    node.counted.add(&Counted::of_gpus(u64::from(paused.count_ones()) * gpus::WHOLE));
    Arc::new(node)
}

/// A fault for each lock of which a task wants more than its size.
pub(crate) fn lock_faults(locks: &Locks, tasks: TasksToRun<'_>) -> Vec<Fault> {
    let spec = tasks.spec;
    let mut faults = Vec::new();
    for (at, task) in tasks.iter() {
        let wanted = task.locks.times(task.at_once());
        for (name, amount) in wanted.iter().filter(|(name, amount)| *amount > locks.size(name)) {
            let size = locks.size(name);
            let problem = format!(
                "the lock `{name}` has the size {size}, so no task can acquire {amount}; `windlass lock set {name} {amount}` makes it larger"
            );
            faults.push(Fault { field: format!("{}.locks", spec.task_field(at)), problem });
        }
    }
    faults
}

fn fault(nodes: &[&Node], job: &JobSpec, task: &TaskSpec, may_grow: bool) -> Option<Fault> {
    let requirements = task.requirements();
    let demand = Demand::new(job, task, requirements.as_deref());
    if let Some(gang) = task.gang {
        let room = |node: &&Node| Room::empty(node).fit(&demand, gang.per_node_max()).unwrap_or(0);
        let room = nodes.iter().map(room).fold(0, u64::saturating_add);
        if (1..task.at_once()).contains(&room) && !may_grow {
            let cure = if gang.share_nodes {
                ""
            } else {
                "; each needs a node of its own unless they may share nodes"
            };
            let problem = format!("the nodes can hold {room} of its {} members{cure}", gang.size);
            return Some(Fault { field: "gang".to_owned(), problem });
        }
    }

    // The task has no fault if it fits on any node.
    let misfits: Vec<Misfit> = (nodes.iter())
        .map(|node| Room::empty(node).fit(&demand, 1).err())
        .collect::<Option<_>>()?;
    too_large(nodes, &misfits, task).or_else(|| excluded(nodes, &misfits, task))
}

/// The fault of a task that needs more resources than any suitable node has.
fn too_large(nodes: &[&Node], misfits: &[Misfit], task: &TaskSpec) -> Option<Fault> {
    let has = |wanted: fn(&Misfit) -> bool| misfits.iter().find(|misfit| wanted(misfit));
    let fault = |field: &str, problem: String| Some(Fault { field: field.to_owned(), problem });
    let wants = task.resources;

    // The most that a suitable node has.
    let is_suitable = |misfit: &Misfit| *misfit >= Misfit::TooSmall;
    let suitable = || nodes.iter().zip(misfits).filter(|(_, misfit)| is_suitable(misfit));
    let most = Resources {
        cpu_milli: suitable().map(|(node, _)| node.capacity.cpu_milli).max().unwrap_or(0),
        memory_bytes: suitable().map(|(node, _)| node.capacity.memory_bytes).max().unwrap_or(0),
    };

    if has(|misfit| *misfit == Misfit::TooSmallForHeadroom).is_some() {
        let share = task.placement.headroom_percent;
        let problem = format!(
            "no node can hold {wants} and keep {share}% free; the maximum on any node: {most}"
        );
        return fault("placement.headroom", problem);
    }

    if let Some(Misfit::TooFew(name)) = has(|misfit| matches!(misfit, Misfit::TooFew(_))) {
        let most = suitable().map(|(node, _)| node.counted.get(name)).max().unwrap_or(0);
        let is_elsewhere = most >= task.counted.get(name);
        let count = counted::shown_amount(name, task.counted.get(name));
        let most = counted::shown_amount(name, most);
        let name = counted::shown_name(name);
        let problem = if is_elsewhere {
            format!(
                "no node has both {count} of `{name}` and the other requested resources, such as {wants}"
            )
        } else {
            let limits = if suitable().count() < nodes.len() { " that it may use" } else { "" };
            format!(
                "no suitable node has {count} of `{name}`; the maximum on any node{limits}: {most}"
            )
        };
        return fault("resources.counted", problem);
    }

    if has(|misfit| *misfit == Misfit::TooSmall).is_some() {
        // If both are within the maximum, no single node has enough of both.
        let which = match (wants.cpu_milli > most.cpu_milli, wants.memory_bytes > most.memory_bytes)
        {
            (true, false) => ".cpu_milli",
            (false, true) => ".memory_bytes",
            _ => "",
        };
        let problem = if suitable().count() == nodes.len() {
            format!("no node has {wants}; the maximum on any node: {most}")
        } else {
            format!("no node that may run it has {wants}; the maximum on those: {most}")
        };
        return fault(&format!("resources{which}"), problem);
    }
    None
}

/// The fault of a task that no node may run, whatever its size.
fn excluded(nodes: &[&Node], misfits: &[Misfit], task: &TaskSpec) -> Option<Fault> {
    let has = |wanted: fn(&Misfit) -> bool| misfits.iter().find(|misfit| wanted(misfit));
    let fault = |field: &str, problem: String| Some(Fault { field: field.to_owned(), problem });

    if let Some(Misfit::Unsupported(lacking)) =
        has(|misfit| matches!(misfit, Misfit::Unsupported(_)))
    {
        let is_cloud = |(node, misfit): (&&Node, &Misfit)| {
            node.cloud().is_some() && *misfit == Misfit::Unsupported(*lacking)
        };
        let topic = if nodes.iter().zip(misfits).any(is_cloud) { "cloud" } else { "processors" };
        let lacking = proto::foreign::describe(*lacking);
        let problem = format!(
            "the nodes that could take it do not support {lacking}; see `windlass help {topic}`"
        );
        return fault("nodes", problem);
    }

    if let Some(at) = misfits.iter().position(|misfit| *misfit == Misfit::NotAsked) {
        let name = &nodes[at].name;
        let problem =
            format!("only `{name}` is left, which costs money; `--on {name}` asks for that node");
        return fault("nodes", problem);
    }

    if let Some(Misfit::Constraint(constraint)) =
        has(|misfit| matches!(misfit, Misfit::Constraint(_)))
    {
        if constraint.is_for_engine() {
            let problem = "no node that could run it has a container engine; install Docker or Podman, and start the node again";
            return fault("container.image", problem.to_owned());
        }
        if let Some((lacking, cure)) = query::lack_of_criu(constraint) {
            return fault("checkpoint", format!("no node that could run it has {lacking}; {cure}"));
        }
        let problem = format!(
            "no node that could run it has labels that meet `{constraint}`; `windlass up --label KEY=VALUE` gives a node a label"
        );
        return fault("nodes.constraints", problem);
    }

    let names = task.nodes.names.join("`, `");
    let has_list = task.nodes.names.iter().any(|name| name.contains(','));
    let cure = if has_list { "; give each name separately, as in `--on a --on b`" } else { "" };
    fault("nodes.names", format!("there is no node `{names}`{cure}"))
}

#[cfg(test)]
mod tests {
    use model::{Constraint, Placement};

    use super::*;

    fn check(change: impl FnOnce(&mut TaskSpec), expected: &[&str]) {
        let node = |name: &str, cpu_milli, memory_bytes| {
            let capacity = Resources { cpu_milli, memory_bytes };
            let labels = [("disk".to_owned(), name.to_owned())].into();
            let counted = [("license".to_owned(), 2)].into_iter().collect();
            let name = name.to_owned();
            Arc::new(Node { name, capacity, labels, counted, ..Node::default() })
        };
        let mut task = TaskSpec::new(vec!["true".into()]);
        change(&mut task);
        let spec = JobSpec { tasks: vec![task], ..JobSpec::default() };
        let faults = faults(
            [node("a", 4_000, 10), node("b", 2_000, 20)].iter(),
            TasksToRun::all(&spec),
            false,
        );
        let fields: Vec<_> = faults.iter().map(|fault| fault.field.as_str()).collect();
        assert_eq!(fields, expected, "{spec:?}");
        assert!(super::faults([].iter(), TasksToRun::all(&spec), false).is_empty());
    }

    fn check_size(cpu_milli: u64, memory_bytes: u64, placement: &str, expected: &[&str]) {
        let change = |task: &mut TaskSpec| {
            task.resources = Resources { cpu_milli, memory_bytes };
            task.placement = Placement::parse(placement).unwrap();
        };
        check(change, expected);
    }

    #[test]
    fn requests_beyond_every_node_are_faults() {
        check_size(4_000, 10, "pull", &[]);
        check_size(5_000, 10, "pull", &["tasks[0].resources.cpu_milli"]);
        check_size(4_000, 21, "pull", &["tasks[0].resources.memory_bytes"]);
        check_size(4_000, 20, "pull", &["tasks[0].resources"]);
    }

    #[test]
    fn impossible_headroom_is_a_fault() {
        check_size(2_000, 5, "spread,headroom=50%", &[]);
        check_size(2_500, 5, "spread,headroom=50%", &["tasks[0].placement.headroom"]);
        check_size(5_000, 5, "spread,headroom=50%", &["tasks[0].resources.cpu_milli"]);
    }

    #[test]
    fn requirements_that_no_node_meets_are_faults() {
        let counted = |count: u64| [("license".to_owned(), count)].into_iter().collect();
        check(|task| task.counted = counted(2), &[]);
        check(|task| task.counted = counted(3), &["tasks[0].resources.counted"]);
        let constraints = |text| vec![Constraint::parse(text).unwrap()];
        check(|task| task.nodes.constraints = constraints("disk=a"), &[]);
        check(|task| task.nodes.constraints = constraints("gpu"), &["tasks[0].nodes.constraints"]);
        check(|task| task.nodes.names = vec!["c".into(), "b".into()], &[]);
        check(|task| task.nodes.names = vec!["c".into()], &["tasks[0].nodes.names"]);
        let change = |task: &mut TaskSpec| {
            task.nodes.names = vec!["b".into()];
            task.resources.cpu_milli = 3_000;
        };
        check(change, &["tasks[0].resources.cpu_milli"]);
    }
}
