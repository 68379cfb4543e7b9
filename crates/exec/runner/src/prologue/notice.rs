//! The line in the output of a job of `sbatch` that says why it was ended, in Slurm's words, since programs look for them,
//! and the line in any task's file that says that its leftover processes were ended.
//!
//! Only the copier has the job's files open. The supervisor tells it the cause by a signal.
//! The copier in turn shows by its name that it waits for a file.

use model::StopCause;

use crate::spawn::Pid;

/// The name of the prologue until it executes the command.
pub(super) const PROLOGUE: &std::ffi::CStr = c"task-prologue";
/// The name of the process that copies output.
pub(super) const COPIER: &std::ffi::CStr = c"task-output";
/// Its name while a write stalls, and once it has nothing left to do but to complete its files.
pub(super) const WAITING_COPIER: &std::ffi::CStr = c"task-output-lag";

/// Real-time signals, and what follows the time in their lines.
const CAUSES: [(i32, &str); 4] = [
    (40, ""),
    (41, " DUE TO TIME LIMIT"),
    (42, " DUE TO JOB REQUEUE"),
    (43, " DUE TO NODE FAILURE"),
];

/// The real-time signal for an attempt that the supervisor kills for its memory.
const OUT_OF_MEMORY: i32 = 44;
/// The real-time signal for [`model::outcome::LEFTOVERS_ENDED`].
pub(super) const LEFTOVERS: i32 = 45;

/// Tells the copier among these processes that the attempt is being stopped.
pub(crate) fn tell(pids: Vec<Pid>, cause: StopCause, runs_again: bool) {
    let (signal, _) = CAUSES[match cause {
        StopCause::Timeout | StopCause::Deadline => 1,
        StopCause::Down | StopCause::Lease => 3,
        StopCause::Cancel => 0,
        _ => 2 * usize::from(runs_again),
    }];
    signal_copier(pids, signal);
}

/// Tells the copier among these processes that the attempt is being killed for its memory, which no cgroup counts.
pub(crate) fn tell_out_of_memory(pids: Vec<Pid>) {
    signal_copier(pids, OUT_OF_MEMORY);
}

/// Tells the copier among these processes that the others have outlived the main process, and are being ended.
pub(crate) fn tell_leftovers(pids: Vec<Pid>) {
    signal_copier(pids, LEFTOVERS);
}

fn signal_copier(pids: Vec<Pid>, signal: i32) {
    let is_copier = |pid: &Pid| has_name(*pid, &[COPIER, WAITING_COPIER]);
    // SAFETY: a simple system call.
    pids.into_iter().filter(is_copier).for_each(|pid| _ = unsafe { libc::kill(pid, signal) });
}

/// Tells the supervisor why the attempt is no success, whatever its command exits with.
pub(super) fn leave_fault(why: &str) {
    if let Ok(result) = std::env::var(task_variables::RESULT) {
        let _ = std::fs::write(format!("{result}.fault"), format!("{why:.1000}"));
    }
}

/// Whether [`tell`] sends this signal.
pub(super) fn is_stop(signal: i32) -> bool {
    CAUSES.iter().any(|(own, _)| *own == signal)
}

/// Whether one of these processes is a copier that waits for a file.
pub(crate) fn waits_for_file(pids: &[Pid]) -> bool {
    pids.iter().any(|pid| has_name(*pid, &[WAITING_COPIER]))
}

/// Whether this is a process that Windlass adds to an attempt, and that writes to a disk.
pub(crate) fn is_helper(pid: Pid) -> bool {
    has_name(pid, &[PROLOGUE, COPIER, WAITING_COPIER, container::SHIM_NAME])
}

fn has_name(pid: Pid, names: &[&std::ffi::CStr]) -> bool {
    let own = std::fs::read(format!("/proc/{pid}/comm")).unwrap_or_default();
    names.iter().any(|name| name.to_bytes() == own.trim_ascii_end())
}

/// The lines of one job.
pub(super) struct Notices {
    job: u64,
    node: String,
    /// The file that counts kills for memory in its cgroup, and that count at its start.
    kills: Option<(String, u64)>,
}

impl Notices {
    pub(super) fn new(job: u64, node: &str, has_memory_limit: bool) -> Notices {
        let file = has_memory_limit.then(counter).flatten();
        Notices {
            job,
            node: node.to_owned(),
            kills: file
                .and_then(|file| Some((kills(&file)?, file)))
                .map(|(count, file)| (file, count)),
        }
    }

    pub(super) fn of_signal(&self, signal: i32) -> Option<String> {
        if signal == OUT_OF_MEMORY {
            return Some(self.of_kills(1));
        }
        let (_, cause) = CAUSES.iter().find(|(own, _)| *own == signal)?;
        let Notices { job, node, .. } = self;
        Some(format!(
            "slurmstepd: error: *** JOB {job} ON {node} CANCELLED AT {}{cause} ***\n",
            local_time()
        ))
    }

    pub(super) fn at_end(&self) -> Option<String> {
        let (file, before) = self.kills.as_ref()?;
        let count = kills(file)?.checked_sub(*before).filter(|count| *count > 0)?;
        Some(self.of_kills(count))
    }

    fn of_kills(&self, count: u64) -> String {
        format!(
            "slurmstepd: error: Detected {count} oom-kill event(s) in StepId={}.batch. Some of your processes may have been killed by the cgroup out-of-memory handler.\n",
            self.job
        )
    }
}

fn counter() -> Option<String> {
    let own = std::fs::read_to_string("/proc/self/cgroup").ok()?;
    let path = |controller: &str| {
        own.lines().find_map(|line| line.split_once(':')?.1.strip_prefix(controller))
    };
    let in_v1 =
        path("memory:").map(|path| format!("/sys/fs/cgroup/memory{path}/memory.oom_control"));
    in_v1.or_else(|| Some(format!("/sys/fs/cgroup{}/memory.events", path(":")?)))
}

fn kills(file: &str) -> Option<u64> {
    std::fs::read_to_string(file)
        .ok()?
        .lines()
        .find_map(|line| line.strip_prefix("oom_kill ")?.parse().ok())
}

fn local_time() -> String {
    let now_ms = system::now_ms();
    // SAFETY: all zeros is a valid `tm`, and the call writes only to that.
    let offset_s = unsafe {
        let mut parts: libc::tm = std::mem::zeroed();
        libc::localtime_r(&((now_ms / 1000) as _), &mut parts);
        parts.tm_gmtoff
    };
    model::instant::rfc3339_seconds(now_ms.saturating_add_signed(offset_s * 1000))
        .trim_end_matches('Z')
        .to_owned()
}
