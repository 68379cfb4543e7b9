//! What a member of a gang is told about the others.

use model::{Attempt, Gang, NodeId};
use proto::job::{SignalTarget, Task, Variable};
use state_machine::{Run, State};
use task_variables::gang::Member;

/// The ports that gangs meet at. The kernel gives none of them to outgoing connections by default.
const PORTS: std::ops::Range<u64> = 20_000..32_000;
/// How much later than the first member one that only holds room would time out.
const HOLD_LONGER_MS: u64 = 86_400_000;

/// Adds the variables of a member to its task, and takes the command from one that only holds room.
pub(super) fn prepare(state: &State, run: &Run, attempt: Attempt, task: &mut Task) {
    let element = attempt.element;
    let spec = &run.spec.tasks[element.task as usize];
    let Some(gang) = spec.gang else { return };

    // A member that has already ended has no node. The rest of the gang is then being stopped anyway.
    let live = &run.tasks[element.task as usize].live;
    let hosts =
        (0..gang.size).map(|rank| live.get(&rank).map_or("", |live| host(state, live.node)));
    let hosts: Vec<&str> = hosts.collect();
    let name = |rank| live.get(&rank).and_then(|live| state.node_name(live.node)).unwrap_or("");
    let nodes: Vec<&str> = (0..gang.size).map(name).collect();

    let member = Member { rank: element.index, nodes: &nodes, hosts: &hosts, port: port(attempt) };
    let mut variables = member.variables();
    if task.is_plain_gang() {
        let slots = (spec.resources.cpu_milli / 1000).max(1);
        variables.extend(member.for_launchers(Gang::HOST_PREFIX, slots));
    }

    // The task's own variables and secrets take precedence.
    for (name, value) in variables {
        let secrets = task.secrets.iter().map(|secret| &secret.name);
        if task.env.iter().map(|set| &set.name).chain(secrets).all(|set| *set != name) {
            task.env.push(Variable { name, value });
        }
    }

    if gang.first_only && element.index > 0 {
        hold_room(task);
    }
}

/// Derives the gang's port from values that all of its members share.
fn port(attempt: Attempt) -> u64 {
    let words = [attempt.element.run.0, attempt.element.task.into(), attempt.number.into()];
    let hash = words.into_iter().fold(0, |hash, word| splitmix::mix(hash ^ word));
    PORTS.start + hash % (PORTS.end - PORTS.start)
}

/// Lets a member wait until it is stopped. The timeout of the first one ends all.
fn hold_room(task: &mut Task) {
    task.replace_command(["/bin/sleep", "2147483647"].map(str::to_owned).into());
    // The steps that run here are warned at the same time as those in the first member.
    task.warn.take_if(|warn| warn.to() != SignalTarget::Steps || task.timeout_ms == 0);
    task.timeout_ms = task.warn.as_mut().map_or(0, |warn| {
        warn.before_ms += HOLD_LONGER_MS;
        task.timeout_ms + HOLD_LONGER_MS
    });
}

/// Where other machines reach a node.
fn host(state: &State, node: NodeId) -> &str {
    let listener = state.members().get(node).and_then(|member| host_port::split(&member.address));
    let listener = listener.map(|(host, _)| host);
    let own = state.node(node).map(|node| node.host.as_str()).filter(|host| !host.is_empty());
    listener.or(own).unwrap_or("127.0.0.1")
}
