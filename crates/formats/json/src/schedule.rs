//! When schedules run.

use serde::Serialize;
use utoipa::ToSchema;

/// The next times at which a schedule would run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct SchedulePreview {
    /// The cron expression.
    #[schema(example = "H 2 * * *")]
    pub expression: String,
    /// The same expression with the values that `H` stands for.
    #[schema(example = "58 2 * * *")]
    pub resolved: String,
    /// The expression in words.
    #[schema(example = "at 02:58 on every day")]
    pub description: String,
    /// The time zone of the schedule.
    #[schema(example = "Europe/Berlin")]
    pub zone: String,
    /// The version of the data about time zones, which is part of the program.
    #[schema(example = "2026f")]
    pub zone_data: String,
    /// The ticks, earliest first.
    pub ticks: Vec<Tick>,
}

impl SchedulePreview {
    /// A preview with these of its ticks.
    pub fn new(preview: timetable::Preview, ticks: &[calendar::Tick]) -> SchedulePreview {
        let timetable::Preview { expression, resolved, description, calendar } = preview;
        let tick = |tick: &calendar::Tick| Tick {
            at: model::instant::rfc3339_seconds(tick.at_ms),
            local: tick.to_string(),
            scheduled: tick.scheduled().to_string(),
            clock_change: tick.clock_change.map(|change| match change {
                calendar::ClockChange::Moved { .. } => ClockChange::Moved,
                calendar::ClockChange::First => ClockChange::First,
                calendar::ClockChange::Second => ClockChange::Second,
            }),
        };
        SchedulePreview {
            expression,
            resolved,
            description,
            zone: calendar.zone.name().into(),
            zone_data: calendar::Zone::data_version().into(),
            ticks: ticks.iter().map(tick).collect(),
        }
    }
}

/// A time at which a schedule runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Tick {
    /// The instant, in UTC.
    #[schema(example = "2026-03-29T01:00:00Z")]
    pub at: String,
    /// The same instant on a clock in the zone of the schedule, with its difference from UTC.
    #[schema(example = "2026-03-29T03:00:00+02:00")]
    pub local: String,
    /// The local time that the expression names. It differs from `local` if the clock skips it.
    #[schema(example = "2026-03-29T02:30:00")]
    pub scheduled: String,
    /// How a change of the clock, such as the start of daylight saving, affects this tick.
    pub clock_change: Option<ClockChange>,
}

/// How a change of the clock affects a tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum ClockChange {
    /// The clock skips the scheduled time, so the schedule runs directly afterwards.
    Moved,
    /// The clock shows this time twice, and this is the first time.
    First,
    /// The clock shows this time twice, and this is the second time.
    Second,
}
