//! Ranges of ticks, which users write in the zone of the schedule.

use std::ops::RangeInclusive;

use calendar::Zone;
use client::Client;

use super::list;
use crate::failure::Failure;
use crate::zone;

/// Refuses a text that is a time in no zone.
pub(super) fn checked(text: &str) -> Result<String, String> {
    timetable::parse_range(Some(text), None, &Zone::default(), 0).map(|_| text.to_owned())
}

/// Reads a range in the zone of a schedule, and returns that zone too. If the name stands for several
/// schedules, the node refuses the call that follows.
pub(super) async fn read(
    client: &Client,
    schedule: &str,
    from: Option<&str>,
    to: Option<&str>,
) -> Result<(RangeInclusive<u64>, Zone), Failure> {
    let first = list::fetch(client, schedule).await?.into_iter().find_map(|status| status.schedule);
    let zone = zone::parse(&first.unwrap_or_default().zone).map_err(Failure::new)?;
    let range =
        timetable::parse_range(from, to, &zone, system::now_ms()).map_err(Failure::usage)?;
    Ok((range, zone))
}

/// `1 tick`, `2 ticks`.
pub(super) fn count(ticks: u64) -> String {
    format!("{ticks} tick{}", if ticks == 1 { "" } else { "s" })
}
