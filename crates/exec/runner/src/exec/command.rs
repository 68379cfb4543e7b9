//! The process for a command: as the task's own, or a shim that enters the task's container.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::process::Command;

use model::Gang;
use model::job::slurm::{JOIN_COMMAND, MAIN_PID};
use proto::job::ExecCommand;
use proto::supervisor::Description;
use rustix::fs::Mode;
use rustix::process::Signal;

pub(super) fn new(attempt: &Description, wanted: &ExecCommand) -> io::Result<Command> {
    let words = if attempt.has_shim {
        in_container(&wanted.words, attempt.pid)
    } else {
        wanted.words.clone()
    };
    let mut words = words.iter().map(|word| OsStr::from_bytes(word));
    let mut command = Command::new(words.next().unwrap_or_default());
    command.args(words);

    command.env_clear().envs(variables(attempt));
    if wanted.words.starts_with(&JOIN_COMMAND.map(Vec::from)) {
        command.env(MAIN_PID, attempt.pid.to_string());
    }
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

/// The command line that runs `words` in the container of a shim.
///
/// A bridge stays outside, because an image need not contain this program. It has the rights of the
/// node there, so it gets only sockets of this attempt, and its command has to enter the container.
fn in_container(words: &[Vec<u8>], shim_pid: u32) -> Vec<Vec<u8>> {
    let enter = ["/proc/self/exe", container::ENTER].map(Vec::<u8>::from);
    let bridge = Gang::BRIDGE_COMMAND.map(Vec::<u8>::from);
    let Some([verb, socket, command @ ..]) = words.strip_prefix(&bridge[..]) else {
        return [&enter[..], words].concat();
    };

    let socket = [format!("windlass-shim-{shim_pid}-").as_bytes(), &socket[..]].concat();
    [&bridge[..], &[verb.clone(), socket][..], &enter[..], command].concat()
}

/// Those of the attempt, or of its shim.
pub(super) fn variables(attempt: &Description) -> impl Iterator<Item = (&OsStr, &OsStr)> {
    let all = attempt.environment.iter().flat_map(|all| all.value.split(|byte| *byte == 0));
    all.filter_map(|variable| {
        let at = variable.iter().position(|byte| *byte == b'=')?;
        Some((OsStr::from_bytes(&variable[..at]), OsStr::from_bytes(&variable[at + 1..])))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_confined_bridge_runs_outside_of_a_container() {
        let words = |line: &str| -> Vec<Vec<u8>> {
            line.replace("EXE", "/proc/self/exe").split(' ').map(Vec::from).collect()
        };
        for (wanted, executed) in [
            ("ls -l", "EXE __enter ls -l"),
            ("EXE __bridge start s ls", "EXE __bridge start windlass-shim-7-s EXE __enter ls"),
            ("EXE __bridge start", "EXE __enter EXE __bridge start"),
            ("EXE __keeper a b", "EXE __enter EXE __keeper a b"),
            ("sh __bridge start s ls", "EXE __enter sh __bridge start s ls"),
        ] {
            assert_eq!(in_container(&words(wanted), 7), words(executed), "{wanted}");
        }
    }
}
