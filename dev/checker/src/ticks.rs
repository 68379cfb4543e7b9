//! Computes the ticks of schedules, and wants for each one witnessed run, or an entry of the ledger that says why not.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};
use testkit::{find_within, until};

use crate::node::Node;
use crate::witness::{self, Line, parse_ms, task};

/// The name of each job and of its task, the seconds between its ticks and of a run, and its overlap.
const JOBS: [(&str, u64, f64, &str); 2] = [("quick", 2, 0.0, "allow"), ("slow", 3, 4.0, "skip")];

/// Schedules that tick from this time on.
pub struct Schedules {
    from_ms: u64,
    ground: PathBuf,
}

/// For each job and tick, the entries of the ledger that stand for it.
pub struct Ledger(BTreeMap<(&'static str, u64), Vec<Value>>);

impl Schedules {
    /// Registers the jobs. Their tasks write to the witness in `ground`.
    pub fn apply(node: &impl Node, ground: &Path) -> Schedules {
        for (name, every_s, seconds, overlap) in JOBS {
            // What the schedule skips by, the witness sees as a lock.
            let lock = if overlap == "skip" { name } else { "" };
            let job = json!({
                "name": name, "tasks": [task(name, seconds, ground, json!({ "env": { "LOCK": lock } }))],
                "schedule": { "cron": format!("*/{every_s} * * * * *"), "seconds": true, "overlap": overlap },
            });
            let file = ground.join(format!("{name}.json"));
            std::fs::write(&file, job.to_string()).unwrap();
            node.succeed(&["apply", file.to_str().unwrap()]);
            // Earlier schedules of the same cluster have left it paused.
            node.succeed(&["schedule", "resume", name]);
        }
        Schedules { from_ms: node.now_ms(), ground: ground.to_owned() }
    }

    /// Waits until all ticks up to now are decided, and pauses the schedules. Ticks in the times that a test has
    /// jumped over are left out.
    pub fn end(self, node: &impl Node, skipped_ms: &[Range<u64>]) -> Ledger {
        // Only then has a tick been skipped, which the check wants to see.
        until("a slow run has ended", || {
            witness::read(&self.ground).iter().any(|line| line.task == "slow" && !line.is_start)
        });

        let (until_ms, mut ledger) = (node.now_ms(), BTreeMap::new());
        for (name, every_s, ..) in JOBS {
            let every_ms = every_s * 1_000;
            let all =
                (self.from_ms.next_multiple_of(every_ms)..until_ms).step_by(every_ms as usize);
            let is_skipped = |tick: &u64| skipped_ms.iter().any(|times| times.contains(tick));
            let ticks = Vec::from_iter(all.filter(|tick| !is_skipped(tick)));
            ledger.extend(find_within(Duration::from_secs(120), || {
                let page = node.succeed(&["schedule", "history", name, "--json", "-n", "10000"]);
                let page: Value = serde_json::from_str(&page).unwrap();
                assert_eq!(page["damaged"], 0);
                let (mut entries, now_ms) =
                    (page["ticks"].as_array().unwrap().clone(), node.now_ms());
                entries.retain(|entry| !is_missed_by_wrong_clock(entry, now_ms));
                let of_tick = |tick: &u64| {
                    let has =
                        |entry: &&Value| (ms(&entry["at"])..=ms(&entry["last_at"])).contains(tick);
                    match Vec::from_iter(entries.iter().filter(has).cloned()) {
                        own if own.is_empty() => {
                            let time = Timestamp::from_millisecond(*tick as i64).unwrap();
                            Err(format!("{name} lacks {time}"))
                        }
                        own => Ok(((name, *tick), own)),
                    }
                };
                ticks.iter().map(of_tick).collect::<Result<Vec<_>, _>>()
            }));
            node.succeed(&["schedule", "pause", name]);
        }
        Ledger(ledger)
    }
}

/// Whether an entry records ticks as missed that have not come yet. All of its ticks have to be decided again.
fn is_missed_by_wrong_clock(entry: &Value, now_ms: u64) -> bool {
    entry["outcome"] == "missed" && ms(&entry["last_at"]) > now_ms
}

fn ms(time: &Value) -> u64 {
    parse_ms(time.as_str().unwrap()).unwrap()
}

impl Ledger {
    /// Fails at the first tick that is wrong; returns a summary.
    pub fn check(&self, seen: &[Line]) -> String {
        let mut outcomes = BTreeMap::new();
        for ((job, tick_ms), entries) in &self.0 {
            let own =
                seen.iter().filter(|line| line.task == *job && line.tick_ms == Some(*tick_ms));
            let runs = BTreeSet::from_iter(own.map(|line| line.run));
            let [entry] = &entries[..] else { panic!("{job} has a tick twice: {entries:#?}") };
            let has_run = entry["outcome"] == "ran";
            let named = BTreeSet::from_iter(entry["run"].as_u64().filter(|_| has_run));
            assert_eq!(runs, named, "the witnessed runs of {entry:#}");
            assert!(
                if has_run { !runs.is_empty() } else { entry["reason"].is_string() },
                "{entry:#}"
            );
            *outcomes
                .entry(format!("{job} {}", entry["outcome"].as_str().unwrap()))
                .or_insert(0) += 1;
        }
        assert!(
            outcomes.contains_key("quick ran") && outcomes.contains_key("slow skipped"),
            "{outcomes:?}"
        );
        format!("ticks: {outcomes:?}")
    }
}
