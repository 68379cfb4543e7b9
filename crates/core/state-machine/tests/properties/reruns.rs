//! A naive account of the checkpoints that reruns begin with. An element keeps its checkpoint until it
//! stores another or ends, and if it ends without success, its outcome names it for the next rerun.

use std::collections::BTreeMap;

use model::{RunId, StopCause, TaskState};
use proto::record::command::Kind;
use state_machine::{AttemptEnded, Event, State};

/// The tree that each element continues from, if it has begun with a checkpoint and has not ended.
#[derive(Default)]
pub(crate) struct Checkpoints(BTreeMap<(RunId, u32), [u8; 32]>);

impl Checkpoints {
    /// Follows a command and its events, and compares the result with the state.
    pub(crate) fn check(&mut self, kind: &Kind, events: &[Event], state: &State) {
        if let Kind::SubmitJob(submit) = kind
            && let Some(rerun) = &submit.rerun
        {
            // Ticks and alerts may have created other runs in the same batch.
            let is_rerun = |id: &RunId| state.run(*id).is_some_and(|run| run.rerun_of.is_some());
            let created = events.iter().filter_map(|event| match event {
                Event::RunCreated { run } => Some(*run),
                _ => None,
            });
            for run in created.filter(is_rerun) {
                let all = model::RangeSet::from_iter([0..=u32::MAX - 1]);
                let resumed = state.run(run).unwrap().resumed.among(0, &all);
                assert!(resumed.iter().eq(rerun.tasks[0].checkpoints.keys().copied()));

                for (ordinal, stored) in &rerun.tasks[0].checkpoints {
                    self.0.insert((run, *ordinal), stored.tree[..].try_into().unwrap());
                }
            }
        }

        for event in events {
            match event {
                Event::AttemptEnded(end) => self.check_end(end),
                Event::ElementsEnded { run, ordinals, .. } => {
                    self.0.retain(|(of, ordinal), _| of != run || !ordinals.contains(*ordinal));
                }
                _ => {}
            }
        }

        if self.0.is_empty() {
            return;
        }
        let trees = state.trees();
        for ((run, ordinal), tree) in &self.0 {
            let kept = state.run(*run).unwrap().tasks[0].progress.get(*ordinal).checkpoint;
            assert_eq!(kept.map(|stored| stored.tree), Some(*tree), "run {run}, ordinal {ordinal}");
            assert!(trees.contains(tree), "the files of a checkpoint are kept");
        }
    }

    fn check_end(&mut self, end: &AttemptEnded) {
        let element = (end.attempt.element.run, end.ordinal);
        let Some(before) = self.0.remove(&element) else { return };
        let named = end.outcome.results.checkpoint.as_ref().map(|stored| stored.tree);
        if end.state.is_none() {
            self.0.insert(element, named.unwrap_or(before));
        } else if end.outcome.stopped != Some(StopCause::Checkpoint) {
            let is_needed = end.state.is_some_and(TaskState::is_unsuccessful);
            assert_eq!(named, is_needed.then_some(before), "{end:?}");
        }
    }
}
