//! Names the jobs that follow the success of a run, but will not follow that of its rerun.
//!
//! A rerun starts the jobs of its own alerts, and those of a schedule only if it repairs the tick. Otherwise its
//! day would be missing or outdated downstream, and nobody would know.

use std::collections::BTreeSet;

use model::definition::{Alert, AlertKind, AlertTarget};
use model::words::shell_line;
use model::{JobId, JobSpec, Moment, TickResult, instant};
use query::View;
use query::jobs::FoundJob;

/// The tick that a run is for.
struct Tick {
    found: FoundJob,
    /// That of its schedule.
    position: usize,
    moment: Moment,
}

/// A warning for each job that the run `old` starts when it succeeds, and its rerun `new` does not.
pub(crate) fn warnings(view: &View, old: &JobSpec, new: &JobSpec) -> Vec<String> {
    let tick = Tick::of(view, old);
    let mut expected = followers(old.alerts.iter());
    expected.extend(tick.iter().flat_map(Tick::followers));

    let mut started = followers(new.alerts.iter());
    let repaired = Tick::of(view, new).filter(Tick::needs_repair);
    started.extend(repaired.iter().flat_map(Tick::followers));

    let [expected, started] = [expected, started].map(|ids| {
        BTreeSet::from_iter(ids.iter().map(|id| view.state.jobs().current_id(id, &old.owner)))
    });
    let warning = |id: &JobId| {
        let command = command_to_start(view, id, new, tick.as_ref())?;
        Some(format!("this rerun does not start `{id}`; after its success, `{command}` does"))
    };
    expected.difference(&started).filter_map(warning).collect()
}

fn followers<'a>(alerts: impl Iterator<Item = &'a Alert>) -> BTreeSet<JobId> {
    let follower = |alert: &Alert| match (alert.on, &alert.target) {
        (AlertKind::Succeeded, AlertTarget::Job(id)) => Some(id.clone()),
        _ => None,
    };
    alerts.filter_map(follower).collect()
}

/// The command that runs a job for the same day as an alert of `cause` would; `None` if no alert could start it.
fn command_to_start(
    view: &View,
    id: &JobId,
    cause: &JobSpec,
    tick: Option<&Tick>,
) -> Option<String> {
    let definition = FoundJob::find(view, id, None).ok()?.definition;
    if definition.needs_period() {
        let Tick { found, position, moment } = tick?;
        let label = found.label(*position);
        let time = instant::rfc3339_local(moment.at_ms, moment.offset_s);
        return Some(format!(
            "windlass schedule backfill {label} --from {time} --to {time} --downstream"
        ));
    }

    let now_ms = system::now_ms();
    let handover = view.state.handover(cause, now_ms);
    let moment = handover.moment.unwrap_or(Moment { at_ms: now_ms, offset_s: 0 });
    let received = handover.params_for(&definition);
    let job = definition.instantiate(&received, moment).ok()?;

    let mut params = definition.dates_from(&job.params());
    let is_date = |name: &String| params.iter().any(|(date, _)| date == name);
    let others = Vec::from_iter(received.into_iter().filter(|(name, _)| !is_date(name)));
    params.extend(others);
    let flag = |(name, value): &(String, String)| {
        format!(" {}", shell_line(["--param", format!("{name}={value}").as_str()]))
    };
    let flags = Vec::from_iter(params.iter().map(flag));
    Some(format!("windlass run {id}{}", flags.concat()))
}

impl Tick {
    fn of(view: &View, run: &JobSpec) -> Option<Tick> {
        let source = run.source.as_deref().filter(|source| source.tick_ms > 0)?;
        let found = FoundJob::find(view, &JobId::new(&run.namespace, &run.name), None).ok()?;
        if *found.job.owner != *run.owner {
            return None;
        }
        let position = found.job.position(&source.schedule)?;
        let moment = Moment { at_ms: source.tick_ms, offset_s: source.offset_s };
        Some(Tick { found, position, moment })
    }

    fn followers(&self) -> BTreeSet<JobId> {
        let definition = &self.found.definition;
        followers(definition.alerts_of(&definition.schedules[self.position]))
    }

    fn needs_repair(&self) -> bool {
        let at_ms = self.moment.at_ms;
        let states = self.found.job.schedules[self.position].tick_states();
        let results =
            if states.is_manual(at_ms) { &states.manual_results } else { &states.results };
        matches!(
            results.result(at_ms),
            Some(TickResult::Failed | TickResult::Canceled | TickResult::Missed)
        )
    }
}
