//! `windlass logs`: the output of a run or some of its elements, merged by time.

use client::retry::Retry;
use client::stdout::Stdout;
use client::{Client, Target};
use model::{Purpose, RunSelector, Selector};
use proto::api::logs_request::Streams;
use proto::api::{
    GetGraphRequest, GetRunRequest, ListRunsRequest, LogsRequest, RunFilter, RunSummary,
};
use tonic::{Code, Status};

use crate::commands::filter;
use crate::commands::queue_reporter::QueueReporter;
use crate::failure::Failure;
use crate::show::out;
use crate::show::output::{Gaps, Output, OutputFormat};

/// How many runs `--all-runs` reads.
const RUNS_MAX: usize = 1_000;

const EXAMPLES: &str = "\
Examples:
  windlass logs last                all output of your latest run
  windlass logs -f 812              follow it until it has ended
  windlass logs 812/main[3,7-9]     some elements of an array
  windlass logs --stderr 812#2      stderr of the second attempts
  windlass logs -f -n 10 812        start with the last ten lines
  windlass logs -t --since 10m last the last ten minutes, with times
  windlass logs nightly --all-runs --since 7d --grep '(?i)timeout'

What a task wrote to stdout is printed on stdout, and stderr on stderr. Lines of
an array start with `[INDEX] `, those of a graph with `[TASK] `. The output of
children follows, with `[RUN/TASK] `. `--raw` prints the run's own lines as they
were written.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// A run (`812`, `last`, a job's name) or parts of it (`812/main[3-5]`)
    #[arg(value_name = "ID", add = clap_complete::ArgValueCandidates::new(crate::complete::runs))]
    id: String,
    /// Follow the output until everything selected has ended
    #[arg(short, long)]
    follow: bool,
    /// Show only attempt N of each element
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    attempt: Option<u32>,
    /// Show only what was written to stdout
    #[arg(long, conflicts_with = "stderr")]
    stdout: bool,
    /// Show only what was written to stderr
    #[arg(long)]
    stderr: bool,
    /// Print lines unchanged, without the index in front
    ///
    /// Lines of different elements are never mixed, so that CSV and JSON can be collected. A line of more than 16 MiB is
    /// split into several, with a note on stderr. The output of a single element is printed byte for byte.
    #[arg(long)]
    raw: bool,
    /// Start each line with the time when it was written, in UTC
    #[arg(short, long, conflicts_with_all = ["raw", "json"])]
    timestamps: bool,
    /// Show only output since WHEN: `10m`, `2026-11-20T16:50`
    ///
    /// `10m` means ten minutes ago. Dates and times are in UTC.
    #[arg(long, value_name = "WHEN", value_parser = filter::when)]
    since: Option<u64>,
    /// Show only lines that match the regular expression REGEX
    ///
    /// The nodes that store the output search it. `(?i)` in front ignores case.
    #[arg(long, value_name = "REGEX", allow_hyphen_values = true)]
    grep: Option<String>,
    /// Read all runs of the job, up to the latest 1,000
    #[arg(long, conflicts_with = "follow")]
    all_runs: bool,
    /// Print one JSON object per line
    #[arg(long, conflicts_with = "raw")]
    json: bool,
    /// Show only the last N of the lines written so far
    #[arg(short = 'n', long, value_name = "N", alias = "lines")]
    tail: Option<u32>,
}

impl Args {
    fn request(&self) -> Result<LogsRequest, Failure> {
        let mut selector = client::check_id(&self.id)?;
        if let Some(attempt) = self.attempt {
            if selector.attempt.is_some_and(|named| named != attempt) {
                let id = &self.id;
                return Err(Failure::usage(format!(
                    "`{id}` and `--attempt {attempt}` contradict each other"
                )));
            }
            selector.attempt = Some(attempt);
        }

        let streams = if self.stdout {
            Streams::Stdout
        } else if self.stderr {
            Streams::Stderr
        } else {
            Streams::Both
        };
        // The attempt is appended as text, because only the original spelling of a UUID names the task.
        let id = match self.attempt {
            Some(attempt) if !self.id.contains('#') => format!("{}#{attempt}", self.id),
            _ => self.id.clone(),
        };

        Ok(LogsRequest {
            id,
            follow: self.follow,
            streams: streams as i32,
            since_ms: self.since.unwrap_or(0),
            tail: self.tail,
            grep: self.grep.clone().unwrap_or_default(),
        })
    }
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let mut request = args.request()?;
    let what = format!("show the output of `{}`", args.id);
    let mut client = Client::connect(&target).await?;

    let mut output = Output::new(OutputFormat::from_flags(args.json, args.raw));
    if args.timestamps {
        output.add_timestamps();
    }

    // A gap may lie in what `-n` or `--since` leaves out anyway.
    let wants_all = Stdout::current() != Stdout::Log && args.tail.is_none() && args.since.is_none();

    client.discover_other_nodes();
    let selector = read_id(&mut client, &request.id).await?;
    let name = match &selector.run {
        RunSelector::Name(name) => Some(name.as_str()),
        _ if args.all_runs => return Err(Failure::usage("`--all-runs` needs the name of a job")),
        _ => None,
    };
    let has_children = !args.raw
        && selector.task.is_none()
        && selector.indices.is_none()
        && selector.attempt.is_none();

    if args.all_runs
        && let Some(name) = name
    {
        for (run, id) in all_ids(&mut client, name, &request, &what).await? {
            output.continue_with_child(run);
            let request = LogsRequest { id, ..request.clone() };
            show_family(&mut client, request, &mut output, has_children, &what).await?;
        }
        return exit_code(output.gaps(), wants_all);
    }

    request.id = client.resolve_id(&request.id, Purpose::Look).await?;
    if args.raw && is_one(&mut client, &request.id, &what).await? {
        output.set_single_element();
    }
    let is_search = args.since.is_some() || args.grep.is_some();
    if is_search
        && let Some(name) = name
        && runs_of(&mut client, name, request.since_ms, 2, &what).await?.len() > 1
    {
        out::note(format!(
            "this reads only the latest run of `{name}`; `--all-runs` reads the others too"
        ));
    }

    show_family(&mut client, request, &mut output, has_children, &what).await?;
    exit_code(output.gaps(), wants_all)
}

/// Parses an id. Only the node knows whether `staging/load` is a job in a namespace or a task of a job.
async fn read_id(client: &mut Client, id: &str) -> Result<Selector, Failure> {
    let selector = client::check_id(id)?;
    let Some(in_namespace) = selector.in_namespace() else { return Ok(selector) };
    // With `--all-runs`, the latest run need not have the task.
    let Ok(resolved) = client.resolve_id(id, Purpose::Look).await else { return Ok(selector) };
    Ok(if client::check_id(&resolved)?.task.is_none() { in_namespace } else { selector })
}

/// Output that nothing can bring back only has its note, unless all of it is wanted as data.
fn exit_code(gaps: Gaps, wants_all: bool) -> Result<u8, Failure> {
    if gaps.is_node_absent {
        return Err(Failure::new("some output is missing, because its node cannot be reached")
            .hint("the notes above name the node; its output can be read when it is back, unless it was removed"));
    }
    if gaps.is_certain && wants_all {
        return Err(Failure::new("the output is incomplete").hint(
            "the notes in the output say why; `run --output FILE` keeps output of any size",
        ));
    }
    Ok(0)
}

/// At most `most` runs of a job that had not ended before this time, latest first.
async fn runs_of(
    client: &mut Client,
    name: &str,
    since_ms: u64,
    most: usize,
    what: &str,
) -> Result<Vec<RunSummary>, Failure> {
    let filter = Some(RunFilter { name: name.to_owned(), since_ms, ..RunFilter::default() });
    let mut runs = Vec::<RunSummary>::new();
    let mut before = 0;
    loop {
        let request = ListRunsRequest {
            all: true,
            // Later pages are large, since the node may have left out the runs of colleagues.
            limit: if before == 0 { most.min(RUNS_MAX) } else { RUNS_MAX } as u32,
            before,
            filter: filter.clone(),
            name_as_id: true,
        };
        let page = client.rpc.list_runs(request).await;
        let page = page.map_err(|status| client.failure(what, &status))?.into_inner();
        runs.extend(page.runs);
        before = page.next_before;
        if before == 0 || runs.len() >= most {
            runs.truncate(most);
            return Ok(runs);
        }
    }
}

/// The ids for `--all-runs`, oldest first, each with its run. It says which runs it leaves out.
async fn all_ids(
    client: &mut Client,
    name: &str,
    request: &LogsRequest,
    what: &str,
) -> Result<Vec<(u64, String)>, Failure> {
    let mut runs = runs_of(client, name, request.since_ms, RUNS_MAX + 1, what).await?;
    if runs.len() > RUNS_MAX {
        runs.pop();
        out::note("only the latest 1,000 runs are read");
    } else if runs.is_empty() {
        client.resolve_id(name, Purpose::Look).await?;
    }

    let mut ids = Vec::new();
    let mut hidden = 0;
    let mut unmatched = 0;
    for run in runs.iter().rev() {
        let id = request.id.replacen(name, &run.run.to_string(), 1);
        let part = GetRunRequest { id: id.clone(), limit: 1, ..Default::default() };
        if run.details_hidden {
            hidden += 1;
        } else if request.id != name
            && client.rpc.get_run(part).await.is_err_and(|status| status.code() == Code::NotFound)
        {
            unmatched += 1;
        } else {
            ids.push((run.run, id));
        }
    }

    for (count, why) in [
        (hidden, "only their owners see their output"),
        (unmatched, "they have no matching task or element"),
    ] {
        if count > 0 {
            out::note(format!("{count} of {} runs are left out: {why}", runs.len()));
        }
    }
    Ok(ids)
}

/// Shows the output of a run, and then that of the runs below it.
async fn show_family(
    client: &mut Client,
    request: LogsRequest,
    output: &mut Output,
    has_children: bool,
    what: &str,
) -> Result<(), Failure> {
    if output.is_stdout_closed() {
        return Ok(());
    }
    show_all(client, request.clone(), output, what).await?;
    let children =
        if has_children { descendants(client, &request.id, what).await? } else { Vec::new() };
    for child in children {
        output.continue_with_child(child);
        show_all(client, LogsRequest { id: child.to_string(), ..request.clone() }, output, what)
            .await?;
    }
    Ok(())
}

/// Shows the output of one run, and reconnects if necessary.
async fn show_all(
    client: &mut Client,
    mut request: LogsRequest,
    output: &mut Output,
    what: &str,
) -> Result<(), Failure> {
    let mut backoff = Retry::new();
    let mut queue_reporter = QueueReporter::new();
    loop {
        if request.follow {
            queue_reporter.begin(client, &request.id);
        }
        match show(client, &request, output, &mut backoff, &mut queue_reporter).await {
            Ok(shown) => {
                return shown.and_then(|()| output.finish()).map_err(|error| {
                    Failure::new(format!("cannot {what}: cannot write: {error}"))
                });
            }
            Err(status) => backoff.wait(client, what, &status).await?,
        }
        // What was written while no node answered may be more than the last lines.
        if request.tail.is_some()
            && let Some(last_ms) = output.last_ms()
        {
            request.tail = None;
            request.since_ms = last_ms;
        }
    }
}

/// The children of a run and theirs, in the order of submission.
async fn descendants(client: &mut Client, id: &str, what: &str) -> Result<Vec<u64>, Failure> {
    let mut backoff = Retry::new();
    let graph = loop {
        match client.rpc.get_graph(GetGraphRequest { id: id.to_owned() }).await {
            Ok(graph) => break graph.into_inner(),
            // The run may have been deleted since.
            Err(status) if status.code() == Code::NotFound => {
                return Ok(Vec::new());
            }
            Err(status) => backoff.wait(client, what, &status).await?,
        }
    };
    let mut runs: Vec<u64> =
        graph.runs.iter().skip(1).filter_map(|of| Some(of.run.as_ref()?.run)).collect();
    runs.sort_unstable();
    Ok(runs)
}

/// Whether the id selects a single element, so that nothing has to be merged.
async fn is_one(client: &mut Client, id: &str, what: &str) -> Result<bool, Failure> {
    let request = GetRunRequest { id: id.to_owned(), limit: 1, ..Default::default() };
    let answer = client.rpc.get_run(request).await;
    let answer = answer.map_err(|status| client.failure(what, &status))?;
    Ok(answer.into_inner().elements_total == 1)
}

/// The inner result is about writing to stdout, the outer one about the node.
async fn show(
    client: &mut Client,
    request: &LogsRequest,
    output: &mut Output,
    backoff: &mut Retry,
    queue_reporter: &mut QueueReporter,
) -> Result<std::io::Result<()>, Status> {
    let mut chunks = client.rpc.logs(request.clone()).await?.into_inner();
    backoff.stream_opened();
    if request.follow {
        backoff.follow_run();
    }
    while let Some(chunk) = queue_reporter.notify_during(chunks.message()).await? {
        backoff.reset();
        if let Err(error) = output.show(chunk) {
            return Ok(Err(error));
        }
        if output.is_stdout_closed() {
            break;
        }
    }
    Ok(Ok(()))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: Args,
    }

    fn check(line: &[&str], expected: Result<(&str, Streams), u8>) {
        let args = Line::try_parse_from([&["logs"], line].concat()).ok().unwrap().args;
        let found = args.request().map_err(|failure| failure.exit);
        let found = found.as_ref().map(|request| (request.id.as_str(), request.streams()));
        assert_eq!(found, expected.as_ref().copied(), "{line:?}");
    }

    #[test]
    fn a_gap_is_an_error_in_data() {
        let gaps = Gaps { is_certain: true, is_node_absent: false };
        assert!(exit_code(gaps, true).is_err());
        assert!(exit_code(gaps, false).is_ok());
        assert!(exit_code(Gaps::default(), true).is_ok());
    }

    #[test]
    fn selectors_and_streams_become_a_request() {
        check(&["812"], Ok(("812", Streams::Both)));
        check(&["812", "--attempt", "2", "--stdout"], Ok(("812#2", Streams::Stdout)));
        check(&["812#2", "--attempt", "2", "--stderr"], Ok(("812#2", Streams::Stderr)));
        check(&["812#1", "--attempt", "2"], Err(2));
        check(&["8 12"], Err(2));
    }
}
