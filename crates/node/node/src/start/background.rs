//! Runs the publisher, the history writer and the planner of a control node.
//!
//! Each has its own thread, so that none delays the control part. If one of them ends the node
//! stops, and the reason must be recorded.

use std::sync::Arc;

use model::Hinted;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use super::parts::BackgroundTasks;
use crate::control;
use crate::publish::{Failed, Publish, Publisher};
use node_base::error::StartError;
use node_base::history_writer;
use node_base::stopping::StopReason;
use node_base::stopping::stop;
use node_base::usage_sums;
use node_services::parts::Parts;

/// Starts the threads. Returns the one that ends last.
pub(super) fn spawn_threads(
    tasks: BackgroundTasks,
    parts: &Parts,
) -> Result<std::thread::JoinHandle<()>, StartError> {
    let BackgroundTasks { publisher, inbox, history_thread, plans } = tasks;
    spawn_planner(parts, plans)?;
    spawn_usage_sums(parts)?;
    spawn_publisher(parts, publisher, inbox, history_thread)
}

/// Unlike the others, this thread is not needed by the node.
fn spawn_usage_sums(parts: &Parts) -> Result<(), StartError> {
    let history = Arc::downgrade(&parts.stores.history.unlimited());
    let disk = parts.stores.disk.clone();
    let work = move || usage_sums::run(&history, &disk);
    background::Isolated.spawn_thread("usage sums", work).map_err(StartError::Thread)?;
    Ok(())
}

fn spawn_planner(
    parts: &Parts,
    plans: mpsc::Receiver<control::PlanRequest>,
) -> Result<(), StartError> {
    let done = parts.inputs.clone();
    let measured = parts.metrics.clone();
    let told = parts.traces.clone();
    let runtime = Handle::current();
    thread("planner", move || {
        runtime.block_on(control::planner(plans, done, &measured.placement, told.as_deref()));
    })?;
    Ok(())
}

/// Starts the publisher and the history writer. The publisher ends the writer before it ends
/// itself.
fn spawn_publisher(
    parts: &Parts,
    publisher: Publisher,
    inbox: mpsc::Receiver<Publish>,
    history_thread: history_writer::WriterThread,
) -> Result<std::thread::JoinHandle<()>, StartError> {
    let stopped = parts.stopped.clone();
    let failed = parts.stopped.clone();
    let runtime = Handle::current();
    let history_writer = thread("history", move || {
        if let Err(error) = history_thread.run() {
            stop(&failed, history_failed(&error));
        }
    })?;
    thread("publisher", move || {
        let mut inbox = inbox;
        // The reason is recorded before `publisher` and `inbox` are dropped: the control part
        // notices when they are, and knows less about it.
        match runtime.block_on(publisher.run(&mut inbox)) {
            Ok(()) => {}
            Err(failed) => stop(&stopped, publishing_failed(&failed)),
        }
        publisher.history_writer.stop();
        // If the writer has failed, that is recorded already.
        let _ = history_writer.join();
    })
}

pub(super) fn publishing_failed(failed: &Failed) -> StopReason {
    match failed {
        Failed::Written(error) => history_failed(error),
        Failed::Opened(error) => StopReason::Failed(error.to_string()),
    }
}

pub(super) fn history_failed(error: &history::Error) -> StopReason {
    let source = std::error::Error::source(error).map(|s| format!(": {s}"));
    let why = format!("{error}{}", source.unwrap_or_default());
    if !error.is_disk_full() {
        return StopReason::Failed(why);
    }

    let hint = "free some space on the disk of the data directory, then `windlass up`";
    StopReason::Failed(Hinted::new(why, hint).into())
}

fn thread(
    name: &'static str,
    body: impl FnOnce() + Send + 'static,
) -> Result<std::thread::JoinHandle<()>, StartError> {
    background::Lasting.spawn_thread(name, body).map_err(StartError::Thread)
}
