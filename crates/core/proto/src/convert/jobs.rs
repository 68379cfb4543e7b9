//! Conversions of job specifications.

use model::job::{Conditions, FailureClass};
use model::{
    Counted, EachNode, Items, ItemsKind, JobGraph, JobSpec, Keep, MaxFailed, NodeSelection, OnLost,
    Placement, ProcessOptions, Retention, Retries, Runner, Secret, TaskGraph, TaskSpec, Warn,
};

use super::{InvalidField, required, resources};
use crate::job;

/// A job as clients see it: without the values of its secrets, sealed or not, and without the
/// URLs of its alerts.
pub fn public_job(spec: &JobSpec) -> job::Job {
    let mut job = job::Job::from(spec);
    job.alerts = spec.alerts.iter().map(|alert| (&alert.public()).into()).collect();
    for secret in job.tasks.iter_mut().flat_map(|task| &mut task.secrets) {
        secret.key = 0;
        secret.value = Vec::new();
    }
    job
}

pub(super) fn head(spec: &JobSpec) -> job::Job {
    job::Job {
        namespace: spec.namespace.clone(),
        owner: spec.owner.clone(),
        run_as: spec.run_as.clone(),
        actor: spec.actor.clone(),
        origin: spec.origin.clone(),
        name: spec.name.clone(),
        description: spec.description.clone(),
        tasks: Vec::new(),
        labels: variables(&spec.labels),
        retention: spec.retention.map(job::Retention::from),
        source: spec.source.as_deref().map(job::Source::from),
        graph: spec.graph.get().map(Into::into),
        alerts: spec.alerts.iter().map(Into::into).collect(),
        narrowing: spec.narrowing.get().map(|narrowing| Box::new(narrowing.into())),
        images: spec.images.iter().cloned().map(Into::into).collect(),
    }
}

impl From<&JobSpec> for job::Job {
    fn from(spec: &JobSpec) -> Self {
        job::Job { tasks: spec.tasks.iter().map(job::Task::from).collect(), ..head(spec) }
    }
}

impl TryFrom<job::Job> for JobSpec {
    type Error = InvalidField;

    fn try_from(job: job::Job) -> Result<Self, InvalidField> {
        // Collecting would reuse the larger vector of the messages.
        let mut tasks = Vec::with_capacity(job.tasks.len());
        for task in job.tasks {
            tasks.push(task.try_into()?);
        }
        Ok(JobSpec {
            namespace: job.namespace,
            owner: job.owner,
            run_as: job.run_as,
            actor: job.actor,
            origin: job.origin,
            name: job.name,
            description: job.description,
            tasks,
            labels: pairs(job.labels),
            retention: job.retention.map(Retention::from),
            source: job.source.map(|source| Box::new(source.into())),
            narrowing: job.narrowing.map(|narrowing| model::Narrowing::from(*narrowing)).into(),
            images: job.images.into_iter().map(Into::into).collect(),
            graph: job.graph.map(JobGraph::try_from).transpose()?.into(),
            alerts: job.alerts.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?,
        })
    }
}

impl From<&TaskSpec> for job::Task {
    fn from(task: &TaskSpec) -> Self {
        job::Task {
            name: task.name.clone(),
            command: task.command.clone(),
            env: variables(&task.env),
            cwd: task.cwd.clone(),
            array: task.array_indices().map(job::Array::from),
            sweep: task.sweep.get().and_then(super::sweep::message),
            resources: Some(resources::message(task.resources, &task.counted)),
            priority: Some(task.priority),
            timeout_ms: task.timeout_ms,
            has_default_timeout: task.has_default_timeout,
            grace_ms: Some(task.grace_ms),
            success_codes: task.success_codes.clone(),
            outlast_ms: task.outlast_ms,
            on_lost: match task.on_lost {
                OnLost::Requeue => job::OnLost::Requeue,
                OnLost::Fail => job::OnLost::Fail,
                OnLost::Wait => job::OnLost::Wait,
            } as i32,
            at_most_once: task.at_most_once,
            preemptible: task.preemptible,
            each_node: task.each_node.as_deref().copied().map(Into::into),
            poll_ms: task.poll_ms,
            gang: task.gang.map(Into::into),
            pending_timeout_ms: task.pending_timeout_ms,
            start_timeout_ms: task.start_timeout_ms,
            total_timeout_ms: task.total_timeout_ms,
            warn: task.warn.map(job::Warn::from),
            retries: task.retries.get().map(|retries| Box::new(retries.into())),
            losses_max: (task.losses_max != TaskSpec::LOSSES_MAX_DEFAULT)
                .then_some(task.losses_max),
            max_failed: task.max_failed.map(job::MaxFailed::from),
            items: task.items.map(job::Items::from),
            runner: match task.runner {
                Runner::Process => job::Runner::Process,
                Runner::Noop => job::Runner::Noop,
            } as i32,
            secrets: task.secrets.iter().map(job::Secret::from).collect(),
            named_secrets: task.named_secrets.iter().map(job::SecretVariable::from).collect(),
            locks: resources::amounts(&task.locks),
            process: task.process.get().map(|process| Box::new(process.into())),
            nodes: task.nodes.get().map(|nodes| Box::new(nodes.into())),
            files: task.files.get().map(|files| Box::new(files.into())),
            container: task.container.get().map(|container| Box::new(container.into())),
            checkpoint: task.checkpoint.as_deref().map(|checkpoint| Box::new(checkpoint.into())),
            limits: task.limits.get().map(|limits| Box::new(limits.into())),
            graph: task.graph.get().map(Into::into),
            placement: (task.placement != Placement::default()).then(|| task.placement.into()),
        }
    }
}

impl From<&Secret> for job::Secret {
    fn from(secret: &Secret) -> Self {
        let Secret { name, key, value } = secret.clone();
        job::Secret { name, key, value, ..job::Secret::default() }
    }
}

impl From<job::Secret> for Secret {
    fn from(secret: job::Secret) -> Self {
        let job::Secret { name, key, value, .. } = secret;
        Secret { name, key, value }
    }
}

impl TryFrom<job::Task> for TaskSpec {
    type Error = InvalidField;

    fn try_from(task: job::Task) -> Result<Self, InvalidField> {
        let on_lost = match job::OnLost::try_from(task.on_lost) {
            Ok(job::OnLost::Requeue) => OnLost::Requeue,
            Ok(job::OnLost::Fail) => OnLost::Fail,
            Ok(job::OnLost::Wait) => OnLost::Wait,
            Err(_) => return Err(InvalidField("on_lost")),
        };
        let resources = required(task.resources, "resources")?;
        let indices = task.array.map(model::Indices::try_from).transpose()?;

        let mut spec = TaskSpec {
            name: task.name,
            command: task.command.into_boxed_slice().into_vec(),
            env: pairs(task.env),
            cwd: task.cwd,
            array: None,
            sweep: task.sweep.map(|sweep| model::Sweep::from(*sweep)).into(),
            counted: Counted::from(&resources),
            resources: resources.into(),
            // A missing priority or grace period means 0: the API has filled in their defaults. The
            // fields below that have a default of their own are omitted if they equal it.
            priority: task.priority.unwrap_or_default(),
            timeout_ms: task.timeout_ms,
            has_default_timeout: task.has_default_timeout,
            grace_ms: task.grace_ms.unwrap_or_default(),
            success_codes: task.success_codes,
            on_lost,
            outlast_ms: task.outlast_ms,
            at_most_once: task.at_most_once,
            preemptible: task.preemptible,
            each_node: task.each_node.map(|each| Box::new(each.into())),
            poll_ms: task.poll_ms,
            gang: task.gang.map(Into::into),
            pending_timeout_ms: task.pending_timeout_ms,
            start_timeout_ms: task.start_timeout_ms,
            total_timeout_ms: task.total_timeout_ms,
            warn: task.warn.map(Warn::try_from).transpose()?,
            retries: task.retries.map(|retries| Retries::try_from(*retries)).transpose()?.into(),
            losses_max: task.losses_max.unwrap_or(TaskSpec::LOSSES_MAX_DEFAULT),
            max_failed: task.max_failed.map(MaxFailed::try_from).transpose()?,
            items: task.items.map(Items::try_from).transpose()?,
            runner: match job::Runner::try_from(task.runner) {
                Ok(job::Runner::Process) => Runner::Process,
                Ok(job::Runner::Noop) => Runner::Noop,
                Err(_) => return Err(InvalidField("runner")),
            },
            secrets: task.secrets.into_iter().map(Secret::from).collect(),
            named_secrets: task.named_secrets.into_iter().map(Into::into).collect(),
            locks: task.locks.into_iter().map(|lock| (lock.name, lock.amount)).collect(),
            process: task
                .process
                .map(|process| ProcessOptions::try_from(*process))
                .transpose()?
                .into(),
            nodes: task.nodes.map(|nodes| NodeSelection::try_from(*nodes)).transpose()?.into(),
            files: task.files.map(|files| model::TaskFiles::try_from(*files)).transpose()?.into(),
            container: task.container.map(|container| model::Container::from(*container)).into(),
            checkpoint: task.checkpoint.as_deref().map(|checkpoint| Box::new(checkpoint.into())),
            limits: task.limits.as_deref().map(model::Limits::from).into(),
            graph: task.graph.map(TaskGraph::try_from).transpose()?.into(),
            placement: task.placement.map(Placement::try_from).transpose()?.unwrap_or_default(),
        };

        if let Some(indices) = indices {
            spec.set_indices(indices);
        }
        Ok(spec)
    }
}

pub(super) fn variables(pairs: &[(String, String)]) -> Vec<job::Variable> {
    let variable = |(name, value): &(String, String)| job::Variable {
        name: name.clone(),
        value: value.clone(),
    };
    pairs.iter().map(variable).collect()
}

pub(super) fn pairs(variables: Vec<job::Variable>) -> Vec<(String, String)> {
    variables.into_iter().map(|variable| (variable.name, variable.value)).collect()
}

impl From<Warn> for job::Warn {
    fn from(warn: Warn) -> Self {
        let to = job::SignalTarget::from(warn.to).into();
        job::Warn { signal: warn.signal.unsigned_abs(), before_ms: warn.before_ms, to }
    }
}

impl TryFrom<job::Warn> for Warn {
    type Error = InvalidField;

    fn try_from(warn: job::Warn) -> Result<Self, InvalidField> {
        let signal = i32::try_from(warn.signal).map_err(|_| InvalidField("warn.signal"))?;
        let to = job::SignalTarget::try_from(warn.to).map_err(|_| InvalidField("warn.to"))?;
        Ok(Warn { signal, before_ms: warn.before_ms, to: to.into() })
    }
}

impl From<&Retries> for job::Retries {
    fn from(retries: &Retries) -> Self {
        let conditions =
            |some: &Conditions| (!some.is_empty()).then(|| job::Conditions::from(some));
        job::Retries {
            attempts: retries.attempts,
            backoff: Some(job::Backoff {
                base_ms: retries.base_ms,
                factor_milli: retries.factor_milli,
                max_ms: retries.max_ms,
                jitter_percent: retries.jitter_percent,
            }),
            on: conditions(&retries.on),
            not_on: conditions(&retries.not_on),
        }
    }
}

impl TryFrom<job::Retries> for Retries {
    type Error = InvalidField;

    fn try_from(retries: job::Retries) -> Result<Self, InvalidField> {
        let conditions = |some: Option<job::Conditions>| some.unwrap_or_default().try_into();
        let defaults = Retries::default();
        let backoff = retries.backoff.unwrap_or(job::Backoff {
            base_ms: defaults.base_ms,
            factor_milli: defaults.factor_milli,
            max_ms: defaults.max_ms,
            jitter_percent: defaults.jitter_percent,
        });
        Ok(Retries {
            attempts: retries.attempts,
            base_ms: backoff.base_ms,
            factor_milli: backoff.factor_milli,
            max_ms: backoff.max_ms,
            jitter_percent: backoff.jitter_percent,
            on: conditions(retries.on)?,
            not_on: conditions(retries.not_on)?,
        })
    }
}

impl From<&Conditions> for job::Conditions {
    fn from(conditions: &Conditions) -> Self {
        let reason = |reason: &FailureClass| match reason {
            FailureClass::Exit => job::Reason::Exit,
            FailureClass::Signal => job::Reason::Signal,
            FailureClass::Timeout => job::Reason::Timeout,
            FailureClass::Start => job::Reason::Start,
        };
        job::Conditions {
            codes: conditions.codes.clone(),
            signals: conditions.signals.clone(),
            reasons: conditions.reasons.iter().map(|r| reason(r) as i32).collect(),
        }
    }
}

impl TryFrom<job::Conditions> for Conditions {
    type Error = InvalidField;

    fn try_from(conditions: job::Conditions) -> Result<Self, InvalidField> {
        let reason = |reason: i32| match job::Reason::try_from(reason) {
            Ok(job::Reason::Exit) => Ok(FailureClass::Exit),
            Ok(job::Reason::Signal) => Ok(FailureClass::Signal),
            Ok(job::Reason::Timeout) => Ok(FailureClass::Timeout),
            Ok(job::Reason::Start) => Ok(FailureClass::Start),
            Ok(job::Reason::None) | Err(_) => Err(InvalidField("retries.reasons")),
        };
        Ok(Conditions {
            codes: conditions.codes,
            signals: conditions.signals,
            reasons: conditions.reasons.into_iter().map(reason).collect::<Result<_, _>>()?,
        })
    }
}

impl From<MaxFailed> for job::MaxFailed {
    fn from(max: MaxFailed) -> Self {
        use job::max_failed::Kind;
        let kind = Some(match max {
            MaxFailed::Count(count) => Kind::Count(count),
            MaxFailed::Percent(percent) => Kind::Percent(percent),
        });
        job::MaxFailed { kind }
    }
}

impl TryFrom<job::MaxFailed> for MaxFailed {
    type Error = InvalidField;

    fn try_from(max: job::MaxFailed) -> Result<Self, InvalidField> {
        use job::max_failed::Kind;
        Ok(match required(max.kind, "max_failed")? {
            Kind::Count(count) => MaxFailed::Count(count),
            Kind::Percent(percent) => MaxFailed::Percent(percent),
        })
    }
}

impl From<Items> for job::Items {
    fn from(items: Items) -> Self {
        let kind = match items.kind {
            ItemsKind::Lines => job::items::Kind::Lines,
            ItemsKind::Json => job::items::Kind::Json,
            ItemsKind::NulSeparated => job::items::Kind::NulSeparated,
            ItemsKind::File => job::items::Kind::File,
        };
        job::Items { blob: items.blob_sha256.to_vec(), kind: kind as i32 }
    }
}

impl TryFrom<job::Items> for Items {
    type Error = InvalidField;

    fn try_from(items: job::Items) -> Result<Self, InvalidField> {
        let kind = match job::items::Kind::try_from(items.kind) {
            Ok(job::items::Kind::Lines) => ItemsKind::Lines,
            Ok(job::items::Kind::Json) => ItemsKind::Json,
            Ok(job::items::Kind::NulSeparated) => ItemsKind::NulSeparated,
            Ok(job::items::Kind::File) => ItemsKind::File,
            Err(_) => return Err(InvalidField("items.kind")),
        };
        let blob_sha256 = items.blob.try_into().map_err(|_| InvalidField("items.blob"))?;
        Ok(Items { blob_sha256, kind })
    }
}

impl From<Retention> for job::Retention {
    fn from(retention: Retention) -> Self {
        let keep = |keep: Keep| Some(job::Keep { days: keep.days, runs: keep.runs });
        job::Retention { success: keep(retention.success), failure: keep(retention.failure) }
    }
}

impl From<job::Retention> for Retention {
    fn from(retention: job::Retention) -> Self {
        let keep = |keep: Option<job::Keep>| {
            keep.map_or_else(Keep::default, |keep| Keep { days: keep.days, runs: keep.runs })
        };
        Retention { success: keep(retention.success), failure: keep(retention.failure) }
    }
}

impl From<EachNode> for job::EachNode {
    fn from(
        EachNode { wait_ms, allow_absent, repeat_lost, parallel_max, reboots }: EachNode,
    ) -> Self {
        job::EachNode { wait_ms, allow_absent, repeat_lost, parallel_max, reboots }
    }
}

impl From<job::EachNode> for EachNode {
    fn from(
        job::EachNode { wait_ms, allow_absent, repeat_lost, parallel_max, reboots }: job::EachNode,
    ) -> Self {
        let wait_ms = if wait_ms == 0 { EachNode::default().wait_ms } else { wait_ms };
        EachNode { wait_ms, allow_absent, repeat_lost, parallel_max, reboots }
    }
}

#[cfg(test)]
mod tests {
    use model::{Constraint, RawWord, Ulimit};

    use super::*;

    #[test]
    fn jobs_round_trip() {
        let mut task = TaskSpec::new(vec!["echo".into(), "hi".into()]);
        task.env = vec![("A".into(), "1".into())];
        task.set_indices(model::Indices::parse("1,3,5-7%3").unwrap());
        task.sweep.matrix = vec![("a".into(), vec!["1".into()])];
        task.sweep.list = vec!["b".into()];
        task.sweep.fields = vec!["c".into()];
        task.sweep.paths = true;
        task.on_lost = OnLost::Wait;
        task.success_codes = vec![3];
        task.warn = Some(Warn { signal: 10, before_ms: 5_000, to: model::SignalTarget::Main });
        task.has_default_timeout = true;
        task.pending_timeout_ms = 1;
        task.start_timeout_ms = 2;
        task.timeout_ms = 3;
        task.total_timeout_ms = 4;
        task.retries = Retries {
            attempts: 3,
            jitter_percent: 0,
            on: Conditions::parse("75,SIGKILL,timeout").unwrap(),
            ..Retries::default()
        }
        .into();
        task.losses_max = 0;
        task.outlast_ms = Some(0);
        task.checkpoint =
            Some(Box::new(model::Checkpoint { signal: 12, criu: true, every_ms: 7_000 }));
        task.max_failed = Some(MaxFailed::Percent(5));
        task.items = Some(Items { blob_sha256: [7; 32], kind: ItemsKind::Json });
        task.runner = Runner::Noop;
        task.secrets = vec![Secret { name: "KEY".into(), key: 7, value: vec![1, 2] }];
        task.placement = Placement::parse("spread,headroom=25%,by=measured").unwrap();
        task.files.uploads = vec![model::Upload {
            path: "src".into(),
            tree: Some([3; 32]),
            attributes: Some([4; 32]),
        }];
        task.files.artifacts = vec!["out".into(), "log".into()];
        task.files.has_directory = true;
        task.files.optional_count = 1;
        task.limits.io = vec![model::IoLimit { device: "8:0".into(), rates: [2, 3, 4, 5] }];
        task.counted = [("license".to_owned(), 2)].into_iter().collect();
        let constraint = |text| Constraint::parse(text).unwrap();
        task.nodes = NodeSelection {
            allow_drained: true,
            constraints: vec![constraint("gpu=a100"), constraint("!slow")],
            prefer: vec![constraint("disk=ssd")],
            names: vec!["node-01".into()],
        }
        .into();
        task.process = ProcessOptions {
            output: model::job::output::OutputFiles {
                stdout: "out".into(),
                stderr: "err".into(),
                append: true,
            },
            slurm: Some(model::job::slurm::SlurmJob {
                script: b"#!/bin/sh".into(),
                exported: vec!["A".into()],
                numbers_elements: true,
                exclusive: true,
            }),
            stdin: Some([3; 32]),
            merge_output: true,
            umask: Some(0o27),
            nice: Some(-5),
            ulimits: vec![
                Ulimit::parse("nofile=1:2").unwrap(),
                Ulimit::parse("core=0:unlimited").unwrap(),
            ],
            replace: "{}".into(),
            terminal: true,
            port: true,
            wait_for_background: true,
            expected_files: vec![model::job::ExpectedFile {
                path: "t.sh".into(),
                digest: 7,
                since_ms: 8,
            }],
            raw_words: vec![RawWord { position: 1, bytes: vec![0xff] }],
        }
        .into();
        let mut spec = JobSpec { owner: "ann".into(), tasks: vec![task], ..JobSpec::default() };
        spec.labels = vec![("team".into(), "a".into())];
        spec.retention = Some(Retention::default());
        spec.description = "for tests".into();
        assert_eq!(JobSpec::try_from(job::Job::from(&spec)), Ok(spec));
    }

    #[test]
    fn an_unknown_enum_value_is_invalid() {
        let task = job::Task {
            on_lost: 9,
            resources: Some(job::Resources::default()),
            ..Default::default()
        };
        assert_eq!(TaskSpec::try_from(task), Err(InvalidField("on_lost")));
    }
}
