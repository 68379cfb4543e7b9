//! The section `[Timer]`, which becomes the schedules.

use model::ScheduleSpec;
use model::definition::{CatchUp, Overlap, Timing};

use super::on_calendar;
use super::unit::{self, Field};
use super::values::{boolean, span_ms};
use crate::context::Context;
use crate::job::{CATCH_UP_LATEST, NO_CATCH_UP};
use crate::outcome::{Outcome, refusal};

pub(super) struct Timer<'a> {
    context: &'a Context<'a>,
    schedules: Vec<ScheduleSpec>,
    catch_up: CatchUp,
    overlap: Overlap,
    has_calendar: bool,
}

impl<'a> Timer<'a> {
    pub(super) fn new(context: &'a Context<'a>, fields: &[Field]) -> Timer<'a> {
        let has_calendar = unit::last(fields, "OnCalendar").is_some();
        // A service that is still active when its timer elapses is started again once it has ended.
        let overlap = Overlap::QueueOne;
        Timer { context, schedules: Vec::new(), catch_up: NO_CATCH_UP, overlap, has_calendar }
    }

    pub(super) fn read(&mut self, field: &Field) -> Outcome {
        let value = field.value.as_str();
        match field.name.as_str() {
            "OnCalendar" => self.schedules.push(on_calendar::schedule(value, self.context)?),
            "OnUnitActiveSec" | "OnUnitInactiveSec" if self.has_calendar => {
                let why = "counts from the runs of `OnCalendar=`, which no schedule can";
                return self.context.choices.unless_ignored(&field.name, why);
            }
            "OnBootSec" | "OnStartupSec" | "OnActiveSec" if self.has_calendar => {
                let why = "no run would start with the machine or the timer";
                return self.context.choices.unless_ignored(&field.name, why);
            }
            "OnUnitActiveSec" | "OnUnitInactiveSec" => {
                if field.name == "OnUnitInactiveSec" {
                    self.overlap = Overlap::Skip;
                }
                let schedule = ScheduleSpec::new(Timing::Every(span_ms(value)?));
                self.schedules.push(ScheduleSpec { zone: self.context.zone.clone(), ..schedule });
            }
            "Persistent" => {
                self.catch_up = if boolean(value)? { CATCH_UP_LATEST } else { NO_CATCH_UP }
            }
            "DeferReactivation" => {
                self.overlap = if boolean(value)? { Overlap::Skip } else { Overlap::QueueOne }
            }
            "Unit" if !value.ends_with(".service") => {
                return Err(refusal(format!("`{value}` is not a service")));
            }
            _ => {}
        }
        Ok(())
    }

    pub(super) fn finish(self) -> Result<Vec<ScheduleSpec>, String> {
        let Timer { schedules, catch_up, overlap, .. } = self;
        if schedules.is_empty() {
            return Err("the timer has neither `OnCalendar=` nor `OnUnitActiveSec=`".to_owned());
        }
        Ok(schedules.into_iter().map(|one| ScheduleSpec { catch_up, overlap, ..one }).collect())
    }
}

/// Reads a field of the timer's `[Unit]` or `[Install]`.
pub(super) fn read_unit(field: &Field, context: &Context<'_>) -> Outcome {
    if ["ConditionPath", "ConditionFile", "Assert"]
        .iter()
        .any(|start| field.name.starts_with(start))
    {
        let why = "decides whether the timer is started, so the job could run when it should not";
        return context.choices.unless_ignored(&field.name, why);
    }
    Ok(())
}
