//! The schedules of registered jobs, and what became of their ticks.

use std::collections::BTreeMap;

use model::{TickOutcome, instant};
use proto::{api, job};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::format::{at_ms, at_second, text};
use crate::generated::{Because, UndeliveredAlert};
use crate::tick_state::TickSummary;

include!(concat!(env!("OUT_DIR"), "/ledger.rs"));

impl Schedules {
    /// A page; `next` is empty for the last one.
    pub fn new(schedules: &[api::ScheduleStatus], next: &str) -> Schedules {
        Schedules {
            schedules: schedules.iter().map(Schedule::from).collect(),
            next_cursor: text(next),
            time_fault: None,
        }
    }
}

/// A schedule of a registered job.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Schedule {
    /// `nightly:weekend`, or `nightly` if the job has no other schedule.
    pub id: String,
    /// The name of its job.
    pub job: String,
    /// Its name within the job.
    pub name: String,
    /// Its cron expression, if it has one.
    pub cron: Option<String>,
    /// Its ticks in words.
    #[schema(example = "at 02:30 on every day")]
    pub description: String,
    /// Its time zone.
    pub zone: String,
    /// The time that each tick covers, as stated or as follows from the job's dates.
    #[schema(example = "yesterday")]
    pub period: String,
    /// Its next tick; `null` if there is none.
    pub next_at: Option<String>,
    /// What became of its last tick; `null` if there has been none.
    pub last: Option<TickRecord>,
    /// Who or what has paused it, and why; `null` unless it is paused.
    pub paused: Option<Because>,
    /// Since when it is paused.
    pub paused_at: Option<String>,
    /// Its runs that have not ended.
    pub running: Vec<u64>,
    /// The number of ticks that wait for the end of a run, or for other ticks.
    pub waiting: u64,
    /// The number of ticks of backfills that wait.
    pub backfill: u64,
    /// The number of its runs that have failed since the last one succeeded.
    pub failures: u32,
    /// For each receiver that its last alert has not reached, why. Left out if there is none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub undelivered: Vec<UndeliveredAlert>,
    /// The token that its job was applied with, if that expires within 14 days and so will pause it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expiring_token: Option<String>,
    /// When that token expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_expires_at: Option<String>,
    /// The number of ticks whose backfill has failed, and that nothing has repaired. Left out if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backfill_failed: Option<u32>,
    /// The earliest 10 of them. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub backfill_failures: Vec<TickRecord>,
    /// The number of ticks in the state `failed`. Left out if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed: Option<u64>,
    /// The latest 10 of them. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub failed_ticks: Vec<TickSummary>,
    /// The number of ticks in the state `stale`. Left out if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stale: Option<u64>,
    /// The schedule at which a backfill repairs them: itself, or a stale one upstream. Left out if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stale_origin: Option<String>,
    /// If it waits for other jobs, the number of ticks that were missed and have not run since. Left out if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missed: Option<u64>,
    /// Up to 10 ticks that wait for other ticks, first those that need a repair. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub waiting_ticks: Vec<TickSummary>,
}

impl From<&api::ScheduleStatus> for Schedule {
    fn from(status: &api::ScheduleStatus) -> Schedule {
        let spec = status.schedule.clone().unwrap_or_default();
        Schedule {
            id: status.id.clone(),
            job: status.job.clone(),
            name: spec.name,
            cron: match spec.timing {
                Some(job::schedule::Timing::Cron(expression)) => Some(expression),
                _ => None,
            },
            description: status.description.clone(),
            zone: spec.zone,
            period: status.period.clone(),
            stale: Some(status.stale).filter(|count| *count > 0),
            stale_origin: Some(status.stale_origin.clone()).filter(|id| !id.is_empty()),
            missed: Some(status.missed).filter(|count| *count > 0),
            next_at: at_second(status.next_ms),
            last: status.last.as_ref().map(TickRecord::from),
            paused: status.paused.as_ref().map(Because::from),
            paused_at: at_ms(status.paused_ms),
            running: status.running.clone(),
            waiting: status.waiting,
            backfill: status.backfill,
            failures: status.failures,
            backfill_failed: Some(status.backfill_failed).filter(|count| *count > 0),
            backfill_failures: status.backfill_failures.iter().map(TickRecord::from).collect(),
            failed: Some(status.failed).filter(|count| *count > 0),
            failed_ticks: status.failed_ticks.iter().map(TickSummary::from).collect(),
            waiting_ticks: status.waiting_ticks.iter().map(TickSummary::from).collect(),
            expiring_token: text(&status.expiring_token),
            token_expires_at: at_ms(status.token_expires_ms),
            undelivered: status.undelivered.iter().map(UndeliveredAlert::from).collect(),
        }
    }
}

/// An entry of a ledger: one tick, or consecutive ticks that did not run for the same reason.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct TickRecord {
    /// The name of the job.
    pub job: String,
    /// The name of the schedule within the job.
    pub schedule: String,
    /// The first tick, in UTC.
    #[schema(example = "2026-03-29T01:00:00Z")]
    pub at: String,
    /// The same instant in the zone of the schedule.
    #[schema(example = "2026-03-29T03:00:00+02:00")]
    pub local: String,
    /// The last tick, in UTC.
    pub last_at: String,
    /// The number of ticks.
    pub count: u64,
    /// What made it due: `schedule`, `failover`, `catch_up`, `backfill` or `manual`.
    pub trigger: String,
    /// `ran`, `skipped`, `missed`, `refused`, `suppressed` or `unknown`.
    pub outcome: String,
    /// Why it did not run: `overlap`, `replaced` or `excluded` if it was skipped, `window`, `paused`
    /// or `max` if it was missed, `dst`, `restore`, or a sentence if it was refused.
    pub reason: Option<String>,
    /// Says so if a clock that was ahead has recorded it. Otherwise left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The run that it started, or the run that was in its way.
    pub run: Option<u64>,
    /// The state of the run that it started, as long as history has that.
    pub run_state: Option<String>,
    /// `approval` if that run waits for one, otherwise `release` if it is held. Left out if neither.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub run_waits_for: Option<String>,
    /// If that run has failed, the rerun or backfill that has succeeded for the tick since. Otherwise left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repaired_by: Option<u64>,
    /// The state that the tick has now. Left out for several ticks, or if it is not known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
    /// How it came to that state, such as `marked` or `canceled`. Left out while it waits or runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<String>,
    /// When this was decided.
    pub decided_at: Option<String>,
}

impl From<&api::TickStatus> for TickRecord {
    fn from(status: &api::TickStatus) -> TickRecord {
        let record = status.record.clone().unwrap_or_default();
        let parts = record.outcome.parse().map(TickOutcome::parts);
        let (outcome, reason) = parts.unwrap_or((&record.outcome, ""));
        let is_refused = record.outcome == TickOutcome::Refused.name();
        TickRecord {
            at: instant::rfc3339_seconds(record.tick_ms),
            local: instant::rfc3339_local(record.tick_ms, record.offset_s),
            last_at: instant::rfc3339_seconds(record.last_ms),
            count: record.count,
            outcome: outcome.to_owned(),
            reason: if is_refused { text(&record.detail) } else { text(reason) },
            note: if is_refused { None } else { text(&record.detail) },
            run: (record.run > 0).then_some(record.run),
            run_state: text(&status.run_state),
            run_waits_for: text(&status.run_waits_for),
            repaired_by: Some(status.repaired_by).filter(|run| *run > 0),
            state: text(&status.state),
            result: text(&status.result),
            decided_at: at_ms(record.decided_ms),
            job: record.job,
            schedule: record.schedule,
            trigger: record.trigger,
        }
    }
}

/// A request to start a tick of a schedule now. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RunSchedule {
    /// Runs it even if another run of the schedule has not ended.
    pub force: bool,
    /// If a tick has been requested at this time of the node's clock or later, the response is about that tick, and
    /// no other starts. To repeat a request whose response was lost, give the time at which it was first sent.
    #[schema(format = "date-time")]
    pub unless_since: Option<String>,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// What became of a requested tick.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct RequestedTick {
    /// Its entry of the ledger; `null` while it waits for the end of another run.
    pub tick: Option<TickRecord>,
}

impl From<&api::RunScheduleResponse> for RequestedTick {
    fn from(answer: &api::RunScheduleResponse) -> RequestedTick {
        let status = |record| api::TickStatus { record: Some(record), ..Default::default() };
        RequestedTick { tick: answer.record.clone().map(|record| (&status(record)).into()) }
    }
}

/// A request to run the ticks of a past range.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Backfill {
    /// The beginning of the range. A tick at this time is part of it.
    #[schema(format = "date-time")]
    pub from: Option<String>,
    /// Its end, which is part of it too; `null` for now.
    #[schema(format = "date-time")]
    pub to: Option<String>,
    /// Reads `from` and `to` as the command line does: in the zone of the schedule, a date as its whole day, and
    /// `3d` as three days ago.
    pub local: bool,
    /// Reads them in the same way, and takes the ticks whose periods overlap the range.
    pub by_period: bool,
    /// Only the ticks whose latest run has failed or was canceled. `from` may then be `null`.
    pub failed: bool,
    /// These replace parameters of the schedule.
    pub params: BTreeMap<String, crate::value::ParamValue>,
    /// Only the ticks that did not run, and that no backfill has run or queued. `from` may then be `null`.
    pub missed: bool,
    /// Only the ticks that have not succeeded, also those that never ran. `from` may then be `null`.
    pub unfinished: bool,
    /// Also runs the past ticks, of any job, that wait for these, directly or not.
    pub downstream: bool,
    /// How many ticks of the schedule's backfills run at once from now on; `null` for one.
    #[schema(minimum = 1, maximum = 100)]
    pub parallel: Option<u32>,
    /// Only lists the ticks.
    pub dry_run: bool,
    /// Drops the ticks of earlier backfills that have not started, instead of adding any.
    pub cancel: bool,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// The ticks of a backfill.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Backfilled {
    /// The ticks of the range, earliest first.
    pub ticks: Vec<String>,
    /// The same ticks in the zone of the schedule.
    pub local: Vec<String>,
    /// The number of ticks that were dropped.
    pub dropped: u64,
    /// The number of ticks that are left out, since they wait or run with the same parameters.
    pub left_out: u64,
    /// How many of `ticks` have succeeded, and run again.
    pub succeeded: u64,
    /// With `downstream`, the same for each schedule that waits for these ticks. With `cancel`, the
    /// ticks that were dropped from the backfills that waited for this one.
    pub downstream: Vec<DownstreamBackfill>,
    /// What the caller may not expect of this backfill.
    pub warnings: Vec<String>,
}

impl From<&api::BackfillScheduleResponse> for Backfilled {
    fn from(answer: &api::BackfillScheduleResponse) -> Backfilled {
        Backfilled {
            ticks: answer.ticks_ms.iter().copied().map(instant::rfc3339_seconds).collect(),
            local: local_times(&answer.ticks_ms, &answer.offsets_s),
            dropped: answer.dropped,
            left_out: answer.left_out,
            succeeded: answer.succeeded,
            downstream: answer.downstream.iter().map(DownstreamBackfill::from).collect(),
            warnings: answer.warnings.clone(),
        }
    }
}

/// The part of a backfill in another schedule.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct DownstreamBackfill {
    /// `nightly:weekend`, or `nightly` if the job has no other schedule.
    pub schedule: String,
    /// Its ticks, earliest first.
    pub ticks: Vec<String>,
    /// The same ticks in the zone of the schedule.
    pub local: Vec<String>,
    /// The number of ticks that are left out, since they wait or run.
    pub left_out: u64,
    /// How many of `ticks` have succeeded, and run again.
    pub succeeded: u64,
}

impl From<&api::DownstreamBackfill> for DownstreamBackfill {
    fn from(part: &api::DownstreamBackfill) -> DownstreamBackfill {
        DownstreamBackfill {
            schedule: part.schedule.clone(),
            ticks: part.ticks_ms.iter().copied().map(instant::rfc3339_seconds).collect(),
            local: local_times(&part.ticks_ms, &part.offsets_s),
            left_out: part.left_out,
            succeeded: part.succeeded,
        }
    }
}

fn local_times(ticks_ms: &[u64], offsets_s: &[i32]) -> Vec<String> {
    let ticks = ticks_ms.iter().zip(offsets_s);
    ticks.map(|(ms, offset_s)| instant::rfc3339_local(*ms, *offset_s)).collect()
}
