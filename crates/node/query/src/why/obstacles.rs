//! Explains for each node why it cannot take one more element, which runs hold its resources, and
//! which get them first.

use std::sync::Arc;

use model::counted::{shown_amount, shown_name};
use model::{Capabilities, NodeId, Resources, TaskSpec, gpus, text};
use state_machine::node::Assigned;
use state_machine::{Demand, Misfit, Node, Room};

use super::super::nodes::describe_drain;
use super::answer::{Reason, ReasonCode, count_of, some_of};
use super::context::Context;
use super::holders::{self, Lack};
use crate::criu::lack_of_criu;

/// The most reasons about nodes.
const REASONS_MAX: usize = 16;
/// What holds for this many nodes is said once.
const ALIKE_MIN: usize = 3;
/// Stands for the name of a node in such a reason.
const ANY: &str = "NAME";

/// What prevents the nodes from taking an element.
pub(super) struct Obstacles {
    /// Why nodes cannot take the element.
    pub(super) reasons: Vec<Reason>,
    /// For each full node, the prefetched elements that get its next free resources.
    pub(super) prefetched: Vec<Reason>,
    /// Whether any node has enough free resources.
    pub(super) any_free: bool,
    /// Whether any node that takes work has, or will have once other tasks have ended.
    pub(super) any_suits: bool,
}

impl Context<'_> {
    /// Explains why nodes cannot take one more element of the task.
    pub(super) fn obstacles(&self, task: &TaskSpec) -> Obstacles {
        let mut obstacles = Obstacles {
            reasons: Vec::new(),
            prefetched: Vec::new(),
            any_free: false,
            any_suits: false,
        };
        let mut alike: Vec<(Reason, Vec<&Node>)> = Vec::new();
        let mut omitted: Vec<ReasonCode> = Vec::new();

        // An element of a task on each node has no choice, so the other nodes explain nothing.
        let is_candidate = |node: &&Arc<Node>| {
            task.each_node.is_none() || task.nodes.names.contains(&node.id.to_string())
        };
        for node in self.view.state.nodes().values().filter(is_candidate) {
            let obstacle = self.obstacle(ANY, node, task);
            obstacles.any_suits |= obstacle.as_ref().is_none_or(|(_, lack)| lack.is_some());
            let Some((reason, _)) = obstacle else {
                obstacles.any_free = true;
                continue;
            };
            if reason.code == ReasonCode::NoRoom && obstacles.prefetched.len() < ALIKE_MIN {
                obstacles.prefetched.extend(self.prefetched(node.id, node));
            }
            match alike.iter().position(|(other, _)| other.text == reason.text) {
                Some(at) => alike[at].1.push(node),
                None if alike.len() < REASONS_MAX => alike.push((reason, vec![node])),
                None => omitted.push(reason.code),
            }
        }

        for (_, nodes) in &alike {
            let at_once = if nodes.len() < ALIKE_MIN { 1 } else { nodes.len() };
            obstacles
                .reasons
                .extend(nodes.chunks(at_once).filter_map(|nodes| self.of_nodes(nodes, task)));
        }
        if obstacles.any_suits {
            for reason in &mut obstacles.reasons {
                if matches!(reason.code, ReasonCode::NodeTooSmall | ReasonCode::NodeExcluded) {
                    reason.change = "none needed: another node could run it".to_owned();
                }
            }
        }

        if let Some(first) = omitted.first() {
            obstacles.reasons.push(Reason::new(
                if omitted.iter().all(|code| code == first) { *first } else { ReasonCode::NoRoom },
                format!("{} more cannot take it either", count_of(omitted.len() as u64, "node")),
                "`windlass node ls` shows them",
            ));
        }
        obstacles
    }

    /// One reason for nodes that have the same.
    fn of_nodes(&self, nodes: &[&Node], task: &TaskSpec) -> Option<Reason> {
        let (mut reason, lack) =
            self.obstacle(if nodes.len() == 1 { &nodes[0].name } else { ANY }, nodes[0], task)?;
        if let Some(lack) = lack {
            reason.holders = holders::of(&self.view.state, nodes, &lack);
            reason.text.extend(self.victims_of_others(nodes));
        }
        if let [node] = nodes {
            reason.node = node.name.clone();
        } else {
            let names = some_of(nodes.iter().map(|node| node.name.clone()));
            let each = format!("each of {} nodes ({names})", nodes.len());
            reason.text = reason.text.replacen(&format!("node {ANY}"), &each, 1);
        }
        Some(reason)
    }

    /// Why a node cannot take an element, and the resource that other tasks hold, if that is why.
    fn obstacle(&self, name: &str, node: &Node, task: &TaskSpec) -> Option<(Reason, Option<Lack>)> {
        // This comes first, because it would not help to repair a node that the task excludes.
        let requirements = task.requirements();
        if let Some(requirements) = &requirements
            && let Err(misfit) = node.accepts(requirements)
        {
            return Some((self.misfit(name, node, task, misfit), None));
        }

        if let Some(reason) = self.takes_no_work(name, node, task) {
            return Some((reason, None));
        }
        if let Some(reason) = super::faults::unmet_need(self.view, name, node, task) {
            return Some((reason, None));
        }
        if let Some(reason) = super::failing_nodes::avoided(self, name, node, task) {
            return Some((reason, None));
        }

        let demand = Demand::new(&self.resolved.spec, task, requirements.as_deref());
        if Room::empty(node).fit(&demand, 1).is_ok()
            && let Some(reason) = super::planned_drain::in_the_way(self, name, node, task)
        {
            return Some((reason, None));
        }

        let limits = self.view.limits(node.id);
        let misfit = Room::now(node, limits).fit(&demand, 1).err()?;
        let when_idle = Room { limits, ..Room::empty(node) }.fit(&demand, 1);
        let hides_disk = matches!(when_idle, Err(Misfit::Disk)) && !matches!(misfit, Misfit::Disk);

        let after_loan = self.after_loan(node, task, &misfit);
        let task = after_loan.as_ref().unwrap_or(task);
        let lack = lacking(node, task, &misfit);
        let lacks_gpus =
            matches!(&misfit, Misfit::TooFew(what) | Misfit::InUse(what) if what == gpus::NAME);
        let mut reason = self.misfit(name, node, task, misfit);
        if lacks_gpus {
            reason.text.push_str(&super::faults::of_gpus(self.view, node));
            if let Some(gpu) = node.drained_gpus.keys().next() {
                reason.change.push_str(&format!(
                    "; `windlass node resume {name} --gpu {gpu}` returns that GPU to service"
                ));
            }
        }
        if hides_disk {
            let (text, cure) = disk(limits.free_disk_percent, task.placement.headroom_percent);
            reason.text.push_str(&format!("; also, {text}"));
            reason.change.push_str(&format!("; and {cure}"));
        }
        Some((reason, lack))
    }

    /// A child without the CPUs that it can borrow on a full node, if it then lacks only memory there.
    fn after_loan(&self, node: &Node, task: &TaskSpec, misfit: &Misfit) -> Option<TaskSpec> {
        let loan_milli =
            super::parents::lendable_cpu_milli(&self.view.state, &self.resolved.spec, node);
        let free = node.capacity.beyond(node.allocated);
        let cpu_milli = task.resources.cpu_milli.saturating_sub(loan_milli);
        let lacks_only_memory =
            cpu_milli <= free.cpu_milli && task.resources.memory_bytes > free.memory_bytes;
        if *misfit != Misfit::Full || loan_milli == 0 || !lacks_only_memory {
            return None;
        }
        Some(TaskSpec { resources: Resources { cpu_milli, ..task.resources }, ..task.clone() })
    }

    /// What makes a drained node take work again.
    pub(super) fn how_to_resume(&self, name: &str, id: NodeId) -> String {
        let mut machines = self.view.state.pools().iter().flat_map(|pool| pool.machines.values());
        if machines.any(|one| one.node == Some(id) && one.ending.is_some()) {
            "nothing: its pool is shutting it down".to_owned()
        } else if self.view.is_ready(id) {
            format!("`windlass node resume {name}` returns it to service")
        } else {
            format!(
                "start `windlass up` or the service on {name} again, then `windlass node resume {name}`"
            )
        }
    }

    /// The reason for a node that takes no task at all, or none but those that its drain spares.
    fn takes_no_work(&self, name: &str, node: &Node, task: &TaskSpec) -> Option<Reason> {
        let id = node.id;
        if let Some(drain) = &node.drain
            && !node.drain_spares(task)
        {
            let silent = if self.view.is_ready(id) { "" } else { ", and does not answer" };
            let text = format!(
                "node {name} takes no work: it is {}{silent}",
                describe_drain(&drain.because)
            );
            return Some(Reason::new(ReasonCode::NodeDrained, text, self.how_to_resume(name, id)));
        }

        if let Some(by) = node.rebooted_by() {
            let text = format!("node {name} takes no work: run {} reboots it", by.run);
            let change = format!("it is back and healthy; `windlass why {}` says more", by.run);
            return Some(Reason::new(ReasonCode::NodeNotReady, text, change));
        }

        if node.is_lost
            && let Some(cloud) = node.cloud()
        {
            return Some(Reason::new(
                ReasonCode::NodeNotReady,
                format!("node {name} has not stopped its tasks from before the recovery yet"),
                format!(
                    "{} reports that they have stopped; if you are sure that they have, `windlass node rm --force {name}`",
                    cloud.name
                ),
            ));
        }

        if !self.view.is_ready(id) {
            return Some(Reason::new(
                ReasonCode::NodeNotReady,
                format!(
                    "node {name} takes no work: it does not answer, or its supervisor is not ready"
                ),
                format!(
                    "start `windlass up` or the service on {name} again; `windlass node ls` shows its state"
                ),
            ));
        }
        node.degraded.as_ref().map(|why| degraded(name, why))
    }

    /// Explains why a node that takes work cannot take an element of the task.
    fn misfit(&self, name: &str, node: &Node, task: &TaskSpec, misfit: Misfit) -> Reason {
        let wants = task.resources;
        let has = node.capacity;
        let headroom = task.placement.headroom_percent;
        match misfit {
            Misfit::OtherNode => Reason::new(
                ReasonCode::NodeExcluded,
                format!(
                    "node {name} is not one of the job's nodes: {}",
                    task.nodes.names.join(", ")
                ),
                "submit it again with another `--on`",
            ),
            Misfit::Constraint(constraint) => unmet(name, &constraint),
            Misfit::NotAsked => not_asked(name),
            Misfit::Unsupported(lacking) => unsupported(name, node, lacking),
            Misfit::Version => Reason::new(
                ReasonCode::NodeTooOld,
                format!("node {name} has an older version, which lacks an option of this task"),
                format!(
                    "upgrade the node; if it is never idle, `windlass node drain {name}` and `windlass node resume {name}`"
                ),
            ),
            Misfit::NotEnforced(_) => self.not_enforced(node.id, task),
            Misfit::Busy => busy(name, self.view.limits(node.id).foreign),
            Misfit::Disk => {
                let (text, cure) = disk(self.view.limits(node.id).free_disk_percent, headroom);
                let text = format!("node {name} has enough CPUs and memory, but {text}");
                Reason::new(ReasonCode::Headroom, text, cure)
            }
            Misfit::TooSmall => Reason::new(
                ReasonCode::NodeTooSmall,
                format!("node {name} is too small for it: it requests {wants}, the node has {has}"),
                "submit it again with a smaller request, or give the node more resources",
            ),
            Misfit::TooSmallForHeadroom => Reason::new(
                ReasonCode::NodeTooSmall,
                format!(
                    "node {name} is too small to run it and keep {headroom}% free: it requests {wants}, the node has {has}"
                ),
                "submit it again with a smaller request or headroom, or give the node more resources",
            ),
            Misfit::TooFew(resource) => too_few(name, node, task, &resource),
            Misfit::Full => full(name, node, wants),
            Misfit::InUse(resource) => in_use(name, node, task, &resource),
            Misfit::RefusedSize => {
                let connection = self.view.connections.get(&node.id);
                refused_size(name, connection.map_or("", |one| &one.crowding))
            }
            Misfit::TasksMax => {
                let connection = self.view.connections.get(&node.id);
                match connection.and_then(|one| one.condition.why_no_work()) {
                    Some(why) => degraded(name, &why),
                    None => tasks_max(name, node, connection.map_or("", |one| &one.crowding)),
                }
            }
            Misfit::Headroom => Reason::new(
                ReasonCode::Headroom,
                format!(
                    "node {name} has enough free resources, but would not keep {headroom}% free: the task needs {wants}, the node has {has} and has reserved {}",
                    node.allocated
                ),
                "a task that uses these resources ends or is canceled, or this job is submitted again with a smaller headroom",
            ),
        }
    }

    /// The elements prefetched by a full node. Resources that become free are allocated to them, in
    /// order, before anything new is placed.
    fn prefetched(&self, id: NodeId, node: &Node) -> Option<Reason> {
        // If the node has shrunk, elements that no longer fit block nobody.
        let fits_node =
            |at: &Assigned| at.prefetched && node.capacity.has_room(Resources::default(), at.wants);
        let from = node.assigned.range(node.prefetched_seq_min..);
        let count = from.filter(|(_, at)| node.prefetched > 0 && fits_node(at)).count() as u64;
        let name = self.view.node_name(id);
        let are = if count == 1 { "is" } else { "are" };
        let text = format!(
            "{} that {are} already waiting on node {name} {} its resources first",
            count_of(count, "element"),
            if count == 1 { "gets" } else { "get" },
        );
        let mut reason = Reason::new(
            ReasonCode::Behind,
            text,
            "they start and end, or are canceled; `windlass why` explains what they wait for",
        );
        reason.holders = holders::among(
            &self.view.state,
            node.assigned.values().filter(|at| fits_node(at)),
            &Lack::Cpus,
        );
        reason.node = name;
        (count > 0).then_some(reason)
    }
}

/// What a node would have enough of if others did not hold it.
fn lacking(node: &Node, task: &TaskSpec, misfit: &Misfit) -> Option<Lack> {
    let cpu_milli = task.resources.cpu_milli;
    match misfit {
        Misfit::InUse(resource) => Some(Lack::Counted(resource.to_string())),
        Misfit::Full if cpu_milli <= node.capacity.beyond(node.allocated).cpu_milli => {
            Some(Lack::Memory)
        }
        Misfit::Headroom if cpu_milli == 0 => Some(Lack::Memory),
        Misfit::Full | Misfit::Headroom | Misfit::TasksMax => Some(Lack::Cpus),
        _ => None,
    }
}

fn degraded(name: &str, why: &str) -> Reason {
    Reason::new(
        ReasonCode::NodeNotReady,
        format!("node {name} takes no work: {why}"),
        "the node recovers; it is checked continuously",
    )
}

fn refused_size(name: &str, why: &str) -> Reason {
    Reason::new(
        ReasonCode::NoRoom,
        format!("node {name} takes no task of this size for now: {why}"),
        "the service has capacity again; it is tried every 30 s, but a task that exceeds a whole quota needs a higher quota or a smaller request",
    )
}

fn tasks_max(name: &str, node: &Node, crowding: &str) -> Reason {
    let runs = format!("node {name} runs {}", count_of(node.running(), "task"));
    match crowding {
        "" => Reason::new(
            ReasonCode::NoRoom,
            format!("{runs}, and its limits of open files and processes allow no more"),
            "a task on that node ends; with higher limits (`ulimit -Hn`, `ulimit -u`, `pids.max`) the node runs more at once",
        ),
        why => Reason::new(
            ReasonCode::NoRoom,
            format!("{runs}, and takes no more for now: {why}"),
            "the service has capacity again; more tasks are tried after 30 s, or when one of its tasks ends",
        ),
    }
}

fn full(name: &str, node: &Node, wants: Resources) -> Reason {
    let free = node.capacity.beyond(node.allocated);
    let mut lacks = Vec::new();
    if wants.cpu_milli > free.cpu_milli {
        let wants = text::cpus(wants.cpu_milli);
        let free = text::cpus(free.cpu_milli);
        let all = text::cpus(node.capacity.cpu_milli);
        lacks.push(format!("cpus (needs {wants}; {free} of {all} free)"));
    }
    if wants.memory_bytes > free.memory_bytes {
        let wants = text::size(wants.memory_bytes);
        let free = text::size(free.memory_bytes);
        let all = text::size(node.capacity.memory_bytes);
        lacks.push(format!("memory (needs {wants}; {free} of {all} free)"));
    }
    Reason::new(
        ReasonCode::NoRoom,
        format!("node {name} has too few free resources: {}", lacks.join(" and ")),
        "a task that uses these resources ends or is canceled, or this job is submitted again with a smaller request",
    )
}

fn unmet(name: &str, constraint: &model::Constraint) -> Reason {
    let (fact, change) = match lack_of_criu(constraint) {
        Some((lacking, cure)) => (format!("lacks {lacking}"), cure),
        None if constraint.is_for_engine() => (
            "has no container engine for its image".to_owned(),
            "install Docker or Podman there, and start the node again",
        ),
        None => (
            format!("does not meet the constraint `{constraint}`"),
            "submit it again with another `--constraint`, or start the node with other labels",
        ),
    };
    Reason::new(ReasonCode::NodeExcluded, format!("node {name} {fact}"), change)
}

fn not_asked(name: &str) -> Reason {
    Reason::new(
        ReasonCode::NodeExcluded,
        format!("node {name} costs money, and takes only jobs that ask for it"),
        format!(
            "submit it again with `--on {name}`, or with a `--constraint` for one of its labels"
        ),
    )
}

fn unsupported(name: &str, node: &Node, lacking: Capabilities) -> Reason {
    let help = match node.cloud() {
        Some(cloud) => format!("`windlass help cloud` lists what {} lacks", cloud.name),
        None => "`windlass help processors` lists what a processor lacks".to_owned(),
    };
    let lacking = proto::foreign::describe(lacking);
    Reason::new(
        ReasonCode::NodeExcluded,
        format!("node {name} does not support {lacking}"),
        format!("submit it again without that; {help}"),
    )
}

fn busy(name: &str, foreign: Resources) -> Reason {
    Reason::new(
        ReasonCode::NodeBusy,
        format!(
            "node {name} has enough unreserved resources, but other processes on its machine were measured to use {foreign}"
        ),
        "those processes end, or this job is submitted again without `by=measured`",
    )
}

/// What is wrong with the disk of a node, and what changes that.
fn disk(free_percent: Option<u32>, headroom_percent: u32) -> (String, String) {
    let wanted = headroom_percent.max(1);
    let (text, cure) = match free_percent {
        Some(free) => {
            (format!("only {free}% of its disk is free, not {wanted}%"), "space is freed there")
        }
        None => (
            "it has not reported the size of its disk".to_owned(),
            "the node is upgraded and reports it",
        ),
    };
    (text, format!("{cure}, or this job is submitted again without `count=disk`"))
}

/// The reason for a node that does not have enough of a counted resource.
fn too_few(name: &str, node: &Node, task: &TaskSpec, resource: &str) -> Reason {
    let [wants, has] =
        [&task.counted, &node.counted].map(|of| shown_amount(resource, of.get(resource)));
    let change = if resource == gpus::NAME && node.missing_gpus.iter().next().is_some() {
        "the node offers its lost or left-out GPUs again, or you submit it with a smaller request"
    } else {
        "submit it again with a smaller request, or start the node with a larger amount (`--resource`)"
    };

    let resource = shown_name(resource);
    Reason::new(
        ReasonCode::NodeTooSmall,
        format!(
            "node {name} is too small for it: it requests {wants} of `{resource}`, the node has {has}"
        ),
        change,
    )
}

/// The reason for a node on which too little of a counted resource is free.
fn in_use(name: &str, node: &Node, task: &TaskSpec, resource: &str) -> Reason {
    let wants = task.counted.get(resource);
    let all = node.counted.get(resource);
    let mut free = all.saturating_sub(node.offered_in_use().get(resource));
    if resource == gpus::NAME {
        let usable = node.gpus().usable_for(0);
        free = usable.map(|at| gpus::WHOLE.saturating_sub(node.gpus_in_use.used(at))).sum();
    }
    let split = if free >= wants { ", but split across several devices" } else { "" };
    let [wants, free, all] = [wants, free, all].map(|amount| shown_amount(resource, amount));
    let resource = shown_name(resource);
    Reason::new(
        ReasonCode::NoRoom,
        format!(
            "node {name} has too few free resources: `{resource}` (needs {wants}; {free} of {all} free{split})"
        ),
        "a task that reserves it ends or is canceled",
    )
}
