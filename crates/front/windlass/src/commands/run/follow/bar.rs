//! The progress of an array, queried next to its output and only for users at a terminal.

use background::AbortOnDrop;
use client::Client;
use proto::api::wait_event::Kind;
use proto::api::{WaitProgress, WaitRequest};
use tokio::sync::watch;

use crate::show::progress::Progress;

/// The progress bar below the output. It is optional: if the node does not report progress, there is none.
pub(super) struct Bar {
    progress: Progress,
    wanted: bool,
    source: Option<Source>,
}

struct Source {
    latest: watch::Receiver<WaitProgress>,
    _task: AbortOnDrop,
}

impl Bar {
    pub(super) fn new(wanted: bool) -> Bar {
        let progress = Progress::new();
        Bar { wanted: wanted && progress.is_visible(), progress, source: None }
    }

    /// Starts to query progress once the run number is known; `client` may be a new connection.
    pub(super) fn begin(&mut self, client: &Client, run: u64) {
        if !self.wanted {
            return;
        }
        let (sender, latest) = watch::channel(WaitProgress::default());
        let mut rpc = client.rpc.clone();
        let task = background::Isolated.spawn("progress bar", async move {
            let request = WaitRequest { ids: vec![run.to_string()] };
            let Ok(answer) = rpc.wait(request).await else { return };
            let mut events = answer.into_inner();
            while let Ok(Some(event)) = events.message().await {
                if let Some(Kind::Progress(at)) = event.kind {
                    sender.send_replace(at);
                }
            }
        });
        self.source = Some(Source { latest, _task: AbortOnDrop(task) });
    }

    /// Waits for the next update and shows it. Never returns if there are no more updates.
    pub(super) async fn step(&mut self) {
        let Some(source) = &mut self.source else { return std::future::pending().await };
        if source.latest.changed().await.is_err() {
            self.source = None;
            return;
        }
        let at = *source.latest.borrow_and_update();
        self.progress.update("ended", at.ended, at.total);
    }

    /// Removes the bar until the next update; returns whether there was one.
    pub(super) fn clear(&mut self) -> bool {
        self.progress.clear()
    }
}
