//! What the ticks of jobs would wait for after an `apply`: examples, and refusals of what is ambiguous.

use std::collections::BTreeMap;

use model::job::Fault;
use model::job::limits::FAULTS_MAX;
use model::{JobDefinition, JobId, Refused, instant};
use query::View;
use timetable::{Link, Periods, Timetable, Zones};

use super::JobToApply;

/// The schedules of all jobs as they would be after a request.
pub(super) struct Pipeline<'a> {
    view: &'a View,
    request: &'a [JobToApply],
    now_ms: u64,
    zones: Zones,
    /// For each job that has been looked at, its schedules.
    schedules: BTreeMap<JobId, Vec<Schedule>>,
}

#[derive(Clone)]
struct Schedule {
    name: String,
    /// Its id as users write it.
    label: String,
    periods: Periods,
    /// Its `until`, Unix milliseconds.
    until_ms: Option<u64>,
}

/// A schedule at a position of its job, and one that it waits for.
struct Pair {
    position: usize,
    waiter: Schedule,
    upstream_job: JobId,
    upstream: Schedule,
}

impl Pair {
    /// Up to when the waiting ticks have awaited ones of their own; `None` if the awaited schedule has no `until`.
    fn covered_until_ms(&self) -> Option<u64> {
        let until_ms = self.upstream.until_ms?;
        let last_ms = self.upstream.periods.timetable().previous_ms(until_ms.saturating_add(1));
        let Some(last_ms) = last_ms else { return Some(until_ms) };

        let link = Link::new(&self.waiter.periods, &self.upstream.periods);
        let last_waiting_ms = if link.is_by_period() {
            *link.dependents(last_ms..=last_ms).end()
        } else {
            self.waiter.periods.timetable().next_ms(last_ms.saturating_sub(1)).unwrap_or(0)
        };
        Some(last_waiting_ms.max(until_ms))
    }
}

impl<'a> Pipeline<'a> {
    pub(super) fn new(view: &'a View, request: &'a [JobToApply], now_ms: u64) -> Pipeline<'a> {
        Pipeline { view, request, now_ms, zones: Zones::default(), schedules: BTreeMap::new() }
    }

    /// Refuses a wait with two readings or for a job that ends first, also that of another job of the same owner for
    /// a job of the request.
    pub(super) fn check(&mut self) -> Result<(), Refused> {
        let mut faults = Vec::new();
        for (at, JobToApply { definition, .. }) in self.request.iter().enumerate() {
            let pairs = self.pairs(definition);
            for pair in &pairs {
                let field = format!("jobs[{at}].schedule[{}].wait_for", pair.position);
                faults.extend(self.problem(pair, &pairs).map(|problem| Fault { field, problem }));
            }

            let id = definition.id();
            let jobs = self.view.state.jobs();
            for waiter in jobs
                .downstream(&id)
                .filter(|waiter| self.sent(waiter).is_none())
                .collect::<Vec<_>>()
            {
                let Some(job) = jobs.get(waiter).filter(|job| *job.owner == *definition.job.owner)
                else {
                    continue;
                };
                let pairs = self.pairs(&job.current().definition());
                for pair in pairs.iter().filter(|pair| pair.upstream_job == id) {
                    let problem = self
                        .problem(pair, &pairs)
                        .map(|problem| format!("`{waiter}` waits for it, and {problem}"));
                    let field = format!("jobs[{at}].schedule");
                    faults.extend(problem.map(|problem| Fault { field, problem }));
                }
            }
        }
        faults.truncate(FAULTS_MAX);
        if faults.is_empty() { Ok(()) } else { Err(Refused::InvalidJob(faults)) }
    }

    /// For each schedule that a job waits for, what its next tick waits for.
    pub(super) fn examples(&mut self, definition: &JobDefinition) -> Vec<String> {
        let pairs = self.pairs(definition);
        let example = |Pair { waiter, upstream, .. }: &Pair| {
            let example = Link::new(&waiter.periods, &upstream.periods)
                .example(self.now_ms, &upstream.label)?;
            Some(match definition.schedules.len() {
                1 => example,
                _ => format!("{}: {example}", waiter.label),
            })
        };
        pairs.iter().filter_map(example).collect()
    }

    /// What is wrong with one of `all` the pairs of a job.
    fn problem(&self, pair: &Pair, all: &[Pair]) -> Option<String> {
        self.doubt(pair).or_else(|| self.early_end(pair, all))
    }

    /// Says so if the awaited schedule is the last of its job to end, and ticks of the waiting one are still to
    /// come after that. They would wait for nothing, and succeed on old data.
    fn early_end(&self, pair: &Pair, all: &[Pair]) -> Option<String> {
        let covered_ms = pair.covered_until_ms()?;
        let is_sibling = |other: &&Pair| {
            other.position == pair.position && other.upstream_job == pair.upstream_job
        };
        let lasts_longer = |other: &Pair| other.covered_until_ms().is_none_or(|ms| ms > covered_ms);
        if all.iter().filter(is_sibling).any(lasts_longer) {
            return None;
        }

        let tick_ms = pair.waiter.periods.timetable().next_ms(covered_ms.max(self.now_ms))?;
        let tick = instant::rfc3339_seconds(tick_ms);
        let (waiter, upstream) = (&pair.waiter.label, &pair.upstream.label);
        Some(format!(
            "`{upstream}` ends before `{waiter}`, whose ticks from {tick} on would run without new data: give `{waiter}` an `until` before that, or extend the `until` of `{upstream}`; if its data is no longer needed, remove it from `wait_for`"
        ))
    }

    fn doubt(&self, Pair { waiter, upstream, .. }: &Pair) -> Option<String> {
        Link::new(&waiter.periods, &upstream.periods).doubt(
            self.now_ms,
            &waiter.label,
            &upstream.label,
        )
    }

    fn sent(&self, id: &JobId) -> Option<&'a JobDefinition> {
        let is_it = |job: &&JobDefinition| job.job.name == id.name() && job.id() == *id;
        self.request.iter().map(|job| &job.definition).find(is_it)
    }

    fn pairs(&mut self, definition: &JobDefinition) -> Vec<Pair> {
        let id = definition.id();
        let mut pairs = Vec::new();
        for (position, spec) in definition.schedules.iter().enumerate() {
            for awaited in spec.wait_for.iter().filter(|one| !one.is_own(&id, &spec.name)) {
                let own = self.schedules_of(&id).iter().find(|one| one.name == spec.name);
                let Some(waiter) = own.cloned() else { continue };
                let named = self
                    .schedules_of(&awaited.job)
                    .iter()
                    .filter(|one| awaited.includes(&one.name));
                pairs.extend(named.map(|upstream| Pair {
                    position,
                    waiter: waiter.clone(),
                    upstream_job: awaited.job.clone(),
                    upstream: upstream.clone(),
                }));
            }
        }
        pairs
    }

    fn schedules_of(&mut self, id: &JobId) -> &[Schedule] {
        if !self.schedules.contains_key(id) {
            let registered = self.view.state.jobs().get(id);
            let schedules = match (self.sent(id), registered) {
                (Some(definition), _) => self.read(definition),
                (None, Some(job)) => self.read(&job.current().definition()),
                (None, None) => Vec::new(),
            };
            self.schedules.insert(id.clone(), schedules);
        }
        &self.schedules[id]
    }

    fn read(&mut self, definition: &JobDefinition) -> Vec<Schedule> {
        let id = definition.id();
        let registered = self.view.state.jobs().get(&id);
        let mut schedules = Vec::new();
        for spec in &definition.schedules {
            let known = registered.and_then(|job| Some(&job.schedules[job.position(&spec.name)?]));
            let first_applied_ms = known.map_or(self.now_ms, |known| known.first_applied_ms);
            let Ok(timetable) = Timetable::new(spec, id.name(), first_applied_ms, &mut self.zones)
            else {
                continue;
            };
            let label = match definition.schedules.len() {
                1 => id.to_string(),
                _ => format!("{id}:{}", spec.name),
            };
            let periods = Periods::new(definition, spec, timetable);
            schedules.push(Schedule {
                name: spec.name.clone(),
                label,
                periods,
                until_ms: spec.until_ms,
            });
        }
        schedules
    }
}
