//! `squeue`: the jobs that have not ended.

use std::ffi::OsString;

use client::failure::Failure;
use proto::api::{ListSlurmJobsRequest, SlurmElement, SlurmJob};

use crate::command::{GetContext, parse, print};
use crate::forms::columns::{self, Piece, Width};
use crate::forms::{amounts, ids, time};
use crate::rows::{self, COMPLETING, PENDING, RUNNING, Row};

/// How long `-t all` shows a job after its end: Slurm's `MinJobAge`.
pub(crate) const ENDED_SECONDS: u64 = 300;
const FORMAT: &str = "%.18i %.9P %.8j %.8u %.2t %.10M %.6D %R";

/// The letter of each field in `-o`, its name in `-O`, and its heading.
const FIELDS: [(char, &str, &str); 16] = [
    ('i', "JobArrayID", "JOBID"),
    ('j', "Name", "NAME"),
    ('t', "StateCompact", "ST"),
    ('T', "State", "STATE"),
    ('u', "UserName", "USER"),
    ('P', "Partition", "PARTITION"),
    ('M', "TimeUsed", "TIME"),
    ('L', "TimeLeft", "TIME_LEFT"),
    ('l', "TimeLimit", "TIME_LIMIT"),
    ('D', "NumNodes", "NODES"),
    ('C', "NumCPUs", "CPUS"),
    ('m', "MinMemory", "MIN_MEMORY"),
    ('b', "tres-per-node", "TRES_PER_NODE"),
    ('N', "NodeList", "NODELIST"),
    ('r', "Reason", "REASON"),
    ('R', "ReasonList", "NODELIST(REASON)"),
];

#[derive(clap::Args, Debug)]
struct Flags {
    /// Print no header
    #[arg(short = 'h', long)]
    noheader: bool,
    /// Only these jobs
    #[arg(short, long, value_name = "IDS")]
    jobs: Vec<String>,
    /// Only jobs of these owners; your login name stands for yours
    #[arg(short, long, value_name = "USERS", value_delimiter = ',')]
    user: Vec<String>,
    /// Only your jobs
    #[arg(long)]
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
    /// The fields, from %i %j %t %T %u %P %M %L %l %D %C %m %b %N %r %R; `%.9i` has a width
    #[arg(short = 'o', long, value_name = "FORMAT", overrides_with = "fields")]
    format: Option<String>,
    /// The same by name, such as `JobArrayID,StateCompact:5,Reason`
    #[arg(short = 'O', long = "Format", value_name = "FIELDS")]
    fields: Option<String>,
    /// Accepted: every query is cheap
    #[arg(long)]
    only_job_state: bool,
}

pub(crate) async fn execute(words: &[OsString], context: GetContext) -> Result<u8, Failure> {
    let flags: Flags = parse("squeue", words)?;
    let pieces = match &flags.fields {
        Some(fields) => by_name(fields),
        None => columns::parse(flags.format.as_deref().unwrap_or(FORMAT), heading),
    };
    let pieces =
        pieces.map_err(|why| Failure::new(why).hint("`squeue --help` lists the fields"))?;
    let unfinished = [PENDING, RUNNING, COMPLETING];
    let states =
        if flags.states.is_empty() { unfinished.into() } else { rows::states(&flags.states)? };
    let (context, now_ms, ids) = (context()?, system::now_ms(), ids::split(&flags.jobs));
    let has_ended = states.iter().any(|state| !unfinished.contains(state));
    let request = ListSlurmJobsRequest {
        ids: rows::selectors(&ids)?,
        names: names(&flags.name),
        ended_since_ms: has_ended.then(|| now_ms - ENDED_SECONDS * 1_000),
        ..rows::of_users(&context, &flags.user, flags.me)
    };
    let is_only_id =
        ids.len() == 1 && request.names.is_empty() && request.owners.is_empty() && !request.mine;
    let mut jobs = rows::list(&mut context.connect().await?, request).await?;
    if is_only_id && jobs.is_empty() {
        eprintln!("slurm_load_jobs error: Invalid job id specified");
        return Ok(1);
    }
    if flags.array {
        jobs.iter_mut().for_each(split_elements);
    }
    let is_in_partition = |row: &Row<'_>| {
        flags.partition.is_empty()
            || row.partition().split(',').any(|own| flags.partition.iter().any(|name| name == own))
    };
    let mut found: Vec<_> = rows::rows(&jobs)
        .filter(|row| states.contains(&row.state()))
        .filter(is_in_partition)
        .collect();
    found.sort_by_cached_key(|row| unfinished.iter().position(|state| *state == row.state()));
    let mut text = String::new();
    if !flags.noheader {
        columns::write(&mut text, &pieces, |letter| heading(letter).unwrap_or_default().to_owned());
    }
    found
        .into_iter()
        .for_each(|row| columns::write(&mut text, &pieces, |letter| value(row, letter, now_ms)));
    print(&text)
}

/// The names in lists. A name may have a comma itself, so each list counts as one too.
pub(crate) fn names(lists: &[String]) -> Vec<String> {
    lists
        .iter()
        .flat_map(|list| list.split(',').chain([list.as_str()]))
        .map(str::to_owned)
        .collect()
}

fn split_elements(job: &mut SlurmJob) {
    for element in std::mem::take(&mut job.elements) {
        match ids::indices(&element.indices) {
            Some(all) => job.elements.extend(
                all.iter()
                    .map(|index| SlurmElement { indices: index.to_string(), ..element.clone() }),
            ),
            None => job.elements.push(element),
        }
    }
}

fn heading(letter: char) -> Option<&'static str> {
    FIELDS.iter().find(|(own, ..)| *own == letter).map(|(.., heading)| *heading)
}

/// Each column ends with a space, and one without a width of its own is not cut, since programs split these lines.
fn by_name(fields: &str) -> Result<Vec<Piece>, String> {
    let mut pieces = Vec::new();
    for field in fields.split(',') {
        let (name, width) =
            field.split_once(':').map_or((field, None), |(name, width)| (name, Some(width)));
        let name = if name.eq_ignore_ascii_case("JobID") { FIELDS[0].1 } else { name };
        let letter = FIELDS
            .iter()
            .find(|(_, own, _)| own.eq_ignore_ascii_case(name))
            .map(|(letter, ..)| *letter);
        pieces.push(match (letter, width.map(Width::parse)) {
            (Some(letter), None) => Piece::Padded(letter, 19),
            (Some(letter), Some(Some(width))) => Piece::Field(letter, width),
            _ => return Err(format!("the field `{field}` is not supported")),
        });
        pieces.push(Piece::Text(" ".to_owned()));
    }
    Ok(pieces)
}

fn value(row: Row<'_>, letter: char, now_ms: u64) -> String {
    let Row { job, element } = row;
    match letter {
        'i' => row.id(),
        'j' => rows::one_line(&job.name),
        't' => row.state().0.to_owned(),
        'T' => row.state().1.to_owned(),
        'u' => job.owner.clone(),
        'P' => rows::one_line(row.partition()),
        'M' => time::short(row.elapsed_ms(now_ms)),
        'L' | 'l' if job.timeout_ms == 0 => "UNLIMITED".to_owned(),
        'L' => time::short(job.timeout_ms.saturating_sub(row.elapsed_ms(now_ms))),
        'l' => time::short(job.timeout_ms),
        'D' => job.nodes.to_string(),
        'C' => row.cpus().to_string(),
        'm' => amounts::shown_memory(row.memory_bytes()),
        'b' => generic_resources(job),
        'r' => row.reason().to_owned(),
        'R' if row.state() == PENDING || row.reason() != "None" => format!("({})", row.reason()),
        _ => element.nodes.join(","),
    }
}

fn generic_resources(job: &SlurmJob) -> String {
    let counted = job.resources.iter().flat_map(|own| &own.counted).map(|one| {
        let (name, amount) = (
            model::counted::shown_name(&one.name),
            model::counted::shown_amount(&one.name, one.amount),
        );
        format!("gres:{name}:{amount}")
    });
    counted.reduce(|all, one| format!("{all},{one}")).unwrap_or_else(|| "N/A".to_owned())
}
