//! `squeue`: the jobs that have not ended.

pub(crate) mod fields;

use std::cell::Cell;
use std::ffi::OsString;

use client::Client;
use client::failure::Failure;
use fields::{FIELDS, value};
use proto::api::{ListSlurmJobsRequest, SlurmElement, SlurmJob};

use crate::command::{Context, GetContext, iterate, parse};
use crate::forms::columns::{self, Piece};
use crate::forms::{amounts, ids, time};
use crate::lines::Lines;
use crate::rows::{self, COMPLETING, Filter, PENDING, REQUEUED, RUNNING, Row};

/// How long `-t all` shows a job after its end: Slurm's `MinJobAge`.
pub(crate) const ENDED_SECONDS: u64 = 300;
const FORMAT: &str = "%.18i %.9P %.8j %.8u %.2t %.10M %.6D %R";
const LONG_FORMAT: &str = "%.18i %.9P %.8j %.8u %.8T %.10M %.9l %.6D %R";
const START_FORMAT: &str = "%.18i %.9P %.8j %.8u %.2t %.19S %.6D %20Y %R";
/// What Slurm prints for a single job that it does not know, or no longer.
pub(crate) const UNKNOWN_JOB: &str = "slurm_load_jobs error: Invalid job id specified";

#[derive(clap::Args, Debug)]
pub(crate) struct Flags {
    /// Print no header
    #[arg(short = 'h', long)]
    noheader: bool,
    /// Only these jobs
    #[arg(short, long, value_name = "IDS")]
    jobs: Vec<String>,
    /// Only jobs of these owners; your login name stands for yours
    #[arg(short, long, alias = "users", value_name = "USERS", value_delimiter = ',')]
    user: Vec<String>,
    /// Only your jobs
    #[arg(long, overrides_with = "user")]
    me: bool,
    /// Only jobs with these names
    #[arg(short, long, value_name = "NAMES")]
    name: Vec<String>,
    /// Only jobs in these partitions
    #[arg(short, long, value_name = "NAMES", value_delimiter = ',')]
    partition: Vec<String>,
    /// Only jobs in these states, or `all`; ended ones are shown for 300 s
    #[arg(short = 't', long, value_name = "STATES", value_delimiter = ',')]
    states: Vec<String>,
    /// Give each waiting element a row
    #[arg(short = 'r', long)]
    array: bool,
    /// The fields, such as `%i %j %T`; `%.9i` has a width
    #[arg(short = 'o', long, value_name = "FORMAT", overrides_with = "fields")]
    format: Option<String>,
    /// The same by name, such as `JobArrayID,StateCompact:5,Reason`
    #[arg(short = 'O', long = "Format", value_name = "FIELDS", overrides_with = "format")]
    fields: Option<String>,
    /// Only jobs with these accounts
    #[arg(short = 'A', long, value_name = "NAMES", value_delimiter = ',')]
    account: Vec<String>,
    /// Only jobs with these values of `--qos`
    #[arg(short, long, value_name = "NAMES", value_delimiter = ',')]
    qos: Vec<String>,
    /// Only jobs on these nodes
    #[arg(short = 'w', long, value_name = "NODES")]
    nodelist: Option<String>,
    /// Also the time limit, and the states in full
    #[arg(short, long)]
    long: bool,
    /// The waiting jobs, with the expected start of those for which room is kept
    #[arg(long)]
    start: bool,
    /// Sort by these fields: `P,-i`
    #[arg(short = 'S', long, value_name = "FIELDS")]
    sort: Option<String>,
    /// Show memory in MiB
    #[arg(long)]
    noconvert: bool,
    /// Print it again every so often
    #[arg(short, long, value_name = "SECONDS")]
    iterate: Option<u32>,
}

pub(crate) async fn execute(words: &[OsString], context: GetContext) -> Result<u8, Failure> {
    let flags: Flags = parse("squeue", words)?;
    let usual = if flags.start {
        START_FORMAT
    } else if flags.long {
        LONG_FORMAT
    } else {
        FORMAT
    };
    let pieces = FIELDS.parse(flags.fields.as_deref(), flags.format.as_deref().unwrap_or(usual))?;
    let context = context()?;
    let mut client = context.connect().await?;
    let once = async |lines: &mut Lines| show(&mut client, &context, &flags, &pieces, lines).await;
    match iterate(flags.iterate, once).await {
        Ok(code) => Ok(code),
        Err(ShowError::UnknownJob) => {
            eprintln!("{UNKNOWN_JOB}");
            Ok(1)
        }
        Err(ShowError::Failed(failure)) => Err(failure),
    }
}

/// Why the queue was not shown.
enum ShowError {
    /// The only job that was asked for does not exist.
    UnknownJob,
    Failed(Failure),
}

impl From<Failure> for ShowError {
    fn from(failure: Failure) -> ShowError {
        ShowError::Failed(failure)
    }
}

async fn show(
    client: &mut Client,
    context: &Context,
    flags: &Flags,
    pieces: &[Piece],
    lines: &mut Lines,
) -> Result<(), ShowError> {
    let unfinished = [PENDING, RUNNING, COMPLETING];
    let mut filter = Filter::new(
        &flags.states,
        [&flags.partition, &flags.account, &flags.qos],
        flags.nodelist.as_deref(),
    )?;
    let states = filter
        .states
        .get_or_insert_with(|| if flags.start { vec![PENDING] } else { unfinished.into() });
    let has_ended = states.iter().any(|state| !unfinished.contains(state) && *state != REQUEUED);

    let now_ms = system::now_ms();
    let ids = ids::split(&flags.jobs);
    let is_only_id = ids.len() == 1 && flags.name.is_empty() && flags.user.is_empty() && !flags.me;
    let request = ListSlurmJobsRequest {
        ids: rows::selectors(&ids)?,
        names: names(&flags.name),
        ended_since_ms: (has_ended || is_only_id).then(|| now_ms - ENDED_SECONDS * 1_000),
        with_starts: columns::letters(pieces).any(|letter| matches!(letter, 'S' | 'e')),
        ..rows::of_users(context, &flags.user, flags.me)
    };

    let keys = flags.sort.as_deref().unwrap_or(if flags.start { "S" } else { "" });
    let write = |text: &mut String, row: Row<'_>| {
        columns::write(text, pieces, |letter| match value(row, letter, now_ms, &context.zone) {
            sizes if flags.noconvert && matches!(letter, 'm' | 'd' | 'γ') => {
                amounts::in_unit(&sizes, "M")
            }
            other => other,
        });
    };
    write_heading(&mut lines.text, flags, pieces, time::date_line(now_ms, &context.zone));

    let is_known = Cell::new(false);
    // Unless the rows are sorted, ended jobs are written page by page: there may be millions.
    let write_ended = |text: &mut String, jobs: &mut Vec<SlurmJob>| {
        is_known.set(is_known.get() || rows::rows(jobs).next().is_some());
        if keys.is_empty() {
            for job in jobs.iter_mut() {
                for element in std::mem::take(&mut job.elements) {
                    match (Row { job, element: &element }) {
                        row if unfinished.contains(&row.state()) => job.elements.push(element),
                        row if filter.allows(&row) => write(text, row),
                        _ => {}
                    }
                }
            }
        }
        jobs.retain(|job| !job.elements.is_empty());
    };
    let mut jobs = rows::stream(client, request, lines, write_ended).await?;
    // Clients take this failure for the end of a job that has left no other trace.
    if is_only_id && !is_known.get() {
        return Err(ShowError::UnknownJob);
    }

    // Only these fields tell the waiting elements of an array apart.
    if flags.array && keys.contains(['i', 'A', 'K', 'δ', 'ε']) {
        for job in &mut jobs {
            job.elements = job.elements.iter().flat_map(one_by_one).collect();
        }
    }
    let mut found: Vec<_> = rows::rows(&jobs).filter(|row| filter.allows(row)).collect();
    found.sort_by_cached_key(|row| unfinished.iter().position(|state| *state == row.state()));
    FIELDS.sort(&mut found, keys, |row, letter| value(*row, letter, now_ms, &context.zone))?;
    Ok(write_rows(lines, found, flags.array, write)?)
}

fn write_heading(text: &mut String, flags: &Flags, pieces: &[Piece], date: String) {
    if !flags.noheader {
        if flags.long || flags.iterate.is_some() {
            text.push_str(&date);
        }
        columns::write(text, pieces, |letter| {
            FIELDS.heading(letter).unwrap_or_default().to_owned()
        });
    }
}

fn write_rows(
    lines: &mut Lines,
    rows: Vec<Row<'_>>,
    splits: bool,
    write: impl Fn(&mut String, Row<'_>),
) -> Result<(), Failure> {
    for row in rows {
        let elements: &mut dyn Iterator<Item = SlurmElement> = if splits {
            &mut one_by_one(row.element)
        } else {
            &mut std::iter::once(row.element.clone())
        };
        for element in elements {
            write(&mut lines.text, Row { element: &element, ..row });
            if !lines.pass_on()? {
                return Ok(());
            }
        }
    }
    Ok(())
}

/// The names in lists. A name may have a comma itself, so each list counts as one too.
pub(crate) fn names(lists: &[String]) -> Vec<String> {
    lists
        .iter()
        .flat_map(|list| list.split(',').chain([list.as_str()]))
        .map(str::to_owned)
        .collect()
}

/// The elements that a row stands for.
fn one_by_one(element: &SlurmElement) -> impl Iterator<Item = SlurmElement> {
    let ranges = ids::indices(&element.indices).map(|all| Vec::from_iter(all.ranges()));
    let whole = ranges.is_none().then(|| element.indices.clone());
    let like = SlurmElement { indices: String::new(), ..element.clone() };
    let single = ranges.into_iter().flatten().flatten().map(|index| index.to_string());
    single.chain(whole).map(move |indices| SlurmElement { indices, ..like.clone() })
}
