//! Adds to `why` that a task waits for a list or for files that are only on a control node that is unreachable.
//!
//! The state does not say where these are, so the node that is asked tries to get them itself.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use files::{Error, Hash};
use model::{TaskPosition, TaskState};
use node_cluster::files::{Files, ItemLists, on_thread};
use query::{Reason, ReasonCode, Why};
use state_machine::Run;

/// How long other control nodes may take to answer.
const PATIENCE: Duration = Duration::from_secs(3);
/// The most trees that are looked for on behalf of one group of elements.
const TREES_MAX: usize = 16;

/// The stores in which this node looks.
#[derive(Clone, Copy)]
pub(crate) struct Awaited<'a> {
    pub(crate) lists: &'a ItemLists,
    pub(crate) files: &'a Arc<Files>,
}

impl Awaited<'_> {
    /// Corrects the groups that would otherwise be said to start within moments.
    pub(crate) async fn explain(self, run: &Run, groups: &mut [Why]) {
        let groups = groups.iter_mut().map(async |group| {
            let is_starting = |reason: &Reason| reason.code == ReasonCode::Starting;
            if group.state != TaskState::Queued && !group.reasons.iter().any(is_starting) {
                return;
            }
            let Some(task) = run.spec.tasks.iter().position(|task| task.name == group.task) else {
                return;
            };
            let what = match group.state {
                TaskState::Queued => self.list(run, task).await,
                _ => self.tree(run, task).await,
            };
            if let Some(what) = what {
                let misleads = [ReasonCode::BeingPlaced, ReasonCode::Starting, ReasonCode::Behind];
                group.reasons.retain(|reason| !misleads.contains(&reason.code));
                group.reasons.insert(0, Reason::new(
                    ReasonCode::WaitsForFiles,
                    format!("it waits for {what}, which no reachable control node has"),
                    "an unreachable control node comes back; `windlass cluster status` shows which",
                ));
            }
        });
        futures::future::join_all(groups).await;
    }

    async fn list(self, run: &Run, task: usize) -> Option<&'static str> {
        let spec = &run.spec.tasks[task];
        let awaited = self.lists.need(spec.uploads().collect()).await;
        let is_list = spec.items == Some(*awaited.first()?);
        Some(if is_list { "its list of items" } else { "its standard input" })
    }

    async fn tree(self, run: &Run, task: usize) -> Option<&'static str> {
        let mut waiting = run.tasks[task].live.iter().filter(|(_, live)| live.started_us == 0);
        let artifacts = run.needed_artifacts(task as TaskPosition, *waiting.next()?.0);
        let uploads = run.spec.tasks[task].files.uploads.iter().filter_map(|upload| upload.tree);
        let artifacts = artifacts.iter().filter_map(|of| Hash::try_from(&of.tree[..]).ok());
        let trees: BTreeSet<Hash> = uploads.chain(artifacts).take(TREES_MAX).collect();
        trees.first()?;
        let files = self.files.clone();
        let loaded =
            on_thread(move || trees.into_iter().try_for_each(|id| files.load(id).map(drop)));
        let loaded = tokio::time::timeout(PATIENCE, loaded).await;
        matches!(loaded, Err(_) | Ok(Err(Error::Unavailable(_)))).then_some("its files")
    }
}
