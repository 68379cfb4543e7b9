//! The actual history of all tasks, which they log outside of Windlass.
//!
//! Each task logs its start and its end, each in one write to the end of a shared file, so the order of lines is the
//! order of events. While it runs it holds a lock named after its element, which the kernel releases with the last
//! process of the attempt. An attempt that overlaps finds the lock taken and logs that.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;

use proto::job::{Job, Task, Variable};
use tempfile::TempDir;

/// `SCRIPT LINES SECONDS HOW`: writes LINES lines, sleeps, and exits with a code, by a signal (`KILL`), or with a
/// remainder of its index (`index`). With `first` only the first attempt sleeps, and all exit with 0.
const SCRIPT: &str = r#"
exec 9>>"$GROUND/$WINDLASS_ELEMENT"
flock -n 9 || alone=no
say() {
    read -r up _ </proc/uptime
    printf '%s %s %s %s %s %s %s %s\n' "$1" "$WINDLASS_RUN" "$WINDLASS_INDEX" \
        "$WINDLASS_ATTEMPT" "$WINDLASS_FENCE" $$ "$up" "${alone:-yes}" >>"$GROUND/truth"
}
say start
if [ "$1" != 0 ]; then seq 1 "$1"; fi
echo "$WINDLASS_INDEX" >&2
case $3$WINDLASS_ATTEMPT in
    first1) sleep "$2" ;;
    first*) ;;
    *) if [ "$2" != 0 ]; then sleep "$2"; fi ;;
esac
say end
case $3 in
    first) exit 0 ;;
    KILL) kill -KILL $$ ;;
    index) exit $((WINDLASS_INDEX % 3)) ;;
    *) exit "$3" ;;
esac
"#;

/// Prefix for a command that must survive its supervisor, like processes started by a task.
pub(crate) const OUTLIVES: [&str; 3] = ["setpriv", "--pdeathsig", "clear"];

/// The directory with the log.
pub(crate) struct TaskLog {
    dir: TempDir,
}

/// A line written by a task.
#[derive(Clone, Debug)]
pub(crate) struct LogEntry {
    pub(crate) start: bool,
    pub(crate) attempt: u32,
    pub(crate) fence: u64,
    pub(crate) pid: u64,
    /// Seconds since boot, with a resolution of 10 ms.
    pub(crate) boot_s: f64,
}

impl TaskLog {
    pub(crate) fn new() -> TaskLog {
        for tool in ["flock", "seq", "setpriv", "sleep"] {
            let there = Command::new(tool).arg("--version").output();
            assert!(there.is_ok(), "`{tool}` is missing: install util-linux and coreutils");
        }
        TaskLog { dir: tempfile::tempdir().unwrap() }
    }

    fn path(&self) -> PathBuf {
        self.dir.path().canonicalize().unwrap()
    }

    /// A job with one task that runs the script. The task survives its supervisor.
    pub(crate) fn job(&self, lines: u32, seconds: f64, how: &str) -> Job {
        let (lines, seconds) = (lines.to_string(), seconds.to_string());
        let words = ["sh", "-c", SCRIPT, "task", &lines, &seconds, how];
        let words = [&OUTLIVES[..], &words].concat();
        let task_log = self.path().into_os_string().into_string().unwrap();
        let mut job = job(&words);
        job.tasks[0].env.push(Variable { name: "GROUND".to_owned(), value: task_log });
        job
    }

    /// A job with one task that waits for [`TaskLog::open_gate`] before it continues.
    pub(crate) fn gated(&self, rest: &str) -> Job {
        let gate = self.path().join("gate");
        let wait = format!("while [ ! -e {} ]; do sleep 0.02; done", gate.display());
        job(&["sh", "-c", &format!("{wait}; {rest}")])
    }

    pub(crate) fn open_gate(&self) {
        std::fs::write(self.path().join("gate"), "").unwrap();
    }

    /// All entries by run and index, in the order they were written.
    pub(crate) fn entries(&self) -> BTreeMap<(u64, u32), Vec<LogEntry>> {
        let text = std::fs::read_to_string(self.path().join("truth")).unwrap_or_default();
        let mut entries: BTreeMap<_, Vec<LogEntry>> = BTreeMap::new();
        for text in text.lines() {
            let words: Vec<&str> = text.split(' ').collect();
            let [what, run, index, attempt, fence, pid, boot_s, alone] = words[..] else {
                panic!("a damaged line: {text:?}");
            };
            assert_eq!(alone, "yes", "two attempts of an element overlap: {text}");
            let line = LogEntry {
                start: what == "start",
                attempt: attempt.parse().unwrap(),
                fence: fence.parse().unwrap(),
                pid: pid.parse().unwrap(),
                boot_s: boot_s.parse().unwrap(),
            };
            entries.entry((run.parse().unwrap(), index.parse().unwrap())).or_default().push(line);
        }
        entries
    }
}

/// The stdout of the script for this many lines.
pub(crate) fn stdout(lines: u32) -> Vec<u8> {
    (1..=lines).map(|line| format!("{line}\n")).collect::<String>().into_bytes()
}

/// A job with one task.
pub(crate) fn job(command: &[&str]) -> Job {
    let spec = model::JobSpec {
        namespace: "default".to_owned(),
        owner: "ann".to_owned(),
        actor: "user:ann".to_owned(),
        origin: "test".to_owned(),
        tasks: vec![model::TaskSpec {
            resources: model::Resources { cpu_milli: 500, memory_bytes: 0 },
            ..model::TaskSpec::new(command.iter().map(|word| (*word).to_owned()).collect())
        }],
        ..model::JobSpec::default()
    };
    Job::from(&spec)
}

/// The one task of a job.
pub(crate) fn task(job: &mut Job) -> &mut Task {
    &mut job.tasks[0]
}
