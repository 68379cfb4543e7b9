//! Settings of a job that differ from the defaults.

use model::job::{Conditions, Keep, Retention, Retries};
use model::outcome::signal_name;
use model::text::{cpus, exact_duration_ms, size};
use model::{
    By, Constraint, ImageRole, JobGraph, JobId, JobSpec, Limits, MaxFailed, NodeSelection, OnOom,
    PinnedImage, Placement, ProcessOptions, Rule, Source, TaskPosition, TaskSpec, Ulimit, WhenFull,
};
use proto::job::Job;

use super::element::Facts;

/// How many images of a graph are listed.
const IMAGES_MAX: usize = 3;

/// Labels and retention of the job, and the policies of its only task or the one with this name.
pub(super) fn facts(job: &Job, task: Option<&str>) -> Facts {
    let Ok(spec) = JobSpec::try_from(job.clone()) else { return Facts::new() };
    let mut facts = of_run(&spec.graph);
    let mut tell = |name, values: Vec<String>| add_fact(&mut facts, name, &values);
    tell("job", spec.source.iter().map(|source| self::source(&spec, source)).collect());
    tell("about", spec.description.trim().lines().take(1).map(str::to_owned).collect());
    tell("params", spec.params().iter().map(|(name, value)| format!("{name}={value}")).collect());
    tell("alerts", spec.alerts.iter().map(|one| format!("{} if {}", one.target, one.on)).collect());
    tell("labels", spec.labels.iter().map(|(key, value)| format!("{key}={value}")).collect());

    let is_selected = |of: &&TaskSpec| spec.tasks.len() == 1 || Some(of.name.as_str()) == task;
    let selected = spec.tasks.iter().zip(0..).find(|(task, _)| is_selected(task));
    if let Some((task, _)) = selected {
        if spec.tasks.len() > 1 && !task.command.is_empty() {
            let line = model::words::shell_line(task.command.iter().map(String::as_str));
            facts.push(("command", line));
        }
        facts.extend(of_task(task));
    }
    add_fact(&mut facts, "image", &images(&spec, selected.map(|(_, position)| position)));

    add_fact(&mut facts, "kept", &spec.retention.map(kept).unwrap_or_default());
    facts
}

/// Adds a fact that lists `values`, unless there are none.
fn add_fact(facts: &mut Facts, name: &'static str, values: &[String]) {
    if !values.is_empty() {
        facts.push((name, values.join(", ")));
    }
}

fn of_task(task: &TaskSpec) -> Facts {
    let mut facts = Facts::new();
    let mut tell = |name, values: Vec<String>| add_fact(&mut facts, name, &values);

    tell("container", task.container.get().map(container).unwrap_or_default());
    tell("needs", task.graph.needs.to_vec());
    let named = task
        .named_secrets
        .iter()
        .map(|(variable, secret)| format!("{variable} from {}", secret.name));
    tell("secrets", task.secrets.iter().map(|secret| secret.name.clone()).chain(named).collect());
    tell("locks", task.locks.iter().map(|(name, n)| format!("{name} {n}")).collect());

    tell("retries", retries(&task.retries).into_iter().collect());
    tell("timeouts", timeouts(task));
    tell("outlasts", task.outlast_ms.map(exact_duration_ms).into_iter().collect());
    tell("max failed", task.max_failed.map(max_failed).into_iter().collect());
    tell("each node", task.each_node.as_deref().map(each_node).unwrap_or_default());
    if task.poll_ms > 0 {
        tell("poll", vec![format!("every {}", exact_duration_ms(task.poll_ms))]);
    }
    tell("gang", task.gang.map(gang).unwrap_or_default());
    if task.preemptible {
        tell("gives way", vec![format!("to priorities above {}", task.priority)]);
    }

    tell("placement", placement(task.placement));
    tell("nodes", nodes(&task.nodes));
    if !task.counted.is_empty() {
        tell("reserves", vec![task.counted.to_string()]);
    }
    tell("at most", limits(&task.limits));

    tell("files", task.files.uploads.iter().map(|upload| upload.path.clone()).collect());
    let (required, optional) = task.files.required_and_optional();
    let optional = optional.iter().map(|path| format!("{path} (optional)"));
    tell("keeps", required.iter().cloned().chain(optional).collect());
    tell("checkpoint", task.checkpoint.as_deref().map(checkpoint).unwrap_or_default());
    tell("process", process(&task.process));
    tell("exported", task.process.slurm.iter().flat_map(|slurm| slurm.exported.clone()).collect());
    facts
}

fn kept(Retention { success, failure }: Retention) -> Vec<String> {
    let keep = |keep: Keep| format!("{} days or {} runs", keep.days, keep.runs);
    let of_failures = (success != failure).then(|| format!("{} if failed", keep(failure)));
    [keep(success)].into_iter().chain(of_failures).collect()
}

fn each_node(each: &model::EachNode) -> Vec<String> {
    let end = if each.allow_absent { "is skipped" } else { "fails" };
    let mut parts =
        vec![format!("one that is absent {end} after {}", exact_duration_ms(each.wait_ms))];
    if each.reboots {
        parts.push("the command reboots it".to_owned());
    }
    parts
}

fn gang(model::Gang { size, share_nodes, first_only }: model::Gang) -> Vec<String> {
    let nodes = if share_nodes { "that may share nodes" } else { "on different nodes" };
    let first = first_only.then(|| "only the first runs the command".to_owned());
    [format!("{size} members {nodes}")].into_iter().chain(first).collect()
}

fn checkpoint(&model::Checkpoint { signal, criu, every_ms }: &model::Checkpoint) -> Vec<String> {
    let on = match signal_name(signal.cast_signed()) {
        _ if criu => "by CRIU".to_owned(),
        "SIG?" => format!("on signal {signal}"),
        name => format!("on {name}"),
    };
    let mut parts = vec![on];
    if every_ms > 0 {
        parts.push(format!("every {}", time(every_ms)));
    }
    parts
}

/// The images that the run uses or has inherited for the selected task, or else for all tasks.
fn images(spec: &JobSpec, selected: Option<TaskPosition>) -> Vec<String> {
    let is_selected =
        |pinned: &&PinnedImage| selected.is_none_or(|task| pinned.tasks.contains(task));
    let (inherited, used): (Vec<_>, Vec<_>) = spec
        .resolved_images()
        .filter(is_selected)
        .partition(|pinned| pinned.role == ImageRole::Inherited);
    let describe = |pinned: &PinnedImage| {
        if pinned.digest.is_empty() {
            return format!("{} with the id {}", pinned.name, pinned.id);
        }
        pinned.reference()
    };

    let others = inherited.iter().filter(|old| !used.iter().any(|new| new.is_same_as(old)));
    let mut all: Vec<String> = used.iter().map(|pinned| describe(pinned)).collect();
    all.extend(others.map(|pinned| format!("{} for inherited results", describe(pinned))));
    if all.len() > IMAGES_MAX {
        let more = all.split_off(IMAGES_MAX).len();
        all.push(format!("and {more} more"));
    }
    all
}

fn container(container: &model::Container) -> Vec<String> {
    let named = |name: &str, value: &str| (!value.is_empty()).then(|| format!("{name} {value}"));
    let pull = Some(container.pull).filter(|pull| *pull != model::Pull::default());
    let facts = [
        named("image", &container.image),
        named("rootfs", &container.rootfs),
        named("pull", pull.map_or("", model::Pull::name)),
        named("user", &container.user),
        named("network", &container.network),
        container.entrypoint.as_ref().map(|program| format!("entry point `{program}`")),
        container.no_init.then(|| "no init".to_owned()),
    ];
    let volumes = container.volumes.iter().map(|volume| format!("volume {volume}"));
    facts.into_iter().flatten().chain(volumes).collect()
}

/// The parent of the run, the runs that it waits for, and its limits.
fn of_run(graph: &JobGraph) -> Facts {
    let after = graph.after.iter().map(|after| match after.rule {
        Rule::AllSuccess => after.describe(),
        rule => format!("{} ({rule})", after.describe()),
    });
    let limits = [
        (graph.timeout_ms > 0).then(|| format!("{} for the run", time(graph.timeout_ms))),
        (graph.parallel_max > 0).then(|| format!("{} elements at once", graph.parallel_max)),
    ];
    let parent = graph.parent.map(|parent| format!("run {}", parent.attempt.element.run));
    let delay = (graph.start_delay_ms > 0)
        .then(|| format!("{} after its submission", time(graph.start_delay_ms)));
    let not_before = Some(graph.not_before_ms).filter(|&at| at > 0);
    let facts = [
        ("child of", parent.unwrap_or_default()),
        ("not before", not_before.map(model::instant::human_utc_ms).unwrap_or_default()),
        ("delay", delay.unwrap_or_default()),
        ("after", after.collect::<Vec<_>>().join(", ")),
        ("limits", limits.into_iter().flatten().collect::<Vec<_>>().join(", ")),
    ];
    facts.into_iter().filter(|(_, text)| !text.is_empty()).collect()
}

/// `nightly@3, for the tick of 2026-12-24 01:30:00 UTC`
fn source(spec: &JobSpec, source: &Source) -> String {
    let version = format!("{}@{}", JobId::new(&spec.namespace, &spec.name), source.version);
    match source.tick_ms {
        0 => version,
        tick_ms => format!("{version}, for the tick of {}", model::instant::human_utc_ms(tick_ms)),
    }
}

/// `3, after 10s ×2 up to 5m ±25%, on 75 SIGKILL timeout`
fn retries(retries: &Retries) -> Option<String> {
    if retries.attempts == 0 {
        return None;
    }
    let mut text = format!(
        "{}, after {} ×{} up to {} ±{}%",
        retries.attempts,
        time(retries.base_ms),
        model::text::cpus(retries.factor_milli.into()),
        time(retries.max_ms),
        retries.jitter_percent,
    );
    for (word, list) in [("on", &retries.on), ("not on", &retries.not_on)] {
        if !list.is_empty() {
            text += &format!(", {word} {}", conditions(list));
        }
    }
    Some(text)
}

fn conditions(list: &Conditions) -> String {
    let codes = list.codes.iter().map(u8::to_string);
    let signals = list.signals.iter().map(|signal| signal_name((*signal).into()).to_owned());
    let reasons = list.reasons.iter().map(|reason| reason.name().to_owned());
    codes.chain(signals).chain(reasons).collect::<Vec<_>>().join(" ")
}

fn timeouts(task: &TaskSpec) -> Vec<String> {
    let mut parts: Vec<String> = [
        ("pending", task.pending_timeout_ms),
        ("start", task.start_timeout_ms),
        ("run", task.timeout_ms),
        ("total", task.total_timeout_ms),
    ]
    .into_iter()
    .filter(|(_, ms)| *ms > 0)
    .map(|(name, ms)| format!("{name} {}", time(ms)))
    .collect();
    if let Some(warn) = task.warn {
        let to = if warn.to == model::SignalTarget::All {
            String::new()
        } else {
            format!(" to {}", warn.to)
        };
        parts.push(format!("{}{to} {} before", signal_name(warn.signal), time(warn.before_ms)));
    }
    parts
}

fn placement(requested: Placement) -> Vec<String> {
    if requested == Placement::default() {
        return Vec::new();
    }

    let mut parts = vec![requested.policy.name().to_owned()];
    if requested.headroom_percent > 0 {
        parts.push(format!("{}% of each node stay free", requested.headroom_percent));
    }
    if requested.by == By::Measured {
        parts.push("by measured load".to_owned());
    }
    if requested.count_disk {
        parts.push("counting free disk".to_owned());
    }
    if requested.when_full == WhenFull::Fail {
        parts.push("does not wait for room".to_owned());
    }
    parts
}

fn limits(limits: &Limits) -> Vec<String> {
    let Limits { memory_bytes, cpu_milli, pids, ref io, is_required, on_oom } = *limits;
    let raised = |on_oom: OnOom| {
        format!(
            "×{} up to {} if that is too little",
            cpus(on_oom.factor_milli.into()),
            size(on_oom.max_bytes)
        )
    };
    let amounts = [
        (memory_bytes > 0).then(|| format!("memory {}", size(memory_bytes))),
        on_oom.map(raised),
        (cpu_milli > 0).then(|| format!("cpus {}", cpus(cpu_milli))),
        (pids > 0).then(|| format!("{pids} processes")),
    ];
    let required = is_required.then(|| "only where enforced".to_owned());
    amounts
        .into_iter()
        .flatten()
        .chain(io.iter().map(ToString::to_string))
        .chain(required)
        .collect()
}

fn nodes(nodes: &NodeSelection) -> Vec<String> {
    let constraints = nodes.constraints.iter().map(Constraint::to_string);
    let names = (!nodes.names.is_empty()).then(|| format!("only {}", nodes.names.join(" or ")));
    let preferred = nodes.prefer.iter().map(|constraint| format!("{constraint} preferred"));
    let drained = nodes.allow_drained.then(|| "also if drained".to_owned());
    constraints.chain(names).chain(preferred).chain(drained).collect()
}

fn process(process: &ProcessOptions) -> Vec<String> {
    let ProcessOptions {
        stdin,
        merge_output,
        umask,
        nice,
        ulimits,
        replace,
        raw_words: _,
        output,
        slurm: _,
        terminal,
        port,
        wait_for_background,
        expected_files: _,
    } = process;

    let mut parts = Vec::new();
    if *terminal {
        parts.push("at a terminal".to_owned());
    }
    if *port {
        parts.push("has a port".to_owned());
    }
    if *wait_for_background {
        parts.push("waits for background processes".to_owned());
    }

    if stdin.is_some() {
        parts.push("reads an uploaded file".to_owned());
    }
    if *merge_output {
        parts.push("stderr in stdout".to_owned());
    }
    let verb = if output.append { "appends" } else { "writes" };
    for (stream, name) in [("output", &output.stdout), ("stderr", &output.stderr)] {
        if !name.is_empty() {
            parts.push(format!("{verb} {stream} to {name}"));
        }
    }

    if !replace.is_empty() {
        parts.push(format!("replaces {replace}"));
    }
    parts.extend(umask.map(|umask| format!("umask {umask:03o}")));
    parts.extend(nice.map(|nice| format!("nice {nice}")));
    parts.extend(ulimits.iter().map(Ulimit::to_string));
    parts
}

/// In the same units as flags: `90s`, `5m`, `2h`.
fn time(ms: u64) -> String {
    let units = [(3_600_000, "h"), (60_000, "m"), (1_000, "s")];
    let unit = units.into_iter().find(|(unit, _)| ms >= *unit && ms.is_multiple_of(*unit));
    unit.map_or_else(|| format!("{ms}ms"), |(unit, name)| format!("{}{name}", ms / unit))
}

fn max_failed(max: MaxFailed) -> String {
    match max {
        MaxFailed::Count(count) => count.to_string(),
        MaxFailed::Percent(percent) => format!("{percent}%"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changed_settings_are_shown() {
        let mut task = TaskSpec::new(vec!["x".into()]);
        let rendered = |task: &TaskSpec, labels: &[(String, String)]| {
            let spec = JobSpec {
                tasks: vec![task.clone()],
                labels: labels.to_vec(),
                ..Default::default()
            };
            let facts = facts(&Job::from(&spec), None);
            facts.iter().map(|(name, value)| format!("{name}: {value}\n")).collect::<String>()
        };
        assert_eq!(rendered(&task, &[]), "");
        task.retries.attempts = 3;
        task.retries.on = Conditions::parse("75,SIGKILL,timeout").unwrap();
        task.pending_timeout_ms = 60_000;
        task.timeout_ms = 3_600_000;
        task.warn = Some(model::Warn { signal: 10, before_ms: 30_000, ..Default::default() });
        task.max_failed = Some(MaxFailed::Percent(5));
        task.placement = Placement {
            when_full: WhenFull::Fail,
            ..Placement::parse("spread,headroom=25%").unwrap()
        };
        task.nodes = NodeSelection {
            constraints: vec![Constraint::parse("gpu=a100").unwrap()],
            prefer: vec![Constraint::parse("!slow").unwrap()],
            names: vec!["alpha".into(), "beta".into()],
            allow_drained: false,
        }
        .into();
        task.counted = [("license".to_owned(), 2), ("scratch".to_owned(), 5)].into_iter().collect();
        task.process = ProcessOptions {
            stdin: Some([7; 32]),
            merge_output: true,
            umask: Some(0o27),
            nice: Some(-5),
            ulimits: vec![Ulimit::parse("nofile=4096").unwrap()],
            replace: "{}".into(),
            ..ProcessOptions::default()
        }
        .into();
        insta::assert_snapshot!(rendered(&task, &[("team".into(), "a".into())]), @r"
        labels: team=a
        retries: 3, after 10s ×2 up to 5m ±25%, on 75 SIGKILL timeout
        timeouts: pending 1m, run 1h, SIGUSR1 30s before
        max failed: 5%
        placement: spread, 25% of each node stay free, does not wait for room
        nodes: gpu=a100, only alpha or beta, !slow preferred
        reserves: license 2, scratch 5
        process: reads an uploaded file, stderr in stdout, replaces {}, umask 027, nice -5, nofile=4096
        ");
    }
}
