//! Warns if a task that runs on each node names a node that does not exist, or leaves one out.
//!
//! The job is not refused: a server that was removed must not keep it from running on the others.

use std::collections::BTreeSet;

use model::JobSpec;
use state_machine::State;

pub(crate) fn warnings(state: &State, job: &JobSpec) -> Vec<String> {
    [
        of_unknown_names(state, job),
        of_replaced_nodes(state, job),
        of_unmet_constraints(state, job),
        of_new_nodes(state, job),
    ]
    .concat()
}

/// Warns of the nodes that a task names although its constraints exclude them.
fn of_unmet_constraints(state: &State, job: &JobSpec) -> Vec<String> {
    let mut warnings = BTreeSet::new();
    for task in job.tasks.iter().filter(|task| task.lacks_nodes() && !task.nodes.names.is_empty()) {
        let names = &task.nodes.names;
        for node in state.nodes().values() {
            let is_named = names.contains(&node.name) || names.contains(&node.id.to_string());
            let unmet = task.nodes.constraints.iter().find(|one| !one.is_met(&node.labels));
            if is_named && let Some(unmet) = unmet {
                warnings.insert(format!(
                    "node `{}` is left out, because it does not meet the constraint `{unmet}`",
                    node.name
                ));
            }
        }
    }
    warnings.into_iter().collect()
}

/// Warns of the nodes that a rerun leaves out, because it keeps the nodes of the earlier run.
fn of_new_nodes(state: &State, job: &JobSpec) -> Vec<String> {
    let mut new_names = BTreeSet::new();
    for task in job.tasks.iter().filter(|task| task.each_node.is_some() && !task.lacks_nodes()) {
        // Compare ids, because the unique name of a node changes when a namesake joins.
        let nodes = state.element_nodes();
        let id_of = |name: &String| nodes.get(name).map(|node| node.id);
        let kept = BTreeSet::from_iter(task.sweep.list.iter().filter_map(id_of));
        let selected = state.nodes_for_each(task).into_iter();
        new_names.extend(selected.filter(|name| id_of(name).is_some_and(|id| !kept.contains(&id))));
    }

    let Some(first) = new_names.first() else { return Vec::new() };
    let others = match new_names.len() - 1 {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    vec![format!(
        "this keeps the nodes of the earlier run, and leaves out `{first}`{others}; `windlass run` uses the current nodes"
    )]
}

fn of_replaced_nodes(state: &State, job: &JobSpec) -> Vec<String> {
    let tasks = job.tasks.iter().filter(|task| task.lacks_nodes());
    let replaced = BTreeSet::from_iter(tasks.flat_map(|task| state.replaced_nodes(task)));
    let warnings = replaced.into_iter().filter_map(|id| {
        let name = &state.node(id)?.name;
        Some(format!(
            "a lost node `{name}` is left out, because a newer node has its name; if it is gone for good, run `windlass node rm {id}`"
        ))
    });
    warnings.collect()
}

fn of_unknown_names(state: &State, job: &JobSpec) -> Vec<String> {
    let mut warnings = Vec::new();
    for task in job.tasks.iter().filter(|task| !task.nodes.names.is_empty()) {
        let Some(each) = &task.each_node else { continue };
        let unknown = state.unknown_node_names(task);
        if unknown.is_empty() {
            continue;
        }

        let end = if each.allow_absent { "is skipped" } else { "fails" };
        let wait = model::text::exact_duration_ms(each.wait_ms);
        let result = format!("its element {end} unless it joins within {wait} of the task's start");
        warnings.push(format!("there is no worker `{}`: {result}", unknown.join("` or `")));
    }
    warnings
}

#[cfg(test)]
mod tests {
    use model::{Constraint, Resources, TaskSpec};
    use proto::record::{self, Batch, Command, Header, command::Kind};

    use super::*;

    #[test]
    fn a_named_node_is_not_excluded_silently() {
        let create = record::CreateCluster { cluster_id: vec![7; 16], incarnation: 1 };
        let register = record::RegisterNode {
            node_id: vec![1; 16],
            name: "db".into(),
            capacity: Some(Resources { cpu_milli: 1000, memory_bytes: 0 }.into()),
            supervisor_id: vec![2; 16],
            ..Default::default()
        };
        let mut state = State::default();
        for (incarnation, kind) in
            [(0, Kind::CreateCluster(create)), (1, Kind::RegisterNode(register))]
        {
            let header =
                Some(Header { level: model::level::HIGHEST, incarnation, ..Default::default() });
            let batch = Batch { header, commands: vec![Command { kind: Some(kind) }] };
            _ = state.apply(state.applied() + 1, (0, 0), &batch);
        }

        let mut task = TaskSpec { each_node: Some(Box::default()), ..TaskSpec::new(Vec::new()) };
        task.nodes.constraints = vec![Constraint::parse("role=web").unwrap()];
        let mut job = JobSpec { tasks: vec![task], ..JobSpec::default() };
        assert!(warnings(&state, &job).is_empty());
        let refusal = state_machine::each_node::fill(&state, &mut job).unwrap_err();
        assert!(refusal.contains("machines of pools"), "{refusal}");

        job.tasks[0].nodes.names = vec!["db".into()];
        assert_eq!(
            warnings(&state, &job),
            ["node `db` is left out, because it does not meet the constraint `role=web`"]
        );
    }
}
