//! What the attempts of one message have in common, prepared once for all of them.

use std::sync::Arc;

use container::StateDir;
use model::{
    Checkpoint, Container, Controllers, Fence, Limits, NodeId, NotStarted, ProcessOptions,
    SignalTarget,
};
use prost::Message;
use proto::job::{Runner, Task, Variable};
use proto::supervisor::{ClosedGpus, Launch, Prologue, Staged, Start};
use sha2::{Digest, Sha256};
use task_variables::gpus;

use super::contained::ContainerTask;
use super::directories::Needs;
use super::meter::MeasuredLimits;
use super::port::Port;
use super::result_dirs::{ResultDirs, SharedFile, UserDir};
use super::stdin_files::StdinFiles;
use super::{hostfile, prologue, secrets};
use crate::containment::Settings;
use crate::mask::Masks;
use crate::spawn::ProcessTemplate;
use crate::user::{self, User};

/// The highest signal number on Linux.
const SIGNALS: u32 = 64;

/// A task that is ready to be started any number of times.
#[derive(Debug)]
pub(super) struct PreparedTask {
    pub(super) template: ProcessTemplate,
    /// Its limits and its weight.
    pub(super) settings: Settings,
    /// Those of its limits that no cgroup enforces, and that the supervisor measures instead.
    pub(super) measured: Option<MeasuredLimits>,
    /// If it runs in a container, the template is that of its shim.
    pub(super) container: Option<Arc<ContainerTask>>,
    /// There is no process: an attempt is given its resources and succeeds.
    pub(super) noop: bool,
    /// Whether its working directory is within the one that was staged for it.
    pub(super) starts_in_own_directory: bool,
    pub(super) needs: Arc<Needs>,
    /// After how long a start times out; `None` if it is given up and tried again instead.
    pub(super) start_timeout_us: Option<u64>,
    /// How long an attempt may run; `None` for no limit.
    pub(super) timeout_us: Option<u64>,
    pub(super) warn: Option<Warn>,
    pub(super) grace_us: u64,
    pub(super) checkpoint: Option<Checkpoint>,
    pub(super) masks: Option<Box<Masks>>,
    /// What its prologue is told, without the script and the standard input.
    pub(super) prologue: Option<Box<Prologue>>,
    /// A message with such a task has a single attempt.
    pub(super) port: Option<Port>,
    /// It is written just before the start, outside of the loop.
    pub(super) hostfile: Option<SharedFile>,
    /// The directory for its batch script, which is made at the same time.
    pub(super) script_dir: Option<UserDir>,
}

/// A signal that is sent some time before the timeout.
#[derive(Clone, Copy, Debug)]
pub(super) struct Warn {
    pub(super) signal: i32,
    pub(super) before_us: u64,
    pub(super) to: SignalTarget,
}

/// What tasks are prepared with.
pub(super) struct Host {
    pub(super) node_id: NodeId,
    /// The supervisor's own user.
    pub(super) user: User,
    pub(super) result_dirs: ResultDirs,
    pub(super) containers: StateDir,
    /// What the node offers, as the daemon has last said.
    pub(super) memory_bytes: u64,
    pub(super) closes_devices: bool,
    /// The limits that have to be measured for a task outside of an engine.
    pub(super) measured: Controllers,
    pub(super) script_dirs: ResultDirs,
}

impl PreparedTask {
    /// Prepares a task with what the daemon has `staged` for it, or explains why that is impossible.
    pub(super) fn new(
        start: Start,
        mut staged: Staged,
        host: &Host,
        stdin_files: &mut StdinFiles,
    ) -> Result<PreparedTask, NotStarted> {
        let masked = secrets::masked_values(&start);
        let mut spec = start.spec.ok_or_else(|| refused("the assignment has no task"))?;
        let masks = masks(&spec, &masked)?;
        let noop = spec.runner() == Runner::Noop;
        let starts_in_own_directory = !staged.dir.is_empty() && !spec.cwd.starts_with('/');
        let found = staged.user.take().or(start.user);
        let (user, is_other_user) =
            user::resolve(&start.run_as, &host.user, found).map_err(refused)?;

        let mut options = take_options(&mut spec)?;
        let port = options.port.then(Port::take).transpose()?;
        if let Some(port) = &port {
            port.fill(&mut spec);
        }
        let mounted = mounted_paths(&spec);
        let needs = Arc::new(Needs::new(&spec, &options.output, &mounted, user.uid));
        let expects_gpus = is_exclusive(&options) && start.closed.is_some();
        let has_script = options.slurm.as_ref().is_some_and(|job| !job.script.is_empty());
        let scripts = has_script.then(|| host.script_dirs.dir(is_other_user.then_some(&user)));
        let order = prologue::order(&spec, &mut options, &user, scripts.as_ref(), masked, &staged)
            .map(|order| Prologue { task: start.task, expects_gpus, ..order });
        let hostfile = hostfile::add(&mut spec, &host.script_dirs, is_other_user);

        let limits = spec.limits.as_deref().map(Limits::from).unwrap_or_default();
        let measured = MeasuredLimits::new(&limits, measured_controllers(host, &staged));
        let reserved = spec.resources.as_ref().map_or(0, |resources| resources.cpu_milli);
        let mut settings = Settings::new(limits, reserved, options.nice).map_err(refused)?;
        // As in Slurm, the memory limit kills only one process, so the copier survives to report it.
        settings.kills_one = order.as_ref().is_some_and(|order| order.is_slurm);

        let mut of_daemon = start.env;
        let mut of_job = prologue::take_exported(&mut of_daemon);
        of_job.extend(pairs(std::mem::take(&mut spec.env)));
        if let Some(closed) = start.closed {
            of_job.retain(|(name, _)| !gpus::SELECTORS.contains(&name.as_str()));
            // An engine already hides the GPUs that a container was not given.
            if host.closes_devices && staged.engine.is_empty() {
                close_gpus(closed, &mut settings, &mut of_daemon);
            }
        }

        let fence = Fence(start.fence);
        let checkpoint = spec.checkpoint.as_deref().map(Checkpoint::from);
        let merge =
            |all: &mut dyn Iterator<Item = _>| task_variables::merge(all, host.node_id.to_string());
        let needs_shim =
            spec.container.is_some() || checkpoint.is_some_and(|checkpoint| checkpoint.criu);
        let mut container = None;
        let template = if needs_shim {
            let (task, launch) =
                ContainerTask::new(&host.containers, &spec, &options, &user, is_other_user, staged);
            let launch = Launch {
                node_id: host.node_id.to_string(),
                run: start.run,
                task: start.task,
                weight: settings.weight,
                shared_memory_bytes: shared_memory_bytes(&spec, host),
                ..launch
            };

            let all = of_job.into_iter().chain(pairs(of_daemon));
            let env = match spec.container {
                // A container gets its default variables from its image.
                Some(_) => merge(&mut all.filter(|(name, _)| name != Container::REGISTRY_VARIABLE)),
                None => merge(&mut user::variables(&user, &spec.cwd).into_iter().chain(all)),
            };
            let env = container::shim_environment(&launch, env.into_iter());

            settings = task.settings(settings);
            container = Some(Arc::new(task));
            ProcessTemplate::new(&spec.command, &env, "", None, fence, &options)
                .and_then(|mut template| template.through_shim(&mounted).map(|()| template))
        } else {
            add_directories(staged, &mut spec.cwd, &mut of_daemon);
            let defaults = user::variables(&user, &spec.cwd).into_iter();
            let env = merge(&mut defaults.chain(of_job).chain(pairs(of_daemon)));

            let user = is_other_user.then_some(user);
            let has_items = spec.graph.is_some_and(|graph| graph.writes_items);
            let results = host.result_dirs.files(user.as_ref(), has_items);
            let template =
                ProcessTemplate::new(&spec.command, &env, &spec.cwd, user, fence, &options);
            template.map(|template| template.with_results(results))
        };
        let mut template =
            template.map_err(|_| refused("command, environment or directory have a NUL byte"))?;

        let prologue =
            order.as_ref().map(|order| Box::new(Prologue { script: Vec::new(), ..order.clone() }));
        let stdin = options.stdin.map(|sha256| (sha256, start.stdin));
        set_stdin(&mut template, stdin, order, stdin_files)?;

        let some_us = |ms: u64| (ms > 0).then(|| ms.saturating_mul(1000));
        Ok(PreparedTask {
            template,
            settings,
            measured,
            container,
            noop,
            starts_in_own_directory,
            needs,
            start_timeout_us: some_us(spec.start_timeout_ms),
            timeout_us: some_us(spec.timeout_ms),
            warn: spec.warn.and_then(Warn::new),
            checkpoint,
            masks,
            prologue,
            port,
            hostfile,
            script_dir: scripts,
            grace_us: spec.grace_ms.unwrap_or_default().saturating_mul(1000),
        })
    }
}

impl Warn {
    fn new(warn: proto::job::Warn) -> Option<Warn> {
        (1..=SIGNALS).contains(&warn.signal).then_some(Warn {
            signal: warn.signal as i32,
            before_us: warn.before_ms.saturating_mul(1000),
            to: warn.to().into(),
        })
    }
}

fn take_options(spec: &mut Task) -> Result<ProcessOptions, NotStarted> {
    let options = spec.process.take().map(|process| ProcessOptions::try_from(*process)).transpose();
    Ok(options.map_err(refused)?.unwrap_or_default())
}

/// The paths of the node that the container of a task mounts.
fn mounted_paths(spec: &Task) -> Vec<String> {
    let container = Container::from(spec.container.as_deref().cloned().unwrap_or_default());
    container.paths_on_node().map(str::to_owned).collect()
}

fn is_exclusive(options: &ProcessOptions) -> bool {
    options.slurm.as_ref().is_some_and(|job| job.exclusive)
}

/// The kinds of limits that have to be measured for a task.
fn measured_controllers(host: &Host, staged: &Staged) -> Controllers {
    if staged.engine.is_empty() {
        return host.measured;
    }
    staged.traits.as_ref().map(container::engine::measured).unwrap_or_default()
}

fn close_gpus(
    ClosedGpus { devices, env }: ClosedGpus,
    settings: &mut Settings,
    of_daemon: &mut Vec<Variable>,
) {
    if !devices.is_empty() {
        settings.closed_devices =
            devices.iter().map(|device| (device.major, device.minor)).collect();
        of_daemon.extend(env);
    }
}

/// Engines give 64 MB, which the data loaders of PyTorch fill at once. What is used counts towards a limit anyway.
fn shared_memory_bytes(spec: &Task, host: &Host) -> u64 {
    let limit = spec.limits.as_ref().map(|limits| limits.memory_bytes).filter(|bytes| *bytes > 0);
    limit.unwrap_or(host.memory_bytes / 2).max(64 << 20)
}

/// Tells a plain process of the directories that were staged for it.
fn add_directories(staged: Staged, cwd: &mut String, of_daemon: &mut Vec<Variable>) {
    if !staged.dir.is_empty() {
        if !cwd.starts_with('/') {
            *cwd = format!("{}/{cwd}", staged.dir).trim_end_matches('/').to_owned();
        }
        of_daemon.push(Variable { name: task_variables::WORKDIR.to_owned(), value: staged.dir });
    }
    if !staged.checkpoint_dir.is_empty() {
        let name = Checkpoint::VARIABLE.to_owned();
        of_daemon.push(Variable { name, value: staged.checkpoint_dir });
    }
}

fn pairs(variables: Vec<Variable>) -> impl Iterator<Item = (String, String)> {
    variables.into_iter().map(|variable| (variable.name, variable.value))
}

/// The masks for a task, unless it lacks a secret.
fn masks(spec: &Task, values: &[String]) -> Result<Option<Box<Masks>>, NotStarted> {
    check_secrets(spec)?;
    Masks::new(values.iter().map(String::as_str)).map_err(refused)
}

/// The daemon has moved those to the variables that it could open, unless they are masked.
pub(super) fn check_secrets(spec: &Task) -> Result<(), NotStarted> {
    let Some(secret) = spec.secrets.iter().find(|secret| secret.masked_value.is_empty()) else {
        return Ok(());
    };
    let name = &secret.name;
    let key = secret.key;
    Err(refused(match secret.from.as_str() {
        from if secret.value.is_empty() && !from.is_empty() => {
            format!("the secret `{from}` was removed")
        }
        _ => format!(
            "the secret `{name}` could not be opened with key {key}; the daemon's log says why"
        ),
    }))
}

fn refused(why: impl ToString) -> NotStarted {
    NotStarted::Refused(why.to_string())
}

/// Gives the task its standard input, or lets it start with the prologue that reads `order` there. The
/// daemon sends the content of the task's own, unless it cannot read it.
fn set_stdin(
    template: &mut ProcessTemplate,
    own: Option<([u8; 32], Option<Vec<u8>>)>,
    order: Option<Prologue>,
    stdin_files: &mut StdinFiles,
) -> Result<(), NotStarted> {
    let (sha256, content) = match (own, order) {
        (None, None) => return Ok(()),
        (Some((_, None)), _) => {
            let why = "its standard input cannot be read: the file is damaged or gone, see the node's log; submit it again with the file";
            return Err(NotStarted::Transient(why.to_owned()));
        }
        (Some((sha256, Some(content))), None) => (sha256, content),
        (own, Some(order)) => {
            template.through_prologue();
            let order =
                Prologue { stdin: own.and_then(|(_, content)| content), ..order }.encode_to_vec();
            (Sha256::digest(&order).into(), order)
        }
    };
    let file = stdin_files.get(sha256, &content).map_err(|error| {
        NotStarted::Transient(format!("cannot keep its standard input in memory: {error}"))
    })?;
    template.set_stdin(file);
    Ok(())
}
