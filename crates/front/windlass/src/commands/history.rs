//! `windlass history`: runs that have ended, with their result and duration.

use client::{Client, Target};
use json::{History, PastRun};
use proto::api::{
    AttemptStatus, ElementStatus, GetRunRequest, ListRunsRequest, ListRunsResponse, RunSummary,
};

use crate::commands::filter::FilterArgs;
use crate::commands::status::attempt_took;
use crate::failure::Failure;
use crate::show::table::{Align, Table, name_width, screen_width, truncate};
use crate::show::{out, time};

/// Attempts of larger runs are not summed up, since that would require fetching all elements.
const ELEMENTS_MAX: u32 = 100;

const EXAMPLES: &str = "\
Examples:
  windlass history                       the latest finished runs
  windlass history --name nightly -n 5
  windlass history --state failed,timed_out --since 2d
  windlass history --attempts -n 1       what each attempt has used
  windlass history --json | jq '.runs[] | {run, exit_code, cpu_us}'

By default, finished runs are kept for 30 days or as one of the latest 1,000 of
their job, whichever is longer.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// Show at most N runs
    #[arg(short = 'n', long, value_name = "N", default_value_t = 20)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1000))]
    limit: u32,
    /// Show only runs before RUN, to continue a previous list
    #[arg(long, value_name = "RUN", default_value_t = 0, hide_default_value = true)]
    before: u64,
    #[command(flatten)]
    filter: FilterArgs,
    /// Show each attempt, of the first 100 elements of each run
    #[arg(long)]
    attempts: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(mut args: Args, target: Target) -> Result<u8, Failure> {
    let mut client = Client::connect(&target).await?;
    args.filter.resolve(&client).await?;
    let found = list(&mut client, &args).await?;

    let mut sums = Vec::new();
    let mut shown = Vec::new();
    for run in &found.runs {
        let is_small = run.elements <= u64::from(ELEMENTS_MAX);
        let elements =
            if is_small || args.attempts { elements(&mut client, run).await? } else { None };
        sums.push(if is_small { elements.as_deref().map(Sum::of) } else { None });
        shown.push(if args.attempts { elements.unwrap_or_default() } else { Vec::new() });
    }

    if args.json {
        let runs = found.runs.iter().zip(&sums).zip(&shown).map(|((run, sum), shown)| PastRun {
            run: run.into(),
            attempts: sum.map(|sum| sum.attempts),
            cpu_us: sum.map(|sum| sum.cpu_us),
            memory_peak_bytes: sum.map(|sum| sum.memory_peak_bytes).filter(|peak| *peak > 0),
            read_bytes: sum.map(|sum| sum.read_bytes),
            written_bytes: sum.map(|sum| sum.written_bytes),
            first_elements: args.attempts.then(|| shown.iter().map(Into::into).collect()),
        });
        let next_before = (found.next_before > 0).then_some(found.next_before);
        out::json(&History { runs: runs.collect(), next_before })?;
        return Ok(0);
    }

    out::data(if args.attempts {
        attempts_table(&shown.concat(), system::now_ms())
    } else {
        table(&found.runs, &sums, system::now_ms())
    })?;
    if found.damaged > 0 {
        out::note(super::ps::damage_note(found.damaged));
    }
    if found.next_before > 0 {
        out::note(format!("there are more: add `--before {}`", found.next_before));
    } else if found.runs.is_empty() {
        out::note("no finished run matches; `windlass ps` shows unfinished ones");
    }
    Ok(0)
}

/// Fetches up to `limit` ended runs. The node may return short or empty pages that are followed by others.
async fn list(client: &mut Client, args: &Args) -> Result<ListRunsResponse, Failure> {
    let mut filter = args.filter.filter();
    if filter.states.is_empty() {
        let ended = model::TaskState::ALL.into_iter().filter(|state| state.is_final());
        filter.states = ended.map(|state| state.name().to_owned()).collect();
    }
    let mut found = ListRunsResponse { next_before: args.before, ..Default::default() };
    loop {
        let request = ListRunsRequest {
            all: true,
            limit: args.limit - found.runs.len() as u32,
            before: found.next_before,
            filter: Some(filter.clone()),
            name_as_id: false,
        };
        let page = client.rpc.list_runs(request).await;
        let page = page.map_err(|status| client.failure("list runs", &status))?.into_inner();
        found.runs.extend(page.runs.into_iter().filter(|run| run.ended_ms > 0));
        found.damaged += page.damaged;
        found.next_before = page.next_before;
        if found.next_before == 0 || found.runs.len() >= args.limit as usize {
            return Ok(found);
        }
    }
}

/// Totals over all attempts of a run.
#[derive(Clone, Copy, Debug, Default)]
struct Sum {
    attempts: u64,
    cpu_us: u64,
    /// The highest of them.
    memory_peak_bytes: u64,
    read_bytes: u64,
    written_bytes: u64,
}

impl Sum {
    fn of(elements: &[ElementStatus]) -> Sum {
        elements.iter().flat_map(|element| &element.attempts).fold(Sum::default(), Sum::with)
    }

    fn with(self, attempt: &AttemptStatus) -> Sum {
        let usage = attempt.outcome.as_ref().and_then(|outcome| outcome.usage).unwrap_or_default();
        Sum {
            attempts: self.attempts + 1,
            cpu_us: self.cpu_us + attempt.outcome.as_ref().map_or(0, |outcome| outcome.cpu_us),
            memory_peak_bytes: self.memory_peak_bytes.max(usage.memory_peak_bytes),
            read_bytes: self.read_bytes + usage.read_bytes,
            written_bytes: self.written_bytes + usage.written_bytes,
        }
    }
}

/// The first elements of a run; `None` if it was purged meanwhile.
async fn elements(
    client: &mut Client,
    run: &RunSummary,
) -> Result<Option<Vec<ElementStatus>>, Failure> {
    let request =
        GetRunRequest { id: run.run.to_string(), limit: ELEMENTS_MAX, ..Default::default() };
    match client.rpc.get_run(request).await {
        Ok(detail) => Ok(Some(detail.into_inner().elements)),
        Err(status) if status.code() == tonic::Code::NotFound => Ok(None),
        Err(status) => Err(client.failure("look at a run", &status)),
    }
}

/// A size in few columns: `31M`.
fn short_size(bytes: Option<u64>) -> String {
    bytes.map_or("-".to_owned(), |bytes| {
        model::text::size(bytes).replace("iB", "").replace(" B", "").replace(' ', "")
    })
}

fn table(runs: &[RunSummary], sums: &[Option<Sum>], now_ms: u64) -> String {
    let mut table = Table::new(&[
        ("RUN", Align::Right),
        ("NAME", Align::Left),
        ("STATE", Align::Left),
        ("EXIT", Align::Right),
        ("ENDED", Align::Right),
        ("WAITED", Align::Right),
        ("TOOK", Align::Right),
        ("CPU", Align::Right),
        ("MEM", Align::Right),
        ("IO", Align::Right),
        ("TRIES", Align::Right),
        ("COMMAND", Align::Left),
    ])
    .with_state_column(2);

    let names = name_width(screen_width());
    for (run, sum) in runs.iter().zip(sums) {
        let started_ms = run.started_us / 1000;
        table.row(vec![
            run.run.to_string(),
            match crate::show::title::of(run).as_str() {
                "" => "-".to_owned(),
                name => truncate(name, names),
            },
            run.state.clone(),
            run.exit_code.map(|code| code.to_string()).unwrap_or_default(),
            time::ago(now_ms, run.ended_ms),
            span(run.submitted_ms, started_ms),
            span(started_ms, run.ended_ms),
            sum.map_or("-".to_owned(), |sum| model::text::duration_ms(sum.cpu_us / 1000)),
            peak(sum.map(|sum| sum.memory_peak_bytes).filter(|peak| *peak > 0)),
            short_size(sum.map(|sum| sum.read_bytes + sum.written_bytes)),
            sum.map_or("-".to_owned(), |sum| sum.attempts.to_string()),
            super::ps::command(run),
        ]);
    }

    table.render()
}

/// The duration between two times, or `-` if either is not set.
fn span(from_ms: u64, to_ms: u64) -> String {
    if from_ms == 0 || to_ms == 0 {
        return "-".to_owned();
    }
    model::text::duration_ms(to_ms.saturating_sub(from_ms))
}

fn attempts_table(elements: &[ElementStatus], now_ms: u64) -> String {
    let numbers = ["TOOK", "CPU", "MEM", "READ", "WRITTEN"].map(|title| (title, Align::Right));
    let names = [("ELEMENT", Align::Left), ("TRY", Align::Right), ("STATE", Align::Left)];
    let columns = [&names[..], &numbers, &[("NODE", Align::Left)]].concat();
    let mut table = Table::new(&columns).with_state_column(2);
    for element in elements {
        for attempt in &element.attempts {
            let used = Sum::default().with(attempt);
            table.row(vec![
                element.id.clone(),
                attempt.number.to_string(),
                attempt.state.clone(),
                attempt_took(attempt, now_ms),
                model::text::duration_ms(used.cpu_us / 1000),
                peak(Some(used.memory_peak_bytes).filter(|peak| *peak > 0)),
                short_size(Some(used.read_bytes)),
                short_size(Some(used.written_bytes)),
                attempt.node.clone(),
            ]);
        }
    }
    table.render()
}

fn peak(bytes: Option<u64>) -> String {
    let under = if bytes == Some(model::Usage::MEMORY_PEAK_BYTES_MIN) { "<" } else { "" };
    format!("{under}{}", short_size(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_run_is_a_line() {
        let run = RunSummary {
            run: 812,
            name: "nightly".into(),
            state: "failed".into(),
            exit_code: Some(3),
            elements: 1,
            submitted_ms: 1_000,
            started_us: 3_500_000,
            ended_ms: 64_000,
            command: "./crunch --with many --arguments that --nobody wants to read".into(),
            ..Default::default()
        };
        let never = RunSummary {
            run: 3,
            state: "canceled".into(),
            exit_code: Some(130),
            submitted_ms: 1_000,
            ended_ms: 2_000,
            ..Default::default()
        };
        let sums = [
            Some(Sum {
                attempts: 2,
                cpu_us: 1_250_000,
                memory_peak_bytes: 31 << 20,
                read_bytes: 512,
                written_bytes: 1024,
            }),
            None,
        ];
        insta::assert_snapshot!(table(&[run, never], &sums, 100_000), @r"
    RUN  NAME     STATE     EXIT  ENDED  WAITED   TOOK   CPU  MEM    IO  TRIES  COMMAND
    812  nightly  failed       3    36s    2.5s  1m 0s  1.2s  31M  1.5K      2  ./crunc…
      3  -        canceled   130     1m       -      -     -    -     -      -
    ");
    }
}
