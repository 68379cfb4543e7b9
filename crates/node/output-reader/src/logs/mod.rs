//! Reads the output of a run: the output of all selected attempts merged by time, so far or as it
//! is written, whatever nodes they ran on.
//!
//! The node of an attempt is taken from the state while it is active, and from history once it has
//! ended. How the output gets here from that node is the subject of the other modules. A slow client only
//! delays itself: output it has not read stays on disk.

mod inherited;
pub(crate) mod locations;
mod reader;
mod retries;
mod start;

use std::sync::Arc;

use model::{JobSpec, Refused, TaskPosition, TaskSpec};
use query::Resolved;
pub use reader::{LogsRequest, ReaderContext};
pub use retries::Silences;
pub use start::Start;
use tokio::sync::mpsc;

use crate::{BufferPermit, Chunk};

/// Number of chunks buffered for a client.
const CHUNKS_MAX: usize = 64;

/// The output of a run.
#[derive(Debug)]
pub struct Logs {
    chunks: mpsc::Receiver<Result<(Chunk, BufferPermit), Refused>>,
    spec: Arc<JobSpec>,
    many: bool,
    merged: bool,
}

impl Logs {
    /// The next chunk, or `None` at the end.
    pub async fn next(&mut self) -> Option<Result<Chunk, Refused>> {
        Some(self.next_with_permit().await?.map(|(chunk, _)| chunk))
    }

    /// Like [`Logs::next`], for a caller that buffers the chunk. The chunk counts as buffered until
    /// the permit is dropped.
    pub async fn next_with_permit(&mut self) -> Option<Result<(Chunk, BufferPermit), Refused>> {
        self.chunks.recv().await
    }

    /// The name of a task.
    pub fn task_name(&self, task: TaskPosition) -> &str {
        self.spec.tasks.get(task as usize).map_or("", |task| &task.name)
    }

    /// Whether lines of a task are marked with its name alone.
    pub fn omits_index(&self, task: TaskPosition) -> bool {
        let is_single = |task: &TaskSpec| task.array.is_none() && task.graph.each.is_none();
        self.spec.tasks.get(task as usize).is_some_and(is_single)
    }

    /// The node of an element, if its task runs on each.
    pub fn node_of(&self, element: model::Element) -> &str {
        let task = self.spec.tasks.get(element.task as usize);
        task.and_then(|task| task.node_of(task.indices().ordinal(element.index)?))
            .unwrap_or_default()
    }

    /// Whether the run has several elements, so that lines need a prefix.
    pub fn is_many(&self) -> bool {
        self.many
    }

    /// Whether the output of several elements is merged.
    pub fn is_merged(&self) -> bool {
        self.merged
    }
}

/// Starts to read the output of a run.
pub fn start(context: ReaderContext, resolved: Resolved, options: LogsRequest) -> Logs {
    let (sender, chunks) = mpsc::channel(CHUNKS_MAX);
    let spec = resolved.spec.clone();
    let elements: u64 =
        (resolved.spec.tasks.iter()).map(|task| u64::from(task.indices().count())).sum();
    let selected: u64 = resolved.tasks.iter().map(|(_, ordinals)| ordinals.len()).sum();
    let fans_out =
        |(task, _): &(TaskPosition, _)| resolved.spec.tasks[*task as usize].graph.each.is_some();
    let merged =
        selected > 1 || (resolved.indices.is_none() && resolved.tasks.iter().any(fans_out));
    background::Isolated.spawn("logs", async move {
        if let Err(refused) = inherited::read_all(context, resolved, options, &sender).await {
            let _ = sender.send(Err(refused)).await; // The client may have disconnected.
        }
    });
    Logs { chunks, spec, many: elements > 1, merged }
}

#[cfg(test)]
mod tests;
