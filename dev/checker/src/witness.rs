//! Tasks that say outside of the cluster what they did, and whether anything ran beside them that must not.

use std::path::Path;

use jiff::Timestamp;
use serde_json::{Value, json};

/// `SCRIPT SECONDS`. Each attempt holds the file of its element, and with `LOCK` that of the lock. A member of a gang
/// also holds one of its own, looks for members of earlier attempts, and waits for the other member.
const SCRIPT: &str = r#"
cd "$GROUND/locks"
exec 9>>"$WINDLASS_RUN.$WINDLASS_TASK.$WINDLASS_INDEX"
flock -n 9 || alone=no
[ -z "$LOCK" ] || { exec 8>>"$LOCK"; flock -n 8 || alone=no; }
gang=gang.$WINDLASS_RUN
if [ -n "$WINDLASS_GANG_RANK" ]; then
    exec 8>>"$gang.$WINDLASS_GANG_RANK.$WINDLASS_ATTEMPT"
    flock 8
    for file in "$gang".*; do
        [ "${file##*.}" = "$WINDLASS_ATTEMPT" ] || flock -sn "$file" true || alone=no
    done
fi
say() {
    echo "$1 $WINDLASS_RUN $WINDLASS_TASK $WINDLASS_INDEX $WINDLASS_ATTEMPT ${alone:-yes} ${WINDLASS_TICK:--} ${GOT:--}" >>../witness
}
say start
[ -z "$WINDLASS_GANG_RANK" ] || until [ -e "$gang.$((1 - WINDLASS_GANG_RANK)).$WINDLASS_ATTEMPT" ]; do sleep 0.1; done
sleep "$1"
[ -z "$WINDLASS_RESULT" ] || echo "$WINDLASS_ATTEMPT" >"$WINDLASS_RESULT"
say end
"#;

/// What a task has said.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Line {
    pub(crate) is_start: bool,
    /// The run of its task.
    pub run: u64,
    pub(crate) task: String,
    pub(crate) index: u32,
    pub(crate) attempt: u32,
    pub(crate) is_alone: bool,
    /// The tick that has started the run, if any.
    pub tick_ms: Option<u64>,
    /// The result that it got from another task, which is the number of that one's attempt.
    pub(crate) got: Option<u32>,
}

/// A task that takes this long, with more fields.
pub(crate) fn task(name: &str, seconds: f64, ground: &Path, more: Value) -> Value {
    let mut task = more;
    task["name"] = json!(name);
    task["command"] = json!(["sh", "-c", SCRIPT, "task", seconds.to_string()]);
    task["env"]["GROUND"] = json!(ground);
    task["resources"] = json!({ "cpu_milli": 100, "memory_bytes": 0 });
    task["losses_max"] = json!(1_000);
    task
}

/// All whole lines, in the order of the events.
pub fn read(ground: &Path) -> Vec<Line> {
    let text = std::fs::read_to_string(ground.join("witness")).unwrap_or_default();
    let line = |text: &str| {
        let [what, run, task, index, attempt, alone, tick, got] =
            Vec::from_iter(text.split_whitespace())[..]
        else {
            panic!("a damaged line: {text:?}");
        };
        Line {
            is_start: what == "start",
            run: run.parse().unwrap(),
            task: task.to_owned(),
            index: index.parse().unwrap(),
            attempt: attempt.parse().unwrap(),
            is_alone: alone == "yes",
            tick_ms: parse_ms(tick),
            got: got.parse().ok(),
        }
    };
    text.split_inclusive('\n').filter(|text| text.ends_with('\n')).map(line).collect()
}

/// The Unix milliseconds of a time in the format of RFC 3339.
pub(crate) fn parse_ms(time: &str) -> Option<u64> {
    let time: Timestamp = time.parse().ok()?;
    time.as_millisecond().try_into().ok()
}
