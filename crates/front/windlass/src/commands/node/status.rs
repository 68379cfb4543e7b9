//! `windlass node status`: the details of a node and the tasks placed on it.

use client::{Client, Target};
use model::counted::{shown_amount, shown_name};
use model::{Controllers, Counted, NodeState, text};
use proto::api::{Drain, GetNodeRequest, GetServerRequest, NodeStatus};
use proto::job::{Forwarding, Load};

use crate::commands::status::attempt_took;
use crate::failure::Failure;
use crate::show::table::{Align, Table, printable};
use crate::show::{color, out, time};

#[derive(clap::Args, Debug)]
pub(super) struct Args {
    /// Name or id of the node (default: the connected node)
    #[arg(value_name = "NAME", add = clap_complete::ArgValueCandidates::new(crate::complete::nodes))]
    name: Option<String>,
    /// List only elements of your own runs
    #[arg(long)]
    me: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let mut client = Client::connect(&target).await?;
    let id = match args.name {
        Some(name) => name,
        None => {
            let answer = client.rpc.get_server(GetServerRequest {}).await;
            let answer = answer.map_err(|status| client.failure("ask the node", &status))?;
            answer.into_inner().node_id
        }
    };
    let answer = client.rpc.get_node(GetNodeRequest { id }).await;
    let node = answer.map_err(|status| client.failure("show a node", &status))?;
    let mut node = node.into_inner();
    let owner = crate::commands::whoami::owner_if(args.me, &client).await?;
    node.elements.retain(|element| !args.me || element.owner == owner);
    if args.json {
        out::json(&json::NodeDetail::from(&node))?;
        return Ok(0);
    }
    out::data(page(&node, system::now_ms()))?;
    let shown = node.elements.len() as u64;
    let placed = node.running + node.waiting;
    if shown < placed {
        let note = format!("{shown} of {placed} elements there; `windlass ps` shows the runs");
        out::note(note);
    }
    Ok(0)
}

/// Facts about the node, followed by its tasks.
fn page(node: &NodeStatus, now_ms: u64) -> String {
    let mut page: String = facts(node, now_ms)
        .into_iter()
        .map(|(name, value)| format!("{name:<13}{value}\n"))
        .collect();
    if node.elements.is_empty() {
        return page;
    }
    let mut table = Table::new(&[
        ("ELEMENT", Align::Left),
        ("STATE", Align::Left),
        ("TRY", Align::Right),
        ("TOOK", Align::Right),
    ])
    .with_state_column(1);
    for element in &node.elements {
        let last = element.attempts.last();
        table.row(vec![
            element.id.clone(),
            element.state.clone(),
            last.map_or("-".to_owned(), |attempt| attempt.number.to_string()),
            last.map_or("-".to_owned(), |attempt| attempt_took(attempt, now_ms)),
        ]);
    }
    table.insert_owners(2, node.elements.iter().map(|element| &element.owner));
    page.push('\n');
    page.push_str(&table.render());
    page
}

/// Whether the node can run tasks. A node with only the control role cannot.
pub(super) fn has_worker(node: &NodeStatus) -> bool {
    node.epoch > 0
}

fn facts(node: &NodeStatus, now_ms: u64) -> Vec<(&'static str, String)> {
    let mut state = color::state(&printable(&node.state));
    if !node.reason.is_empty() {
        state.push_str(&format!(": {}", printable(&node.reason)));
    }

    let mut facts =
        vec![("node", printable(&node.name)), ("id", node.id.clone()), ("state", state)];
    if node.state == NodeState::Disconnected
        && let Some(heard) = &node.heard
    {
        facts.push(("gossip", printable(&heard.text)));
    }
    if let Some(drain) = &node.drain {
        facts.push(("drain", drained(drain, node, now_ms)));
    }
    if has_worker(node) {
        facts.extend(worker_facts(node));
    }
    facts
}

/// The facts that only a node that runs tasks has.
fn worker_facts(node: &NodeStatus) -> Vec<(&'static str, String)> {
    let mut facts = Vec::new();
    if let Some(processor) = &node.processor {
        facts.push(("url", printable(&processor.url)));
        if let Some(settings) = &processor.ecs {
            facts.extend(ecs(settings));
        }
    }

    let capacity = node.capacity.clone().unwrap_or_default();
    let reserved = node.reserved.clone().unwrap_or_default();
    let free_cpus = text::cpus(capacity.cpu_milli.saturating_sub(reserved.cpu_milli));
    let free_memory = text::size(capacity.memory_bytes.saturating_sub(reserved.memory_bytes));
    facts.push(("cpus", format!("{free_cpus} of {} free", text::cpus(capacity.cpu_milli))));
    facts.push(("memory", format!("{free_memory} of {} free", text::size(capacity.memory_bytes))));
    facts.extend(counted(node).map(|text| ("counted", text)));
    facts.extend(node.load.iter().map(|load| ("machine", machine(load))));

    let attempts = format!("{} running, {} waiting for room", node.running, node.waiting);
    facts.push(("attempts", attempts));
    facts.extend(node.reservation.iter().map(|one| ("keeps room", reservation(one))));

    facts.push(("containment", printable(&node.containment)));
    if let Some(enforcement) = &node.enforcement {
        facts.push(("limits", limits(enforcement.controllers, &enforcement.reason)));
        if let Some(engine) = &enforcement.engine {
            facts.push(("with images", limits(engine.controllers, &engine.reason)));
        }
    }

    let mut labels: Vec<_> =
        node.labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
    labels.sort();
    let labels = if labels.is_empty() { "-".to_owned() } else { printable(&labels.join(", ")) };
    facts.push(("labels", labels));

    facts.extend(node.forwarding.iter().map(|one| ("forwarding", forwarding(one))));
    facts.push(("version", printable(&node.version)));
    facts.push(("epoch", node.epoch.to_string()));
    facts
}

fn reservation(kept: &proto::api::Reservation) -> String {
    let when = printable(&kept.text);
    format!("for {}/{}, which is expected to start {when}", kept.run, printable(&kept.task))
}

/// The settings of a node on ECS, without those that are not set.
fn ecs(ecs: &proto::job::Ecs) -> Vec<(&'static str, String)> {
    let takes = if ecs.overflow {
        "jobs that ask for it, and tasks for which no other node has room"
    } else {
        "only jobs that ask for it by name or label"
    };
    let public = ecs.public_ip.then_some("public addresses");
    let network = ecs.subnets.iter().chain(&ecs.security_groups).map(String::as_str).chain(public);
    let facts = [
        ("runs on", format!("{} in {}", ecs.launch_type, ecs.region)),
        ("takes", takes.to_owned()),
        ("image", ecs.default_image.clone()),
        ("network", network.collect::<Vec<_>>().join(", ")),
        ("pulls as", ecs.execution_role.clone()),
        ("task role", ecs.task_role.clone()),
        ("log group", ecs.log_group.clone()),
        ("endpoint", ecs.endpoint.clone()),
        ("logs at", ecs.logs_endpoint.clone()),
        ("provider", ecs.capacity_provider.clone()),
        ("task disk", if ecs.disk_bytes > 0 { text::size(ecs.disk_bytes) } else { String::new() }),
    ];
    let set = facts.into_iter().filter(|(_, value)| !value.is_empty());
    set.map(|(name, value)| (name, printable(&value))).collect()
}

/// Which limits of tasks the node enforces, and why not the others.
fn limits(controllers: u32, reason: &str) -> String {
    let enforced = Controllers::from_bits(controllers);
    let reason = printable(if reason.is_empty() { "its version has none" } else { reason });
    match Controllers::ALL.without(enforced) {
        others if others.is_empty() => enforced.to_string(),
        Controllers::ALL => format!("not enforced: {reason}"),
        others => format!("{enforced}; not {others}: {reason}"),
    }
}

/// How far the node has got with one place that it forwards to.
fn forwarding(one: &Forwarding) -> String {
    let progress = match one.behind_bytes {
        0 => "up to date".to_owned(),
        1..1024 => "less than 1 KiB behind".to_owned(),
        bytes => format!("{} behind", text::size(bytes)),
    };
    let gaps = match one.gaps {
        0 => String::new(),
        1 => ", 1 gap marked".to_owned(),
        gaps => format!(", {gaps} gaps marked"),
    };
    let semicolon = if one.failure.is_empty() { "" } else { "; " };
    printable(&format!("{}: {progress}{gaps}{semicolon}{}", one.url, one.failure))
}

/// How busy the machine is, with tasks and with everything else.
fn machine(load: &Load) -> String {
    let all = text::cpus(load.busy_cpu_milli + load.idle_cpu_milli);
    let busy = text::cpus((load.busy_cpu_milli + 50) / 100 * 100);
    let [memory, disk] = [load.free_memory_bytes, load.free_disk_bytes].map(text::size);
    format!("{busy} of {all} cpus busy, {memory} of memory and {disk} of disk free")
}

/// The counted resources, as `license 3 of 4 free`; `None` if there are none.
fn counted(node: &NodeStatus) -> Option<String> {
    let has = node.capacity.as_ref().map(Counted::from).unwrap_or_default();
    let mut taken = node.reserved.as_ref().map(Counted::from).unwrap_or_default();
    let drained = node.drained_gpus.iter().filter(|drained| !drained.in_use).count();
    taken.add(&Counted::of_gpus(drained as u64 * model::gpus::WHOLE));
    let free = |name: &str, amount: u64| amount.saturating_sub(taken.get(name));
    let one = |(name, amount)| {
        let [free, all] = [free(name, amount), amount].map(|amount| shown_amount(name, amount));
        format!("{} {free} of {all} free", shown_name(name))
    };
    let all: Vec<_> = has.iter().map(one).collect();
    (!all.is_empty()).then(|| all.join(", "))
}

/// How long the node has been draining, and what happens to its tasks.
fn drained(drain: &Drain, node: &NodeStatus, now_ms: u64) -> String {
    let is_empty = node.running + node.waiting == 0;
    let since = time::ago(now_ms, drain.since_ms);
    let until = match drain.until_ms {
        _ if drain.gives_data && is_empty => "hands over its files, history and output".to_owned(),
        None if !has_worker(node) => return format!("for {since}"),
        None => "waits without a deadline".to_owned(),
        Some(_) if drain.stops => "stops what is left".to_owned(),
        Some(until_ms) => format!("stops what is left in {}", time::ago(until_ms, now_ms)),
    };
    format!("for {since}; {until}")
}

#[cfg(test)]
mod tests {
    use proto::api::{AttemptStatus, ElementStatus};

    use super::*;

    fn resources(
        cpu_milli: u64,
        memory_bytes: u64,
        licenses: u64,
    ) -> Option<proto::job::Resources> {
        let counted = [("license".to_owned(), licenses)].into_iter().collect();
        Some(proto::resources(model::Resources { cpu_milli, memory_bytes }, &counted))
    }

    #[test]
    fn all_facts_of_a_node_are_shown() {
        let mut node = NodeStatus {
            id: "0193d3c8-6f3e-7000-8000-000000000001".into(),
            name: "alpha".into(),
            state: "degraded".into(),
            reason: "a task's processes could not be ended".into(),
            capacity: resources(64_000, 24 << 30, 4),
            reserved: resources(1_500, 512 << 20, 1),
            running: 2,
            waiting: 7,
            epoch: 3,
            version: "0.1.0".into(),
            containment: "cgroup-v2".into(),
            labels: [("disk", "ssd"), ("zone", "b")]
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into(),
            ..Default::default()
        };
        let attempt = AttemptStatus {
            number: 1,
            node: "alpha".into(),
            started_us: 1_000_000,
            ..Default::default()
        };
        let element = ElementStatus {
            id: "812/main[3]".into(),
            state: "running".into(),
            attempts: vec![attempt],
            ..Default::default()
        };
        node.elements = vec![element];
        insta::assert_snapshot!(page(&node, 3_000), @r"
        node         alpha
        id           0193d3c8-6f3e-7000-8000-000000000001
        state        degraded: a task's processes could not be ended
        cpus         62.5 of 64 free
        memory       24 GiB of 24 GiB free
        counted      license 3 of 4 free
        attempts     2 running, 7 waiting for room
        containment  cgroup-v2
        labels       disk=ssd, zone=b
        version      0.1.0
        epoch        3

        ELEMENT      STATE    TRY  TOOK
        812/main[3]  running    1  2.0s
        ");

        node.state = "draining".into();
        node.reason = "drained by user:ann: new kernel".into();
        node.elements.clear();
        node.drain =
            Some(Drain { since_ms: 1_000, until_ms: Some(3_603_000), ..Default::default() });
        let text = page(&node, 3_000);
        assert!(
            text.contains("state        draining: drained by user:ann: new kernel\n"),
            "{text}"
        );
        assert!(text.contains("drain        for 2s; stops what is left in 1h\n"), "{text}");

        node.epoch = 0;
        node.drain = Some(Drain { since_ms: 1_000, ..Default::default() });
        insta::assert_snapshot!(page(&node, 3_000), @r"
        node         alpha
        id           0193d3c8-6f3e-7000-8000-000000000001
        state        draining: drained by user:ann: new kernel
        drain        for 2s
        ");
    }
}
