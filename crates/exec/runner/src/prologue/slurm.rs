//! The command of a job of `sbatch` or `srun`, with those of Slurm's variables that only its node knows.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Write};
use std::net::ToSocketAddrs;
use std::os::fd::IntoRawFd;
use std::os::unix::ffi::OsStrExt;
use std::process::Command;

use model::job::output::Placeholders;
use model::job::slurm::STEP_PARENT;
use proto::supervisor::Prologue;
use rustix::fs::{MemfdFlags, memfd_create};
use rustix::io::{Errno, FdFlags, fcntl_dupfd_cloexec, fcntl_setfd};
use task_variables::gang;
use task_variables::slurm::{Attempt, STEPS};

use super::{own_program, variable};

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
        None if program == STEP_PARENT => own_program(STEP_PARENT),
        None => Command::new(program),
    };
    let given = std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    let attempt = Attempt {
        job_id: values.id,
        element: order.is_array.then_some((values.run, values.index)),
        number: attempt,
        user: &order.user,
        nodes: &node_list(values.node),
    };
    command.envs(attempt.variables(given));
    command.env(STEPS, in_memory("steps", b"")?);
    Ok(command)
}

/// Scripts connect to these names. Where they do not resolve, the addresses stand for them, unless
/// those would make one node of several.
fn node_list(own: &str) -> String {
    let (names, hosts) = (variable(gang::NODES), variable(gang::HOSTS));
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
