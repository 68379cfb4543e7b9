//! `sacct`: jobs that run or have ended, each with its latest attempt or with all. Steps have no rows.

pub(crate) mod fields;
mod period;

use std::ffi::OsString;

use client::failure::Failure;
use fields::{Column, column, value};
use period::Period;
use proto::api::ListSlurmJobsRequest;

use crate::command::{GetContext, parse, print};
use crate::forms::{amounts, ids, time};
use crate::lines::Lines;
use crate::rows::{self, Filter, Row};
use crate::squeue;

const BRIEF_FORMAT: &str = "JobID,State,ExitCode";
const LONG_FORMAT: &str = "JobID,JobIDRaw,JobName,Partition,MaxRSS,AllocCPUS,Elapsed,TotalCPU,State,ExitCode,ReqMem,ReqTRES,AllocTRES";
const FORMAT: &str = "JobID,JobName,Partition,Account,AllocCPUS,State,ExitCode";

#[derive(clap::Args, Debug)]
pub(crate) struct Flags {
    /// Print no header
    #[arg(short, long)]
    noheader: bool,
    /// Join the fields with `|`
    #[arg(short = 'P', long)]
    parsable2: bool,
    /// The same with `|` after the last one too
    #[arg(short, long)]
    parsable: bool,
    /// Only these jobs, whenever they ran
    #[arg(short, long, value_name = "IDS")]
    jobs: Vec<String>,
    /// Only jobs with these names
    #[arg(long, value_name = "NAMES")]
    name: Vec<String>,
    /// Only jobs of these owners (default: yours, or for root and with `--jobs` all)
    #[arg(short, long, alias = "uid", value_name = "USERS", value_delimiter = ',')]
    user: Vec<String>,
    /// Jobs of all owners
    #[arg(short, long)]
    allusers: bool,
    /// Only jobs that had not ended before TIME (default: midnight)
    #[arg(short = 'S', long, value_name = "TIME")]
    starttime: Option<String>,
    /// Only jobs that were submitted by TIME
    #[arg(short = 'E', long, value_name = "TIME")]
    endtime: Option<String>,
    /// Count only the time between `--starttime` and `--endtime`
    #[arg(short = 'T', long)]
    truncate: bool,
    /// Show each start of a job that was requeued
    #[arg(short = 'D', long)]
    duplicates: bool,
    /// The fields, such as `JobID,State%20`
    #[arg(short = 'o', long, alias = "fields", value_name = "FIELDS")]
    format: Vec<String>,
    /// Only id, state and exit code
    #[arg(short, long)]
    brief: bool,
    /// Also what they have reserved and used
    #[arg(short, long)]
    long: bool,
    /// List the fields
    #[arg(short = 'e', long)]
    helpformat: bool,
    /// Only jobs in these states; with `--starttime` or `--endtime`, at that time
    #[arg(short, long, value_name = "STATES", value_delimiter = ',')]
    state: Vec<String>,
    /// Only jobs in these partitions
    #[arg(short = 'r', long, value_name = "NAMES", value_delimiter = ',')]
    partition: Vec<String>,
    /// Only jobs with these accounts
    #[arg(short = 'A', long, value_name = "NAMES", value_delimiter = ',')]
    accounts: Vec<String>,
    /// Only jobs with these values of `--qos`
    #[arg(short, long, value_name = "NAMES", value_delimiter = ',')]
    qos: Vec<String>,
    /// Only jobs on these nodes
    #[arg(short = 'N', long, value_name = "NODES")]
    nodelist: Option<String>,
    /// What joins the fields in place of `|`
    #[arg(long, value_name = "TEXT", default_value = "|")]
    delimiter: String,
    /// Show memory in this unit
    #[arg(long, value_name = "UNIT", value_parser = ["K", "M", "G", "T"], ignore_case = true)]
    units: Option<String>,
    /// Show reserved memory in MiB, and used memory in bytes
    #[arg(long)]
    noconvert: bool,
}

pub(crate) async fn execute(words: &[OsString], context: GetContext) -> Result<u8, Failure> {
    let flags: Flags = parse("sacct", words)?;
    if flags.helpformat {
        return print(&fields::names().map(|name| name.to_owned() + "\n").collect::<String>());
    }

    let mut filter = Filter::new(
        &flags.state,
        [&flags.partition, &flags.accounts, &flags.qos],
        flags.nodelist.as_deref(),
    )?;
    let columns = flags.columns()?;

    let context = context()?;
    let now_ms = system::now_ms();
    let at = |text: &str| time::instant(text, now_ms, &context.zone, false).map_err(Failure::new);
    let mut ids = ids::split(&flags.jobs);
    let has_ids = !ids.is_empty();
    ids.retain(|id| !id.contains('.'));
    let sees_all =
        has_ids || flags.allusers || !flags.user.is_empty() || rustix::process::geteuid().is_root();

    // The clock of the cluster may be ahead of the caller's.
    let until_ms = flags.endtime.as_deref().filter(|text| *text != "now").map(at).transpose()?;
    let selectors = rows::selectors(&ids)?;
    let since_ms = match &flags.starttime {
        Some(start) => at(start)?,
        None if has_ids => 0,
        None => at("today")?,
    };
    let request = ListSlurmJobsRequest {
        ids: selectors,
        names: squeue::names(&flags.name),
        ended_since_ms: Some(since_ms),
        until_ms: until_ms.map_or(0, |ms| ms + 1_000),
        with_earlier_attempts: flags.duplicates,
        ..rows::of_users(&context, &flags.user, !sees_all)
    };

    let period = Period { since_ms, until_ms, now_ms };
    let has_period = flags.starttime.is_some() || flags.endtime.is_some();
    let states_in_period = if has_period { filter.states.take() } else { None };
    let is_wanted = |row: &Row<'_>| {
        let had_state = |state: &_| period.has(*row, *state, flags.endtime.is_some());
        filter.allows(row) && states_in_period.as_ref().is_none_or(|all| all.iter().any(had_state))
    };

    let mut lines = Lines::default();
    flags.write_heading(&mut lines.text, &columns);
    let write = |text: &mut String, jobs: &mut Vec<_>| {
        for row in rows::rows(&std::mem::take(jobs)).filter(is_wanted) {
            let truncated = flags.truncate.then(|| period.truncate(row.element));
            let row = Row { element: truncated.as_ref().unwrap_or(row.element), ..row };
            flags.write(text, &columns, |(name, _)| {
                flags.in_unit(name, value(row, name, now_ms, &context.zone))
            });
        }
    };
    if !has_ids || !ids.is_empty() {
        rows::stream(&mut context.connect().await?, request, &mut lines, write).await?;
    }
    lines.finish().map(|_| 0)
}

impl Flags {
    fn columns(&self) -> Result<Vec<Column>, Failure> {
        let mut formats = Vec::new();
        formats.extend(self.brief.then_some(BRIEF_FORMAT));
        formats.extend(self.long.then_some(LONG_FORMAT));
        formats.extend(self.format.iter().map(String::as_str));
        if formats.is_empty() {
            formats.push(FORMAT);
        }
        formats.join(",").split(',').filter(|field| !field.is_empty()).map(column).collect()
    }

    /// A value in the unit that is asked for, if it has an amount of memory.
    fn in_unit(&self, field: &str, value: String) -> String {
        let unit = match (self.units.as_deref(), field) {
            (Some(unit), _) => unit,
            (None, "MaxRSS") if self.noconvert => "",
            (None, _) if self.noconvert => "M",
            (None, _) => return value,
        };
        match field {
            "ReqMem" | "MaxRSS" | "ReqTRES" | "AllocTRES" => amounts::in_unit(&value, unit),
            _ => value,
        }
    }

    fn write_heading(&self, text: &mut String, columns: &[Column]) {
        if !self.noheader {
            self.write(text, columns, |(name, _)| name.to_owned());
            if !self.parsable && !self.parsable2 {
                self.write(text, columns, |(_, width)| "-".repeat(width.chars));
            }
        }
    }

    fn write(&self, text: &mut String, columns: &[Column], value: impl Fn(Column) -> String) {
        for (at, column) in columns.iter().enumerate() {
            if self.parsable || self.parsable2 {
                text.push_str(&value(*column));
                if self.parsable || at + 1 < columns.len() {
                    text.push_str(&self.delimiter);
                }
            } else {
                column.1.write(text, &value(*column), "+");
                text.push(' ');
            }
        }
        text.push('\n');
    }
}
