//! The parameters of a rerun with another version of its job.
//!
//! A value that only came from the old version is replaced, since a corrected default or schedule is a part of the fix.
//! A run does not record where its values came from, so one that was given by hand and equals the default is replaced
//! too. A date is never replaced: it says what the run is about.

use super::{JobDefinition, Moment, ParamSpec, ParamType, ScheduleSpec};
use crate::JobSpec;

/// The parameters of a rerun.
#[derive(Debug, Default)]
pub struct RerunParams {
    /// The names with their values.
    pub values: Vec<(String, String)>,
    /// What the user may not expect of them.
    pub notes: Vec<String>,
}

impl JobDefinition {
    /// The parameters with which it repeats `run`. `before` is the definition of that run, if it is known.
    pub fn params_to_repeat(
        &self,
        run: &JobSpec,
        before: Option<&JobDefinition>,
        given: &[(String, String)],
    ) -> RerunParams {
        let mut params = RerunParams::default();
        for (name, mut value) in self.params_in(run) {
            if given.iter().any(|(other, _)| *other == name) {
                continue;
            }

            let now = self.own_value(&name, run).filter(|now| *now != value);
            match (now, before) {
                (Some(now), Some(before))
                    if before.own_value(&name, run).as_ref() == Some(&value)
                        && self.has_schedule_of(before, run, &name) =>
                {
                    params.notes.push(format!(
                        "this uses `{name}={now:.100}`, as the job now says; the old run had `{value:.100}`"
                    ));
                    value = now;
                }
                (Some(now), None) => params.notes.push(format!(
                    "this keeps `{name}={value:.100}` of the old run, although the job says `{now:.100}`; `--param` changes it"
                )),
                _ => {}
            }
            params.values.push((name, value));
        }
        params.values.extend_from_slice(given);
        params
    }

    /// What its schedule or its default gives a parameter of such a run; `None` for a date, and for a value that an
    /// event or another run may have brought.
    fn own_value(&self, name: &str, run: &JobSpec) -> Option<String> {
        let param = self.params.iter().find(|param| param.name.eq_ignore_ascii_case(name))?;
        if param.kind == ParamType::Date {
            return None;
        }
        let Some(source) = run.source.as_deref() else { return param.default.clone() };
        if source.received.params.iter().any(|(other, _)| other.eq_ignore_ascii_case(name)) {
            return None;
        }
        if source.tick_ms == 0 {
            return if self.is_set_by_events(param) { None } else { param.default.clone() };
        }

        let tick = Moment { at_ms: source.tick_ms, offset_s: source.offset_s };
        let scheduled = self.schedule(&source.schedule).map(|schedule| schedule.params_at(tick));
        let found = scheduled.into_iter().flatten().find(|(other, _)| *other == param.name);
        found.map(|(_, value)| value).or_else(|| param.default.clone())
    }

    fn is_set_by_events(&self, param: &ParamSpec) -> bool {
        let mut of_webhook = self.webhook.iter().flat_map(|webhook| &webhook.params);
        of_webhook.any(|(name, _)| *name == param.name)
            || self.watch.as_ref().is_some_and(|watch| watch.param == param.name)
    }

    /// Whether it still has the schedule of a run under the same name, as far as that matters to a parameter.
    /// Otherwise the run of one region could be repeated for another.
    fn has_schedule_of(&self, before: &JobDefinition, run: &JobSpec, param: &str) -> bool {
        let Some(source) = run.source.as_deref().filter(|source| source.tick_ms > 0) else {
            return true;
        };
        let sets_param = |schedule: &ScheduleSpec| {
            schedule.params.iter().any(|(name, _)| name.eq_ignore_ascii_case(param))
        };
        if !self.schedules.iter().chain(&before.schedules).any(sets_param) {
            return true;
        }

        let Some(old) = before.schedule(&source.schedule) else { return false };
        let Some(new) = self.schedule(&source.schedule) else { return false };
        // A schedule without a name is called by its position, which an edit may give to another.
        let is_named = source.schedule.parse::<usize>().is_err();
        let is_only = self.schedules.len() == 1 && before.schedules.len() == 1;
        is_named || is_only || (&old.timing, &old.zone) == (&new.timing, &new.zone)
    }
}
