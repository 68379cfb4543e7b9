//! The process for a command: as the task's own, or a shim that enters the task's container.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::process::Command;

use proto::job::ExecCommand;
use proto::supervisor::Description;
use rustix::fs::Mode;
use rustix::process::Signal;

pub(super) fn new(attempt: &Description, wanted: &ExecCommand) -> io::Result<Command> {
    let mut words = wanted.words.iter().map(|word| OsStr::from_bytes(word));
    let mut command = if attempt.has_shim {
        Command::new("/proc/self/exe")
    } else {
        Command::new(words.next().unwrap_or_default())
    };
    if attempt.has_shim {
        command.arg(container::ENTER);
    }
    command.args(words);

    command.env_clear().envs(variables(attempt));
    if wanted.terminal.is_some() && !wanted.term.is_empty() {
        let name =
            if attempt.has_shim { container::shim_variable("TERM") } else { "TERM".to_owned() };
        command.env(name, &wanted.term);
    }

    let user = attempt.user.clone();
    let umask = attempt.umask;
    let has_terminal = wanted.terminal.is_some();
    let cwd = std::ffi::CString::new(attempt.cwd.clone())?;
    let nice = attempt.nice;
    let ulimits = attempt.ulimits.clone();
    let prepare = move || {
        rustix::process::setsid()?;
        if has_terminal {
            rustix::process::ioctl_tiocsctty(io::stdin())?;
        }
        rustix::process::umask(Mode::from_raw_mode(umask));
        if let Some(user) = &user {
            container::set_ids(user.uid, user.gid, &user.groups)?;
        }
        container::limit_itself(nice, &ulimits)?;
        rustix::process::chdir(&cwd)?;
        rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?;
        container::unblock_signals();
        Ok(())
    };
    // SAFETY: the process has a single thread when it spawns the command, so its copy may do anything.
    unsafe { command.pre_exec(prepare) };
    Ok(command)
}

/// Those of the attempt, or of its shim.
pub(super) fn variables(attempt: &Description) -> impl Iterator<Item = (&OsStr, &OsStr)> {
    let all = attempt.environment.iter().flat_map(|all| all.value.split(|byte| *byte == 0));
    all.filter_map(|variable| {
        let at = variable.iter().position(|byte| *byte == b'=')?;
        Some((OsStr::from_bytes(&variable[..at]), OsStr::from_bytes(&variable[at + 1..])))
    })
}
