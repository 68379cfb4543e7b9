//! `windlass usage`: the hours of CPUs, memory and GPUs that were reserved and used, and what is stored.

use client::{Client, Target};
use proto::api::{GetUsageRequest, OwnerStorage, UsageReport};

use super::filter;
use crate::failure::Failure;
use crate::show::table::{Align, Table};
use crate::show::{out, time};

const EXAMPLES: &str = "\
Examples:
  windlass usage
  windlass usage --by job --since 7d
  windlass usage --by namespace --since 2026-11-01 --until 2026-12-01 --json

Memory is in GiB-hours; used memory is counted at each attempt's peak. The usage
of an attempt is known once it has ended. Only runs that are still in the
history are counted.

By job, runs without a name are grouped by their title, as from `sbatch -J`.
The account of a run is its label `account`, as from `sbatch -A`.

By owner, a second table shows about how much output, files and history each
owner stores now.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// One row for each `owner`, `namespace`, `job` or `account`
    #[arg(long, value_name = "WHAT", default_value = "owner", value_parser = ["owner", "namespace", "job", "account"])]
    #[arg(hide_possible_values = true)]
    by: String,
    /// Begin this long ago, or at this time in UTC (default: 30 days before the end)
    #[arg(long, value_name = "TIME", value_parser = filter::when)]
    since: Option<u64>,
    /// End this long ago, or at this time in UTC (default: now)
    #[arg(long, value_name = "TIME", value_parser = filter::when)]
    until: Option<u64>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let client = Client::connect(&target).await?;
    let [since_ms, until_ms] = [args.since, args.until].map(|ms| ms.map_or(0, |ms| ms.max(1)));
    let answer =
        client.sharing().get_usage(GetUsageRequest { since_ms, until_ms, by: args.by }).await;
    let report = answer.map_err(|status| client.failure("sum up the usage", &status))?.into_inner();
    if !report.is_complete {
        out::note(
            "the report is incomplete: runs of this period have expired, were purged, are damaged or were lost in a restore, or there are more than 10,000 rows",
        );
    }
    if args.json { out::json(&json::UsageReport::from(&report)) } else { out::data(page(report)) }
        .map(|()| 0)
}

fn page(report: UsageReport) -> String {
    let by = match report.by.as_str() {
        "namespace" => "NAMESPACE",
        "job" => "JOB",
        "account" => "ACCOUNT",
        _ => "OWNER",
    };
    let unnamed = if report.by == "account" { "(none, or hidden)" } else { "(no name)" };
    let numbers = ["ATTEMPTS", "CPU HOURS", "USED", "GIB HOURS", "USED", "GPU HOURS"];
    let columns = [(by, Align::Left)].into_iter().chain(numbers.map(|name| (name, Align::Right)));
    let mut table = Table::new(&columns.collect::<Vec<_>>());
    for row in report.rows {
        let hours = [
            row.cpu_hours_reserved,
            row.cpu_hours_used,
            row.memory_hours_reserved,
            row.memory_hours_used,
            row.gpu_hours_reserved,
        ];
        let name = if row.name.is_empty() { unnamed.to_owned() } else { row.name };
        table.row([name, row.attempts.to_string()].into_iter().chain(hours.map(shown)).collect());
    }
    let [since, until] = [report.since_ms, report.until_ms].map(time::human_utc_ms);
    format!("from {since} to {until}\n\n{}{}", table.render(), storage(report.storage))
}

fn storage(rows: Vec<OwnerStorage>) -> String {
    if rows.is_empty() {
        return String::new();
    }

    let mut table = Table::new(&[
        ("OWNER", Align::Left),
        ("OUTPUT", Align::Right),
        ("FILES", Align::Right),
        ("HISTORY", Align::Right),
    ]);
    let size = |bytes| if bytes == 0 { "-".to_owned() } else { model::text::size(bytes) };
    for row in rows {
        let owner = if row.owner.is_empty() { "(unknown)".to_owned() } else { row.owner };
        table.row(vec![
            owner,
            size(row.output_bytes),
            size(row.files_bytes),
            size(row.history_bytes),
        ]);
    }
    format!("\nstored now\n\n{}", table.render())
}

fn shown(hours: f64) -> String {
    match hours {
        0.0 => "-".to_owned(),
        ..0.0005 => "<0.001".to_owned(),
        ..10.0 => format!("{hours:.3}"),
        _ => format!("{hours:.1}"),
    }
}
