//! Works out the results of past ticks from the ledger and the runs in history.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use history::{Lookup, RunFilter, RunHead, TickFilter};
use model::{RunId, TaskState, TickRecord, TickResult, Trigger, level};
use proto::record::RecallTicks;
use state_machine::Succession;
use state_machine::jobs::{TickSpan, TickSpans};

use super::Ticks;
use crate::ledger::ledger_page;

/// The entries or runs that are read at once.
const PAGE: usize = 1_000;
/// Reruns are searched in this many pages of the latest runs of a job.
const RUN_PAGES_MAX: usize = 20;
/// The leader recalls this many of the latest entries of a ledger.
const RECALLED_MAX: usize = 100_000;

/// The results that history has for a range.
#[derive(Default)]
pub(super) struct Past {
    pub(super) results: TickSpans,
    pub(super) manual_results: TickSpans,
    /// The ledger was read only as far as this tick; 0 if nothing is left out.
    cut_off_ms: u64,
}

/// The latest run of each tick.
pub(super) type LastRuns = BTreeMap<u64, LastRun>;

pub(super) struct LastRun {
    pub(super) run: RunId,
    /// It is a rerun or that of a backfill, so other ticks may have run before it.
    pub(super) is_repeat: bool,
    /// When the tick got its latest entry in the ledger, Unix milliseconds.
    pub(super) decided_ms: u64,
}

/// The names that a schedule has had, latest first.
struct Names(Vec<Name>);

struct Name {
    name: String,
    since_version: u64,
    since_ms: u64,
}

impl Ticks<'_> {
    /// The command that completes the results in the state with the past.
    pub fn recall(&self) -> RecallTicks {
        let until_ms = self.states.known_after_ms;
        let Past { mut results, cut_off_ms, .. } =
            self.past(&(0..=until_ms), RECALLED_MAX, &|_, _| true);
        if cut_off_ms > 1 {
            results.replace(TickSpan::range(1, cut_off_ms - 1, TickResult::Forgotten));
        }
        for at_ms in self.stale_on_return() {
            if results.result(at_ms) == Some(TickResult::Succeeded) {
                results.set(at_ms, TickResult::Stale);
            }
        }

        // The ticks that may get a result before the command is applied need their own places.
        let own = self.states.results.within(0..=until_ms).flat_map(TickSpan::ticks);
        for at_ms in own.chain(self.schedule.ticks_in_progress()) {
            if let Some(span) =
                results.find(at_ms).filter(|span| !span.is_exact() && !span.result.is_summary())
            {
                results.set_between(at_ms, self.neighbors(at_ms), span.result);
            }
        }
        results.sum_up(0, TickSpans::AWAITED_MAX);

        RecallTicks {
            job: self.found.id.to_string(),
            schedule: self.schedule.name.to_string(),
            version: self.found.version.number,
            until_ms,
            spans: results.to_messages(),
        }
    }

    /// The results of a range, as far back as its latest `limit` due ticks whose time and result count.
    pub(super) fn past(
        &self,
        range: &RangeInclusive<u64>,
        limit: usize,
        counts: &dyn Fn(u64, TickResult) -> bool,
    ) -> Past {
        let names = self.names();
        let reruns = LazyCell::new(|| self.reruns(&names, *range.start()));
        let mut past = Past::default();
        // These count only for ticks without a run, and in this order.
        let mut not_run = Vec::new();
        let mut dropped = Vec::new();
        let mut before_ledger_ms = self.schedule.until_ms;
        // The latest ticks that count. One that has waited for its turn got its entry after later ones.
        let mut latest = BTreeSet::new();

        for entry in self.ledger().filter(|entry| names.has_entry(entry)) {
            let at_ms = entry.tick.at_ms;
            let was_due = !matches!(entry.trigger, Trigger::Backfill | Trigger::Manual);
            if was_due {
                before_ledger_ms = before_ledger_ms.min(at_ms.saturating_sub(1));
                // No tick is decided before its time, so all further entries are before the range.
                if entry.decided_ms.max(entry.last_ms) < past.cut_off_ms.max(*range.start()) {
                    break;
                }
            }
            if entry.last_ms < *range.start() || at_ms > *range.end() {
                continue;
            }

            let is_manual = entry.trigger == Trigger::Manual;
            let results = if is_manual { &mut past.manual_results } else { &mut past.results };
            match (entry.outcome.result(), entry.run) {
                (Some(result), _) if was_due => {
                    not_run.push(TickSpan::range(at_ms, entry.last_ms, result))
                }
                (Some(result), _) if !is_manual => {
                    dropped.push(TickSpan::range(at_ms, at_ms, result))
                }
                (None, Some(run)) if results.find(at_ms).is_none() => {
                    let rerun = reruns.get(&at_ms).filter(|(rerun, _)| *rerun > run);
                    results.set(
                        at_ms,
                        rerun.map_or_else(|| self.result_of(at_ms, run), |(_, result)| *result),
                    );
                }
                _ => continue,
            }

            let result = results.result(at_ms).or(entry.outcome.result());
            if was_due && entry.count == 1 && result.is_some_and(|result| counts(at_ms, result)) {
                latest.insert(at_ms);
                if latest.len() == limit {
                    past.cut_off_ms = latest.pop_first().unwrap_or(0).max(past.cut_off_ms);
                }
            }
        }

        for refused in self.schedule.unrepaired().filter(|failed| failed.run.is_none()) {
            if range.contains(&refused.of.tick.at_ms) {
                past.results.set(refused.of.tick.at_ms, TickResult::Failed);
            }
        }
        let before_job = TickSpan::range(
            1,
            before_ledger_ms.max(self.schedule.first_applied_ms),
            TickResult::BeforeJob,
        );
        for span in not_run.into_iter().chain(dropped).chain([before_job]) {
            if let Some(part) = span.part(*range.start(), *range.end()) {
                self.fill(&mut past.results, span, part);
            }
        }
        past
    }

    /// The latest run of each tick of its present periods, except those of `schedule run`.
    pub(super) fn last_runs(&self) -> LastRuns {
        let names = self.names();
        let mut runs = LastRuns::new();
        for entry in self.ledger().take(RECALLED_MAX).filter(|entry| names.has_entry(entry)) {
            if let Some(run) = entry.run
                && entry.outcome.result().is_none()
                && entry.trigger != Trigger::Manual
                && run.0 > self.states.restated_after_run
            {
                let is_repeat = entry.trigger == Trigger::Backfill;
                let last = LastRun { run, is_repeat, decided_ms: entry.decided_ms };
                runs.entry(entry.tick.at_ms).or_insert(last);
            }
        }

        let Some(first_ms) = runs.keys().next().copied() else { return runs };
        for (at_ms, (rerun, _)) in self.reruns(&names, first_ms) {
            if let Some(last) = runs.get_mut(&at_ms)
                && rerun > last.run
            {
                last.run = rerun;
                last.is_repeat = true;
            }
        }
        runs
    }

    /// Gives the result of a span to those ticks in a part of it that have none yet.
    fn fill(&self, results: &mut TickSpans, span: TickSpan, part: TickSpan) {
        if span.first_ms == span.last_ms {
            if results.find(span.first_ms).is_none() {
                results.set(span.first_ms, span.result);
            }
            return;
        }

        let mut after_ms = part.first_ms.saturating_sub(1);
        while let Some(first_ms) = self.timetable.next_ms(after_ms).filter(|ms| *ms <= part.last_ms)
        {
            let known = results.within(first_ms..=part.last_ms).next();
            if let Some(known) = known.filter(|known| known.first_ms == first_ms) {
                after_ms = if known.is_exact() { first_ms } else { known.last_ms };
                continue;
            }
            let end_ms = known.map_or(part.last_ms + 1, |known| known.first_ms);
            after_ms = self.timetable.previous_ms(end_ms).unwrap_or(0).max(first_ms);
            results.replace(TickSpan::range(first_ms, after_ms, span.result));
        }
    }

    /// The entries of the job's ledger, latest first, also those from before a rename.
    pub(super) fn ledger(&self) -> impl Iterator<Item = TickRecord> {
        let filter = TickFilter { job: self.found.id.clone(), schedule: None };
        let mut before = None;
        let mut has_ended = false;
        let pages = std::iter::from_fn(move || {
            if has_ended {
                return None;
            }
            let page = ledger_page(self.view, self.history, &filter, before, PAGE);
            before = page.next;
            has_ended = page.next.is_none();
            Some(page.records)
        });
        pages.flatten().map(|(_, entry)| entry)
    }

    /// The result of a tick whose latest entry has started this run.
    fn result_of(&self, at_ms: u64, run: RunId) -> TickResult {
        if self.schedule.repair_of(at_ms, run).is_some() {
            return TickResult::Succeeded;
        }
        match self.history.head(run) {
            Lookup::Found(head) if *head.profile.owner == *self.found.job.owner => {
                result_of_run(&head)
            }
            // It was of an earlier job with this name.
            Lookup::Found(_) => TickResult::BeforeJob,
            _ if self.view.state.runs().contains(run) => TickResult::Missed,
            // The run has been deleted, but the schedule remembers its failures.
            _ if self.schedule.unrepaired().any(|failed| failed.run == Some(run)) => {
                TickResult::Failed
            }
            _ => TickResult::Succeeded,
        }
    }

    /// The latest ended rerun of each tick from an instant on. The ledger has no entries for them.
    fn reruns(&self, names: &Names, since_ms: u64) -> BTreeMap<u64, (RunId, TickResult)> {
        let job = &self.found.definition.job;
        let filter = RunFilter {
            name: Some(job.name.clone()),
            owner: Some(job.owner.clone()),
            namespace: Some(job.namespace.clone()),
            since_ms: Some(since_ms),
            ..RunFilter::default()
        };

        let mut reruns = BTreeMap::new();
        let mut before = RunId::MAX;
        for _ in 0..RUN_PAGES_MAX {
            let page = self.history.list(&filter, before, PAGE);
            for head in page.heads.iter().filter(|head| head.profile.rerun_of > 0) {
                if let Ok(job) = crate::resolve::job(self.history, head.run)
                    && let Some(source) = &job.source
                    && names.has_source(source)
                {
                    reruns.entry(source.tick_ms).or_insert((head.run, result_of_run(head)));
                }
            }
            let Some(next) = page.next else { break };
            before = next;
        }
        reruns
    }

    /// Follows the schedule back through the versions of its job.
    fn names(&self) -> Names {
        let mut names = Vec::new();
        let mut later = self.found.definition.schedules.clone();
        let mut position = self.position;
        for pair in self.found.job.versions.windows(2).rev() {
            let earlier = pair[0].definition().schedules;
            let name = later[position].name.clone();
            names.push(Name { name, since_version: pair[1].number, since_ms: pair[1].applied_ms });
            let Some(at) = Succession::new(&earlier, &later, level::HIGHEST).predecessor(position)
            else {
                // Earlier entries with its name are its own, unless another schedule had that name.
                if earlier.iter().any(|other| other.name == later[position].name) {
                    return Names(names);
                }
                break;
            };
            later = earlier;
            position = at;
        }
        names.push(Name { name: later[position].name.clone(), since_version: 0, since_ms: 0 });
        Names(names)
    }
}

impl Names {
    fn has_entry(&self, entry: &TickRecord) -> bool {
        // The step that renames a schedule can write entries under both names.
        let before = self.0.iter().find(|name| name.since_ms < entry.decided_ms);
        let after = self.0.iter().find(|name| name.since_ms <= entry.decided_ms);
        before.into_iter().chain(after).any(|then| *then.name == *entry.schedule.name)
    }

    fn has_source(&self, source: &model::Source) -> bool {
        let then = self.0.iter().find(|name| name.since_version <= source.version);
        then.is_some_and(|then| then.name == source.schedule)
    }
}

fn result_of_run(head: &RunHead) -> TickResult {
    match head.profile.state {
        TaskState::Succeeded => TickResult::Succeeded,
        TaskState::Canceled => TickResult::Canceled,
        _ => TickResult::Failed,
    }
}
