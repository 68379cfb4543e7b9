//! `windlass logs`: the output of a run or some of its elements, merged by time.

use client::retry::Retry;
use client::{Client, Target};
use proto::api::logs_request::Streams;
use proto::api::{GetGraphRequest, GetRunRequest, LogsRequest};
use tonic::{Code, Status};

use crate::commands::filter;
use crate::commands::queue_reporter::QueueReporter;
use crate::failure::Failure;
use crate::show::output::{Output, OutputFormat};

const EXAMPLES: &str = "\
Examples:
  windlass logs last                all output of the latest run
  windlass logs -f 812              follow it until it has ended
  windlass logs 812/main[3,7-9]     some elements of an array
  windlass logs --stderr 812#2      stderr of the second attempts
  windlass logs -f -n 10 812        start with the last ten lines
  windlass logs -t --since 10m last the last ten minutes, with times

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
        let streams = match (self.stdout, self.stderr) {
            (true, _) => Streams::Stdout,
            (_, true) => Streams::Stderr,
            _ => Streams::Both,
        };
        // The attempt is appended as text, because only the original spelling of a UUID names the task.
        let id = match self.attempt {
            Some(attempt) if !self.id.contains('#') => format!("{}#{attempt}", self.id),
            _ => self.id.clone(),
        };
        let since_ms = self.since.unwrap_or(0);
        Ok(LogsRequest {
            id,
            follow: self.follow,
            streams: streams as i32,
            since_ms,
            tail: self.tail,
        })
    }
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let mut request = args.request()?;
    let what = format!("show the output of `{}`", args.id);
    let mut client = Client::connect(&target).await?;
    request.id = client.resolve_id(&request.id).await?;
    let mut output = Output::new(match (args.json, args.raw) {
        (true, _) => OutputFormat::Json,
        (_, true) => OutputFormat::Raw,
        _ => OutputFormat::Text,
    });
    if args.raw && is_one(&mut client, &request.id, &what).await? {
        output.set_single_element();
    }
    if args.timestamps {
        output.add_timestamps();
    }
    client.discover_other_nodes();
    show_all(&mut client, request.clone(), &mut output, &what).await?;
    let selector = client::check_id(&request.id)?;
    if !args.raw
        && selector.task.is_none()
        && selector.indices.is_none()
        && selector.attempt.is_none()
    {
        for child in descendants(&mut client, &request.id, &what).await? {
            output.continue_with_child(child);
            let request = LogsRequest { id: child.to_string(), ..request.clone() };
            show_all(&mut client, request, &mut output, &what).await?;
        }
    }
    Ok(0)
}

/// Shows the output of one run, and reconnects if necessary.
async fn show_all(
    client: &mut Client,
    mut request: LogsRequest,
    output: &mut Output,
    what: &str,
) -> Result<(), Failure> {
    let (mut backoff, mut queue_reporter) = (Retry::new(), QueueReporter::new());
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
            (request.tail, request.since_ms) = (None, last_ms);
        }
    }
}

/// The children of a run and theirs, in the order of submission.
async fn descendants(client: &mut Client, id: &str, what: &str) -> Result<Vec<u64>, Failure> {
    let mut backoff = Retry::new();
    let graph = loop {
        match client.rpc.get_graph(GetGraphRequest { id: id.to_owned() }).await {
            Ok(graph) => break graph.into_inner(),
            // An older node has no children, and the run may have been deleted since.
            Err(status) if matches!(status.code(), Code::Unimplemented | Code::NotFound) => {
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
    fn selectors_and_streams_become_a_request() {
        check(&["812"], Ok(("812", Streams::Both)));
        check(&["812", "--attempt", "2", "--stdout"], Ok(("812#2", Streams::Stdout)));
        check(&["812#2", "--attempt", "2", "--stderr"], Ok(("812#2", Streams::Stderr)));
        check(&["812#1", "--attempt", "2"], Err(2));
        check(&["8 12"], Err(2));
    }
}
