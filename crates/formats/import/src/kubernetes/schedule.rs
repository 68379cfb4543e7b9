//! The fields of a CronJob that say when it runs.

use calendar::Zone;
use model::ScheduleSpec;
use model::definition::{CatchUp, DstGap, DstOverlap, Overlap, Timing};
use timetable::{Timetable, Zones};

use super::value::Value;
use crate::go_cron::{self, Dialect};
use crate::job::CATCH_UP_LATEST;
use crate::outcome::{Outcome, refusal, warn};

/// How many ticks are searched for one that would wait too long: those of a week of minutes.
const SEARCHED_TICKS_MAX: usize = 7 * 24 * 60;

pub(super) struct Schedule {
    timing: Option<Timing>,
    zone: String,
    overlap: Overlap,
    catch_up: CatchUp,
}

impl Schedule {
    pub(super) fn new() -> Schedule {
        Schedule {
            timing: None,
            zone: "UTC".to_owned(),
            overlap: Overlap::Allow,
            catch_up: CATCH_UP_LATEST,
        }
    }

    /// Reads a field. `startingDeadlineSeconds` must come last.
    pub(super) fn field(&mut self, name: &str, value: Value<'_>, now_ms: u64) -> Outcome {
        match name {
            "schedule" => return self.set_timing(value.text()?.trim()),
            "timeZone" => self.set_zone(value.text()?)?,
            "concurrencyPolicy" => {
                self.overlap = match value.text()? {
                    "Allow" => Overlap::Allow,
                    // Kubernetes starts the latest tick that it has held back once the job has ended.
                    "Forbid" => Overlap::QueueOne,
                    "Replace" => Overlap::Replace,
                    _ => return Err(refusal("must be `Allow`, `Forbid` or `Replace`")),
                }
            }
            "startingDeadlineSeconds" => {
                // A window of 0 would be the default one.
                self.catch_up.window_ms = value.seconds_in_ms()?.max(1);
                if self.overlap == Overlap::QueueOne && self.can_miss_deadline(now_ms) {
                    self.overlap = Overlap::Skip;
                    return warn(format!(
                        "with `Forbid`, a tick during a run is skipped; Kubernetes would still start it if that run ended within {} s",
                        value.text()?
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Reads an expression, which may begin with a time zone.
    fn set_timing(&mut self, mut text: &str) -> Outcome {
        let zoned = text.strip_prefix("CRON_TZ=").or(text.strip_prefix("TZ="));
        if let Some((zone, rest)) = zoned.and_then(|zoned| zoned.split_once(' ')) {
            self.set_zone(zone)?;
            text = rest;
        }

        let (timing, warnings) = go_cron::timing(text, Dialect::Kubernetes)?;
        self.timing = Some(timing);
        warnings
    }

    fn set_zone(&mut self, name: &str) -> Outcome {
        let zone =
            Zone::find(name).ok_or_else(|| refusal(format!("`{name}` is not a time zone")))?;
        self.zone = zone.name().to_owned();
        Ok(())
    }

    /// Whether the latest tick can be older than the deadline when a run ends.
    fn can_miss_deadline(&self, now_ms: u64) -> bool {
        let Some(spec) = self.spec() else { return false };
        let Ok(timetable) = Timetable::new(&spec, "", now_ms, &mut Zones::default()) else {
            return false;
        };
        let mut last_ms = None;
        timetable.ticks(now_ms).take(SEARCHED_TICKS_MAX).any(|tick| {
            let before_ms = last_ms.replace(tick.at_ms);
            before_ms.is_some_and(|before_ms| tick.at_ms - before_ms > self.catch_up.window_ms)
        })
    }

    pub(super) fn spec(&self) -> Option<ScheduleSpec> {
        let timing = self.timing.clone()?;
        let changes_clocks = self.zone != "UTC" && matches!(timing, Timing::Cron { .. });
        Some(ScheduleSpec {
            zone: self.zone.clone(),
            dst_gap: changes_clocks.then_some(DstGap::Skip),
            dst_overlap: changes_clocks.then_some(DstOverlap::Both),
            overlap: self.overlap,
            catch_up: self.catch_up,
            ..ScheduleSpec::new(timing)
        })
    }
}
