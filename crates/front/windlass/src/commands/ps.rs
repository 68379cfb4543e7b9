//! `windlass ps`: lists runs, latest first.

use client::{Client, Target};
use model::TaskState;
use proto::api::{ListRunsRequest, ListRunsResponse, RunSummary};

use crate::commands::filter::{FilterArgs, non_empty};
use crate::commands::synonyms::UnsupportedFollow;
use crate::failure::Failure;
use crate::show::table::{Align, Table, name_width, screen_width, truncate};
use crate::show::{out, time};

const EXAMPLES: &str = "\
Examples:
  windlass ps                       queued and running runs
  windlass ps --all -n 10           the latest ten runs, also finished ones
  windlass ps nightly               those of one job
  windlass ps --state failed --since 2h
  windlass ps --all --name nightly --label team=a
  windlass ps --json | jq '.runs[].run'";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// Only runs of this job, as with `--name`
    #[arg(value_name = "NAME", conflicts_with = "name", value_parser = non_empty)]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::names))]
    job: Option<String>,
    /// Include finished runs
    #[arg(short, long)]
    all: bool,
    /// Show at most N runs
    #[arg(short = 'n', long, value_name = "N", default_value_t = 50)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1000))]
    limit: u32,
    /// Show only runs before RUN, to continue a previous list
    #[arg(long, value_name = "RUN", default_value_t = 0, hide_default_value = true)]
    before: u64,
    #[command(flatten)]
    filter: FilterArgs,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    _follow: UnsupportedFollow,
}

pub(crate) async fn execute(mut args: Args, target: Target) -> Result<u8, Failure> {
    if let Some(job) = args.job.take() {
        if job == "last" || job.parse::<u64>().is_ok() {
            return Err(Failure::usage(format!("`{job}` is a run, not the name of a job"))
                .hint(format!("`windlass status {job}` shows it")));
        }
        args.filter.name = Some(job);
    }
    let mut client = Client::connect(&target).await?;
    args.filter.resolve(&client).await?;
    let answer = list(&mut client, &args).await?;
    if args.json {
        out::json(&json::RunPage::new(&answer.runs, answer.next_before))?;
        return Ok(0);
    }
    out::data(table(&answer.runs, system::now_ms()))?;
    if answer.damaged > 0 {
        out::note(damage_note(answer.damaged));
    }
    if answer.next_before > 0 {
        out::note(format!("there are more: add `--before {}`", answer.next_before));
    } else if answer.runs.is_empty() && !args.all && args.filter.is_empty() {
        out::note("nothing is queued or running; `--all` shows ended runs");
    } else if answer.runs.is_empty() && !args.all && !args.filter.needs_history() {
        out::note("no such run is queued or running; `--all` shows ended runs");
    }
    Ok(0)
}

/// Fetches up to `limit` runs. A node scans a limited number of runs per request, so pages may be short or empty and
/// followed by others.
async fn list(client: &mut Client, args: &Args) -> Result<ListRunsResponse, Failure> {
    let mut found = ListRunsResponse { next_before: args.before, ..Default::default() };
    loop {
        let request = ListRunsRequest {
            all: args.all || args.filter.needs_history(),
            limit: args.limit - found.runs.len() as u32,
            before: found.next_before,
            filter: Some(args.filter.filter()),
            name_as_id: false,
        };
        let page = client.rpc.list_runs(request).await;
        let page = page.map_err(|status| client.failure("list runs", &status))?.into_inner();
        found.runs.extend(page.runs);
        found.damaged += page.damaged;
        found.next_before = page.next_before;
        if found.next_before == 0 || found.runs.len() >= args.limit as usize {
            return Ok(found);
        }
    }
}

/// A note about runs that cannot be shown.
pub(crate) fn damage_note(runs: u64) -> String {
    match runs {
        1 => "history is damaged: 1 run that may match cannot be shown".to_owned(),
        many => format!("history is damaged: {many} runs that may match cannot be shown"),
    }
}

fn table(runs: &[RunSummary], now_ms: u64) -> String {
    let mut columns = vec![
        ("RUN", Align::Right),
        ("NAME", Align::Left),
        ("STATE", Align::Left),
        ("DONE", Align::Right),
        ("AGE", Align::Right),
        ("TOOK", Align::Right),
    ];
    let some_failed = runs.iter().any(some_have_failed);
    if some_failed {
        columns.push(("FAILED", Align::Right));
    }
    let some_gpus = runs.iter().any(has_gpus);
    if some_gpus {
        columns.push(("GPUS", Align::Right));
    }
    columns.push(("COMMAND", Align::Left));

    let mut table = Table::new(&columns).with_state_column(2);
    let names = name_width(screen_width());
    for run in runs {
        let mut cells = vec![
            run.run.to_string(),
            match crate::show::title::of(run).as_str() {
                "" => "-".to_owned(),
                name => truncate(name, names),
            },
            json::shown_state(run).to_owned(),
            format!("{}/{}", done(run), run.elements),
            time::ago(now_ms, run.submitted_ms),
            took(run, now_ms),
        ];
        if some_failed {
            cells.push(failures(run));
        }
        if some_gpus {
            cells.push(gpus(run));
        }
        cells.push(command(run));
        table.row(cells);
    }

    table.insert_owners(3, runs.iter().map(|run| &run.owner));
    table.render()
}

/// What a run is for, and its tasks that need attention; or else its command.
pub(crate) fn command(run: &RunSummary) -> String {
    let named = [("running", &run.running_tasks), ("to approve", &run.awaiting_approval)];
    let named = named.iter().filter(|(_, names)| !names.is_empty());
    let named = named.map(|(what, names)| format!("{what}: {}", names.join(", ")));
    let repair = (run.repaired_by > 0).then(|| format!("repaired by {}", run.repaired_by));
    let occasion = Some(crate::show::title::occasion(run)).filter(|text| !text.is_empty());
    let parts = Vec::from_iter(repair.into_iter().chain(occasion).chain(named));
    match run.tasks {
        _ if !parts.is_empty() => parts.join("; "),
        0 | 1 => run.command.clone(),
        tasks => format!("{tasks} tasks"),
    }
}

pub(crate) fn has_gpus(run: &RunSummary) -> bool {
    run.gpu_milli > 0 || run.gpu_milli_needed > 0
}

/// The GPUs that it holds, or else needs, as a table cell.
pub(crate) fn gpus(run: &RunSummary) -> String {
    let shown = |milli| model::counted::shown_amount(model::gpus::NAME, milli);
    match (run.gpu_milli, run.gpu_milli_needed) {
        (0, 0) => "-".to_owned(),
        (0, needed) => format!("needs {}", shown(needed)),
        (held, _) => shown(held),
    }
}

/// The number of elements that have ended.
pub(crate) fn done(run: &RunSummary) -> u64 {
    let ended = |state: &str| state.parse::<model::TaskState>().is_ok_and(|s| s.is_final());
    run.counts.iter().filter(|count| ended(&count.state)).map(|count| count.count).sum()
}

/// Whether some elements of an array have failed; for a single element the state of the run tells.
pub(crate) fn some_have_failed(run: &RunSummary) -> bool {
    run.elements > 1 && run.counts.iter().any(|count| is_failure(&count.state))
}

/// The number of failed elements, as a table cell.
pub(crate) fn failures(run: &RunSummary) -> String {
    let counts = run.counts.iter().filter(|count| is_failure(&count.state));
    match counts.map(|count| count.count).sum() {
        0 => "-".to_owned(),
        some => u64::to_string(&some),
    }
}

/// Whether this state is a failure. A canceled element is not one.
pub(crate) fn is_failure(state: &str) -> bool {
    state.parse().is_ok_and(TaskState::is_failure)
}

/// The time from the first start until the end, or until now.
pub(crate) fn took(run: &RunSummary, now_ms: u64) -> String {
    let end_ms = if run.ended_ms > 0 { run.ended_ms } else { now_ms };
    match run.started_us / 1000 {
        0 => "-".to_owned(),
        started_ms => model::text::duration_ms(end_ms.saturating_sub(started_ms)),
    }
}

#[cfg(test)]
mod tests {
    use proto::api::StateCount;

    use super::*;

    #[test]
    fn damaged_runs_are_counted_in_singular_and_plural() {
        assert!(damage_note(1).contains(" 1 run that may match"));
        assert!(damage_note(2).contains(" 2 runs that may match"));
    }

    #[test]
    fn a_held_run_is_shown_as_such_unless_something_is_running() {
        let check = |state: &str, is_held: bool, expected: &str| {
            let held = is_held.then(proto::job::Because::default);
            let run = RunSummary { state: state.into(), held, ..Default::default() };
            assert_eq!(json::shown_state(&run), expected);
        };
        check("queued", true, "held");
        check("queued", false, "queued");
        check("running", true, "running");
    }

    #[test]
    fn a_run_of_which_nothing_is_running_says_what_it_waits_for() {
        let run = |state: &str, counts: &[(&str, u64)]| {
            let count =
                |(state, count): &(&str, u64)| StateCount { state: (*state).into(), count: *count };
            let counts = counts.iter().map(count).collect();
            RunSummary { state: state.into(), counts, started_us: 1, ..Default::default() }
        };
        let retrying = |run| RunSummary { awaiting_retry: 1, ..run };
        let asking = |run| RunSummary { awaiting_approval: vec!["gate".into()], ..run };
        for (run, expected) in [
            (run("queued", &[("queued", 100)]), "queued"),
            (run("queued", &[("queued", 98), ("succeeded", 2)]), "started"),
            (run("scheduled", &[("queued", 96), ("scheduled", 2), ("succeeded", 2)]), "running"),
            (retrying(run("queued", &[("queued", 1), ("waiting", 1)])), "retrying"),
            (retrying(run("queued", &[("queued", 2)])), "queued"),
            (asking(run("queued", &[("waiting", 2), ("succeeded", 1)])), "approval"),
            (asking(run("running", &[("waiting", 1), ("running", 1)])), "running"),
            (run("queued", &[("waiting", 1)]), "waiting"),
        ] {
            assert_eq!(json::shown_state(&run), expected, "{run:?}");
        }
    }

    #[test]
    fn a_list_fits_the_screen() {
        let counts = vec![
            StateCount { state: "running".into(), count: 2 },
            StateCount { state: "succeeded".into(), count: 9_997 },
            StateCount { state: "failed".into(), count: 1 },
        ];
        let runs = [
            RunSummary {
                run: 812,
                name: "a-name-longer-than-fits".into(),
                state: "running".into(),
                elements: 10_000,
                counts,
                submitted_ms: 1_000,
                started_us: 2_000_000,
                command: "./crunch --with many --arguments that --nobody wants to read".into(),
                ..Default::default()
            },
            RunSummary { run: 3, state: "queued".into(), elements: 1, ..Default::default() },
        ];
        insta::assert_snapshot!(table(&runs, 100_000), @r"
        RUN  NAME              STATE          DONE  AGE    TOOK  FAILED  COMMAND
        812  a-name-longer-t…  running  9998/10000   1m  1m 38s       1  ./crunch --wit…
          3  -                 queued          0/1   1m       -       -
        ");
    }
}
