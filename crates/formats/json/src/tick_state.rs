//! The states of ticks, and marking ticks as done.

use std::collections::BTreeMap;

use model::instant::{rfc3339_local, rfc3339_seconds};
use proto::api;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::format::{at_second, text};

/// A page of ticks with their states.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct TickStates {
    /// The ticks, latest first.
    pub ticks: Vec<TickSummary>,
    /// The `cursor` of the next page; `null` on the last page.
    pub next_cursor: Option<String>,
}

impl From<&api::ListTickStatesResponse> for TickStates {
    fn from(page: &api::ListTickStatesResponse) -> TickStates {
        TickStates {
            ticks: page.ticks.iter().map(TickSummary::from).collect(),
            next_cursor: (page.next_to_ms > 0).then(|| page.next_to_ms.to_string()),
        }
    }
}

/// The ticks of a schedule, by the days of its zone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct TickDays {
    /// For each date that has ticks, their number in each state. Succeeded ticks that a person has marked count as
    /// `marked`, and missing ones as `paused` or `skipped` if that is why.
    #[schema(example = json!({ "2026-12-24": { "succeeded": 23, "failed": 1 } }))]
    pub days: BTreeMap<String, BTreeMap<String, u64>>,
    /// If the range has more than 20,000 ticks, the latest date of which not all are counted; otherwise `null`.
    pub cut_off: Option<String>,
}

/// A tick with the state that it has now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct TickSummary {
    /// `nightly:weekend`, or `nightly` if the job has no other schedule.
    pub schedule: String,
    /// Its time in UTC.
    #[schema(example = "2026-03-29T01:00:00Z")]
    pub at: String,
    /// The same instant in the zone of the schedule.
    #[schema(example = "2026-03-29T03:00:00+02:00")]
    pub local: String,
    /// The first instant of the time that it covers.
    pub period_start: Option<String>,
    /// The first instant after that time.
    pub period_end: Option<String>,
    /// `missing`, `waiting`, `running`, `succeeded`, `stale` or `failed`.
    pub state: String,
    /// How it came to that state, such as `marked` or `canceled`; `null` while it waits or runs.
    pub result: Option<String>,
    /// Its run that has not ended, or in a page of states a recent one that has failed.
    pub run: Option<u64>,
    /// Up to 10 ticks that it still waits for.
    pub awaited: Vec<AwaitedTick>,
    /// The same as a sentence; `null` if it waits for none.
    pub why: Option<String>,
    /// The commands that run those of them that are missing or have failed.
    pub repairs: Vec<String>,
    /// When it stops waiting; `null` if that is not known yet.
    pub expires_at: Option<String>,
}

impl From<&api::TickSummary> for TickSummary {
    fn from(tick: &api::TickSummary) -> TickSummary {
        TickSummary {
            schedule: tick.schedule.clone(),
            at: rfc3339_seconds(tick.tick_ms),
            local: rfc3339_local(tick.tick_ms, tick.offset_s),
            state: tick.state.clone(),
            period_start: at_second(tick.period_start_ms),
            period_end: at_second(tick.period_end_ms),
            result: text(&tick.result),
            run: (tick.run > 0).then_some(tick.run),
            awaited: tick.awaited.iter().map(AwaitedTick::from).collect(),
            why: text(&tick.why),
            repairs: tick.repairs.clone(),
            expires_at: at_second(tick.expires_ms),
        }
    }
}

/// A tick that another one waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct AwaitedTick {
    /// `nightly:weekend`, or `nightly` if the job has no other schedule.
    pub schedule: String,
    /// Its time in UTC; `null` if the job or its schedule was removed.
    pub at: Option<String>,
    /// The same instant in the zone of its schedule.
    pub local: Option<String>,
    /// `missing`, `waiting`, `running`, `stale` or `failed`.
    pub state: String,
    /// Its run that has not ended, if it has one.
    pub run: Option<u64>,
}

impl From<&api::AwaitedTick> for AwaitedTick {
    fn from(tick: &api::AwaitedTick) -> AwaitedTick {
        AwaitedTick {
            schedule: tick.schedule.clone(),
            at: at_second(tick.tick_ms),
            local: (tick.tick_ms > 0).then(|| rfc3339_local(tick.tick_ms, tick.offset_s)),
            state: tick.state.clone(),
            run: (tick.run > 0).then_some(tick.run),
        }
    }
}

/// A request to mark ticks as done.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MarkTicks {
    /// The first tick: a time, in the zone of the schedule unless it has an offset, or a date for its whole day.
    #[schema(example = "2026-12-24")]
    pub from: String,
    /// The last tick, in the same form; `null` for the same as `from`.
    pub to: Option<String>,
    /// Takes the ticks whose periods overlap the range, instead of those in it.
    #[serde(default)]
    pub by_period: bool,
    /// Also marks the ticks of other jobs that wait only for these, directly or not.
    #[serde(default)]
    pub downstream: bool,
    /// Why they count as done, for the audit log.
    #[schema(min_length = 1, max_length = 1000)]
    pub reason: String,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}
