//! What a run passes on to those that it starts, so that they work on its day and in its environment.

use super::{JobDefinition, Moment, ParamSpec, ParamType};
use crate::instant;
use crate::period::PeriodKind;

type Pairs = Vec<(String, String)>;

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
        let is_open = |param: &&ParamSpec| {
            let follows_day =
                param.default.as_ref().is_none_or(|day| PeriodKind::of_date(day).is_some());
            param.kind == ParamType::Date && param.choices.is_empty() && follows_day
        };
        let date = |param: &ParamSpec| {
            let (_, value) =
                params.iter().find(|(name, _)| name.eq_ignore_ascii_case(&param.name))?;
            Inheritance::is_date(value).then(|| (param.name.clone(), value.clone()))
        };
        self.params.iter().filter(is_open).filter_map(date).collect()
    }
}
