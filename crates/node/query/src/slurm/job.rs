//! What Slurm's commands show of a job, whatever has become of its run.

use model::{After, ArraySpec, Awaited, JobSpec, Rule, RunId};
use proto::api::SlurmJob;

/// The variables of a job of `sbatch` that its fields are made from, without `SLURM_`.
const VARIABLES: [&str; 7] = [
    "JOB_QOS",
    "JOB_DEPENDENCY",
    "JOB_RESERVATION",
    "NTASKS",
    "CPUS_PER_TASK",
    "SUBMIT_DIR",
    "KEPT_ARRAY_ID",
];

pub(super) fn describe(run: RunId, spec: &JobSpec) -> SlurmJob {
    let task = &spec.tasks[0];
    let variable = |name: &str| {
        let found = task.env.iter().find(|(key, _)| key.strip_prefix("SLURM_") == Some(name));
        found.map(|(_, value)| value.clone())
    };
    let has_script = task.process.slurm.as_ref().is_some_and(|job| !job.script.is_empty());
    let script = if has_script { task.command.first() } else { None };

    let mut variables: Vec<_> =
        VARIABLES.iter().filter_map(|name| Some(((*name).to_owned(), variable(name)?))).collect();
    if variable("JOB_DEPENDENCY").is_none() && !spec.graph.after.is_empty() {
        let all = Vec::from_iter(spec.graph.after.iter().map(dependency));
        variables.push(("JOB_DEPENDENCY".to_owned(), all.join(",")));
    }

    SlurmJob {
        run: run.0,
        name: name(spec).to_owned(),
        owner: spec.owner.clone(),
        partition: variable("JOB_PARTITION").unwrap_or_default(),
        account: variable("JOB_ACCOUNT").unwrap_or_default(),
        description: spec.description.clone(),
        resources: Some(proto::resources(task.resources, &task.counted)),
        nodes: task.gang.map_or(1, |gang| gang.size),
        timeout_ms: task.timeout_ms,
        parallel_max: task.indices().parallel_max(),
        priority: task.priority,
        directory: task.cwd.clone(),
        script: script.cloned().unwrap_or_default(),
        output: task.process.output.stdout.clone(),
        error: task.process.output.stderr.clone(),
        run_as: spec.run_as.clone(),
        at_most_once: task.at_most_once,
        constraints: task.nodes.constraints.iter().map(ToString::to_string).collect(),
        tmp: spec.label("tmp").unwrap_or_default().to_owned(),
        variables: variables.into_iter().collect(),
        ..SlurmJob::default()
    }
}

/// A dependency as `sbatch` takes it.
fn dependency(after: &After) -> String {
    let kind = match after.rule {
        _ if after.or_start => "after",
        Rule::AllSuccess if after.awaited == Awaited::SameIndex => "aftercorr",
        Rule::AllSuccess => "afterok",
        Rule::AllFailed => "afternotok",
        Rule::AllDone => "afterany",
        other => other.name(),
    };
    match after.awaited.index() {
        Some(index) => format!("{kind}:{}_{index}", after.run),
        None => format!("{kind}:{}", after.run),
    }
}

pub(super) fn array(ArraySpec { first, last, step, .. }: ArraySpec) -> proto::job::Array {
    proto::job::Array { first, last, step, ..Default::default() }
}

/// Without the details of a job there may be no name, and an empty cell would shift the columns for `awk`.
pub(crate) fn name(spec: &JobSpec) -> &str {
    let title = spec.label(model::job::TITLE);
    let program = || spec.tasks[0].command.first()?.rsplit('/').next();
    title
        .or(Some(spec.name.as_str()).filter(|name| !name.is_empty()))
        .or_else(program)
        .unwrap_or("-")
}
