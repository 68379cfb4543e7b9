//! The command of a job of `sbatch` or `srun`, with those of Slurm's variables that only its node knows.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Write};
use std::net::ToSocketAddrs;
use std::os::fd::IntoRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::process::Command;

use model::job::output::Placeholders;
use model::job::slurm::{ALLOCATION, SEPARATOR, STEP_PARENT, STEPS};
use proto::supervisor::Prologue;
use rustix::fs::{MemfdFlags, memfd_create};
use rustix::io::{Errno, FdFlags, fcntl_dupfd_cloexec, fcntl_setfd};

use super::variable;

/// Scripts redirect low descriptors, and 200 for `flock`.
const DESCRIPTORS_FROM: i32 = 900;

pub(super) fn command(
    program: &OsStr,
    order: &Prologue,
    values: &Placeholders<'_>,
    attempt: u32,
) -> io::Result<Command> {
    let mut command = match interpreter(&order.script) {
        Some((interpreter, argument)) => {
            let mut command = Command::new(interpreter);
            command.args(argument).arg(in_memory("script", &order.script)?);
            command
        }
        // The node need not have the links.
        None if program == STEP_PARENT => {
            let mut command = Command::new("/proc/self/exe");
            command.arg0(STEP_PARENT);
            command
        }
        None => Command::new(program),
    };
    let mut all: BTreeMap<_, _> = (std::env::vars_os())
        .filter_map(|(name, value)| {
            Some((name.to_str()?.strip_prefix("SLURM_")?.to_owned(), value.into_string().ok()?))
        })
        .collect();
    all.extend(variables(order, values, attempt).map(|(name, value)| (name.to_owned(), value)));
    all.retain(|_, value| !value.contains(SEPARATOR));
    let copy: String =
        all.iter().map(|(name, value)| format!("{name}={value}{SEPARATOR}")).collect();
    command.envs(all.iter().map(|(name, value)| (format!("SLURM_{name}"), value)));
    command
        .env("SLURMD_NODENAME", all["JOB_NODELIST"].split(',').next().unwrap_or(values.node))
        .env(ALLOCATION, copy);
    command.env(STEPS, in_memory("steps", b"")?);
    Ok(command)
}

fn variables(
    order: &Prologue,
    values: &Placeholders<'_>,
    attempt: u32,
) -> impl Iterator<Item = (&'static str, String)> {
    let nodes = node_list(values.node);
    let always = [
        ("JOB_ID", values.id.to_string()),
        ("JOBID", values.id.to_string()),
        ("JOB_USER", order.user.clone()),
        ("JOB_NODELIST", nodes.clone()),
        ("NODELIST", nodes),
    ];
    let of_array =
        [("ARRAY_JOB_ID", values.run.to_string()), ("ARRAY_TASK_ID", values.index.to_string())];
    let restarts = (attempt > 1).then(|| ("RESTART_COUNT", (attempt - 1).to_string()));
    always
        .into_iter()
        .chain(order.is_array.then_some(of_array).into_iter().flatten())
        .chain(restarts)
}

/// Scripts connect to these names. Where they do not resolve, the addresses stand for them, unless
/// those would make one node of several.
fn node_list(own: &str) -> String {
    let (names, hosts) = (variable("WINDLASS_GANG_NODES"), variable("WINDLASS_GANG_HOSTS"));
    if names.is_empty() {
        return own.to_owned();
    }
    let are_distinct = hosts.split(',').collect::<BTreeSet<_>>().len() == names.split(',').count();
    let resolves = |name: &str| (name, 0).to_socket_addrs().is_ok();
    if are_distinct && !names.split(',').all(resolves) { hosts } else { names }
}

/// The program in the first line, and the one argument that Linux would give it. The script itself
/// is not executed, because hardened systems forbid that for a file in memory.
fn interpreter(script: &[u8]) -> Option<(&OsStr, Option<&OsStr>)> {
    let line = script.strip_prefix(b"#!")?.split(|byte| *byte == b'\n').next()?.trim_ascii();
    let (program, rest) =
        line.split_at(line.iter().position(u8::is_ascii_whitespace).unwrap_or(line.len()));
    let argument = Some(rest.trim_ascii()).filter(|rest| !rest.is_empty());
    Some((OsStr::from_bytes(program), argument.map(OsStr::from_bytes)))
}

/// The path of a new file that lasts as long as the main process, so that nobody has to remove it.
fn in_memory(name: &str, content: &[u8]) -> io::Result<String> {
    let created = match memfd_create(name, MemfdFlags::CLOEXEC | MemfdFlags::NOEXEC_SEAL) {
        Err(Errno::INVAL) => memfd_create(name, MemfdFlags::CLOEXEC),
        created => created,
    };
    let mut file = File::from(created?);
    file.write_all(content)?;
    let kept = fcntl_dupfd_cloexec(&file, DESCRIPTORS_FROM).unwrap_or_else(|_| file.into());
    fcntl_setfd(&kept, FdFlags::empty())?;
    Ok(format!("/proc/{}/fd/{}", std::process::id(), kept.into_raw_fd()))
}
