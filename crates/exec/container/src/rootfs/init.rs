//! Process 1 of a container: starts the command, reaps orphans, and notes the end.

use std::ffi::OsString;
use std::io::{self, PipeWriter};
use std::os::unix::process::CommandExt;
use std::process::Command;

use model::{Ending, NotStarted, Outcome};
use rustix::fs::Mode;
use rustix::process::geteuid;

use super::identity::{self, User};
use super::oci::Config;
use crate::fork;
use crate::launch::{Task, cannot};
use crate::signals::{self, Signals};
use crate::state::EndNote;

pub(crate) const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The command of the task, completed from its image as Docker does it.
pub(super) fn command(
    task: &Task,
    image: &Config,
    user: &User,
    umask: Mode,
) -> Result<Command, NotStarted> {
    let mut words = command_line(task, image).into_iter();
    let no_command =
        || NotStarted::Refused("its image has no command; give one after `--`".to_owned());
    let mut command = Command::new(words.next().ok_or_else(no_command)?);
    command.args(words).env_clear().envs([("PATH", PATH), ("HOME", &user.home)]);
    command
        .envs(image.env.iter().filter_map(|variable| variable.split_once('=')))
        .envs(task.env.clone());
    let cwd = [&task.launch.cwd, &image.cwd].into_iter().find(|dir| !dir.is_empty());
    command.current_dir(cwd.map_or("/", String::as_str));

    let ids = geteuid().is_root().then(|| (user.uid, user.gid, user.groups.clone()));
    let nice = task.launch.nice;
    let ulimits = task.launch.ulimits.clone();
    let has_terminal = task.launch.has_terminal;
    let prepare = move || {
        // A shell controls jobs only in a session that its namespace can see.
        if has_terminal {
            rustix::process::setsid()?;
            rustix::process::ioctl_tiocsctty(io::stdin())?;
        }
        rustix::process::umask(umask);
        identity::limit_itself(nice, &ulimits)?;
        if let Some((uid, gid, groups)) = &ids {
            identity::set_ids(*uid, *gid, groups)?;
        }
        rustix::thread::set_no_new_privs(true)?;
        signals::unblock();
        Ok(())
    };
    // SAFETY: the process has a single thread, so its copy may do anything.
    unsafe { command.pre_exec(prepare) };
    Ok(command)
}

/// The entrypoint, followed by the command. A task that replaces the entrypoint of its image also
/// drops the image's command.
fn command_line(task: &Task, image: &Config) -> Vec<OsString> {
    let first_words = match &task.container.entrypoint {
        Some(program) if program.is_empty() => Vec::new(),
        Some(program) => vec![program.clone()],
        None if task.command.is_empty() => [&image.entrypoint[..], &image.command[..]].concat(),
        None => image.entrypoint.clone(),
    };
    first_words.into_iter().map(OsString::from).chain(task.command.clone()).collect()
}

/// Runs the command, and returns when no process is left. If some outlive the command, its code is sent to `linger`.
pub(super) fn run(
    task: &Task,
    mut command: Command,
    signals: &Signals,
    end: &EndNote,
    linger: PipeWriter,
) -> Result<Ending, NotStarted> {
    if let Some(dir) = command.get_current_dir() {
        std::fs::create_dir_all(dir).map_err(cannot(format!("change to `{}`", dir.display())))?;
    }
    if task.container.no_init {
        let error = command.exec();
        return Err(not_executed(&command, error));
    }
    let main = command.spawn().map_err(|error| not_executed(&command, error))?.id() as i32;
    // Later signals reach the command by themselves: the supervisor sends them to all processes.
    signals.pass_on(main);
    let ended = std::iter::from_fn(|| fork::wait(-1)).find(|(pid, _)| *pid == main);
    let ending = ended.map_or(Ending::Gone, |(_, ending)| ending);
    fork::finish(Outcome::from_ending(ending.clone()), end, linger);
    Ok(ending)
}

pub(super) fn not_executed(command: &Command, error: io::Error) -> NotStarted {
    let program = command.get_program().to_string_lossy();
    match (error.kind(), cannot(format!("execute `{program:.1000}` in its container"))(error)) {
        (io::ErrorKind::NotFound, _) => NotStarted::NotFound(format!(
            "`{program:.1000}`: not in its root file system, or its interpreter is missing"
        )),
        (_, NotStarted::Refused(why)) => NotStarted::NotExecutable(why),
        (_, why) => why,
    }
}
