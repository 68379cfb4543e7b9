//! What a new process does before it executes its program.
//!
//! It shares the supervisor's memory, while the supervisor's thread is suspended. So it may only
//! make raw system calls and read memory. It must never allocate, panic, lock, or touch
//! thread-local state.

use std::cell::Cell;
use std::ffi::{CString, c_char, c_void};
use std::mem::MaybeUninit;
use std::os::fd::RawFd;

use model::UlimitResource;

use super::expected::RawExpected;
use super::is_file_server_error;
use super::syscall::call;
use super::ulimits::RawUlimit;

/// The child's instructions, and its report of what failed. All pointers stay valid while the child
/// uses them, because the parent that owns the data is suspended.
pub(super) struct ChildContext {
    /// Open files by which the child enters the cgroups that it was not created in, or -1.
    pub(super) cgroups: [RawFd; 5],
    /// The supervisor.
    pub(super) parent: i32,
    pub(super) stdin: RawFd,
    pub(super) stdout: RawFd,
    pub(super) stderr: RawFd,
    /// Whether the supervisor changed its own `oom_score_adj`.
    pub(super) reset_oom: bool,
    pub(super) files: libc::rlimit64,
    pub(super) umask: u32,
    pub(super) user: Option<Credentials>,
    pub(super) nice: Option<i32>,
    pub(super) ulimits: *const RawUlimit,
    pub(super) ulimits_count: usize,
    pub(super) cwd: *const c_char,
    /// The paths of the node that its container will mount.
    pub(super) mounted: *const [CString],
    /// The files of which it must not have a stale copy.
    pub(super) expected: *const [RawExpected],
    /// The paths to try, in this order, ending with a null pointer. If there are none, the child
    /// exits without an error.
    pub(super) programs: *const *const c_char,
    pub(super) argv: *const *const c_char,
    pub(super) envp: *const *const c_char,
    /// The step that failed, and the error from the kernel.
    pub(super) failure: Cell<Option<(Step, i32)>>,
}

/// The user and groups that the process runs as.
#[derive(Clone, Copy)]
pub(super) struct Credentials {
    pub(super) uid: u32,
    pub(super) gid: u32,
    pub(super) groups: *const u32,
    pub(super) groups_count: usize,
}

/// The step at which a child failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Creating the process.
    Clone,
    /// Entering its cgroup.
    Enter,
    /// Creating a session.
    Session,
    /// Setting up its descriptors.
    Descriptors,
    /// Setting the limits that every task has.
    Limits,
    /// Changing to its user.
    User,
    /// Setting its nice value.
    Nice,
    /// Setting this limit, which its task asks for.
    Ulimit(UlimitResource),
    /// Changing to its working directory.
    Directory,
    /// Looking at the paths that its container mounts.
    Mounted,
    /// Comparing the expected file at this position, which is stale.
    Expected(usize),
    /// Opening the output files that its task names, in the prologue.
    Output,
    /// Executing its program.
    Exec,
}

/// The child's entry point.
///
/// # Safety
/// `arg` points to a [`ChildContext`] that stays valid until the child has executed its program or
/// exited.
pub(super) unsafe extern "C" fn main(arg: *mut c_void) -> ! {
    // SAFETY: guaranteed by the caller.
    let context = unsafe { &*arg.cast::<ChildContext>() };
    // SAFETY: all pointers are valid, see `ChildContext`.
    let done = unsafe {
        match prepare(context) {
            Ok(()) => execute(context),
            failed => failed,
        }
    };
    context.failure.set(done.err());
    loop {
        // SAFETY: exits without running any of the parent's cleanup.
        unsafe { call(libc::SYS_exit_group, [127, 0, 0, 0, 0]) };
    }
}

/// Sets up the process for its program. The order matters: first the cgroup, the user
/// after everything that needs root, then what only that user's rights may allow, and the signal
/// mask last.
#[inline(always)]
pub(super) unsafe fn prepare(context: &ChildContext) -> Result<(), (Step, i32)> {
    // SAFETY: simple system calls; every pointer is static or part of the context.
    unsafe {
        for file in context.cgroups {
            if file >= 0 {
                let zero = c"0".as_ptr() as usize;
                check(Step::Enter, call(libc::SYS_write, [file as usize, zero, 1, 0, 0]))?;
            }
        }

        check(Step::Session, call(libc::SYS_setsid, [0; 5]))?;
        for (from, to) in [(context.stdin, 0), (context.stdout, 1), (context.stderr, 2)] {
            let result = call(libc::SYS_dup3, [from as usize, to, 0, 0, 0]);
            check(Step::Descriptors, result)?;
        }

        call(libc::SYS_umask, [context.umask as usize, 0, 0, 0, 0]);
        if context.reset_oom {
            reset_oom();
        }
        let files = (&raw const context.files) as usize;
        let nofile = libc::RLIMIT_NOFILE as usize;
        check(Step::Limits, call(libc::SYS_prlimit64, [0, nofile, files, 0, 0]))?;

        if let Some(user) = context.user {
            become_user(user)?;
        }
        limit_itself(context)?;
        check(Step::Directory, call(libc::SYS_chdir, [context.cwd as usize, 0, 0, 0, 0]))?;
        look_at_mounted(context)?;
        let expected = &*context.expected;
        if let Some(at) = expected.iter().position(RawExpected::is_stale) {
            return Err((Step::Expected(at), libc::EINVAL));
        }
        die_with_parent(context.parent)?;

        let none = 0_u64;
        let mask = (&raw const none) as usize;
        call(libc::SYS_rt_sigprocmask, [libc::SIG_SETMASK as usize, mask, 0, 8, 0]);
        Ok(())
    }
}

/// Waits for the file systems that a container will mount. If one hangs, the attempt then has not started yet, and can
/// be given up. All errors but those of a file server are left to the shim, which knows the task's rights.
#[inline(always)]
unsafe fn look_at_mounted(context: &ChildContext) -> Result<(), (Step, i32)> {
    let mut found = MaybeUninit::<libc::statfs>::uninit();
    // SAFETY: the paths are part of the context, and the kernel only writes to `found`.
    unsafe {
        for path in &*context.mounted {
            let args = [path.as_ptr() as usize, found.as_mut_ptr() as usize, 0, 0, 0];
            let errno = -call(libc::SYS_statfs, args) as i32;
            if is_file_server_error(errno) {
                return Err((Step::Mounted, errno));
            }
        }
    }
    Ok(())
}

/// Makes the kernel kill this process when the supervisor dies: there may be no other supervisor to
/// end it in time. Changing the user would reset this, so it has to come later.
#[inline(always)]
unsafe fn die_with_parent(parent: i32) -> Result<(), (Step, i32)> {
    let signal = [libc::PR_SET_PDEATHSIG as usize, libc::SIGKILL as usize, 0, 0, 0];
    // SAFETY: the arguments are ordinary numbers.
    let now = unsafe {
        call(libc::SYS_prctl, signal);
        call(libc::SYS_getppid, [0; 5])
    };
    // The supervisor may have died before the call above. Then the parent has changed.
    if now == parent as isize { Ok(()) } else { Err((Step::Exec, libc::ESRCH)) }
}

/// Resets the out-of-memory score, which is lower only for the supervisor. Failing to do so does
/// not stop the task.
#[inline(always)]
unsafe fn reset_oom() {
    let path = c"/proc/self/oom_score_adj".as_ptr() as usize;
    let here = libc::AT_FDCWD as isize as usize;
    let flags = libc::O_WRONLY as usize;
    // SAFETY: the strings are static.
    unsafe {
        let file = call(libc::SYS_openat, [here, path, flags, 0, 0]);
        if file >= 0 {
            call(libc::SYS_write, [file as usize, c"0".as_ptr() as usize, 1, 0, 0]);
            call(libc::SYS_close, [file as usize, 0, 0, 0, 0]);
        }
    }
}

#[inline(always)]
unsafe fn become_user(user: Credentials) -> Result<(), (Step, i32)> {
    let uid = user.uid as usize;
    let gid = user.gid as usize;
    // SAFETY: the groups are valid for their count.
    unsafe {
        let groups = [user.groups_count, user.groups as usize, 0, 0, 0];
        check(Step::User, call(libc::SYS_setgroups, groups))?;
        check(Step::User, call(libc::SYS_setresgid, [gid, gid, gid, 0, 0]))?;
        check(Step::User, call(libc::SYS_setresuid, [uid, uid, uid, 0, 0]))
    }
}

/// Sets the nice value and the limits that the task asks for. Its user must be set by then, because
/// the kernel decides by that user's rights what is allowed.
#[inline(always)]
unsafe fn limit_itself(context: &ChildContext) -> Result<(), (Step, i32)> {
    // SAFETY: the limits are valid for their count.
    unsafe {
        if let Some(nice) = context.nice {
            let own = [libc::PRIO_PROCESS as usize, 0, nice as usize, 0, 0];
            check(Step::Nice, call(libc::SYS_setpriority, own))?;
        }
        for at in 0..context.ulimits_count {
            let ulimit = &*context.ulimits.add(at);
            let limit = (&raw const ulimit.limit) as usize;
            let result = call(libc::SYS_prlimit64, [0, ulimit.number, limit, 0, 0]);
            check(Step::Ulimit(ulimit.resource), result)?;
        }
    }
    Ok(())
}

/// Tries the programs in the same way as `execvp`: a missing or forbidden one is skipped, and if
/// any was forbidden, the error is "permission denied".
#[inline(always)]
unsafe fn execute(context: &ChildContext) -> Result<(), (Step, i32)> {
    let mut next = context.programs;
    let mut fault = 0;
    loop {
        // SAFETY: the list ends with a null pointer, at which this loop returns.
        let program = unsafe { *next };
        if program.is_null() {
            return if fault == 0 { Ok(()) } else { Err((Step::Exec, fault)) };
        }
        let args = [program as usize, context.argv as usize, context.envp as usize, 0, 0];
        // SAFETY: program, arguments and environment are null-terminated.
        let errno = -unsafe { call(libc::SYS_execve, args) } as i32;
        match errno {
            libc::ENOENT | libc::ENOTDIR if fault == libc::EACCES => {}
            libc::ENOENT | libc::ENOTDIR | libc::EACCES => fault = errno,
            _ => return Err((Step::Exec, errno)),
        }
        // SAFETY: the end of the list has not been reached.
        next = unsafe { next.add(1) };
    }
}

#[inline(always)]
fn check(step: Step, result: isize) -> Result<(), (Step, i32)> {
    if result < 0 { Err((step, -result as i32)) } else { Ok(()) }
}
