//! What a driver remembers of tasks. It does no I/O, and all of it can be found again.

use std::collections::HashMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::task::Task;

/// How many tasks `DescribeTasks` takes.
pub(crate) const BATCH_MAX: usize = 100;
/// A description that was fetched along with others is good for one look within this time.
const FRESH: Duration = Duration::from_secs(1);
/// For how long ECS may deny a task that it has shown. AWS advises to try for five minutes.
const LAG: Duration = Duration::from_secs(300);
/// A task that nobody has looked at for this long is not described along with others.
const FOLLOWED: Duration = Duration::from_secs(60);
/// A task that nobody has looked at or listed for this long is dropped.
const KEPT: Duration = Duration::from_secs(900);
/// The pause between two searches for a name: a quarter of the time since the first, within these bounds.
const SEARCH_PAUSE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(300));

#[derive(Default)]
pub(crate) struct Table {
    /// By ARN.
    entries: HashMap<String, Entry>,
    /// By `startedBy`.
    arns: HashMap<String, String>,
    /// The first and the last search for each name that was not found.
    misses: HashMap<String, (Instant, Instant)>,
}

struct Entry {
    task: Task,
    /// When ECS has last shown it.
    seen: Instant,
    /// When `DescribeTasks` was last asked for it, whatever the answer was.
    described: Option<Instant>,
    /// A look has used that answer.
    is_told: bool,
    /// When the last look began.
    looked: Option<Instant>,
    /// When it was last looked at or listed.
    used: Instant,
}

impl Table {
    pub(crate) fn arn(&self, name: &str) -> Option<String> {
        self.arns.get(name).cloned()
    }

    /// ECS has shown a task. An answer may be older than the one before it, so an end is kept.
    pub(crate) fn record(&mut self, task: Task, now: Instant) {
        self.arns.entry(task.started_by.clone()).or_insert_with(|| task.task_arn.clone());
        match self.entries.get_mut(&task.task_arn) {
            Some(entry) if entry.task.has_stopped() => {}
            Some(entry) => {
                entry.task = task;
                entry.seen = now;
            }
            None => {
                let arn = task.task_arn.clone();
                let entry = Entry {
                    task,
                    seen: now,
                    described: None,
                    is_told: true,
                    looked: None,
                    used: now,
                };
                self.entries.insert(arn, entry);
            }
        }
    }

    /// `DescribeTasks` was asked for these, and its answer was recorded.
    pub(crate) fn described(&mut self, arns: &[String], now: Instant) {
        for arn in arns {
            if let Some(entry) = self.entries.get_mut(arn) {
                entry.described = Some(now);
                entry.is_told = false;
            }
        }
    }

    /// Whether a task that was listed is known.
    pub(crate) fn listed(&mut self, arn: &str, now: Instant) -> bool {
        self.entries.get_mut(arn).map(|entry| entry.used = now).is_some()
    }

    /// Begins or goes on with a look at a task, and returns whether it needs a new description.
    pub(crate) fn look(&mut self, arn: &str, began: Instant) -> bool {
        let Some(entry) = self.entries.get_mut(arn) else { return true };
        entry.looked = Some(began);
        entry.used = began;
        let is_fresh = !entry.is_told && entry.described.is_some_and(|at| at + FRESH >= began);
        !is_fresh && !entry.task.has_stopped()
    }

    /// Ends a look; `None` if ECS has denied the task for longer than it may lag.
    pub(crate) fn tell(&mut self, arn: &str) -> Option<Task> {
        let entry = self.entries.get_mut(arn)?;
        entry.is_told = true;
        (!entry.is_missing()).then(|| entry.task.clone())
    }

    pub(crate) fn is_stopping(&self, arn: &str) -> bool {
        self.entries.get(arn).is_some_and(|entry| entry.task.is_stopping() && !entry.is_missing())
    }

    /// This task, and the others that are followed and need a description most.
    pub(crate) fn batch(&self, first: &str, now: Instant) -> Vec<String> {
        let is_followed = |entry: &Entry| entry.looked.is_some_and(|at| at + FOLLOWED >= now);
        let mut others: Vec<_> = (self.entries.iter())
            .filter(|(arn, entry)| *arn != first && !entry.task.has_stopped() && is_followed(entry))
            .map(|(arn, entry)| (entry.looked <= entry.described, entry.described, arn))
            .collect();
        others.sort_unstable();
        let others = others.into_iter().map(|(.., arn)| arn.clone());
        std::iter::once(first.to_owned()).chain(others).take(BATCH_MAX).collect()
    }

    /// The tasks that may have processes.
    pub(crate) fn alive(&self) -> impl Iterator<Item = &Task> {
        let is_alive = |entry: &&Entry| !entry.task.has_stopped() && !entry.is_missing();
        self.entries.values().filter(is_alive).map(|entry| &entry.task)
    }

    /// Whether it is time to search for a name, which takes a list of all tasks.
    pub(crate) fn may_search(&self, name: &str, now: Instant) -> bool {
        self.misses.get(name).is_none_or(|(first, last)| {
            now >= *last + ((*last - *first) / 4).clamp(SEARCH_PAUSE.0, SEARCH_PAUSE.1)
        })
    }

    pub(crate) fn missed(&mut self, name: &str, now: Instant) {
        self.misses.entry(name.to_owned()).or_insert((now, now)).1 = now;
    }

    /// Drops what is no longer used. So the table has at most what ECS itself still lists.
    pub(crate) fn prune(&mut self, now: Instant) {
        self.entries.retain(|_, entry| entry.used + KEPT >= now);
        self.arns.retain(|_, arn| self.entries.contains_key(arn));
        self.misses.retain(|_, (_, last)| *last + KEPT >= now);
    }
}

impl Entry {
    fn is_missing(&self) -> bool {
        !self.task.has_stopped() && self.described.is_some_and(|at| at > self.seen + LAG)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn task(arn: &str, status: &str) -> Task {
        serde_json::from_value(json!({ "taskArn": arn, "startedBy": arn, "lastStatus": status }))
            .unwrap()
    }

    #[test]
    fn a_task_is_missing_only_after_the_lag_and_an_end_is_never_taken_back() {
        let (mut table, start, arns) = (Table::default(), Instant::now(), ["a".to_owned()]);
        table.record(task("a", "PENDING"), start);
        table.described(&arns, start + LAG);
        assert!(table.tell("a").is_some());
        table.described(&arns, start + LAG * 2);
        assert!(table.tell("a").is_none() && table.alive().next().is_none());
        table.record(task("a", "STOPPED"), start + LAG * 2);
        table.record(task("a", "RUNNING"), start + LAG * 2);
        assert!(table.tell("a").unwrap().has_stopped());
        table.prune(start + KEPT * 2);
        assert_eq!(table.arn("a"), None);
    }

    #[test]
    fn a_thousand_looks_take_ten_descriptions() {
        let (mut table, start) = (Table::default(), Instant::now());
        let arns: Vec<_> = (0..1000).map(|number| number.to_string()).collect();
        for arn in arns.iter() {
            table.record(task(arn, "RUNNING"), start);
        }
        for now in [1, 2].map(|round| start + Duration::from_secs(2 * round)) {
            assert!(arns.iter().all(|arn| table.look(arn, now)));
            let mut requests = 0;
            for arn in &arns {
                if table.look(arn, now) {
                    table.described(&table.batch(arn, now), now);
                    requests += 1;
                }
                table.tell(arn).unwrap();
            }
            assert_eq!(requests, 10);
        }
    }
}
