//! Looks at directories from a process of its own, which may hang on them in place of the supervisor.
//!
//! A thread would not do: some waits for a file server outlast SIGKILL, and would keep the supervisor from exiting.
//! A probe has the supervisor's rights and nothing of any task. A refusal is never a finding, because file servers
//! often give root no rights.

use std::ffi::OsString;
use std::io::{self, BufRead as _, BufReader};
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use model::{FaultKind, NodeFault, UnfitFor};
use prost::Message as _;

use crate::spawn::is_file_server_error;

/// The hidden command that runs a probe. Its arguments are the directories.
pub(in crate::supervisor) const PROBE: &str = "__probe";
/// A directory hangs if it takes this long. An automounter may need a few seconds.
const HANG_TIME: Duration = Duration::from_secs(10);
/// A probe that has not answered after this long has found nothing. Its own program may be on a file server that hangs.
const ANSWER_US_MAX: u64 = 20_000_000;
/// The longest directory that a fault names. All faults of a node have to fit into one message.
const DIRECTORY_BYTES_MAX: usize = 512;

/// The event loop's handle of a probe. No method blocks.
#[derive(Debug)]
pub(super) struct Probe {
    begun_at: u64,
    answer: Arc<OnceLock<Option<NodeFault>>>,
    /// It lasts as long as the process, which is reaped like an orphan.
    thread: Option<JoinHandle<()>>,
}

impl Probe {
    /// Begins to look at absolute directories.
    pub(super) fn begin(directories: Vec<String>, now: u64) -> Probe {
        let answer = Arc::new(OnceLock::new());
        let shared = Arc::clone(&answer);
        let thread = thread::Builder::new().name("directory-probe".to_owned()).spawn(move || {
            let _ = run(&directories, &shared);
            let _ = shared.set(None);
        });
        if thread.is_err() {
            let _ = answer.set(None);
        }
        Probe { begun_at: now, answer, thread: thread.ok() }
    }

    pub(super) fn has_answered(&self, now: u64) -> bool {
        self.answer.get().is_some() || now >= self.begun_at + ANSWER_US_MAX
    }

    /// What it has found wrong.
    pub(super) fn fault(&self) -> Option<NodeFault> {
        self.answer.get()?.clone()
    }

    /// Whether its process has ended.
    pub(super) fn is_gone(&self) -> bool {
        self.thread.as_ref().is_none_or(JoinHandle::is_finished)
    }
}

/// Runs the process of a probe, and stores its answer as soon as that is complete.
fn run(directories: &[String], answer: &OnceLock<Option<NodeFault>>) -> io::Result<()> {
    let mut command = Command::new("/proc/self/exe");
    command.arg0("windlass").arg(PROBE).args(directories).env_clear().current_dir("/");
    let process =
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
    let mut output = BufReader::new(process.stdout.ok_or(io::ErrorKind::BrokenPipe)?);

    // The answer is one short write, so it arrives whole.
    let fault = proto::job::NodeFault::decode_length_delimited(output.fill_buf()?).ok();
    let _ = answer.set(fault.as_ref().map(NodeFault::from));
    io::copy(&mut output, &mut io::sink()).map(drop)
}

/// The process of a probe. It prints the first fault that it finds, and nothing if there is none.
pub(in crate::supervisor) fn main(arguments: impl Iterator<Item = OsString>) -> ExitCode {
    let directories: Vec<String> = arguments.filter_map(|word| word.into_string().ok()).collect();
    let (tell, steps) = sync_channel(0);
    let looking = thread::Builder::new()
        .name("look".to_owned())
        .spawn(move || find_fault(&directories, |directory| _ = tell.send(directory.to_owned())));
    let Ok(looking) = looking else { return ExitCode::FAILURE };

    let mut current = String::new();
    let fault = loop {
        match steps.recv_timeout(HANG_TIME) {
            Ok(directory) => current = directory,
            Err(RecvTimeoutError::Disconnected) => break looking.join().ok().flatten(),
            Err(RecvTimeoutError::Timeout) => {
                let fault = NodeFault::from(FaultKind::DirectoryHangs);
                break Some(fault.keeping_away(UnfitFor::Directory(current)));
            }
        }
    };

    if let Some(fault) = fault {
        let answer = proto::job::NodeFault::from(&fault).encode_length_delimited_to_vec();
        let _ = rustix::io::write(io::stdout(), &answer);
    }
    ExitCode::SUCCESS
}

/// Walks down to each directory, so that a fault names the highest one that has it. Calls `announce` before each step.
fn find_fault(directories: &[String], announce: impl Fn(&str)) -> Option<NodeFault> {
    let mut missing = None;
    for directory in directories {
        for step in steps_to(directory) {
            announce(step);
            // Unlike the attributes of a directory, those of its file system are never cached.
            let looked = rustix::fs::statfs(step).and_then(|_| rustix::fs::stat(step));
            let Err(errno) = looked else { continue };

            if is_file_server_error(errno.raw_os_error()) {
                let fault =
                    NodeFault::new(FaultKind::DirectoryFails, io::Error::from(errno).to_string());
                return Some(fault.keeping_away(UnfitFor::Directory(step.to_owned())));
            }
            if errno == rustix::io::Errno::NOENT && missing.is_none() {
                let is_unmounted = Path::new(step).parent().is_some_and(looks_unmounted);
                missing = Some(UnfitFor::MissingDirectory { path: step.to_owned(), is_unmounted });
            }
            break;
        }
    }
    missing.map(|missing| NodeFault::from(FaultKind::DirectoryMissing).keeping_away(missing))
}

/// The directories on the way to this one, without `/`.
fn steps_to(directory: &str) -> Vec<&str> {
    let below_root = Path::new(directory).ancestors().filter(|step| step.parent().is_some());
    let texts = below_root.filter_map(Path::to_str).map(|step| step.trim_end_matches('/'));
    let mut steps: Vec<&str> = texts.filter(|step| step.len() <= DIRECTORY_BYTES_MAX).collect();
    steps.reverse();
    steps
}

/// Whether a directory is empty, or has no file system of its own although `/etc/fstab` gives it one.
fn looks_unmounted(directory: &Path) -> bool {
    let Some(parent) = directory.parent() else { return false };
    let is_empty = std::fs::read_dir(directory).is_ok_and(|mut entries| entries.next().is_none());

    let device = |path: &Path| path.metadata().ok().map(|found| found.dev());
    let fstab = std::fs::read_to_string("/etc/fstab").unwrap_or_default();
    is_empty || (is_listed(&fstab, directory) && device(directory) == device(parent))
}

fn is_listed(fstab: &str, directory: &Path) -> bool {
    let entries = fstab.lines().filter(|line| !line.trim_start().starts_with('#'));
    entries.filter_map(|line| line.split_whitespace().nth(1)).any(|at| Path::new(at) == directory)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_highest_missing_directory_is_named() {
        let top = tempfile::tempdir().unwrap();
        let at = |path: &str| format!("{}/{path}", top.path().display());
        let found = |paths: [String; 2]| find_fault(&paths, |_| {}).map(|fault| fault.unfit_for);
        let missing =
            |path, is_unmounted| Some(UnfitFor::MissingDirectory { path: at(path), is_unmounted });
        std::fs::create_dir(at("home")).unwrap();

        assert_eq!(found([at("home/ann/work"), at("")]), missing("home/ann", true));
        assert_eq!(found([at("hone/"), at("")]), missing("hone", false));
        assert_eq!(found([at("home"), at("logs")]), missing("logs", false));
        assert_eq!(found([at("home"), String::new()]), None);
    }

    #[test]
    fn mount_points_are_read_from_fstab() {
        let fstab = "#old:/srv /srv nfs\nfiler:/home\t/home/ nfs defaults 0 0\n";
        assert!(is_listed(fstab, Path::new("/home")));
        assert!(!is_listed(fstab, Path::new("/srv")));
    }
}
