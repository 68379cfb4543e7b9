//! `windlass status`: a run and the selected elements.

mod attempt;
mod checkpoints;
mod element;
mod elements;
mod expected;
mod spec;
mod stderr;
mod tasks;

pub(crate) use attempt::attempt_took;
use attempt::{because, result};
use client::{Client, Target};
use model::TaskState;
use proto::api::{ElementStatus, GetRunResponse, RunSummary};
use proto::job::{Because, Task};

use super::filter;
use super::ps::took;
use super::synonyms::UnsupportedFollow;
use crate::failure::Failure;
use crate::show::table::{Align, Table, printable};
use crate::show::{color, command, item, out, time};

const EXAMPLES: &str = "\
Examples:
  windlass status last              your latest run
  windlass status nightly           the latest run of that name
  windlass status 812/main[3-5]     some elements of an array
  windlass status 812 --state failed -n 5
  windlass status 812/main[3]       one element: times, CPU, memory, attempts";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// A run (`812`, `last`, a job's name) or parts of it (`812/main[3-5]`)
    #[arg(value_name = "ID", add = clap_complete::ArgValueCandidates::new(crate::complete::runs))]
    id: String,
    /// Show at most N elements (default: as many as fit)
    ///
    /// Without a terminal, the default is 50.
    #[arg(short = 'n', long, value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=10_000))]
    limit: Option<u32>,
    /// Show all elements, up to 10,000
    #[arg(short, long, conflicts_with = "limit")]
    all: bool,
    /// Show only elements in these states: `failed,timed_out`
    #[arg(long = "state", value_name = "STATES", value_delimiter = ',')]
    #[arg(value_parser = filter::state)]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::states))]
    states: Vec<String>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    _follow: UnsupportedFollow,
}

/// Longer commands are abbreviated.
const COMMAND_BYTES_MAX: usize = 2000;

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    client::check_id(&args.id)?;
    let mut client = Client::connect(&target).await?;

    if args.json {
        let limit =
            if args.all { elements::ALL } else { args.limit.unwrap_or(elements::DEFAULT_LIMIT) };
        let answer = elements::fetch(&mut client, &args.id, limit, &args.states).await?;
        let expected = expected::fetch(&mut client, &args.id, &answer).await;
        let expected = expected.iter().map(|(id, one)| (id.clone(), one.into())).collect();
        out::json(&json::RunStatus { expected, ..json::RunStatus::from(&answer) })?;
        return Ok(0);
    }

    let room = if args.all { Some(elements::ALL) } else { args.limit };
    let mut answer = elements::worst_first(&mut client, &args.id, room, &args.states).await?;
    let end = stderr::last_lines(&client, &answer).await;
    let expected = expected::facts(&expected::fetch(&mut client, &args.id, &answer).await);
    if room.is_none() {
        elements::shrink(&mut answer.elements, end.len() + expected.len());
    }
    out::data(text(&answer, expected, system::now_ms()))?;

    let shown = answer.elements.len() as u64;
    let total = answer.elements_total;
    let limit = u64::from(room.unwrap_or(u32::MAX));
    if !args.states.is_empty() {
        if shown >= limit.min(u64::from(elements::DEFAULT_LIMIT)) {
            out::note(format!("the first {shown}; `--all` shows more"));
        }
    } else if shown < total {
        let order = "failed ones first, then running ones";
        let advice = if args.all {
            "select others with `ID[FIRST-LAST]` or `--state`"
        } else {
            "`--all` shows them all, `--state` or `ID[FIRST-LAST]` some"
        };
        out::note(format!("{shown} of {total} elements, {order}; {advice}"));
    }

    if !end.is_empty() {
        out::note(end.join("\n"));
    }
    Ok(0)
}

fn text(answer: &GetRunResponse, expected: element::Facts, now_ms: u64) -> String {
    let mut paragraphs = Vec::new();
    if let Some(run) = &answer.run {
        paragraphs.push(lines(facts(answer, run, expected, now_ms)));
    }
    paragraphs.extend(tasks::table(answer));
    match answer.elements.as_slice() {
        [one] if answer.elements_total == 1 => {
            let task = task_of(answer, one);
            paragraphs.extend(element::paragraphs(one, task, now_ms).into_iter().map(lines));
        }
        elements => paragraphs.push(table(elements, now_ms)),
    }
    paragraphs.extend(tasks::children(answer));
    paragraphs.join("\n")
}

/// The settings of an element's task, if the caller may see them.
fn task_of<'a>(answer: &'a GetRunResponse, element: &ElementStatus) -> Option<&'a Task> {
    if answer.run.as_ref()?.details_hidden {
        return None;
    }
    let tasks = &answer.job.as_ref()?.tasks;
    tasks.iter().find(|task| tasks.len() == 1 || task.name == element.task)
}

fn lines(facts: element::Facts) -> String {
    let value = |name: &str, value: &str| match name {
        "state" => color::state(&printable(value)),
        _ => printable(value),
    };
    facts.iter().map(|(name, text)| format!("{name:<11}{}\n", value(name, text))).collect()
}

fn facts(
    answer: &GetRunResponse,
    run: &RunSummary,
    expected: element::Facts,
    now_ms: u64,
) -> element::Facts {
    let name = match crate::show::title::of(run).as_str() {
        "" => String::new(),
        name => format!(" ({name})"),
    };
    let by = answer.job.as_ref().map(|job| job.actor.as_str()).filter(|actor| !actor.is_empty());
    let by = by.map(|actor| format!(" by {actor}")).unwrap_or_default();
    let counts: Vec<_> =
        run.counts.iter().map(|count| format!("{} {}", count.count, count.state)).collect();

    let mut facts = vec![
        ("run", format!("{}{name}", run.run)),
        ("state", run.state.clone()),
        match answer.tasks.len() {
            0 | 1 if run.details_hidden => {
                ("owner", format!("{}; only the owner can see the details", run.owner))
            }
            0 | 1 => ("command", command(answer, run)),
            tasks => ("tasks", tasks.to_string()),
        },
        ("submitted", format!("{}{by}", time::human_utc_ms(run.submitted_ms))),
    ];

    if let Some(site) = &answer.failure_site {
        facts.push(("failures", site.text.clone()));
    }
    if run.repaired_by > 0 {
        facts.push(("repaired", format!("by run {}", run.repaired_by)));
    }
    if answer.rerun_of > 0 {
        facts.push(("rerun of", answer.rerun_of.to_string()));
    }

    if run.started_us > 0 {
        facts.push(("started", time::human_utc_ms(run.started_us / 1000)));
    }
    facts.extend(expected);
    if run.ended_ms > 0 {
        let took = match run.started_us {
            0 => String::new(),
            _ => format!(", took {}", took(run, now_ms)),
        };
        facts.push(("ended", time::human_utc_ms(run.ended_ms) + &took));
    }

    let by = |because: &Because| match because.reason.as_str() {
        "" => format!("by {}", because.actor),
        reason => format!("by {}: {reason}", because.actor),
    };
    facts.extend(run.held.as_ref().map(|because| ("held", by(because))));
    facts.extend(answer.canceled.as_ref().map(|because| ("canceled", by(because))));
    facts.push(("elements", counts.join(", ")));
    if !run.awaiting_approval.is_empty() {
        facts.push(("to approve", run.awaiting_approval.join(", ")));
    }

    // The settings of a task are shown if no other task is selected.
    let task = answer.elements.first().map(|first| &first.task);
    let task = task.filter(|task| answer.elements.iter().all(|other| other.task == **task));
    facts.extend(answer.job.iter().flat_map(|job| spec::facts(job, task.map(String::as_str))));

    // This replaces the retention of the job.
    if let Some(because) = &answer.kept {
        facts.retain(|(name, _)| *name != "kept");
        facts.push(("kept", format!("for good, {}", by(because))));
    }
    facts
}

/// The complete command, quoted for a shell, or the abbreviated one if it is very long.
fn command(answer: &GetRunResponse, run: &RunSummary) -> String {
    let task = answer.job.as_ref().and_then(|job| job.tasks.first());
    let bytes = |task: &&Task| task.command.iter().map(String::len).sum::<usize>();
    let task = task.filter(|task| (1..=COMMAND_BYTES_MAX).contains(&bytes(task)));
    task.map_or_else(|| run.command.clone(), command::line)
}

fn result_cell(element: &ElementStatus) -> String {
    let Some(attempt) = element.attempts.last() else { return because(element.because.as_ref()) };
    let text = match element::written(element) {
        Some(text) if element.state == TaskState::Succeeded => text.to_owned(),
        _ => result(attempt),
    };
    match attempt.outcome.as_ref().map_or(0, |outcome| outcome.output_dropped_bytes) {
        0 => text,
        // It comes first, since a long cell is cut.
        bytes => format!("({} of output dropped) {text}", model::text::size(bytes)),
    }
}

fn table(elements: &[ElementStatus], now_ms: u64) -> String {
    let mut table = Table::new(&[
        ("ELEMENT", Align::Left),
        ("STATE", Align::Left),
        ("TRY", Align::Right),
        ("NODE", Align::Left),
        ("TOOK", Align::Right),
        ("RESULT", Align::Left),
    ])
    .with_state_column(1);
    for element in elements {
        let last = element.attempts.last();
        table.row(vec![
            element.id.clone(),
            element.state.clone(),
            last.map_or("-".to_owned(), |attempt| attempt.number.to_string()),
            last.map_or("-".to_owned(), |attempt| attempt.node.clone()),
            last.map_or("-".to_owned(), |attempt| attempt_took(attempt, now_ms)),
            result_cell(element),
        ]);
    }
    table.insert_column(2, "ITEM", elements.iter().map(item::cell).collect());
    table.render()
}

#[cfg(test)]
mod tests {
    use proto::api::{AttemptStatus, StateCount};
    use proto::job::Job;

    use super::*;

    #[test]
    fn the_table_says_whose_output_was_dropped() {
        let outcome = proto::job::Outcome { output_dropped_bytes: 2048, ..Default::default() };
        let attempts = vec![AttemptStatus { outcome: Some(outcome), ..Default::default() }];
        let shown = table(&[ElementStatus { attempts, ..Default::default() }], 0);
        assert!(shown.contains("(2 KiB of output dropped)"), "{shown}");
    }

    #[test]
    fn all_facts_of_a_run_are_shown() {
        let because = Because { actor: "user:ann".into(), reason: "wrong day".into() };
        let answer = GetRunResponse {
            run: Some(RunSummary {
                run: 812,
                name: "nightly".into(),
                state: "canceled".into(),
                command: "sleep 60".into(),
                submitted_ms: 1_795_193_403_000,
                started_us: 1_795_193_403_100_000,
                ended_ms: 1_795_193_405_500,
                counts: vec![StateCount { state: "canceled".into(), count: 2 }],
                elements: 2,
                held: Some(Because { actor: "user:bob".into(), reason: String::new() }),
                ..Default::default()
            }),
            job: Some(Job { actor: "user:ann".into(), ..Default::default() }),
            elements: vec![
                ElementStatus {
                    id: "812/main[1]".into(),
                    state: "canceled".into(),
                    attempts: vec![AttemptStatus {
                        number: 1,
                        node: "alpha".into(),
                        started_us: 1_795_193_403_100_000,
                        ended_us: 1_795_193_405_400_000,
                        summary: "signal 15 (SIGTERM)".into(),
                        because: Some(because.clone()),
                        ..Default::default()
                    }],
                    ..Default::default()
                },
                ElementStatus {
                    id: "812/main[2]".into(),
                    state: "canceled".into(),
                    ..Default::default()
                },
            ],
            elements_total: 2,
            canceled: Some(because),
            ..Default::default()
        };
        insta::assert_snapshot!(text(&answer, Vec::new(), 0), @r"
        run        812 (nightly)
        state      canceled
        command    sleep 60
        submitted  2026-11-20 16:50:03 UTC by user:ann
        started    2026-11-20 16:50:03 UTC
        ended      2026-11-20 16:50:05 UTC, took 2.4s
        held       by user:bob
        canceled   by user:ann: wrong day
        elements   2 canceled

        ELEMENT      STATE     TRY  NODE   TOOK  RESULT
        812/main[1]  canceled    1  alpha  2.3s  signal 15 (SIGTERM) (user:ann: wrong d…
        812/main[2]  canceled    -  -         -
        ");
    }
}
