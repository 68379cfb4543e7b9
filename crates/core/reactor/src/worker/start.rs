//! Turns an assignment into the message that starts it, with the variables that the node adds.

use model::GpuSet;
use proto::job::{Task, Variable};
use proto::session::Assignment;
use proto::supervisor::{ClosedGpus, Device, Start};
use task_variables::gpus::Gpus;

use super::config::Config;

pub(super) fn message(config: &Config, epoch: u64, assignment: Assignment) -> Start {
    let task = assignment.spec.as_ref().map_or("", |spec| spec.name.as_str());
    let mut env = task_variables::of_run(&assignment.job_name, assignment.run, task, &config.name);
    if assignment.gpus != 0 {
        env.extend(config.gpus.variables(GpuSet(assignment.gpus).iter()));
    } else if config.gpus.exist() {
        env.extend(Gpus::none());
    }
    let closed = config.gpus.exist().then(|| closed(&config.gpus, GpuSet(assignment.gpus)));

    let mut spec = assignment.spec;
    if let Some(spec) = &mut spec
        && spec.calls_node()
    {
        add_node_variables(config, spec);
    }

    Start {
        epoch,
        seq: assignment.seq,
        run: assignment.run,
        task: assignment.task,
        items: assignment.items,
        fence: assignment.fence,
        env: variables(env),
        run_as: assignment.run_as,
        stdin: assignment.stdin,
        user: None,
        closed,
        spec,
    }
}

/// Adds the variables with which a task calls its node, except those that the task sets itself.
fn add_node_variables(config: &Config, spec: &mut Task) {
    let mut variables = config.children_env.clone();
    if spec.is_plain_gang()
        && let Some(shell) = task_variables::gang::remote_shell(&config.children_env)
    {
        variables.extend(shell);
    }

    for (name, value) in variables {
        // A container has programs of its own.
        let applies = name != "PATH" || spec.container.is_none() && !spec.exports("PATH");
        if applies && spec.env.iter().all(|set| set.name != name) {
            spec.env.push(Variable { name, value });
        }
    }
}

fn closed(gpus: &Gpus, own: GpuSet) -> ClosedGpus {
    let own_devices = Vec::from_iter(own.iter().filter_map(|at| gpus.numbered.get(at)?.device));
    let others = gpus.devices.iter().filter(|device| !own_devices.contains(device));
    ClosedGpus {
        devices: others.map(|&(major, minor)| Device { major, minor }).collect(),
        env: variables(gpus.among_own(own.iter())),
    }
}

fn variables(all: Vec<task_variables::Variable>) -> Vec<Variable> {
    all.into_iter().map(|(name, value)| Variable { name, value }).collect()
}
