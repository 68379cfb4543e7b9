//! What the attempts of one message have in common, prepared once for all of them.

use std::sync::Arc;

use model::{Fence, Limits, NodeId, NotStarted, ProcessOptions};
use proto::job::Runner;
use proto::supervisor::Start;

use super::result_dirs::ResultDirs;
use super::stdin_files::StdinFiles;
use crate::containment::Settings;
use crate::env;
use crate::spawn::{ProcessTemplate, StdinFile};
use crate::user::User;

/// The highest signal number on Linux.
const SIGNALS: u32 = 64;

/// A task that is ready to be started any number of times.
#[derive(Debug)]
pub(super) struct PreparedTask {
    pub(super) template: ProcessTemplate,
    /// Its limits and its weight.
    pub(super) settings: Settings,
    /// There is no process: an attempt is given its resources and succeeds.
    pub(super) noop: bool,
    /// How long `execve` may take; `None` for no limit.
    pub(super) start_timeout_us: Option<u64>,
    /// How long an attempt may run; `None` for no limit.
    pub(super) timeout_us: Option<u64>,
    pub(super) warn: Option<Warn>,
    pub(super) grace_us: u64,
}

/// A signal that is sent some time before the timeout.
#[derive(Clone, Copy, Debug)]
pub(super) struct Warn {
    pub(super) signal: i32,
    pub(super) before_us: u64,
}

impl PreparedTask {
    /// Prepares a task for a supervisor that runs as `own_user`, or explains why that is
    /// impossible.
    pub(super) fn new(
        start: Start,
        node_id: NodeId,
        own_user: &User,
        result_dirs: &ResultDirs,
        stdin_files: &mut StdinFiles,
    ) -> Result<PreparedTask, NotStarted> {
        let spec = start.spec.ok_or_else(|| refused("the assignment has no task"))?;
        if let Some(secret) = spec.secrets.first() {
            let (name, key) = (&secret.name, secret.key);
            return Err(refused(match secret.from.as_str() {
                from if secret.value.is_empty() && !from.is_empty() => {
                    format!("the secret `{from}` was removed")
                }
                _ => format!(
                    "the secret `{name}` could not be opened with key {key}; the daemon's log says why"
                ),
            }));
        }
        let noop = spec.runner() == Runner::Noop;
        let resolved = User::resolve(&start.run_as, own_user);
        let (user, changes) = resolved.map_err(refused)?;
        let pairs = |variables: Vec<proto::job::Variable>| {
            variables.into_iter().map(|variable| (variable.name, variable.value))
        };
        let env = env::for_task(&user, node_id, &spec.cwd, pairs(spec.env), pairs(start.env));
        let user = changes.then_some(user);
        let results =
            result_dirs.files(user.as_ref(), spec.graph.is_some_and(|graph| graph.writes_items));
        let options = spec.process.map(ProcessOptions::try_from).transpose();
        let options = options.map_err(refused)?.unwrap_or_default();
        let limits = spec.limits.as_deref().map(Limits::from).unwrap_or_default();
        let reserved = spec.resources.map_or(0, |resources| resources.cpu_milli);
        let settings = Settings::new(limits, reserved, options.nice).map_err(refused)?;
        let fence = Fence(start.fence);
        let template = ProcessTemplate::new(&spec.command, &env, &spec.cwd, user, fence, &options);
        let mut template =
            template.map_err(|_| refused("command, environment or directory have a NUL byte"))?;
        template.results = Some(results);
        if let Some(sha256) = options.stdin {
            template.set_stdin(stdin_file(sha256, start.stdin, stdin_files)?);
        }
        let some_us = |ms: u64| (ms > 0).then(|| ms.saturating_mul(1000));
        let timeout_us = some_us(spec.timeout_ms);
        let warn = spec.warn.filter(|warn| (1..=SIGNALS).contains(&warn.signal));
        Ok(PreparedTask {
            template,
            settings,
            noop,
            // A start that takes longer than the run itself may is of no use either.
            start_timeout_us: some_us(spec.start_timeout_ms).into_iter().chain(timeout_us).min(),
            timeout_us,
            warn: warn.map(|warn| Warn {
                signal: warn.signal as i32,
                before_us: warn.before_ms.saturating_mul(1000),
            }),
            grace_us: spec.grace_ms.unwrap_or_default().saturating_mul(1000),
        })
    }
}

fn refused(why: impl ToString) -> NotStarted {
    NotStarted::Refused(why.to_string())
}

/// The file for standard input. The daemon sends its content, unless it cannot read it.
fn stdin_file(
    sha256: [u8; 32],
    content: Option<Vec<u8>>,
    stdin_files: &mut StdinFiles,
) -> Result<Arc<StdinFile>, NotStarted> {
    let content = content.ok_or_else(|| {
        let why = "its standard input cannot be read: the file is damaged or gone, see the node's log; submit it again with the file";
        NotStarted::Transient(why.to_owned())
    })?;
    stdin_files.get(sha256, &content).map_err(|error| {
        NotStarted::Transient(format!("cannot keep its standard input in memory: {error}"))
    })
}
