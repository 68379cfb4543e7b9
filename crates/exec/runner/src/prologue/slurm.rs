//! The command of a job of `sbatch` or `srun`, with those of Slurm's variables that only its node knows.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Write};
use std::net::ToSocketAddrs;
use std::os::fd::IntoRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::process::Command;

use model::job::output::Placeholders;
use model::job::slurm::STEP_PARENT;
use proto::supervisor::Prologue;
use rustix::fs::{MemfdFlags, memfd_create};
use rustix::io::{Errno, FdFlags, fcntl_dupfd_cloexec, fcntl_setfd};
use system::tmpdir;
use task_variables::gang;
use task_variables::slurm::{Attempt, GPU_COPIES, LIMITS, STEPS};

use super::{number, own_program, script_path, variable};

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
            let element = model::Element {
                run: model::RunId(number(task_variables::RUN)),
                task: order.task,
                index: number(task_variables::INDEX),
            };
            let path = script_path(&order.script_dir, model::Attempt { element, number: attempt });
            // Keep the script in memory if it cannot be written, as on a full disk.
            let script = write_script(path, &order.script)
                .or_else(|_| in_memory("script", &order.script))?;
            command.args(argument).arg(script);
            if interpreter.as_bytes().ends_with(b"/bash") && argument.is_some_and(logs_in) {
                command.env("BASH_ENV", in_memory("profile", after_profile().as_bytes())?);
            }
            command
        }
        // The links to Slurm's commands may not be installed on this node.
        None if program == STEP_PARENT => own_program(STEP_PARENT),
        None => Command::new(program),
    };

    let given = std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
        .filter(|(name, _)| name != LIMITS);
    system::limits::adopt(&variable(LIMITS));
    command.env_remove(LIMITS);

    let attempt = Attempt {
        job_id: values.id,
        element: order.is_array.then_some((values.run, values.index)),
        number: attempt,
        user: &order.user,
        nodes: &node_list(values.node),
        ids: [
            rustix::process::getuid().as_raw(),
            rustix::process::getgid().as_raw(),
            std::process::id(),
        ],
        gpus: &variable(task_variables::gpus::IDS),
    };
    command.envs(attempt.variables(given));
    if !attempt.gpus.is_empty() {
        command.envs(GPU_COPIES.map(|(name, copy)| (copy, variable(name))));
    }
    command.env(STEPS, in_memory("steps", b"")?);
    command.env("TMPDIR", make_tmpdir());
    command.env("HOSTNAME", OsStr::from_bytes(rustix::system::uname().nodename().to_bytes()));
    Ok(command)
}

/// Makes the directory that the job has exported, or else returns the default.
fn make_tmpdir() -> PathBuf {
    if let Some(exported) = std::env::var_os("TMPDIR").map(PathBuf::from) {
        match tmpdir::make(&exported) {
            Ok(()) => return exported,
            Err(error) => eprintln!(
                "windlass: cannot use `{}` as TMPDIR, so the job gets {}: {error}",
                exported.display(),
                tmpdir::DEFAULT
            ),
        }
    }
    tmpdir::DEFAULT.into()
}

fn write_script(path: String, script: &[u8]) -> io::Result<String> {
    File::options().write(true).create_new(true).mode(0o700).open(&path)?.write_all(script)?;
    Ok(path)
}

/// Whether these options make a login shell, whose profile sets `PATH` anew.
fn logs_in(options: &OsStr) -> bool {
    let options = options.to_string_lossy();
    options == "--login" || !options.starts_with("--") && options.contains('l')
}

/// What Bash reads after its profile: it gets Slurm's commands back, and then the job's own `BASH_ENV`.
fn after_profile() -> String {
    let quoted = |word: &str| model::words::shell_line([word]);
    let path = variable("PATH");
    let links = path
        .split(':')
        .find(|dir| dir.starts_with('/') && std::path::Path::new(dir).join(STEP_PARENT).exists());
    let commands = links
        .map(quoted)
        .map(|dir| format!("[ \"$(command -v srun)\" = {dir}/srun ] || PATH={dir}:$PATH\n"));
    let own = match std::env::var("BASH_ENV") {
        Ok(file) => {
            format!("BASH_ENV={}; [ ! -r \"$BASH_ENV\" ] || . \"$BASH_ENV\"\n", quoted(&file))
        }
        Err(_) => "unset BASH_ENV\n".to_owned(),
    };
    commands.unwrap_or_default() + &own
}

/// Scripts connect to these names. Where they do not resolve, the addresses stand for them, unless
/// those would make one node of several.
fn node_list(own: &str) -> String {
    let names = variable(gang::NODES);
    let hosts = variable(gang::HOSTS);
    if names.is_empty() {
        return own.to_owned();
    }
    let are_distinct = hosts.split(',').collect::<BTreeSet<_>>().len() == names.split(',').count();
    let resolves = |name: &str| (name, 0).to_socket_addrs().is_ok();
    if are_distinct && !names.split(',').all(resolves) { hosts } else { names }
}

/// The program in the first line, and the one argument that Linux would give it. The script itself
/// is not executed, because its file system may forbid that.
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
