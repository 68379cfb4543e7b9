//! Random jobs and their expected results.
//!
//! A task logs its start and its end outside of the cluster, each in one write to the end of a shared file, so the
//! order of lines is the order of events. While it runs it holds a lock named after its element, which the kernel
//! releases with the last process of the attempt. A second attempt that overlaps finds the lock taken and logs that.

use std::path::Path;

use serde_json::{Value, json};
use testkit::Rng;

/// `SCRIPT LINES SECONDS HOW TERM`: writes LINES lines, sleeps halfway, and exits with a code, by a signal (`KILL`), or
/// with a remainder of its index (`index`). With `deaf` it ignores SIGTERM. With `WAITS` it also waits for its release.
const SCRIPT: &str = r#"
[ "$4" = deaf ] && trap '' TERM
exec 9>>"$GROUND/locks/$WINDLASS_ELEMENT"
flock -n 9 || alone=no
say() {
    read -r up _ </proc/uptime
    printf '%s %s %s %s %s %s %s %s\n' "$1" "$WINDLASS_RUN" "$WINDLASS_INDEX" "$WINDLASS_ATTEMPT" \
        "$WINDLASS_FENCE" "$WINDLASS_NODE_NAME" "$up" "${alone:-yes}" >>"$GROUND/truth"
}
write() { seq -f "$WINDLASS_RUN.$WINDLASS_INDEX %.0f" "$1" "$2"; }
say start
[ -e in ] && { cat in; echo "$WINDLASS_RUN.$WINDLASS_INDEX"; } >out
write 1 "$1"
echo "$WINDLASS_RUN.$WINDLASS_INDEX half" >&2
[ "$2" = 0 ] || sleep "$2"
[ -z "$WAITS" ] || until [ -e "$GROUND/release.$WINDLASS_RUN" ]; do sleep 0.3; done
write $(($1 + 1)) $(($1 * 2))
say end
case $3 in
    KILL) kill -KILL $$ ;;
    index) exit $((WINDLASS_INDEX % 3)) ;;
    *) exit "$3" ;;
esac
"#;
/// Far more than any task here can lose.
const LOSSES_MAX: u32 = 1_000;

/// A job with one task.
#[derive(Clone, Debug)]
pub(crate) struct Work {
    pub(crate) indices: Vec<u32>,
    /// Half of the lines written to stdout.
    lines: u32,
    seconds: f64,
    ignores_sigterm: bool,
    /// The reserved CPU time.
    cpu_milli: u32,
    pub(crate) end: End,
    /// The content of the file `in`, from which each element makes the artifact `out`.
    pub(crate) upload: Option<String>,
    /// The node on which it runs until it is released.
    waits_on: Option<String>,
}

/// The expected result of each element.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum End {
    Code(u8),
    /// A nonzero exit code that the job defines as success.
    Widened(u8),
    Killed,
    /// The exit code is the index modulo three.
    ByIndex,
    /// Canceled, before or after its start.
    Canceled,
}

impl Work {
    /// A job that succeeds at once.
    fn short() -> Work {
        Work {
            indices: vec![0],
            lines: 2,
            seconds: 0.0,
            ignores_sigterm: false,
            cpu_milli: 500,
            end: End::Code(0),
            upload: None,
            waits_on: None,
        }
    }

    /// A job that runs on this node until it is released.
    pub(crate) fn waiting_on(node: &str) -> Work {
        Work { cpu_milli: 100, waits_on: Some(node.to_owned()), ..Work::short() }
    }

    /// A random job.
    pub(crate) fn any(rng: &mut Rng) -> Work {
        let upload = (rng.from(0, 3) == 0).then(|| format!("upload {}\n", rng.from(0, 1 << 40)));
        let mut work = Work { upload, ..Work::short() };
        match rng.from(0, 18) {
            0..=2 => {}
            3 => work.end = End::Code(rng.from(1, 100) as u8),
            4 => work.end = End::Killed,
            5 => work.end = End::Widened(rng.from(1, 100) as u8),
            6 | 7 => work.lines = rng.from(2_000, 20_000) as u32,
            8..=10 => {
                work.indices = (1..=rng.from(2, 9) as u32).collect();
                work.end = End::ByIndex;
                work.seconds = rng.from(0, 20) as f64 / 10.0;
            }
            11 | 12 => work.seconds = rng.from(5, 60) as f64 / 10.0,
            // Much longer than a lease and its margin, so that an attempt that is not stopped overlaps with its
            // successor.
            13..=16 => {
                work.seconds = rng.from(150, 300) as f64 / 10.0;
                work.ignores_sigterm = rng.from(0, 2) == 0;
                work.cpu_milli = 100;
            }
            _ => (work.end, work.seconds) = (End::Canceled, 600.0),
        }
        work
    }

    /// The request body for REST. `tree` has its upload.
    pub(crate) fn job(&self, log_dir: &Path, tree: Option<Value>) -> Value {
        let how = match self.end {
            End::Code(code) | End::Widened(code) => code.to_string(),
            End::Killed => "KILL".to_owned(),
            End::ByIndex => "index".to_owned(),
            End::Canceled => "0".to_owned(),
        };
        let hears = if self.ignores_sigterm { "deaf" } else { "hears" };
        let (lines, seconds) = (self.lines.to_string(), self.seconds.to_string());
        let command = ["sh", "-c", SCRIPT, "task", &lines, &seconds, &how, hears];
        let mut task = json!({
            "command": command, "env": { "GROUND": log_dir },
            "resources": { "cpu_milli": self.cpu_milli, "memory_bytes": 0 }, "losses_max": LOSSES_MAX,
        });
        if let [first, .., last] = self.indices[..] {
            task["array"] = json!({ "first": first, "last": last, "step": 1 });
        }
        if let End::Widened(code) = self.end {
            task["success_codes"] = json!([code]);
        }
        if let Some(node) = &self.waits_on {
            task["nodes"] = json!({ "names": [node] });
            task["env"]["WAITS"] = json!("yes");
        }
        if let Some(tree) = tree {
            task["files"] = json!([{ "tree": tree }]);
            task["artifacts"] = json!(["out"]);
            // What tells the changes has to outlast a restart of the daemon, or the attempt is lost.
            task["optional_artifacts"] = json!(["in", "@changed"]);
        }
        json!({ "tasks": [task] })
    }

    /// What an element writes to stdout and stderr if it runs to its end.
    pub(crate) fn output(&self, run: u64, index: u32) -> [Vec<u8>; 2] {
        let lines = 1..=self.lines * 2;
        let stdout: String = lines.map(|line| format!("{run}.{index} {line}\n")).collect();
        [stdout.into_bytes(), format!("{run}.{index} half\n").into_bytes()]
    }

    /// The exit code of the run: for an array that of the failed element with the lowest index.
    pub(crate) fn exit_code(&self) -> Option<i64> {
        let code = |index: &u32| match self.end.of(*index) {
            ("succeeded", _) => Some(0),
            (_, code) => code,
        };
        match self.end {
            End::Canceled => None,
            _ => Some(self.indices.iter().filter_map(code).find(|code| *code != 0).unwrap_or(0)),
        }
    }
}

impl End {
    /// The state of an element and its exit code, or 128 plus its signal; `None` if it varies.
    pub(crate) fn of(self, index: u32) -> (&'static str, Option<i64>) {
        let by_code = |code: i64| (if code == 0 { "succeeded" } else { "failed" }, Some(code));
        match self {
            End::Code(code) => by_code(code.into()),
            End::Widened(code) => ("succeeded", Some(code.into())),
            End::Killed => ("failed", Some(128 + 9)),
            End::ByIndex => by_code((index % 3).into()),
            End::Canceled => ("canceled", None),
        }
    }
}
