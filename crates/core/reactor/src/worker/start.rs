//! Turns an assignment into the message that starts it, with the variables that the node adds.

use model::{GpuSet, gpus};
use proto::job::Variable;
use proto::session::Assignment;
use proto::supervisor::Start;

use super::config::{Config, Gpus};

pub(super) fn message(config: &Config, epoch: u64, assignment: Assignment) -> Start {
    let task_name = assignment.spec.as_ref().map_or("", |spec| spec.name.as_str());
    let mut env = vec![
        variable("WINDLASS_JOB", &assignment.job_name),
        variable("WINDLASS_RUN", &assignment.run.to_string()),
        variable("WINDLASS_TASK", task_name),
        variable("WINDLASS_NODE_NAME", &config.name),
    ];
    if assignment.gpus != 0 {
        env.extend(gpu_variables(&config.gpus, GpuSet(assignment.gpus)));
    }
    let mut spec = assignment.spec;
    let calls_node = |spec: &&mut proto::job::Task| {
        spec.gang.is_some()
            || spec.graph.as_ref().is_some_and(|graph| graph.children)
            || slurm(spec).is_some()
    };
    if let Some(spec) = spec.as_mut().filter(calls_node) {
        let for_mpi = spec.gang.filter(|_| slurm(spec).is_none()).and_then(|_| launcher(config));
        let exports_path =
            slurm(spec).is_some_and(|job| job.exported.iter().any(|name| name == "PATH"));
        for (name, value) in config.children_env.iter().cloned().chain(for_mpi) {
            // A container has programs of its own.
            let applies = name != "PATH" || spec.container.is_none() && !exports_path;
            if applies && spec.env.iter().all(|set| set.name != name) {
                spec.env.push(Variable { name, value });
            }
        }
    }
    Start {
        epoch,
        seq: assignment.seq,
        run: assignment.run,
        task: assignment.task,
        items: assignment.items,
        fence: assignment.fence,
        env,
        run_as: assignment.run_as,
        stdin: assignment.stdin,
        spec,
    }
}

/// The variable that lets Open MPI start its processes with `windlass rsh`. The task may have a `PATH`
/// of its own, so it has the whole path, unless Open MPI would split that.
fn launcher(config: &Config) -> Option<(String, String)> {
    let (_, path) = config.children_env.iter().find(|(name, _)| name == "PATH")?;
    let directory = path.rsplit(':').next().filter(|directory| !directory.contains(' '));
    let program =
        directory.map_or("windlass".to_owned(), |directory| format!("{directory}/windlass"));
    Some(("OMPI_MCA_plm_rsh_agent".to_owned(), format!("{program} rsh")))
}

fn slurm(spec: &proto::job::Task) -> Option<&proto::job::Slurm> {
    spec.process.as_ref()?.slurm.as_ref()
}

fn variable(name: &str, value: &str) -> Variable {
    Variable { name: name.to_owned(), value: value.to_owned() }
}

fn gpu_variables(gpus: &Gpus, own: GpuSet) -> Vec<Variable> {
    let id = |at: usize| gpus.ids.get(at).cloned().unwrap_or_else(|| at.to_string());
    let ids = own.iter().map(id).collect::<Vec<_>>().join(",");
    // AMD's HIP applies CUDA's variable to what that of ROCr has left.
    let from_zero = (0..own.iter().count()).map(|at| at.to_string()).collect::<Vec<_>>().join(",");
    let mut all = vec![
        variable("WINDLASS_GPU", &ids),
        variable("ROCR_VISIBLE_DEVICES", &ids),
        variable("CUDA_VISIBLE_DEVICES", if gpus.is_amd { &from_zero } else { &ids }),
        variable(gpus::VENDOR_VARIABLE, if gpus.is_amd { gpus::AMD } else { gpus::NVIDIA }),
    ];
    if !gpus.is_amd {
        // A number names the same GPU only for tasks that count in the same order.
        all.push(variable("CUDA_DEVICE_ORDER", gpus.order.as_deref().unwrap_or("PCI_BUS_ID")));
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_is_told_its_gpus_as_their_driver_counts() {
        let told = |gpus: Gpus| -> Vec<_> {
            gpu_variables(&gpus, GpuSet(0b110)).into_iter().map(|one| one.value).collect()
        };
        assert_eq!(told(Gpus::default()), ["1,2", "1,2", "1,2", "nvidia", "PCI_BUS_ID"]);
        assert_eq!(told(Gpus { is_amd: true, ..Gpus::default() }), ["1,2", "1,2", "0,1", "amd"]);
        let ids = ["3", "5", "GPU-8f"].map(str::to_owned).to_vec();
        let chosen = Gpus { ids, is_amd: false, order: Some("FASTEST_FIRST".to_owned()) };
        assert_eq!(told(chosen)[2..], ["5,GPU-8f", "nvidia", "FASTEST_FIRST"]);
    }
}
