//! The fields of `sacct`.

use calendar::Zone;
use client::failure::Failure;

use crate::command::CLUSTER;
use crate::forms::columns::Width;
use crate::forms::{amounts, time};
use crate::rows::{self, COMPLETING, RUNNING, Row};

/// Each field with its width; a negative one aligns left.
const FIELDS: [(&str, isize); 36] = [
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
    ("ReqCPUS", 8),
    ("ReqNodes", 8),
    ("AllocNodes", 10),
    ("AllocTRES", 10),
    ("ReqTRES", 10),
    ("CPUTime", 10),
    ("CPUTimeRAW", 10),
    ("ElapsedRaw", 10),
    ("TimelimitRaw", 10),
    ("Eligible", 19),
    ("WorkDir", 20),
    ("QOS", 10),
    ("Cluster", 10),
    ("Priority", 10),
];

/// Those that Slurm fills from its records of steps. They are always empty here.
const OF_STEPS: [&str; 14] = [
    "DerivedExitCode",
    "NTasks",
    "AveCPU",
    "AveRSS",
    "AveVMSize",
    "AvePages",
    "AveDiskRead",
    "AveDiskWrite",
    "MaxVMSize",
    "MaxPages",
    "MaxDiskRead",
    "MaxDiskWrite",
    "MaxRSSNode",
    "MinCPU",
];

pub(super) type Column = (&'static str, Width);

fn all() -> impl Iterator<Item = (&'static str, isize)> {
    FIELDS.into_iter().chain(OF_STEPS.map(|name| (name, name.len().max(10).cast_signed())))
}

pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    all().map(|(name, _)| name)
}

/// Parses `time`, `state%20` or `nodelist%-12`.
pub(super) fn column(field: &str) -> Result<Column, Failure> {
    let (name, width) =
        field.split_once('%').map_or((field, None), |(name, width)| (name, Some(width)));
    let begins = |(own, _): &(&str, isize)| {
        name.len() > 3 && own.get(..name.len()).is_some_and(|own| own.eq_ignore_ascii_case(name))
    };
    let found = all()
        .find(|(own, _)| own.eq_ignore_ascii_case(name))
        .or_else(|| all().find(begins))
        .and_then(|(name, usual)| {
            let width =
                width.map_or(Some(usual), |width| width.parse::<i16>().ok().map(isize::from))?;
            Some((name, Width { chars: width.unsigned_abs(), is_right: width > 0 }))
        });
    found.ok_or_else(|| {
        Failure::new(format!("Invalid field requested: \"{field}\""))
            .hint(format!("there are {}", names().collect::<Vec<_>>().join(" ")))
    })
}

pub(super) fn value(row: Row<'_>, field: &str, now_ms: u64, zone: &Zone) -> String {
    let Row { job, element } = row;
    match field {
        // With the number of the run here, Snakemake would give all elements the state of one.
        "JobID" | "JobIDRaw" => row.id(),
        "JobName" => rows::one_line(&job.name),
        "Partition" => rows::one_line(row.partition()),
        "Account" => rows::one_line(&job.account),
        "Comment" => rows::one_line(&job.description),
        "User" => job.owner.clone(),
        "AllocCPUS" | "NCPUS" | "ReqCPUS" => row.cpus().to_string(),
        "State" if row.state() == COMPLETING => RUNNING.1.to_owned(),
        "State" => row.state().1.to_owned(),
        "ExitCode" => row.exit_code(),
        "NodeList" if element.nodes.is_empty() => "None assigned".to_owned(),
        "NodeList" => element.nodes.join(","),
        "Reason" => row.reason().to_owned(),
        "Submit" | "Eligible" => time::reported(job.submitted_ms.max(element.requeued_ms), zone),
        "Start" => time::reported(element.started_ms, zone),
        "End" => time::reported(element.ended_ms, zone),
        "Elapsed" => time::long(row.elapsed_ms(now_ms)),
        "Timelimit" | "TimelimitRaw" if job.timeout_ms == 0 => "UNLIMITED".to_owned(),
        "Timelimit" => time::long(job.timeout_ms),
        "TotalCPU" => match element.cpu_us / 1_000 {
            ms @ 1..3_600_000 => {
                format!("{:02}:{:02}.{:03}", ms / 60_000, ms / 1_000 % 60, ms % 1_000)
            }
            ms => time::long(ms),
        },
        "NNodes" | "ReqNodes" | "AllocNodes" => job.nodes.to_string(),
        "MaxRSS" if element.memory_peak_bytes == 0 => String::new(),
        "MaxRSS" => format!("{}K", element.memory_peak_bytes >> 10),
        "ReqMem" => amounts::shown_memory(row.memory_bytes().saturating_mul(job.nodes.into())),
        "AllocTRES" if element.nodes.is_empty() => String::new(),
        "AllocTRES" | "ReqTRES" => {
            let mut all = row.trackable();
            all.sort();
            all.join(",")
        }
        "CPUTime" => time::long(row.elapsed_ms(now_ms) / 1_000 * 1_000 * row.cpus()),
        "CPUTimeRAW" => (row.elapsed_ms(now_ms) / 1_000 * row.cpus()).to_string(),
        "ElapsedRaw" => (row.elapsed_ms(now_ms) / 1_000).to_string(),
        "TimelimitRaw" => job.timeout_ms.div_ceil(60_000).to_string(),
        "WorkDir" => rows::one_line(&job.directory),
        "QOS" => rows::one_line(row.qos()),
        "Cluster" => CLUSTER.to_owned(),
        "Priority" => job.priority.to_string(),
        _ => String::new(),
    }
}
