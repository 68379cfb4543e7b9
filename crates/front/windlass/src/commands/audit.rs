//! `windlass audit`: who changed what, when, why and by which means.

use client::{Client, Target};
use proto::api::{AuditRequest, Change, FollowAuditRequest};

use crate::commands::filter::{non_empty, when};
use crate::failure::Failure;
use crate::show::table::{Align, Table, printable};
use crate::show::{out, time};

const EXAMPLES: &str = "\
Examples:
  windlass audit --since 2h
  windlass audit -f                        the latest changes, then new ones
  windlass audit -f --after 4711 --json    continue after an interruption
  windlass audit --actor token:ci --action cancel --json

The audit log lists submissions, cancels, reruns and purges, runs that were
held, released or got another priority, changes of jobs, schedules, secrets and
locks, tokens that were created, revoked or have expired, and nodes that joined,
were stopped or were lost. Reading it requires the role admin. Requests that
were refused because of a missing role are only in the node's log.

With `-f` and `--after`, the earliest changes come first, one per line, and the
last line on stderr shows the `--after` to continue with. No change is then
missed or repeated.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// Keep printing new changes
    #[arg(short, long, conflicts_with = "before")]
    follow: bool,
    /// Show all changes after INDEX, printed by an earlier call
    #[arg(long, value_name = "INDEX", conflicts_with_all = ["before", "since", "limit"])]
    after: Option<u64>,
    /// Show only changes since TIME: `2h`, `2026-11-20`
    ///
    /// `2h` means two hours ago. Dates and times, such as `2026-11-20T16:50`, are in UTC.
    #[arg(long, value_name = "TIME", value_parser = when)]
    since: Option<u64>,
    /// Show only changes by ACTOR: `user:ann`, `token:ci`, or just `ci`
    #[arg(long, value_name = "ACTOR", value_parser = non_empty)]
    actor: Option<String>,
    /// Show only this kind of change: `submit`, `cancel`, …
    ///
    /// Other kinds are `purge` and `create-token`, for example.
    #[arg(long, value_name = "WHAT", value_parser = non_empty)]
    action: Option<String>,
    /// Show at most N changes
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    /// Show changes before PLACE, to continue a previous list
    #[arg(long, value_name = "PLACE", default_value = "", hide_default_value = true)]
    before: String,
    /// Print JSON, with `-f` or `--after` one object per line
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let mut client = Client::connect(&target).await?;
    if args.follow || args.after.is_some() {
        return follow(&mut client, args).await;
    }
    let json = args.json;
    let ChangePage { changes, damaged, next } = list(&mut client, args).await?;
    if json {
        out::json(&json::Audit::new(&changes, &next, damaged))?;
        return Ok(0);
    }
    out::data(table(&changes))?;
    warn_damaged(damaged);
    if !next.is_empty() {
        out::note(format!("there are more: `--before {next}`"));
    }
    Ok(0)
}

/// Changes, latest first.
struct ChangePage {
    changes: Vec<Change>,
    damaged: u64,
    next: String,
}

async fn list(client: &mut Client, args: Args) -> Result<ChangePage, Failure> {
    let Args { since, actor, action, limit, before, .. } = args;
    let since_ms = since.unwrap_or(0);
    let mut listed = ChangePage { changes: Vec::new(), damaged: 0, next: before };
    // The node may return short pages.
    loop {
        let left = limit - listed.changes.len() as u32;
        let request = AuditRequest {
            since_ms,
            actor: actor.clone().unwrap_or_default(),
            action: action.clone().unwrap_or_default(),
            limit: left,
            before: listed.next,
        };
        let page = client.rpc.audit(request).await;
        let page = page.map_err(|status| client.failure("read the audit", &status))?.into_inner();
        listed.changes.extend(page.changes);
        listed.damaged += page.damaged;
        listed.next = page.next_before;
        if listed.next.is_empty() || listed.changes.len() >= limit as usize {
            return Ok(listed);
        }
    }
}

/// Prints past changes, earliest first, and then new ones until Ctrl-C is pressed.
async fn follow(client: &mut Client, args: Args) -> Result<u8, Failure> {
    let request = FollowAuditRequest {
        actor: args.actor.clone().unwrap_or_default(),
        action: args.action.clone().unwrap_or_default(),
        after: args.after,
        follow: args.follow,
    };
    let batches = client.rpc.follow_audit(request).await;
    let mut batches =
        batches.map_err(|status| client.failure("follow the audit", &status))?.into_inner();
    let json = args.json;
    let mut fresh = args.after.is_none();
    let mut last = args.after.unwrap_or(0);
    let mut args = Some(args);

    let ended = loop {
        let batch = tokio::select! {
            batch = batches.message() => batch,
            _ = tokio::signal::ctrl_c() => Ok(None),
        };
        let batch = match batch {
            Ok(Some(batch)) => batch,
            Ok(None) => break Ok(0),
            Err(status) => break Err(client.failure("follow the audit", &status)),
        };
        last = batch.index;
        // The stream starts with the next change; everything before it is listed here.
        if let Some(args) = args.take_if(|_| std::mem::take(&mut fresh)) {
            let before = format!("{}.0", last + 1);
            let ChangePage { changes, damaged, .. } = list(client, Args { before, ..args }).await?;
            changes.iter().rev().try_for_each(|change| print_change(change, json))?;
            warn_damaged(damaged);
        }
        batch.changes.iter().try_for_each(|change| print_change(change, json))?;
        warn_damaged(batch.damaged);
    };
    crate::show::resume::last_line("audit", last, ended)
}

fn print_change(change: &Change, json: bool) -> Result<(), Failure> {
    if json { out::json_line(&json::Change::from(change)) } else { out::line(line(change)) }
}

/// `2026-11-20 16:50:00  token:ci  cancel 812/main[3]: wrong data`
fn line(change: &Change) -> String {
    let time = time::human_utc_ms(change.time_ms);
    let time = time.trim_end_matches(" UTC");
    let reason = match change.reason.as_str() {
        "" => String::new(),
        reason => format!(": {reason}"),
    };
    printable(&format!("{time}  {}  {} {}{reason}", change.actor, change.action, change.on))
}

fn warn_damaged(damaged: u64) {
    if damaged > 0 {
        out::note(format!("{damaged} parts of the audit log are damaged; changes may be missing"));
    }
}

fn table(changes: &[Change]) -> String {
    let mut table = Table::new(&[
        ("TIME", Align::Left),
        ("ACTOR", Align::Left),
        ("ACTION", Align::Left),
        ("ON", Align::Left),
        ("REASON", Align::Left),
    ]);
    for change in changes {
        table.row(vec![
            time::human_utc_ms(change.time_ms),
            change.actor.clone(),
            change.action.clone(),
            change.on.clone(),
            change.reason.clone(),
        ]);
    }
    table.without_truncation().render()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_reason_is_shown_in_full() {
        let reason = format!("subject {}", "x".repeat(300));
        let change = Change { reason: reason.clone(), ..Default::default() };
        assert!(table(&[change]).contains(&reason));
    }

    #[test]
    fn changes_are_listed_with_actor_object_and_reason() {
        let change = Change {
            time_ms: 1_000,
            action: "cancel".into(),
            on: "812/main[3]".into(),
            actor: "token:ci".into(),
            reason: "wrong data".into(),
            address: "127.0.0.1:40000".into(),
            ..Default::default()
        };
        insta::assert_snapshot!(line(&change), @"1970-01-01 00:00:01  token:ci  cancel 812/main[3]: wrong data");
        insta::assert_snapshot!(table(&[change]), @r"
        TIME                     ACTOR     ACTION  ON           REASON
        1970-01-01 00:00:01 UTC  token:ci  cancel  812/main[3]  wrong data
        ");
    }
}
