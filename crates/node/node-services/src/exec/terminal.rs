//! Attaches a call to the terminal of the task that it has submitted, as soon as that has started.

use backoff::Backoff;
use model::{Attempt, Element, Refused, RunId};
use node_cluster::session::tickets::ExecStreams;
use proto::job::ExecCommand;
use proto::job::exec_output::Kind;
use proto::session::OpenExec;

use super::Execs;

/// The first and the longest pause while a task that has its node has yet to start, as when it fetches an image.
const PAUSES: Backoff = Backoff::ms(2, 200);

impl Execs<'_> {
    /// Waits until the run's task has started, and attaches a terminal to it. Returns the name of the
    /// node and the streams, or `None` if the run has ended before that.
    pub async fn attach(
        &self,
        id: RunId,
        terminal: ExecCommand,
    ) -> Result<Option<(String, ExecStreams)>, Refused> {
        let mut views = self.state.views();
        let mut pauses = PAUSES;
        self.state.view().await?;

        loop {
            let view = views.borrow_and_update().clone();
            let Some(run) = view.state.run(id) else { return Ok(None) };
            let index = run.spec.tasks[0].indices().index(0);
            let live = run.tasks[0].live.get(&0).map(|live| (live.node, live.number));
            drop(run);
            let Some((node, number)) = live else {
                drop(view);
                views.changed().await.map_err(|_| Refused::unavailable("the node stops"))?;
                continue;
            };

            let attempt =
                Some(Attempt { element: Element { run: id, task: 0, index }, number }.into());
            let name = view.node_name(node).to_string();
            let open = OpenExec {
                attempt,
                command: Some(terminal.clone()),
                attaches: true,
                ..OpenExec::default()
            };

            // A node that does not answer comes back, or loses the attempt.
            if let Ok(mut streams) = self.open(node, &name, open).await {
                let first = streams.output.recv().await.unwrap_or_default();
                match first.kind {
                    Some(Kind::Opened(_)) => return Ok(Some((name, streams))),
                    Some(Kind::Error(why)) if !first.has_no_process => {
                        return Err(Refused::conflict(why));
                    }
                    _ => {}
                }
            }
            tokio::time::sleep(pauses.failed()).await;
        }
    }
}
