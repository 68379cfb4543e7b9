//! `sacct`: jobs that run or have ended, each with its latest attempt. Steps have no rows.

use std::ffi::OsString;

use calendar::Zone;
use client::failure::Failure;
use proto::api::ListSlurmJobsRequest;

use crate::command::{GetContext, parse, print};
use crate::forms::columns::Width;
use crate::forms::{amounts, ids, time};
use crate::rows::{self, COMPLETING, RUNNING, Row};
use crate::squeue;

const FORMAT: &str = "JobID,JobName,Partition,Account,AllocCPUS,State,ExitCode";

/// Each field with its width; a negative one aligns left.
const FIELDS: [(&str, isize); 22] = [
    ("JobID", -12),
    ("JobIDRaw", -12),
    ("JobName", 10),
    ("Partition", 10),
    ("Account", 10),
    ("AllocCPUS", 10),
    ("State", 10),
    ("ExitCode", 8),
    ("NodeList", 15),
    ("Reason", 22),
    ("Comment", 14),
    ("Submit", 19),
    ("Start", 19),
    ("End", 19),
    ("Elapsed", 10),
    ("Timelimit", 10),
    ("TotalCPU", 10),
    ("NNodes", 8),
    ("NCPUS", 10),
    ("MaxRSS", 10),
    ("ReqMem", 10),
    ("User", 9),
];

#[derive(clap::Args, Debug)]
struct Flags {
    /// Accepted: steps never have rows
    #[arg(short = 'X', long)]
    allocations: bool,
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
    #[arg(short, long, value_name = "USERS", value_delimiter = ',')]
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
    /// The fields, such as `JobID,State%20`
    #[arg(short = 'o', long, alias = "fields", value_name = "FIELDS", default_value = FORMAT)]
    format: String,
}

pub(crate) async fn execute(words: &[OsString], context: GetContext) -> Result<u8, Failure> {
    let flags: Flags = parse("sacct", words)?;
    let columns = flags
        .format
        .split(',')
        .filter(|field| !field.is_empty())
        .map(column)
        .collect::<Result<Vec<_>, _>>()?;
    let (context, now_ms) = (context()?, system::now_ms());
    let at = |text: &str| time::instant(text, now_ms, &context.zone, false).map_err(Failure::new);
    let mut ids = ids::split(&flags.jobs);
    let has_ids = !ids.is_empty();
    ids.retain(|id| !id.contains('.'));
    let sees_all =
        has_ids || flags.allusers || !flags.user.is_empty() || rustix::process::geteuid().is_root();
    // The clock of the cluster may be ahead of the caller's.
    let until_ms = flags.endtime.as_deref().filter(|text| *text != "now").map(at).transpose()?;
    let request = ListSlurmJobsRequest {
        ids: rows::selectors(&ids)?,
        names: squeue::names(&flags.name),
        ended_since_ms: Some(
            flags.starttime.as_deref().or((!has_ids).then_some("today")).map_or(Ok(0), at)?,
        ),
        until_ms: until_ms.map_or(0, |ms| ms + 1_000),
        ..rows::of_users(&context, &flags.user, !sees_all)
    };
    let jobs = match has_ids && ids.is_empty() {
        true => Vec::new(),
        false => rows::list(&mut context.connect().await?, request).await?,
    };
    let mut text = String::new();
    if !flags.noheader {
        flags.write(&mut text, &columns, |(name, _)| name.to_owned());
        if !flags.parsable && !flags.parsable2 {
            flags.write(&mut text, &columns, |(_, width)| "-".repeat(width.chars));
        }
    }
    for row in rows::rows(&jobs) {
        flags.write(&mut text, &columns, |(name, _)| value(row, name, now_ms, &context.zone));
    }
    print(&text)
}

type Column = (&'static str, Width);

impl Flags {
    fn write(&self, text: &mut String, columns: &[Column], value: impl Fn(Column) -> String) {
        for (at, column) in columns.iter().enumerate() {
            if self.parsable || self.parsable2 {
                text.push_str(&value(*column));
                text.extend((self.parsable || at + 1 < columns.len()).then_some('|'));
            } else {
                column.1.write(text, &value(*column), "+");
                text.push(' ');
            }
        }
        text.push('\n');
    }
}

/// Parses `state`, `state%20` or `nodelist%-12`.
fn column(field: &str) -> Result<Column, Failure> {
    let (name, width) =
        field.split_once('%').map_or((field, None), |(name, width)| (name, Some(width)));
    let found =
        FIELDS.iter().find(|(own, _)| own.eq_ignore_ascii_case(name)).and_then(|(name, usual)| {
            let width =
                width.map_or(Some(*usual), |width| width.parse::<i16>().ok().map(isize::from))?;
            Some((*name, Width { chars: width.unsigned_abs(), is_right: width > 0 }))
        });
    found.ok_or_else(|| {
        Failure::new(format!("Invalid field requested: \"{field}\""))
            .hint(format!("there are {}", FIELDS.map(|(name, _)| name).join(" ")))
    })
}

fn value(row: Row<'_>, field: &str, now_ms: u64, zone: &Zone) -> String {
    let Row { job, element } = row;
    match field {
        // With the number of the run here, Snakemake would give all elements the state of one.
        "JobID" | "JobIDRaw" => row.id(),
        "JobName" => rows::one_line(&job.name),
        "Partition" => rows::one_line(row.partition()),
        "Account" => rows::one_line(&job.account),
        "Comment" => rows::one_line(&job.description),
        "User" => job.owner.clone(),
        "AllocCPUS" | "NCPUS" => row.cpus().to_string(),
        "State" if row.state() == COMPLETING => RUNNING.1.to_owned(),
        "State" => row.state().1.to_owned(),
        "ExitCode" => row.exit_code(),
        "NodeList" if element.nodes.is_empty() => "None assigned".to_owned(),
        "NodeList" => element.nodes.join(","),
        "Reason" => row.reason().to_owned(),
        "Submit" => time::shown(job.submitted_ms, zone),
        "Start" => time::shown(element.started_ms, zone),
        "End" => time::shown(element.ended_ms, zone),
        "Elapsed" => time::long(row.elapsed_ms(now_ms)),
        "Timelimit" if job.timeout_ms == 0 => "UNLIMITED".to_owned(),
        "Timelimit" => time::long(job.timeout_ms),
        "TotalCPU" => match element.cpu_us / 1_000 {
            ms @ 1..3_600_000 => {
                format!("{:02}:{:02}.{:03}", ms / 60_000, ms / 1_000 % 60, ms % 1_000)
            }
            ms => time::long(ms),
        },
        "NNodes" => job.nodes.to_string(),
        "MaxRSS" if element.memory_peak_bytes == 0 => String::new(),
        "MaxRSS" => format!("{}K", element.memory_peak_bytes >> 10),
        _ => amounts::shown_memory(row.memory_bytes().saturating_mul(job.nodes.into())),
    }
}
