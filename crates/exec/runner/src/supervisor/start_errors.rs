//! Classifies failures to start: the task's fault, the node's, or a temporary lack of resources.

use std::io;

use model::NotStarted;

use super::directories::Check;
use super::log;
use super::prepared_task::PreparedTask;
use crate::containment::is_gone;
use crate::spawn::{AttemptStart, SpawnFailure, Step, is_file_server_error};

/// Errors for a temporary lack of processes, memory, descriptors or disk space. The same start can
/// succeed later, or on another node.
const TRANSIENT_ERRNOS: [i32; 7] = [
    libc::EAGAIN,
    libc::ENOMEM,
    libc::EMFILE,
    libc::ENFILE,
    libc::ENOBUFS,
    libc::ENOSPC,
    libc::EDQUOT,
];

/// The longest program name that an outcome quotes, in bytes.
const PROGRAM_BYTES_MAX: usize = 1_000;

/// The reason for an attempt that failed with this error: transient or not.
pub(super) fn start_error(why: String, error: &io::Error) -> NotStarted {
    let is_transient = error.raw_os_error().is_some_and(|errno| TRANSIENT_ERRNOS.contains(&errno));
    if is_transient { NotStarted::Transient(why) } else { NotStarted::Refused(why) }
}

/// The same for an error of its cgroup. One that was removed a moment ago is created again for the
/// next attempt.
pub(super) fn cgroup_error(why: String, error: &io::Error) -> NotStarted {
    if is_gone(error) { NotStarted::Transient(why) } else { start_error(why, error) }
}

/// Whether a process could not get into its cgroup, for another reason than a lack of resources.
pub(super) fn may_be_cgroup_fault(failure: &SpawnFailure) -> bool {
    let errno = failure.error.raw_os_error().unwrap_or(0);
    matches!(failure.step, Step::Clone | Step::Enter) && !TRANSIENT_ERRNOS.contains(&errno)
}

/// Whether a directory of the node may be to blame for a failure.
pub(super) fn directory_check(prepared: &PreparedTask, failure: &SpawnFailure) -> Check {
    let errno = failure.error.raw_os_error().unwrap_or(0);
    match failure.step {
        Step::Directory if prepared.starts_in_own_directory => Check::Done,
        Step::Directory | Step::Output if errno == libc::ENOENT => Check::WantedForMissing,
        Step::Mounted => Check::Wanted,
        Step::Directory | Step::Output | Step::Exec if is_file_server_error(errno) => Check::Wanted,
        _ => Check::Done,
    }
}

/// Cuts a program's name to the length that an outcome may quote: it is stored with each attempt.
fn shorten(program: &str) -> &str {
    let mut end = program.len().min(PROGRAM_BYTES_MAX);
    while !program.is_char_boundary(end) {
        end -= 1;
    }
    &program[..end]
}

/// The reason for an attempt that cannot enter its working directory.
fn directory_error(prepared: &PreparedTask, error: &io::Error) -> NotStarted {
    let why = format!("cannot change to `{}`: {error}", prepared.template.cwd());
    let is_missing =
        matches!(error.raw_os_error(), Some(libc::ENOENT | libc::ENOTDIR | libc::EACCES));
    if !is_missing || prepared.starts_in_own_directory {
        return start_error(why, error);
    }
    if prepared.prologue.as_ref().is_some_and(|prologue| prologue.is_slurm) {
        return NotStarted::NoDirectory(why);
    }
    NotStarted::NoDirectory(format!(
        "{why}; name a directory of the node with `--cwd`, or send files along with `--upload`"
    ))
}

/// The reason for an attempt that has not found the directory of an output file.
fn missing_output_directory(prepared: &PreparedTask) -> NotStarted {
    let files = prepared.prologue.iter().flat_map(|order| [&order.output, &order.error]);
    let absolute = files.filter(|file| file.starts_with('/')).map(|file| shorten(file));
    let named = Vec::from_iter(absolute).join("` or `");
    NotStarted::NoDirectory(format!("cannot write output to `{named}`: its directory is missing"))
}

/// The reason for an attempt whose node has a stale copy of the expected file at this position.
fn stale_copy(prepared: &PreparedTask, at: usize) -> NotStarted {
    let path = prepared.template.expected_path(at);
    let node = prepared.template.variable(task_variables::NODE_NAME).unwrap_or("its node");
    NotStarted::Refused(format!(
        "`{path}` on {node} differs from the submitter's; send files along with `--upload`, or give `--cwd .` to use each node's own"
    ))
}

/// Turns a failure to spawn into the reason that the outcome reports.
pub(super) fn classify(
    prepared: &PreparedTask,
    start: &AttemptStart,
    failure: &SpawnFailure,
) -> NotStarted {
    let program = start.program(&prepared.template);
    let program = shorten(&program);
    let error = &failure.error;
    let errno = error.raw_os_error().unwrap_or(0);

    match failure.step {
        Step::Exec if [libc::ENOENT, libc::ENOTDIR].contains(&errno) => {
            let what =
                if program.contains('/') { "no such file" } else { "not in the task's PATH" };
            NotStarted::NotFound(format!("`{program}`: {what}, or its interpreter is missing"))
        }
        // Another process has the file open for writing, which is temporary too.
        Step::Exec if errno == libc::ETXTBSY => {
            NotStarted::Transient(format!("cannot execute `{program}`: {error}"))
        }
        Step::Exec if TRANSIENT_ERRNOS.contains(&errno) => {
            NotStarted::Transient(format!("cannot execute `{program}`: {error}"))
        }
        Step::Exec => NotStarted::NotExecutable(format!("cannot execute `{program}`: {error}")),
        Step::Directory => directory_error(prepared, error),
        Step::Mounted => start_error(format!("cannot reach a path that it mounts: {error}"), error),
        Step::Expected(at) => stale_copy(prepared, at),
        Step::Output if errno == libc::ENOENT => missing_output_directory(prepared),
        Step::Output => start_error(format!("cannot open its output file: {error}"), error),
        Step::Nice => start_error(format!("cannot set its nice value: {error}"), error),
        Step::Ulimit(resource) => {
            start_error(format!("cannot set its ulimit `{}`: {error}", resource.name()), error)
        }
        step => {
            log::line(format_args!("cannot start `{program}` ({step:?}): {error}"));
            let what = match step {
                Step::Clone => "make a process",
                Step::Enter => "enter its cgroup",
                Step::User => "become its user",
                Step::Limits => "set its limits",
                _ => "set up its session and descriptors",
            };
            let why = format!("cannot {what}: {error}");
            match step {
                Step::Clone | Step::Enter => cgroup_error(why, error),
                _ => start_error(why, error),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use model::{Attempt, Element, Fence, ProcessOptions, RunId, UlimitResource};

    use super::*;
    use crate::spawn::ProcessTemplate;

    fn check(step: Step, errno: i32, transient: bool) {
        let (command, options) = (["tool".to_owned()], ProcessOptions::default());
        let template =
            ProcessTemplate::new(&command, &[], "/dir", None, Fence(1), &options).unwrap();
        let prepared = PreparedTask {
            starts_in_own_directory: false,
            needs: Default::default(),
            port: None,
            hostfile: None,
            script_dir: None,
            prologue: None,
            template,
            settings: Default::default(),
            measured: None,
            container: None,
            noop: false,
            start_timeout_us: None,
            timeout_us: None,
            warn: None,
            grace_us: 0,
            checkpoint: None,
            masks: None,
        };
        let error = io::Error::from_raw_os_error(errno);
        let element = Element { run: RunId(1), task: 0, index: 0 };
        let start = AttemptStart::new(Attempt { element, number: 1 }, None);
        let why = classify(&prepared, &start, &SpawnFailure { step, error, pid: None });
        assert_eq!(matches!(why, NotStarted::Transient(_)), transient, "{step:?}: {why:?}");
    }

    #[test]
    fn temporary_errors_are_told_apart_from_permanent_ones() {
        for errno in TRANSIENT_ERRNOS {
            for step in [Step::Clone, Step::Enter, Step::Descriptors, Step::User, Step::Exec] {
                check(step, errno, true);
            }
            check(Step::Directory, errno, true);
        }
        check(Step::Exec, libc::ETXTBSY, true);
        for cgroup_removed in [libc::ENOENT, libc::ENODEV] {
            check(Step::Clone, cgroup_removed, true);
            check(Step::Enter, cgroup_removed, true);
        }
        for errno in [libc::ENOENT, libc::EACCES, libc::ENOEXEC, libc::E2BIG, libc::EPERM] {
            check(Step::Exec, errno, false);
            check(Step::Directory, errno, false);
            check(Step::User, errno, false);
            check(Step::Nice, errno, false);
            check(Step::Ulimit(UlimitResource::Core), errno, false);
        }
    }
}
