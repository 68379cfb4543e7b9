//! Runs and elements as `squeue` and `sacct` show them.
//!
//! A listing keeps one view for all its pages, so that each element is in it exactly once.

mod attempts;
mod job;

use std::collections::{BTreeMap, BTreeSet};

use history::{History, RunFilter};
use model::job::slurm::ElementNumbers;
use model::{Actor, Observer, RangeSet, Refused, RunId, RunSelector, Selector, TaskState};
use proto::api::{ListSlurmJobsRequest, SlurmElement, SlurmJob};
use state_machine::Run;

use crate::element::statuses;
use crate::live::ended_of;
use crate::resolve::{Resolved, element_of, resolve};
use crate::runs::summary;
use crate::status::ElementStatus;
use crate::view::View;
use crate::{Outline, sight_of};
use attempts::fill;
pub(crate) use job::name;

/// A page ends after the run or the part of an array that has brought it to this many elements.
const PAGE_ELEMENTS: usize = 1_000;

/// What is left to list.
pub struct Listing {
    view: View,
    observer: Observer,
    request: ListSlurmJobsRequest,
    /// The runs, and the indices that are asked for; `None` for all.
    runs: BTreeMap<RunId, Option<RangeSet>>,
    /// The array that the last page has begun, and its ordinals that are still to come.
    begun: Option<(Resolved, RangeSet)>,
    /// When runs are expected to start, if that is asked for.
    starts_ms: BTreeMap<u64, u64>,
}

impl Listing {
    /// Finds the runs that may be listed. `mine` of the request has been turned into an owner.
    pub fn new(
        view: View,
        history: &History,
        observer: Observer,
        request: ListSlurmJobsRequest,
    ) -> Result<Listing, Refused> {
        let mut runs = BTreeMap::<RunId, Option<RangeSet>>::new();
        for id in &request.ids {
            let Selector { run: RunSelector::Id(mut run), mut indices, .. } = Selector::parse(id)?
            else {
                return Err(Refused::invalid(format!(
                    "ids: `{id}` does not have the number of a run"
                )));
            };
            if indices.is_none()
                && let Some((array, index)) = element_of(&view, history, run)
            {
                run = array;
                indices = Some(RangeSet::from_iter([index]));
            }
            match (runs.entry(run).or_insert(Some(RangeSet::new())), indices) {
                (Some(all), Some(more)) => more.ranges().for_each(|range| all.insert_range(range)),
                (all, _) => *all = None,
            }
        }

        if request.ids.is_empty() {
            runs.extend(view.state.runs().ids().map(|run| (run, None)));
            runs.extend(
                ended_runs(history, &observer, &request).into_iter().map(|run| (run, None)),
            );
        }

        let reservations =
            request.with_starts.then(|| crate::sharing::reservations(&view, system::now_ms()));
        let starts_ms =
            reservations.iter().flatten().map(|one| (one.run, one.expected_ms)).collect();
        Ok(Listing { view, observer, request, runs, begun: None, starts_ms })
    }

    /// The next page; empty at the end.
    pub fn next_page(&mut self, history: &History) -> Result<Vec<SlurmJob>, Refused> {
        let mut page = Vec::new();
        let mut elements = 0;
        while elements < PAGE_ELEMENTS {
            let job = match self.begun.take() {
                Some((resolved, rest)) => {
                    let job = self.job(&resolved);
                    Some(self.with_part(history, job, resolved, rest))
                }
                None => match self.runs.pop_first() {
                    Some((run, indices)) => self.begin(history, run, indices)?,
                    None => break,
                },
            };
            let is_named = !self.request.ids.is_empty();
            let Some(job) = job.filter(|job| is_named || !job.elements.is_empty()) else {
                continue;
            };
            elements += job.elements.len().max(1);
            page.push(job);
        }
        Ok(page)
    }

    fn begin(
        &mut self,
        history: &History,
        run: RunId,
        indices: Option<RangeSet>,
    ) -> Result<Option<SlurmJob>, Refused> {
        let id = Selector { indices, ..Selector::run(run) }.to_string();
        let resolved = match resolve(&self.view, history, &id) {
            Err(Refused::NotFound(..)) => return Ok(None),
            resolved => resolved?,
        };

        let mut job = self.job(&resolved);
        let request = &self.request;
        let allows = |wanted: &[String], value| wanted.is_empty() || wanted.contains(value);
        let is_in_time = request.until_ms == 0 || job.submitted_ms < request.until_ms;
        if !(is_in_time && allows(&request.owners, &job.owner) && allows(&request.names, &job.name))
        {
            return Ok(None);
        }

        let spec = &resolved.spec;
        let live = self.view.state.run(run);
        if spec.tasks.len() > 1 || spec.tasks[0].array.is_none() || spec.tasks[0].gang.is_some() {
            let whole = self.whole(history, &resolved, live.as_deref());
            let members = match &spec.tasks[..] {
                [task] if request.with_earlier_attempts => {
                    statuses(&self.view, history, &resolved, 0, &task.ordinals(None))
                }
                _ => Vec::new(),
            };
            job.elements = self.entries(&members, "", Some(whole));
            return Ok(Some(job));
        }

        let selected = &resolved.tasks[0].1;
        let task = live.as_ref().map(|run| &run.tasks[0]);
        let mut rest = match request.ended_since_ms {
            Some(_) => ended_of(task, selected, 0..=u32::MAX),
            None => RangeSet::new(),
        };
        if let Some((live, task)) = live.as_ref().zip(task) {
            for ordinal in task.live.keys().filter(|ordinal| selected.contains(**ordinal)) {
                rest.insert(*ordinal);
            }
            if request.with_earlier_attempts {
                for ordinal in task.retry_state.keys().filter(|at| selected.contains(**at)) {
                    rest.insert(*ordinal);
                }
            }
            job.elements.extend(self.waiting(run, live, selected, TaskState::Queued));
            job.elements.extend(self.waiting(run, live, selected, TaskState::Waiting));
        }
        Ok(Some(self.with_part(history, job, resolved, rest)))
    }

    fn job(&self, resolved: &Resolved) -> SlurmJob {
        let spec = resolved.spec.clone().seen(sight_of(&self.observer, &resolved.spec));
        let live = || self.view.state.run(resolved.run).map(|run| run.submitted_ms);
        SlurmJob {
            submitted_ms: resolved
                .ended
                .as_ref()
                .map(|head| head.submitted_ms)
                .or_else(live)
                .unwrap_or(0),
            numbered: ElementNumbers::of(resolved.run, &resolved.spec)
                .map(|numbers| job::array(numbers.bounds)),
            expected_start_ms: self.starts_ms.get(&resolved.run.0).copied().unwrap_or(0),
            ..job::describe(resolved.run, &spec)
        }
    }

    /// A run that is no array, as one element. A gang is represented by a member in the run's state.
    fn whole(&self, history: &History, resolved: &Resolved, live: Option<&Run>) -> SlurmElement {
        let run = summary(&self.view, resolved);
        // A run that never started because of another run has not failed itself.
        let is_dropped =
            |state: &String| *state == TaskState::Skipped || *state == TaskState::UpstreamFailed;
        let state = match &run.counts[..] {
            [all] if is_dropped(&all.state) => &all.state,
            _ => &run.state,
        };

        let mut whole = SlurmElement { state: state.clone(), ..SlurmElement::default() };
        let is_pending = matches!(run.state.parse(), Ok(TaskState::Waiting | TaskState::Queued));
        if is_pending && let Some(live) = live {
            whole.reason = self.reason(resolved.run, live, &live.tasks[0].blocked).to_owned();
            return whole;
        }

        if let [task] = &resolved.spec.tasks[..] {
            let members = statuses(&self.view, history, resolved, 0, &task.ordinals(None));
            let attempts: Vec<_> =
                members.iter().filter_map(|member| member.attempts.last()).collect();
            let deciding =
                attempts.iter().find(|last| run.state == last.state).or(attempts.first());
            if let Some(attempt) = deciding {
                fill(&mut whole, attempt);
            }
            attempts::fill_members(&mut whole, &attempts);

            // The end of the run is recorded later if the control nodes were unreachable.
            let ends_ms =
                attempts.iter().filter_map(|last| Some(last.outcome.as_ref()?.ended_us / 1000));
            if run.ended_ms > 0
                && attempts.iter().any(|last| run.state == last.state)
                && let Some(ended_ms) = ends_ms.max().filter(|ms| *ms > 0)
            {
                return SlurmElement { ended_ms, ..whole };
            }
        } else {
            whole.started_ms = run.started_us / 1000;
            whole.exit_code = run.exit_code.unwrap_or(0).unsigned_abs();
        }
        SlurmElement { ended_ms: run.ended_ms, ..whole }
    }

    /// The elements of an array that are in this state: `Queued` or `Waiting`.
    fn waiting(
        &self,
        id: RunId,
        run: &Run,
        selected: &RangeSet,
        state: TaskState,
    ) -> Option<SlurmElement> {
        let task = &run.tasks[0];
        let array = run.spec.tasks[0].indices();
        let is_blocked = state == TaskState::Waiting;
        let sets = if is_blocked { vec![&task.blocked] } else { vec![&task.queued, &task.delayed] };
        let mut ordinals = RangeSet::new();
        for set in sets {
            selected.ranges().for_each(|range| ordinals.extend_from(set, range));
        }
        if ordinals.is_empty() {
            return None;
        }

        let step = array.bounds().step;
        let span = |ordinals: std::ops::RangeInclusive<u32>| {
            array.index(*ordinals.start())..=array.index(*ordinals.end())
        };
        let text = |range: std::ops::RangeInclusive<u32>| match range.into_inner() {
            (first, last) if first == last => first.to_string(),
            (first, last) if step == 1 => format!("{first}-{last}"),
            (first, last) => format!("{first}-{last}:{step}"),
        };

        let mut indices = Vec::new();
        for range in ordinals.ranges().map(span) {
            let Some(list) = array.list() else {
                indices.push(text(range));
                continue;
            };
            let within = list
                .ranges()
                .map(|listed| *listed.start().max(range.start())..=*listed.end().min(range.end()));
            indices.extend(within.filter(|part| !part.is_empty()).map(text));
        }

        let blocked = if is_blocked { ordinals } else { RangeSet::new() };
        Some(SlurmElement {
            indices: indices.join(","),
            state: state.to_string(),
            reason: self.reason(id, run, &blocked).to_owned(),
            ..SlurmElement::default()
        })
    }

    /// Adds the first of these elements of an array, and leaves the others to the next page.
    fn with_part(
        &mut self,
        history: &History,
        mut job: SlurmJob,
        resolved: Resolved,
        mut rest: RangeSet,
    ) -> SlurmJob {
        let part = rest.take_first(PAGE_ELEMENTS as u64);
        let run_ended_ms =
            resolved.ended.as_ref().map_or(self.view.state.time_ms(), |head| head.ended_ms);
        let live = self.view.state.run(resolved.run);
        let array = resolved.spec.tasks[0].indices();

        for status in statuses(&self.view, history, &resolved, 0, &part) {
            // What a rerun has inherited is listed with the run in which it ran.
            let actor = status.because.as_ref().map(|because| &because.actor);
            if !status.attempts.is_empty() && matches!(actor, Some(Actor::Run(_))) {
                continue;
            }
            let mut element = SlurmElement {
                indices: status.element.index.to_string(),
                state: status.state.to_string(),
                ..SlurmElement::default()
            };
            if status.state != TaskState::Queued
                && let Some(last) = status.attempts.last()
            {
                fill(&mut element, last);
            }
            if status.state.is_final() && element.ended_ms == 0 {
                element.ended_ms = run_ended_ms;
            }

            // One that waits for its next attempt is already in the entry of all waiting elements.
            let ordinal = array.ordinal(status.element.index).unwrap_or(0);
            let is_listed =
                live.as_ref().is_some_and(|run| run.tasks[0].retry_state.contains_key(&ordinal));
            let indices = element.indices.clone();
            let current = if is_listed { None } else { Some(element) };
            job.elements.extend(self.entries(std::slice::from_ref(&status), &indices, current));
        }

        self.begun = (!rest.is_empty()).then_some((resolved, rest));
        job
    }

    /// The wanted entries of one element, or of the members of a gang: earlier attempts, and then the current one.
    fn entries(
        &self,
        members: &[ElementStatus],
        indices: &str,
        current: Option<SlurmElement>,
    ) -> Vec<SlurmElement> {
        let mut entries = Vec::new();
        if self.request.with_earlier_attempts {
            entries = attempts::earlier(members, indices);
        }
        let requeued_ms = entries.last().map_or(0, |previous| previous.ended_ms);
        entries.extend(current.map(|current| SlurmElement { requeued_ms, ..current }));
        entries.retain(|entry| self.is_wanted(entry));
        entries
    }

    fn is_wanted(&self, element: &SlurmElement) -> bool {
        let ListSlurmJobsRequest { ended_since_ms, until_ms, .. } = self.request;
        let is_recent =
            element.ended_ms == 0 || ended_since_ms.is_some_and(|ms| element.ended_ms >= ms);
        is_recent && (until_ms == 0 || element.requeued_ms < until_ms)
    }

    /// Why elements of a run are pending. `blocked` are those of them that are not queued yet.
    fn reason(&self, id: RunId, run: &Run, blocked: &RangeSet) -> &'static str {
        let is_blocked = !blocked.is_empty();
        let task = &run.tasks[0];
        let spec = &run.spec.tasks[0];
        let mut after = run.spec.graph.after.iter();
        let waits_for_runs =
            after.any(|after| !self.view.state.still_waiting(run, after, blocked).is_empty());
        let sharing = self.view.state.sharing();
        match sharing.reservation((id, 0)) {
            _ if run.held.is_some() => "JobHeldUser",
            _ if (0..run.tasks.len() as u32).any(|task| run.awaits_approval(task)) => {
                "JobHeldAdmin"
            }
            _ if is_blocked && (waits_for_runs || run.earliest_start_ms() == 0) => "Dependency",
            _ if is_blocked || task.queued.is_empty() && !task.delayed.is_empty() => "BeginTime",
            _ if task.parallel_left(spec.indices().parallel_max()) == 0 => "JobArrayTaskLimit",
            _ if !self.view.state.has_task_quota(run, spec.at_once()) => "AssocMaxJobsLimit",
            None if !sharing.reservations().is_empty() => "Priority",
            _ => "Resources",
        }
    }
}

fn ended_runs(
    history: &History,
    observer: &Observer,
    request: &ListSlurmJobsRequest,
) -> BTreeSet<RunId> {
    let owner = match &request.owners[..] {
        [only] => Some(only.clone()),
        _ => None,
    };
    let until_ms = Some(request.until_ms).filter(|ms| *ms > 0);
    let filter =
        RunFilter { since_ms: request.ended_since_ms, until_ms, owner, ..RunFilter::default() };
    // Most runs are ruled out here, without their jobs being read.
    let may_match = |labels: &[(String, String)]| {
        let title = labels.iter().find(|(key, _)| key == model::job::TITLE);
        request.names.is_empty() || title.is_none_or(|(_, title)| request.names.contains(title))
    };

    let mut runs = BTreeSet::new();
    let mut before = request.ended_since_ms.map(|_| RunId(u64::MAX));
    while let Some(page) = before.map(|before| history.list(&filter, before, 10_000)) {
        for head in &page.heads {
            if observer.narrowing.hides_any() || may_match(&head.profile.labels) {
                runs.insert(head.run);
            }
        }
        before = page.next;
    }
    runs
}
