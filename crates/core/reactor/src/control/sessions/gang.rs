//! What a member of a gang is told about the others.

use model::job::slurm;
use model::{Attempt, Gang, NodeId};
use proto::job::{SignalTarget, Task, Variable};
use state_machine::{Run, State};

/// The ports that gangs meet at. The kernel gives none of them to outgoing connections by default.
const PORTS: std::ops::Range<u64> = 20_000..32_000;
/// How much later than the first member one that only holds room would time out.
const HOLD_LONGER_MS: u64 = 86_400_000;

/// Adds the variables of a member to its task, and takes the command from one that only holds room.
pub(super) fn prepare(state: &State, run: &Run, attempt: Attempt, task: &mut Task) {
    let element = attempt.element;
    let spec = &run.spec.tasks[element.task as usize];
    let Some(gang) = spec.gang else { return };
    // A member that has left is no longer known, but then this one is being stopped.
    let live = &run.tasks[element.task as usize].live;
    let hosts =
        (0..gang.size).map(|rank| live.get(&rank).map_or("", |live| host(state, live.node)));
    let hosts: Vec<&str> = hosts.collect();
    let words = [element.run.0, element.task.into(), attempt.number.into()];
    let mixed = words.into_iter().fold(0, |sum, word| splitmix::mix(sum ^ word));
    let port = (PORTS.start + mixed % (PORTS.end - PORTS.start)).to_string();
    let (rank, size) = (element.index.to_string(), gang.size.to_string());
    let members = members(gang, (spec.resources.cpu_milli / 1000).max(1));
    let name = |rank| live.get(&rank).and_then(|live| state.node_name(live.node)).unwrap_or("");
    let nodes = (0..gang.size).map(name).collect::<Vec<_>>().join(",");
    let all_hosts = hosts.join(",");
    let own = [
        ("WINDLASS_GANG_NODES", nodes.as_str()),
        ("WINDLASS_GANG_RANK", rank.as_str()),
        ("WINDLASS_GANG_SIZE", &size),
        ("WINDLASS_GANG_HOSTS", &all_hosts),
        ("WINDLASS_GANG_PORT", &port),
    ];
    let for_others = [
        // For `torchrun`, which reads each of its flags from a variable.
        ("PET_NNODES", size.as_str()),
        ("PET_NODE_RANK", &rank),
        ("PET_MASTER_ADDR", hosts[0]),
        ("PET_MASTER_PORT", &port),
        // For `torch.distributed` without it.
        ("MASTER_ADDR", hosts[0]),
        ("MASTER_PORT", &port),
        ("RANK", &rank),
        ("WORLD_SIZE", &size),
        // For Open MPI 4. Its processes would be bound to the first cores, whatever else runs there.
        ("OMPI_MCA_orte_default_dash_host", &members),
        ("OMPI_MCA_plm_rsh_no_tree_spawn", "1"),
        ("OMPI_MCA_hwloc_base_binding_policy", "none"),
    ];
    // Under Slurm these programs read its variables, and would take those of one member for all its tasks.
    let for_others = for_others.into_iter().filter(|_| spec.process.slurm.is_none());
    for (name, value) in own.into_iter().chain(for_others) {
        let secrets = task.secrets.iter().map(|secret| &secret.name);
        if task.env.iter().map(|set| &set.name).chain(secrets).all(|set| set != name) {
            task.env.push(Variable { name: name.to_owned(), value: value.to_owned() });
        }
    }
    if gang.first_only && element.index > 0 {
        hold_room(task);
    }
}

/// The members as hosts for `mpirun`, with their slots. By their addresses it would take members
/// that share a machine for one, and start all their processes in the first.
fn members(gang: Gang, slots: u64) -> String {
    let member = |rank| match rank {
        0 => format!("localhost:{slots}"),
        _ => format!("{}{rank}:{slots}", Gang::HOST_PREFIX),
    };
    (0..gang.size).map(member).collect::<Vec<_>>().join(",")
}

/// Lets a member wait until it is stopped. The timeout of the first one ends all.
fn hold_room(task: &mut Task) {
    task.command = ["/bin/sleep", "2147483647"].map(str::to_owned).into();
    // The steps that run here are warned at the same time as those in the first member.
    task.warn.take_if(|warn| warn.to() != SignalTarget::Steps);
    task.timeout_ms = task.warn.as_mut().map_or(0, |warn| {
        warn.before_ms += HOLD_LONGER_MS;
        task.timeout_ms + HOLD_LONGER_MS
    });
    if let Some(process) = &mut task.process {
        process.raw_words.clear();
        (process.output, process.error, process.slurm) = Default::default();
    }
    task.secrets.retain(|secret| secret.name != slurm::ENVIRONMENT);
}

/// Where other machines reach a node.
fn host(state: &State, node: NodeId) -> &str {
    let listener = state.members().get(node).and_then(|member| member.address.rsplit_once(':'));
    let listener = listener.map(|(host, _)| host.trim_matches(['[', ']']));
    let own = state.node(node).map(|node| node.host.as_str()).filter(|host| !host.is_empty());
    listener.or(own).unwrap_or("127.0.0.1")
}
