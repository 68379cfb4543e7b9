//! What a run passes on to those that it starts, so that they work on its day and in its environment.

use super::{JobDefinition, Moment, ParamSpec, ParamType};
use crate::instant;
use crate::job::Handover;
use crate::period::PeriodKind;

type Pairs = Vec<(String, String)>;

const DAY_MS: i64 = 86_400_000;

impl Handover {
    /// The size of all names and values that one run may receive.
    pub const BYTES_MAX: usize = 1 << 20;

    /// The size of all names and values.
    pub fn bytes(&self) -> usize {
        self.params.iter().map(|(name, value)| name.len() + value.len()).sum()
    }

    /// Adds the parameters of a nearer run.
    pub fn add(&mut self, mut params: Pairs) {
        self.params.retain(|(name, _)| params.iter().all(|(nearer, _)| nearer != name));
        params.append(&mut self.params);
        self.params = params;
    }

    /// Moves on to the day of a run without a tick, which may have been given other dates than it would have received.
    /// Dates that have moved by different numbers of days name no day.
    pub fn follow_dates(
        &mut self,
        definition: &JobDefinition,
        params: &[(String, String)],
        now_ms: u64,
    ) {
        let from = self.moment.unwrap_or(Moment { at_ms: now_ms - now_ms % 1_000, offset_s: 0 });
        let received = if self.moment.is_some() { &self.params[..] } else { &[] };
        let days = |date: &str| Some(i64::try_from(instant::parse_ms(date)?).ok()? / DAY_MS);
        let shift = |param: &ParamSpec| {
            let expected = param.date_in(received).or(param.default.as_ref())?;
            let expected = param.value(expected, from).ok()?;
            Some(days(param.date_in(params)?)? - days(&expected)?)
        };

        let mut shifts =
            definition.params.iter().filter(|param| param.is_open_date()).filter_map(shift);
        let Some(shift_days) = shifts.next() else { return };
        if shifts.any(|other| other != shift_days) {
            return;
        }

        if self.moment.is_some() && shift_days != 0 {
            self.params.retain(|(_, value)| !Inheritance::is_date(value));
        }
        let at_ms = from.at_ms.saturating_add_signed(shift_days * DAY_MS);
        self.moment = Some(Moment { at_ms, ..from });
    }

    /// The parameters of a job that an alert starts: all with the same names, except those with a fixed date.
    pub fn params_for(&self, definition: &JobDefinition) -> Pairs {
        let is_open = |param: &&ParamSpec| param.kind != ParamType::Date || param.is_open_date();
        let value =
            |param: &ParamSpec| Some((param.name.clone(), param.value_in(&self.params)?.clone()));
        definition.params.iter().filter(is_open).filter_map(value).collect()
    }
}

impl ParamSpec {
    /// Whether it is a date that follows the day of its run.
    fn is_open_date(&self) -> bool {
        let follows_day =
            self.default.as_ref().is_none_or(|day| PeriodKind::of_date(day).is_some());
        self.kind == ParamType::Date && self.choices.is_empty() && follows_day
    }

    fn value_in<'a>(&self, params: &'a [(String, String)]) -> Option<&'a String> {
        let (_, value) = params.iter().find(|(name, _)| name.eq_ignore_ascii_case(&self.name))?;
        Some(value)
    }

    fn date_in<'a>(&self, params: &'a [(String, String)]) -> Option<&'a String> {
        self.value_in(params).filter(|value| Inheritance::is_date(value))
    }
}

/// What a child takes from the runs above it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inheritance {
    /// The tick from which its relative dates count.
    pub tick: Option<Moment>,
    /// Their parameters that are dates, the nearest first.
    pub dates: Pairs,
    /// The variables that `apply --env` has set.
    pub variables: Pairs,
}

impl Inheritance {
    /// Whether the value of a parameter is a date.
    pub fn is_date(value: &str) -> bool {
        value.len() == 10 && instant::parse_ms(value).is_some()
    }

    /// The text with which a task tells it to `run --file`.
    pub fn encode(&self) -> String {
        let tick = self.tick.map(|tick| (tick.at_ms, tick.offset_s));
        serde_json::to_string(&(tick, &self.dates, &self.variables))
            .expect("texts and numbers are JSON")
    }

    /// Reads what [`Inheritance::encode`] has written.
    pub fn decode(text: &str) -> Option<Inheritance> {
        let (tick, dates, variables): (Option<(u64, i32)>, Pairs, Pairs) =
            serde_json::from_str(text).ok()?;
        let tick = tick.map(|(at_ms, offset_s)| Moment { at_ms, offset_s });
        Some(Inheritance { tick, dates, variables })
    }

    /// The parameters of a child: the given ones, and its inherited dates for the others.
    pub fn params(&self, definition: &JobDefinition, given: &[(String, String)]) -> Pairs {
        let mut params = definition.dates_from(&self.dates);
        params.retain(|(name, _)| given.iter().all(|(other, _)| other != name));
        params.extend_from_slice(given);
        params
    }
}

impl JobDefinition {
    /// The dates among the parameters of another run, for its date parameters with the same names and no fixed date.
    pub fn dates_from(&self, params: &[(String, String)]) -> Pairs {
        let date = |param: &ParamSpec| Some((param.name.clone(), param.date_in(params)?.clone()));
        self.params.iter().filter(|param| param.is_open_date()).filter_map(date).collect()
    }
}
