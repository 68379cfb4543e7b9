//! Tells whether standard input is meant for this command, without reading it.
//!
//! A command also inherits input that is not: the lines of a `while read` loop, the script of its shell, or a pipe of a
//! CI system that stays silent for ever. The kernel does not say which it is, so this looks at the other processes.

use std::fs::{self, File};
use std::io::{self, Read};
use std::ops::RangeInclusive;
use std::os::unix::process::parent_id;
use std::path::{Path, PathBuf};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FileType, fstat, tell};
use rustix::io::ioctl_fionread;

/// Programs that leave their input to the command that they start.
const WRAPPERS: [&str; 8] = ["doas", "flock", "runuser", "strace", "su", "sudo", "time", "timeout"];
/// The commands with which a shell reads its input.
const READS: [&str; 4] = ["mapfile", "read", "readarray", "select"];
/// Where a shell keeps its script open: dash takes the lowest of these that is free, and bash the highest.
const SCRIPT_DESCRIPTORS: RangeInclusive<u32> = 10..=255;
/// How much of a script is searched.
const SCRIPT_BYTES_MAX: u64 = 1 << 20;
/// How many ancestors are looked at.
const ANCESTORS_MAX: usize = 64;
/// How long a pipe is given to deliver data or to end.
const SILENCE: Timespec = Timespec { tv_sec: 1, tv_nsec: 0 };

/// Whether data is waiting that no caller of this process is reading.
pub fn has_unclaimed_data() -> bool {
    let stdin = io::stdin();
    let Ok(stat) = fstat(&stdin) else { return false };
    match FileType::from_raw_mode(stat.st_mode) {
        FileType::RegularFile => stat.st_size > 0 && tell(&stdin) == Ok(0),
        FileType::Fifo | FileType::Socket => {
            ioctl_fionread(&stdin).is_ok_and(|bytes| bytes > 0) && !is_read_by_caller()
        }
        _ => false,
    }
}

/// Whether it is an empty pipe to which an earlier command of a pipeline may still write, and that no caller reads.
pub fn awaits_data() -> bool {
    let is_pipe = fstat(io::stdin())
        .is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::Fifo);
    is_pipe && is_silent(&Timespec::default()) && !is_read_by_caller() && has_producer()
}

/// Waits a second for data or for the end of the input. Returns whether there is neither.
pub fn stays_silent() -> bool {
    is_silent(&SILENCE)
}

/// Whether a process above this one has the same input, apart from programs such as `timeout`.
pub fn is_inherited() -> bool {
    callers().next().is_some()
}

fn is_silent(wait: &Timespec) -> bool {
    poll(&mut [PollFd::new(&io::stdin(), PollFlags::IN)], Some(wait)) == Ok(0)
}

/// Any program may read its input, except a shell whose script does not.
fn is_read_by_caller() -> bool {
    callers().any(|caller| !caller.has_read_nothing() && caller.may_read())
}

/// Whether the pipe is the standard output of a process. A CI system or `sshd` holds it at another descriptor.
fn has_producer() -> bool {
    let Some(pipe) = Process::own().descriptor(0) else { return false };
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let mut processes =
        entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).map(Process);
    // `sleep infinity |` is the usual way to keep an input open without writing to it.
    processes.any(|one| one.descriptor(1).as_ref() == Some(&pipe) && one.name() != "sleep")
}

/// The ancestors that share this input, from the nearest.
fn callers() -> impl Iterator<Item = Process> {
    let input = Process::own().descriptor(0);
    std::iter::successors(Some(Process(parent_id())), Process::parent)
        .take(ANCESTORS_MAX)
        .filter(|process| !WRAPPERS.contains(&process.name().as_str()))
        .take_while(move |process| process.descriptor(0) == input)
}

/// A process, by its id.
struct Process(u32);

impl Process {
    fn own() -> Process {
        Process(std::process::id())
    }

    fn path(&self, name: &str) -> PathBuf {
        format!("/proc/{}/{name}", self.0).into()
    }

    /// The text of one of its files in `/proc`; empty if that cannot be read.
    fn text(&self, name: &str) -> String {
        let mut bytes = Vec::new();
        let file = File::open(self.path(name));
        _ = file.and_then(|file| file.take(SCRIPT_BYTES_MAX).read_to_end(&mut bytes));
        String::from_utf8_lossy(&bytes).into_owned()
    }

    fn name(&self) -> String {
        self.text("comm").trim_end().to_owned()
    }

    fn descriptor(&self, number: u32) -> Option<PathBuf> {
        fs::read_link(self.path(&format!("fd/{number}"))).ok()
    }

    fn parent(&self) -> Option<Process> {
        let status = self.text("status");
        let id = status.lines().find_map(|line| line.strip_prefix("PPid:"))?;
        id.trim().parse().ok().map(Process)
    }

    /// This holds for the subshell that runs a function in a pipeline, and never for that of a loop over lines.
    fn has_read_nothing(&self) -> bool {
        self.text(&format!("task/{}/io", self.0)).lines().any(|line| line == "syscr: 0")
    }

    fn may_read(&self) -> bool {
        let Some(script) = self.script() else { return true };
        let lines = script.lines().filter(|line| !line.trim_start().starts_with('#'));
        let is_in_word = |c: char| c.is_alphanumeric() || "_-./".contains(c);
        lines.flat_map(|line| line.split(|c| !is_in_word(c))).any(|word| READS.contains(&word))
    }

    /// Its script, if it is a shell that has one apart from its input.
    fn script(&self) -> Option<String> {
        // The name of a process is that of its script, if that was executed.
        let program = fs::read_link(self.path("exe")).ok()?;
        let mut words = Vec::from_iter(self.text("cmdline").split('\0').map(str::to_owned));
        words[0] = program.file_name()?.to_str()?.to_owned();
        if !model::job::is_shell(&words[0]) {
            return None;
        }

        if let Some(at) = model::job::script_position(&words) {
            return Some(words.swap_remove(at));
        }

        // A shell also keeps redirected descriptors at such numbers.
        let is_script = |number: &u32| {
            let Some(file) = self.descriptor(*number) else { return false };
            file.is_file()
                && words.iter().any(|word| Path::new(word).file_name() == file.file_name())
        };
        let number = SCRIPT_DESCRIPTORS.into_iter().find(is_script)?;
        Some(self.text(&format!("fd/{number}")))
    }
}
