//! Spawns processes, at a cost that does not depend on the supervisor's size.
//!
//! It uses `clone3` with shared memory, as `vfork` does: the parent is suspended until the child
//! executes its program, and the child is created inside its cgroup. `posix_spawn` can neither
//! enter a cgroup nor change the user, `fork` copies page tables, and a helper program costs a
//! second `exec`.
//!
//! All signals must be blocked, because a handler must never run in the child. A process is killed
//! when the thread that spawned it ends, so this thread must not end before the supervisor does.
//!
//! A task starts with its variables; a session of its own; standard input from
//! `/dev/null`, standard output and error in pipes, and no other descriptors; the job's working
//! directory, or `/`; umask 022; all signals at their defaults and unblocked; `oom_score_adj` 0;
//! and the supervisor's nice value and limits, except for a soft limit of
//! [`crate::spawn::FILES_SOFT`] open files.
//!
//! Its [`model::ProcessOptions`] can change some of this: standard input is then a file in memory,
//! standard error goes to the pipe of standard output, and umask, nice value and limits are those
//! of the task.

mod child;
mod expected;
pub(crate) mod forker;
mod replace;
mod results;
mod stdin;
mod streams;
mod syscall;
mod template;
mod ulimits;

use std::cell::Cell;
use std::ffi::{CStr, CString};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::ptr::{null, null_mut};
use std::sync::atomic::{AtomicI32, Ordering::Relaxed};

use model::{Attempt, ProcessOptions};

pub use child::Step;
use child::{ChildContext, Credentials};
use forker::{FORKER, Forked, Forker};
pub use results::ResultFiles;
pub use stdin::StdinFile;
use streams::Streams;
use template::ExecPointers;
pub use template::ProcessTemplate;
pub use ulimits::number as ulimit_number;

/// A process id.
pub type Pid = i32;

/// The soft limit of open files for every task that does not set one; the hard limit is inherited.
///
/// Programs that use `select` break above 1024, and those that need more raise the limit
/// themselves.
pub const FILES_SOFT: u64 = 1024;

const STACK_BYTES: usize = 64 << 10;
const CLONE_INTO_CGROUP: u64 = 0x2_0000_0000;

/// How a process gets into its cgroup.
#[derive(Clone, Copy, Debug)]
pub enum CgroupEntry<'a> {
    /// The kernel creates it inside this cgroup v2 directory.
    CloneInto(BorrowedFd<'a>),
    /// It writes itself into this open `cgroup.procs` before it does anything else.
    WriteProcs(BorrowedFd<'a>),
    /// There is no cgroup.
    NoCgroup,
}

/// The start of one attempt. Other threads can read its pid while it is in progress.
#[derive(Debug)]
pub struct AttemptStart {
    attempt: Attempt,
    item: Option<Box<[u8]>>,
    pid: AtomicI32,
}

impl AttemptStart {
    /// The start of this attempt; `item` becomes the variable [`task_variables::ITEM`]. It must not
    /// have a NUL byte, but need not be UTF-8.
    pub fn new(attempt: Attempt, item: Option<Box<[u8]>>) -> AttemptStart {
        AttemptStart { attempt, item, pid: AtomicI32::new(0) }
    }

    /// The attempt that is being started.
    pub fn attempt(&self) -> Attempt {
        self.attempt
    }

    /// The program that it executes, as named by the job.
    pub fn program(&self, template: &ProcessTemplate) -> String {
        template.program(self.attempt, self.item.as_deref())
    }

    /// Its variables, each as `NAME=VALUE` with a NUL byte after it.
    pub fn environment(&self, template: &ProcessTemplate) -> Vec<u8> {
        let mut pointers = ExecPointers::default();
        pointers.point(template, self.attempt, self.item.as_deref());
        pointers.variables().flat_map(CStr::to_bytes_with_nul).copied().collect()
    }

    /// The pid, once there is a process. It may have ended since.
    pub fn pid(&self) -> Option<Pid> {
        Some(self.pid.load(Relaxed)).filter(|pid| *pid > 0)
    }
}

/// A running process, and the read ends of its pipes.
#[derive(Debug)]
pub struct Spawned {
    /// Its pid, valid until it is reaped.
    pub pid: Pid,
    /// Non-blocking.
    pub stdout: OwnedFd,
    /// Non-blocking. `None` if standard error goes to the pipe of standard output.
    pub stderr: Option<OwnedFd>,
}

/// Why the program does not run.
#[derive(Debug)]
pub struct SpawnFailure {
    /// The step that failed.
    pub step: Step,
    /// The error from the kernel.
    pub error: io::Error,
    /// The process that failed, if there is one. It has exited or is about to, and must be reaped.
    pub pid: Option<Pid>,
}

/// Whether this is an error of a file system whose server is gone, or has forgotten the file.
pub(crate) fn is_file_server_error(errno: i32) -> bool {
    use libc::{
        ECONNABORTED, ECONNREFUSED, EHOSTDOWN, EHOSTUNREACH, EIO, ENODEV, ENOTCONN, ESHUTDOWN,
        ESTALE, ETIMEDOUT,
    };
    [
        ESTALE,
        EIO,
        ENOTCONN,
        ECONNABORTED,
        ECONNREFUSED,
        EHOSTDOWN,
        EHOSTUNREACH,
        ETIMEDOUT,
        ESHUTDOWN,
        ENODEV,
    ]
    .contains(&errno)
}

/// Spawns processes, one at a time.
#[derive(Debug)]
pub struct Spawner {
    stack: Stack,
    null: File,
    files: libc::rlimit64,
    reset_oom: bool,
    has_clone3: bool,
    pointers: ExecPointers,
    forker: Option<Forker>,
}

// SAFETY: the spawner owns the mapping of its stack, and sets its pointers anew for each use.
unsafe impl Send for Spawner {}

impl Spawner {
    /// Creates a spawner. `reset_oom`: whether this process changed its own `oom_score_adj`.
    pub fn new(reset_oom: bool) -> io::Result<Spawner> {
        // SAFETY: without arguments the call fails; the error tells whether it is available.
        let probe = unsafe { syscall::call(libc::SYS_clone3, [0; 5]) };
        Ok(Spawner {
            stack: Stack::new()?,
            null: OpenOptions::new().read(true).write(true).open("/dev/null")?,
            files: files_limit()?,
            reset_oom,
            // A container's seccomp filter may deny the call with either error.
            has_clone3: ![-libc::ENOSYS, -libc::EPERM].contains(&(probe as i32)),
            pointers: ExecPointers::default(),
            forker: None,
        })
    }

    /// Creates another spawner with the same settings, for another thread.
    pub fn for_another_thread(&self) -> io::Result<Spawner> {
        Spawner::new(self.reset_oom)
    }

    /// Whether processes can be created inside a cgroup. Otherwise they need
    /// [`CgroupEntry::WriteProcs`].
    pub fn clones_into_cgroup(&self) -> bool {
        self.has_clone3
    }

    /// Starts an attempt's program. Blocks until the program has been executed. `limiting` are the
    /// open files by which it enters further cgroups of v1, or -1.
    pub fn spawn(
        &mut self,
        template: &ProcessTemplate,
        start: &AttemptStart,
        entry: CgroupEntry<'_>,
        limiting: [RawFd; 4],
    ) -> Result<Spawned, SpawnFailure> {
        // The ignored options were already handled when the template was prepared.
        let ProcessOptions {
            merge_output,
            nice,
            umask: _,
            stdin: _,
            ulimits: _,
            replace: _,
            raw_words: _,
            output: _,
            slurm: _,
            terminal: _,
            port: _,
            wait_for_background: _,
            expected_files: _,
        } = template.options;

        let owner = template.user.as_ref().map(|user| user.uid);
        let streams = Streams::open(template.stdin.as_deref(), merge_output, owner)
            .map_err(|error| SpawnFailure { step: Step::Descriptors, error, pid: None })?;
        let [stdin, stdout, stderr] = streams.descriptors(self.null.as_raw_fd());

        self.pointers.point(template, start.attempt, start.item.as_deref());
        let ids = template.user.as_ref().map(|user| Credentials {
            uid: user.uid,
            gid: user.gid,
            groups: user.groups.as_ptr(),
            groups_count: user.groups.len(),
        });
        let context = ChildContext {
            stdin,
            umask: template.umask(),
            user: ids,
            nice,
            ulimits: template.ulimits.as_ptr(),
            ulimits_count: template.ulimits.len(),
            cwd: template.cwd.as_ptr(),
            mounted: &raw const *template.mounted,
            expected: &raw const *template.expected,
            programs: self.pointers.programs.as_ptr(),
            argv: self.pointers.argv.as_ptr(),
            envp: self.pointers.envp.as_ptr(),
            ..self.context(stdout, stderr, entry, limiting)
        };

        let pid = if template.has_prologue {
            self.fork(&context, entry, template, &start.pid)?
        } else {
            self.clone(&context, entry, &start.pid)?
        };
        let (stdout, stderr) = streams.into_read_ends();
        Ok(Spawned { pid, stdout, stderr })
    }

    /// Tests `entry` with a process that enters its cgroup and exits at once.
    pub fn probe(
        &mut self,
        entry: CgroupEntry<'_>,
        limiting: [RawFd; 4],
    ) -> Result<Pid, SpawnFailure> {
        let output = self.null.as_raw_fd();
        let programs = [null()];
        let context = ChildContext {
            programs: programs.as_ptr(),
            ..self.context(output, output, entry, limiting)
        };
        self.clone(&context, entry, &AtomicI32::new(0))
    }

    fn context(
        &self,
        stdout: RawFd,
        stderr: RawFd,
        entry: CgroupEntry<'_>,
        limiting: [RawFd; 4],
    ) -> ChildContext {
        let cgroup_procs = match entry {
            CgroupEntry::WriteProcs(procs) => procs.as_raw_fd(),
            CgroupEntry::CloneInto(_) | CgroupEntry::NoCgroup => -1,
        };
        ChildContext {
            cgroups: [cgroup_procs, limiting[0], limiting[1], limiting[2], limiting[3]],
            parent: std::process::id() as Pid,
            stdin: self.null.as_raw_fd(),
            stdout,
            stderr,
            reset_oom: self.reset_oom,
            files: self.files,
            umask: template::UMASK,
            user: None,
            nice: None,
            ulimits: null(),
            ulimits_count: 0,
            cwd: c"/".as_ptr(),
            mounted: &[],
            expected: &[],
            programs: null(),
            argv: null(),
            envp: null(),
            failure: Cell::new(None),
        }
    }

    /// Like [`Spawner::clone`], for a process that begins with the prologue.
    fn fork(
        &mut self,
        context: &ChildContext,
        entry: CgroupEntry<'_>,
        template: &ProcessTemplate,
        made: &AtomicI32,
    ) -> Result<Pid, SpawnFailure> {
        // The forker may have been killed since its last use.
        let forked = self.ask_forker(context, entry).or_else(|_| self.ask_forker(context, entry));
        let forked = forked.and_then(|forked| forked);
        let forked =
            forked.map_err(|error| SpawnFailure { step: Step::Clone, error, pid: None })?;
        let pid = forked.pid;
        made.store(pid, Relaxed);
        outcome(pid, forked.begin(template, &self.pointers))
    }

    fn ask_forker(
        &mut self,
        context: &ChildContext,
        entry: CgroupEntry<'_>,
    ) -> io::Result<io::Result<Forked>> {
        let forker = self.forker.take().map_or_else(|| self.start_forker(), Ok)?;
        let files =
            [context.stdin, context.stdout, context.stderr].into_iter().chain(context.cgroups);
        // SAFETY: the descriptors of a context are open while it is used.
        let files =
            files.filter(|file| *file >= 0).map(|file| unsafe { BorrowedFd::borrow_raw(file) });
        let cgroup = if let CgroupEntry::CloneInto(dir) = entry { Some(dir) } else { None };
        let forked = forker.fork(&Vec::from_iter(files), cgroup)?;
        self.forker = Some(forker);
        Ok(forked)
    }

    /// It is reaped like an orphan.
    fn start_forker(&mut self) -> io::Result<Forker> {
        let (forker, socket) = Forker::new()?;
        let name = CString::new(FORKER)?;
        let programs = [template::OWN_PROGRAM.as_ptr(), null()];
        let none = self.null.as_raw_fd();
        let argv = [c"windlass".as_ptr(), name.as_ptr(), null()];
        let context = ChildContext {
            stdin: socket.as_raw_fd(),
            programs: programs.as_ptr(),
            argv: argv.as_ptr(),
            envp: argv[2..].as_ptr(),
            ..self.context(none, none, CgroupEntry::NoCgroup, [-1; 4])
        };
        let started = self.clone(&context, CgroupEntry::NoCgroup, &AtomicI32::new(0));
        started.map(|_| forker).map_err(|failure| failure.error)
    }

    fn clone(
        &mut self,
        context: &ChildContext,
        entry: CgroupEntry<'_>,
        made: &AtomicI32,
    ) -> Result<Pid, SpawnFailure> {
        // The kernel stores the pid before the child runs, so that a start that hangs can be
        // killed.
        let shared = (libc::CLONE_VM | libc::CLONE_VFORK | libc::CLONE_PARENT_SETTID) as u64;
        let parent_tid = made.as_ptr() as usize;
        let arg = (context as *const ChildContext).cast_mut().cast();

        // SAFETY: the child has a stack of its own, and shares memory only while this thread is
        // suspended, so `context` and everything it points to stay unchanged. `child::main` makes
        // only raw system calls. The kernel writes an `i32` to `made`, which is one.
        let result = unsafe {
            if self.has_clone3 {
                let (flag, cgroup) = match entry {
                    CgroupEntry::CloneInto(dir) => (CLONE_INTO_CGROUP, dir.as_raw_fd() as u64),
                    CgroupEntry::WriteProcs(_) | CgroupEntry::NoCgroup => (0, 0),
                };
                let args = CloneArgs {
                    flags: shared | flag,
                    parent_tid: parent_tid as u64,
                    exit_signal: libc::SIGCHLD as u64,
                    stack: self.stack.start as u64,
                    stack_size: STACK_BYTES as u64,
                    cgroup,
                    ..CloneArgs::default()
                };
                let args = [(&raw const args) as usize, size_of::<CloneArgs>(), 0, 0, 0];
                syscall::clone(libc::SYS_clone3, args, child::main, arg)
            } else {
                let flags = shared as usize | libc::SIGCHLD as usize;
                let top = self.stack.start as usize + STACK_BYTES;
                let args = [flags, top, parent_tid, 0, 0];
                syscall::clone(libc::SYS_clone, args, child::main, arg)
            }
        };

        if result < 0 {
            let error = io::Error::from_raw_os_error(-result as i32);
            return Err(SpawnFailure { step: Step::Clone, error, pid: None });
        }
        outcome(result as Pid, context.failure.get())
    }
}

fn outcome(pid: Pid, failure: Option<(Step, i32)>) -> Result<Pid, SpawnFailure> {
    let Some((step, errno)) = failure else { return Ok(pid) };
    Err(SpawnFailure { step, error: io::Error::from_raw_os_error(errno), pid: Some(pid) })
}

/// `struct clone_args` as of Linux 5.7.
#[repr(C)]
#[derive(Default)]
struct CloneArgs {
    flags: u64,
    pidfd: u64,
    child_tid: u64,
    parent_tid: u64,
    exit_signal: u64,
    stack: u64,
    stack_size: u64,
    tls: u64,
    set_tid: u64,
    set_tid_size: u64,
    cgroup: u64,
}

fn files_limit() -> io::Result<libc::rlimit64> {
    let mut limit = libc::rlimit64 { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: writes one limit.
    if unsafe { libc::getrlimit64(libc::RLIMIT_NOFILE, &mut limit) } < 0 {
        return Err(io::Error::last_os_error());
    }
    limit.rlim_cur = limit.rlim_max.min(FILES_SOFT);
    Ok(limit)
}

/// The stack for the child that shares this memory, with a guard area below it. There is one such
/// child at a time.
#[derive(Debug)]
struct Stack {
    mapping: *mut libc::c_void,
    start: *mut libc::c_void,
}

const GUARD_BYTES: usize = 64 << 10;

impl Stack {
    fn new() -> io::Result<Stack> {
        let bytes = GUARD_BYTES + STACK_BYTES;
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_STACK;
        // SAFETY: creates a new mapping at an address that the kernel chooses, and changes only
        // that.
        unsafe {
            let mapping = libc::mmap(null_mut(), bytes, libc::PROT_NONE, flags, -1, 0);
            if mapping == libc::MAP_FAILED {
                return Err(io::Error::last_os_error());
            }
            let start = mapping.byte_add(GUARD_BYTES);
            let stack = Stack { mapping, start };
            match libc::mprotect(start, STACK_BYTES, libc::PROT_READ | libc::PROT_WRITE) {
                0 => Ok(stack),
                _ => Err(io::Error::last_os_error()),
            }
        }
    }
}

impl Drop for Stack {
    fn drop(&mut self) {
        // SAFETY: this value owns the mapping, and no child uses it while this thread runs.
        unsafe { libc::munmap(self.mapping, GUARD_BYTES + STACK_BYTES) };
    }
}

#[cfg(test)]
mod tests;
