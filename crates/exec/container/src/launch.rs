//! How a task gets from the supervisor to its shim: in variables and arguments.
//!
//! A shim may have more rights than its task, so the task's variables, such as `LD_PRELOAD`, travel under other names.

use std::ffi::{OsStr, OsString};
use std::fmt::Display;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use model::{Attempt, Checkpoint, Container, Element, Limits, NotStarted, RunId, Volume};
use prost::Message;
use proto::supervisor::{EngineTraits, Launch};
use rustix::process::Pid;

use crate::state::{self, AttemptDir, StateDir};

/// The hidden command that runs a shim. Its arguments are the command of the task.
pub const SHIM: &str = "__shim";
/// The hidden command that runs its arguments in the container of a running attempt.
pub const ENTER: &str = "__enter";

const LAUNCH: &str = "WINDLASS_LAUNCH";
/// No job can set variables that begin like this, so they need no other name.
const OWN: &str = "WINDLASS_";
const PREFIX: &str = "TASK_";

/// Where a container finds the directory of its attempt.
const WORK_DIR: &str = "/work";
/// Where it finds and writes its checkpoint.
const CHECKPOINT_DIR: &str = "/checkpoint";
/// Where it writes its results.
pub(crate) const RESULTS_DIR: &str = "/run/windlass";
/// Where a process that CRIU dumps finds both instead. They must have the same paths in all its attempts.
pub(crate) const DUMPED_WORK_DIR: &str = "/run/windlass-task/work";
pub(crate) const DUMPED_RESULTS_DIR: &str = "/run/windlass-task/results";

const RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// How often namespaces are looked for that a shim is still making.
const TRIES_MAX: usize = 500;

/// The variables of a shim, given those of its task. The supervisor adds those of the attempt.
pub fn shim_environment(
    launch: &Launch,
    of_task: impl Iterator<Item = (String, String)>,
) -> Vec<(String, String)> {
    let renamed = of_task.map(|(name, value)| (shim_variable(&name), value));
    renamed.chain([(LAUNCH.to_owned(), BASE64_STANDARD.encode(launch.encode_to_vec()))]).collect()
}

/// The name under which a shim gets a variable of its task.
pub fn shim_variable(name: &str) -> String {
    if name.starts_with(OWN) { name.to_owned() } else { format!("{PREFIX}{name}") }
}

/// All that a shim knows of its attempt.
pub(crate) struct Task {
    pub(crate) launch: Launch,
    /// The directory of the attempt is among its volumes, unless those name parts of it.
    pub(crate) container: Container,
    pub(crate) command: Vec<OsString>,
    pub(crate) env: Vec<(OsString, OsString)>,
    pub(crate) dir: AttemptDir,
}

impl Task {
    pub(crate) fn from_environment(command: Vec<OsString>) -> Option<Task> {
        let launch = BASE64_STANDARD.decode(std::env::var(LAUNCH).ok()?).ok()?;
        let launch = Launch::decode(&launch[..]).ok()?;
        let number = |name| std::env::var(name).ok()?.parse().ok();
        let element = Element {
            run: RunId(launch.run),
            task: launch.task,
            index: number(task_variables::INDEX)?,
        };
        let attempt = Attempt { element, number: number(task_variables::ATTEMPT)? };
        let env = std::env::vars_os().filter(|(name, _)| name != LAUNCH).map(|(name, value)| {
            let bytes = name.as_bytes();
            (
                OsStr::from_bytes(bytes.strip_prefix(PREFIX.as_bytes()).unwrap_or(bytes)).into(),
                value,
            )
        });
        Some(Task::new(launch, attempt, command, env.collect()))
    }

    pub(crate) fn new(
        mut launch: Launch,
        attempt: Attempt,
        command: Vec<OsString>,
        mut env: Vec<(OsString, OsString)>,
    ) -> Task {
        let (work_dir, results_dir) = match launch.container {
            Some(_) => (WORK_DIR, RESULTS_DIR),
            None => (DUMPED_WORK_DIR, DUMPED_RESULTS_DIR),
        };
        let mut container = Container::from(launch.container.take().unwrap_or_default());
        let dir = StateDir::at(&launch.state_dir).attempt(attempt);

        let name = if launch.dump_key.is_some() { state::DUMPED } else { &dir.name };
        let file = |kind| format!("{results_dir}/{name}.{kind}").into();
        let items = if launch.writes_items { file("items") } else { "/dev/null".into() };
        env.extend([
            (task_variables::RESULT.into(), file("result")),
            (task_variables::ITEMS.into(), items),
        ]);

        if !launch.work_dir.is_empty() && !container.mounts_parts() {
            container.volumes.insert(
                0,
                Volume {
                    source: launch.work_dir.clone(),
                    target: work_dir.to_owned(),
                    read_only: false,
                },
            );
            env.push((task_variables::WORKDIR.into(), work_dir.into()));
            if !launch.cwd.starts_with('/') {
                launch.cwd = format!("{work_dir}/{}", launch.cwd).trim_end_matches('/').to_owned();
            }
        }

        if !launch.checkpoint_dir.is_empty() && launch.dump_key.is_none() {
            container.volumes.push(Volume {
                source: launch.checkpoint_dir.clone(),
                target: CHECKPOINT_DIR.to_owned(),
                read_only: false,
            });
            env.push((Checkpoint::VARIABLE.into(), CHECKPOINT_DIR.into()));
        }
        Task { launch, container, command, env, dir }
    }

    #[cfg(test)]
    pub(crate) fn of_test(launch: Launch, env: &[(&str, &str)]) -> Task {
        let attempt = Attempt { element: Element { run: RunId(1), task: 0, index: 0 }, number: 1 };
        let env = env.iter().map(|(name, value)| (name.into(), value.into()));
        Task::new(launch, attempt, Vec::new(), env.collect())
    }

    /// Process 1 of the namespaces that its shim makes.
    pub(crate) fn first_process(&self) -> Result<Pid, NotStarted> {
        let pause = || {
            std::thread::sleep(RETRY_INTERVAL);
            None
        };
        let looks = std::iter::repeat_with(|| self.dir.read(state::FIRST).or_else(pause));
        let pid = looks.take(TRIES_MAX).flatten().next();
        pid.and_then(|pid| Pid::from_raw(pid.trim().parse().ok().filter(|pid| *pid > 0)?))
            .ok_or_else(|| NotStarted::Refused("its container does not run yet".to_owned()))
    }

    /// Those of its engine.
    pub(crate) fn traits(&self) -> EngineTraits {
        self.launch.traits.clone().unwrap_or_default()
    }

    pub(crate) fn limits(&self) -> Limits {
        self.launch.limits.as_ref().map(Limits::from).unwrap_or_default()
    }

    pub(crate) fn variable(&self, name: &str) -> Option<&OsStr> {
        self.env.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_os_str())
    }

    /// Whether the node has made the source of a volume for this attempt.
    pub(crate) fn owns(&self, volume: &Volume) -> bool {
        [&self.launch.work_dir, &self.launch.checkpoint_dir].contains(&&volume.source)
    }

    /// Where a volume is on the node; `None` for one of the engine.
    pub(crate) fn path_of(&self, volume: &Volume) -> Option<String> {
        let part = volume.part().map(|part| format!("{}/{part}", self.launch.work_dir));
        part.or_else(|| volume.is_path().then(|| volume.source.clone()))
    }

    /// Whether it runs as the task's user and not as the image's, so that its files on the node are that user's.
    pub(crate) fn keeps_user(&self) -> bool {
        let has_paths = self.container.volumes.iter().any(Volume::is_path);
        self.container.user.is_empty() && (has_paths || self.launch.is_other_user)
    }
}

/// Explains a failed step of a start. A shortage may be over for the next attempt.
pub(crate) fn cannot<E: Into<io::Error>>(what: impl Display) -> impl FnOnce(E) -> NotStarted {
    move |error| {
        let error = error.into();
        let why = format!("cannot {what}: {error}");
        match error.raw_os_error() {
            Some(libc::EAGAIN | libc::ENOMEM | libc::ENOSPC | libc::EDQUOT | libc::ENFILE) => {
                NotStarted::Transient(why)
            }
            _ => NotStarted::Refused(why),
        }
    }
}
