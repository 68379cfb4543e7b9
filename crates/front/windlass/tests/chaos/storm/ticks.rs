//! Computes the ticks of schedules, and wants for each one witnessed run, or an entry of the ledger that says why not.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, SystemTime};

use model::instant::{parse_ms, rfc3339_seconds};
use serde_json::{Value, json};
use testkit::{find_within, text};

use super::witness::{Line, task};
use crate::machine::Machine;

/// The name of each job and of its task, the seconds between its ticks and of a run, and its overlap.
const JOBS: [(&str, u64, f64, &str); 2] = [("quick", 2, 0.0, "allow"), ("slow", 3, 4.0, "skip")];

pub(super) fn now_ms() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap().as_millis() as u64
}

/// Schedules that tick from this time on.
pub(super) struct Schedules {
    from_ms: u64,
}

/// For each job and tick, the entries of the ledger that stand for it.
pub(super) struct Ledger(BTreeMap<(&'static str, u64), Vec<Value>>);

impl Schedules {
    pub(super) fn apply(machine: &Machine, ground: &Path) -> Schedules {
        for (name, every_s, seconds, overlap) in JOBS {
            // What the schedule skips by, the witness sees as a lock.
            let lock = if overlap == "skip" { name } else { "" };
            let job = json!({
                "name": name, "tasks": [task(name, seconds, ground, json!({ "env": { "LOCK": lock } }))],
                "schedule": { "cron": format!("*/{every_s} * * * * *"), "seconds": true, "overlap": overlap },
            });
            let file = ground.join(format!("{name}.json"));
            std::fs::write(&file, job.to_string()).unwrap();
            succeed(machine, &["apply", file.to_str().unwrap()]);
        }
        Schedules { from_ms: now_ms() }
    }

    /// Waits until all ticks up to now are decided, and pauses the schedules.
    pub(super) fn end(self, machine: &Machine) -> Ledger {
        let (until_ms, mut ledger) = (now_ms(), BTreeMap::new());
        for (name, every_s, ..) in JOBS {
            let ticks = (self.from_ms..until_ms).filter(|ms| ms % (every_s * 1_000) == 0);
            let ticks = Vec::from_iter(ticks);
            ledger.extend(find_within(Duration::from_secs(120), || {
                let page =
                    succeed(machine, &["schedule", "history", name, "--json", "-n", "10000"]);
                let page: Value = serde_json::from_str(&page).unwrap();
                assert_eq!(page["damaged"], 0);
                let entries = page["ticks"].as_array().unwrap();
                let of_tick = |tick: &u64| {
                    let ms = |time: &Value| parse_ms(time.as_str().unwrap()).unwrap();
                    let has =
                        |entry: &&Value| (ms(&entry["at"])..=ms(&entry["last_at"])).contains(tick);
                    match Vec::from_iter(entries.iter().filter(has).cloned()) {
                        own if own.is_empty() => {
                            Err(format!("{name} lacks {}", rfc3339_seconds(*tick)))
                        }
                        own => Ok(((name, *tick), own)),
                    }
                };
                ticks.iter().map(of_tick).collect::<Result<Vec<_>, _>>()
            }));
            succeed(machine, &["schedule", "pause", name]);
        }
        Ledger(ledger)
    }
}

impl Ledger {
    /// Fails at the first tick that is wrong; returns a summary.
    pub(super) fn check(&self, seen: &[Line]) -> String {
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

pub(super) fn succeed(machine: &Machine, words: &[&str]) -> String {
    let done = machine.windlass(words).output().unwrap();
    assert!(done.status.success(), "{words:?}: {}", text(&done.stderr));
    text(&done.stdout)
}
