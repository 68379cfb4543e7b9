//! `windlass schedule history`: the ledger, which tells what became of each tick.

use clap_complete::ArgValueCandidates;
use client::{Client, Target};
use model::instant::{rfc3339_local, rfc3339_seconds};
use model::{ScheduleId, TaskState, TickOutcome, TickResult, TickState, Trigger};
use proto::api::{ListTicksRequest, ListTicksResponse, TickStatus, TickSummary};
use proto::job::TickRecord;

use super::repairs::repairs;
use crate::complete;
use crate::failure::Failure;
use crate::show::table::{Align, Table, printable};
use crate::show::{expired_wait, out};

#[derive(clap::Args, Debug)]
pub(super) struct Args {
    /// Name of the job, or `JOB:SCHEDULE`
    #[arg(value_name = "NAME", add = ArgValueCandidates::new(complete::schedules))]
    schedule: String,
    /// Show the last N entries
    #[arg(short = 'n', long, value_name = "N", default_value_t = 50)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    limit: u32,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) async fn execute(args: Args, target: &Target) -> Result<u8, Failure> {
    let client = Client::connect(target).await?;
    let what = format!("read the ledger of `{}`", args.schedule);

    let mut all = ListTicksResponse::default();
    loop {
        let limit = args.limit - all.ticks.len() as u32;
        let request =
            ListTicksRequest { schedule: args.schedule.clone(), limit, cursor: all.next_cursor };
        let page = client.jobs().list_ticks(request).await;
        let page = page.map_err(|status| client.failure(&what, &status))?.into_inner();

        all.ticks.extend(page.ticks);
        all.waiting_ticks.extend(page.waiting_ticks);
        all.next_cursor = page.next_cursor;
        all.damaged += page.damaged;
        if all.next_cursor.is_empty() || all.ticks.len() >= args.limit as usize {
            break;
        }
    }

    if args.json {
        return out::json(&json::Ledger::from(&all)).map(|()| 0);
    }

    let expired = all.ticks.iter().find_map(expired_wait::line);
    let entries = all.waiting_ticks.iter().map(waiting_entry).chain(all.ticks).collect();
    out::data(table(&latest_first(entries, system::now_ms())) + &repairs(&all.waiting_ticks))?;
    if let Some(text) = expired {
        out::note(text);
    }
    if all.damaged > 0 {
        out::note("parts of the ledger are damaged, so entries may be missing");
    }
    if !all.next_cursor.is_empty() {
        out::note("there may be earlier ticks; `--limit` shows more");
    }
    Ok(0)
}

/// A row for a tick that waits, and so has no entry in the ledger yet.
fn waiting_entry(tick: &TickSummary) -> TickStatus {
    let name = tick.schedule.split_once(':').map_or("", |(_, name)| name);
    let record = TickRecord {
        schedule: name.to_owned(),
        tick_ms: tick.tick_ms,
        offset_s: tick.offset_s,
        outcome: tick.why.clone(),
        ..TickRecord::default()
    };
    TickStatus { record: Some(record), ..TickStatus::default() }
}

/// Sorts entries by their ticks, since a tick that has waited is decided after later ones. An entry
/// that a wrong clock has dated in the future stays above only those that were recorded before it.
fn latest_first(ticks: Vec<TickStatus>, now_ms: u64) -> Vec<TickStatus> {
    let mut latest_ms = 0;
    let mut keyed = Vec::new();
    for tick in ticks.into_iter().rev() {
        let tick_ms = tick.record.as_ref().map_or(0, |record| record.tick_ms);
        let key_ms = if tick_ms > now_ms { latest_ms } else { tick_ms };
        latest_ms = latest_ms.max(key_ms);
        keyed.push((key_ms, tick));
    }

    keyed.sort_by_key(|(key_ms, _)| *key_ms);
    keyed.into_iter().rev().map(|(_, tick)| tick).collect()
}

fn table(ticks: &[TickStatus]) -> String {
    let records = || ticks.iter().filter_map(|tick| tick.record.as_ref());
    let has_names =
        records().any(|record| !["", ScheduleId::FIRST_NAME].contains(&record.schedule.as_str()));
    let has_zone = records().any(|record| record.offset_s != 0);
    let shown = [(true, "UTC"), (has_zone, "LOCAL"), (has_names, "SCHEDULE"), (true, "RESULT")];
    let columns: Vec<_> =
        shown.iter().filter(|(is, _)| *is).map(|(_, name)| (*name, Align::Left)).collect();
    let mut table = Table::new(&columns).without_truncation();
    for tick in ticks {
        let Some(record) = &tick.record else { continue };
        let local = rfc3339_local(record.tick_ms, record.offset_s);
        let local = format!("{} {}", &local[11..16], &local[19..]);
        let words = result(tick) + &notes(record) + &later_state(tick);
        let cells = [utc(record.tick_ms), local, record.schedule.clone(), words];
        table.row(
            cells.into_iter().zip(shown).filter(|(_, (is, _))| *is).map(|(cell, _)| cell).collect(),
        );
    }
    table.render()
}

fn utc(ms: u64) -> String {
    rfc3339_seconds(ms).replace('T', " ").replace('Z', "")
}

/// What became of a tick, in a few words: `run 7 succeeded`, `missed(window)`.
pub(super) fn result(tick: &TickStatus) -> String {
    let record = tick.record.clone().unwrap_or_default();
    match record.outcome.parse() {
        Ok(TickOutcome::Ran) if !tick.run_waits_for.is_empty() => {
            format!("run {} {}, waits for {}", record.run, tick.run_state, tick.run_waits_for)
        }
        Ok(TickOutcome::Ran) if tick.repaired_by > 0 => {
            format!(
                "{}, repaired by run {}",
                format!("run {} {}", record.run, tick.run_state).trim_end(),
                tick.repaired_by
            )
        }
        Ok(TickOutcome::Ran) => {
            format!("run {} {}", record.run, tick.run_state).trim_end().to_owned()
        }
        _ => record.outcome,
    }
}

/// `; now failed` or the like, if the tick has another state than its entry suggests. Otherwise empty.
pub(super) fn later_state(tick: &TickStatus) -> String {
    let Ok(state) = tick.state.parse::<TickState>() else { return String::new() };
    if tick.result == TickResult::Marked.name() {
        return "; now marked as done".to_owned();
    }

    let is_as_suggested = match tick.run_state.parse::<TaskState>() {
        _ if tick.repaired_by > 0 => state == TickState::Succeeded,
        Ok(TaskState::Succeeded) => state == TickState::Succeeded,
        Ok(ended) if ended.is_final() => matches!(state, TickState::Failed | TickState::Missing),
        Ok(_) => true,
        Err(_) => state == TickState::Missing,
    };
    if is_as_suggested { String::new() } else { format!("; now {state}") }
}

/// Everything else that there is to say about it.
pub(super) fn notes(record: &TickRecord) -> String {
    let has_run = record.outcome == TickOutcome::Ran.name();
    let trigger = match record.trigger.parse() {
        Ok(Trigger::Failover) if has_run => "after a change of leader",
        Ok(Trigger::CatchUp) if has_run => "caught up",
        Ok(Trigger::Backfill) => "backfill",
        Ok(Trigger::Manual) => "on request",
        _ => "",
    };
    let notes = [
        (record.count > 1).then(|| format!("{} ticks until {}", record.count, utc(record.last_ms))),
        (!has_run && record.run > 0).then(|| format!("run {} had not ended", record.run)),
        Some(printable(&record.detail)),
        Some(trigger.to_owned()),
    ];
    notes.iter().flatten().filter(|note| !note.is_empty()).map(|note| format!(", {note}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_entry_says_what_became_of_its_ticks() {
        let tick = |outcome: &str, trigger: &str, run, count: u64| TickStatus {
            record: Some(TickRecord {
                schedule: "1".into(),
                tick_ms: 5_400_000,
                offset_s: 3_600,
                last_ms: 5_400_000 + (count - 1) * 60_000,
                count,
                trigger: trigger.into(),
                outcome: outcome.into(),
                run,
                ..TickRecord::default()
            }),
            run_state: "failed".into(),
            ..TickStatus::default()
        };
        let ticks = [
            tick("ran", "catch_up", 7, 1),
            tick("skipped(overlap)", "schedule", 6, 1),
            tick("missed(window)", "catch_up", 0, 9),
        ];
        insta::assert_snapshot!(table(&ticks), @r"
        UTC                  LOCAL         RESULT
        1970-01-01 01:30:00  02:30 +01:00  run 7 failed, caught up
        1970-01-01 01:30:00  02:30 +01:00  skipped(overlap), run 6 had not ended
        1970-01-01 01:30:00  02:30 +01:00  missed(window), 9 ticks until 1970-01-01 01:38:00
        ");
    }

    #[test]
    fn an_entry_names_the_state_of_its_tick_if_that_has_changed() {
        for (run_state, state, result, expected) in [
            ("succeeded", "succeeded", "succeeded", ""),
            ("succeeded", "failed", "failed", "; now failed"),
            ("canceled", "failed", "canceled", ""),
            ("failed", "running", "", "; now running"),
            ("failed", "succeeded", "marked", "; now marked as done"),
            ("", "missing", "missed", ""),
            ("failed", "", "", ""),
        ] {
            let [run_state, state, result] = [run_state, state, result].map(str::to_owned);
            let tick = TickStatus { run_state, state, result, ..TickStatus::default() };
            assert_eq!(later_state(&tick), expected, "{tick:?}");
        }
    }

    #[test]
    fn future_ticks_stay_where_they_were_recorded() {
        let tick = |tick_ms| TickStatus {
            record: Some(TickRecord { tick_ms, ..TickRecord::default() }),
            ..TickStatus::default()
        };
        let recorded = [3, 4, 901, 900, 1, 2].map(tick);
        assert_eq!(latest_first(recorded.into(), 5), [4, 3, 901, 900, 2, 1].map(tick));
    }
}
