//! Converts events of the state machine to the facts stored in history, and derives the summary of
//! a run that both share.

use std::sync::Arc;

use history::{AttemptFact, ElementsEnd, Fact, Profile, RunFact, RunHead};
use model::job::launcher::without_launcher;
use model::{JobSpec, RunId, StopCause, TaskState, level};
use prost::Message;
use proto::record::{EndedChildren, EndedFailureSite, EndedResults};
use state_machine::{AttemptEnded, Event, Run, TaskRun, Verdict};

/// Maximum length of the command in a summary, in characters.
const COMMAND_CHARS_MAX: usize = 200;

/// The facts that the events of one journal entry produce, in a state of this level.
pub fn facts(events: &[Event], time_ms: u64, level: u32) -> Vec<Fact> {
    let fact = |event: &Event| match event {
        Event::AttemptEnded(ended) => Some(Fact::Attempt(attempt(ended))),
        Event::ElementsEnded { run, task, ordinals, state, because } => {
            let end = ElementsEnd { state: *state, because: because.clone(), ended_ms: time_ms };
            Some(Fact::Elements { run: *run, task: *task, ordinals: ordinals.clone(), end })
        }
        Event::RunEnded { run, last, ended_ms } => {
            let mut job: Vec<u8> = proto::encode_job(&last.spec).into();
            let children = last.graph.as_ref().map(|graph| graph.children.to_messages());
            job.extend(EndedChildren { children: children.unwrap_or_default() }.encode_to_vec());
            job.extend(EndedFailureSite { site: last.failure_site() }.encode_to_vec());
            if last.rerun_of.is_some() && level >= level::RERUN_RESULTS {
                job.extend(results(last).encode_to_vec());
            }
            let head = head(*run, last, *ended_ms);
            Some(Fact::Run(Box::new(RunFact { head, job })))
        }
        Event::Changed(change) => Some(Fact::Change(Box::new(self::change(change, time_ms)))),
        Event::Tick(record) | Event::PausedRange(record) => Some(Fact::Tick(record.clone())),
        _ => None,
    };
    events.iter().filter_map(fact).collect()
}

fn results(run: &Run) -> EndedResults {
    let kept = |(task, at): (&TaskRun, u32)| Some((at, task.results.as_ref()?.to_message()));
    EndedResults {
        tasks: run.tasks.iter().zip(0..).filter_map(kept).collect(),
        is_kept: true,
        resumed: run.resumed.to_messages(),
    }
}

fn change(change: &state_machine::Change, time_ms: u64) -> history::Change {
    let state_machine::Change { action, on, actor, reason, token, address } = change.clone();
    let action = action.to_string();
    history::Change { time_ms, action, on, actor, reason, token, address }
}

fn attempt(ended: &AttemptEnded) -> AttemptFact {
    AttemptFact {
        run: ended.attempt.element.run,
        task: ended.attempt.element.task,
        ordinal: ended.ordinal,
        number: ended.attempt.number,
        fence: ended.fence,
        node: ended.node,
        placed_ms: ended.placed_ms,
        outcome: ended.outcome.clone(),
        occupancy: ended.occupancy,
        because: ended.because.clone(),
        state: ended.state,
    }
}

fn head(id: RunId, run: &Run, ended_ms: u64) -> RunHead {
    let counts: Vec<Vec<(TaskState, u64)>> =
        run.tasks.iter().map(|task| task.ended.iter().map(|(s, c)| (*s, *c)).collect()).collect();
    let profile = Profile {
        canceled: run.canceled.as_deref().cloned(),
        rerun_of: run.rerun_of.map_or(0, |of| of.0),
        ..profile(&run.spec, run.verdict(), counts)
    };
    RunHead {
        run: id,
        submitted_ms: run.submitted_ms,
        started_us: run.started_us,
        ended_ms,
        profile: Arc::new(profile),
    }
}

/// The profile of a run that was not canceled and is no rerun.
pub(crate) fn profile(
    spec: &JobSpec,
    verdict: Verdict,
    counts: Vec<Vec<(TaskState, u64)>>,
) -> Profile {
    let Verdict { state, exit_code, summary } = verdict;
    Profile {
        namespace: spec.namespace.clone(),
        owner: spec.owner.clone(),
        name: spec.name.clone(),
        labels: spec.labels.clone(),
        command: command(spec),
        state,
        exit_code,
        summary,
        canceled: None,
        elements: elements(spec),
        counts,
        rerun_of: 0,
        retention: spec.retention,
    }
}

/// The command of the first task as a shell line, truncated with `…` if it is too long.
pub(crate) fn command(spec: &JobSpec) -> String {
    let words = spec.tasks.first().map_or(&[][..], |task| without_launcher(&task.command));
    // A single argument may be as long as a job, so read no further than necessary.
    let mut room = COMMAND_CHARS_MAX + 1;
    let begins = words.iter().map_while(|word| {
        let begin: String = (room > 0).then(|| word.chars().take(room).collect())?;
        room = room.saturating_sub(begin.chars().count() + 1);
        Some(begin)
    });
    let begins: Vec<String> = begins.collect();
    let line = model::words::shell_line(begins.iter().map(String::as_str));
    if line.chars().count() <= COMMAND_CHARS_MAX && begins.len() == words.len() {
        return line;
    }
    line.chars().take(COMMAND_CHARS_MAX - 1).chain(['…']).collect()
}

/// The number of elements in a job.
pub(crate) fn elements(spec: &JobSpec) -> u64 {
    spec.tasks.iter().map(|task| u64::from(task.indices().count())).sum()
}

/// A description of why an attempt is being stopped.
pub(crate) fn describe_stop(cause: StopCause) -> &'static str {
    match cause {
        StopCause::Cancel => "canceled",
        StopCause::Timeout => "it ran longer than its timeout",
        StopCause::Down => "its node is shutting down",
        StopCause::Deadline => "it took longer than its total timeout",
        StopCause::Drain => "its node is drained",
        StopCause::Preemption => "it is preempted",
        StopCause::Gang => "its gang is stopped",
        StopCause::Requeue => "it is requeued",
        StopCause::Checkpoint => "it is asked for a checkpoint",
        StopCause::Lease => "its node had no contact with a leader for the duration of its lease",
    }
}

#[cfg(test)]
mod tests {
    use model::TaskSpec;

    use super::*;

    fn shown(words: Vec<String>) -> String {
        command(&JobSpec { tasks: vec![TaskSpec::new(words)], ..JobSpec::default() })
    }

    #[test]
    fn a_command_is_quoted_and_truncated() {
        let words = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
        assert_eq!(shown(words(&["sh", "-c", "echo a; exit 3"])), "sh -c 'echo a; exit 3'");
        assert_eq!(shown(words(&[])), "");
        let exact = "x".repeat(COMMAND_CHARS_MAX);
        assert_eq!(shown(words(&[&exact])), exact);
        for long in [words(&[&exact, "y"]), vec!["z".repeat(1 << 20)], vec!["w".into(); 1 << 16]] {
            let shown = shown(long);
            assert_eq!(shown.chars().count(), COMMAND_CHARS_MAX);
            assert!(shown.ends_with('…'));
        }
    }

    #[test]
    fn the_state_precedence_matches_the_documentation() {
        let page = include_str!("../../../../docs/concepts/states.md");
        let line = page.lines().find(|line| line.starts_with("While it is unfinished"));
        let words = line.expect("the page lists the states").split('`').skip(1).step_by(2);
        let order: Vec<TaskState> = words.map(|word| word.parse().unwrap()).collect();
        assert_eq!(order.len(), TaskState::ALL.len(), "{order:?}");
        for (at, first) in order.iter().enumerate() {
            for other in &order[at..] {
                assert_eq!(
                    TaskState::overall([*other, *first].into_iter()),
                    *first,
                    "beside {other}"
                );
            }
        }
    }
}
