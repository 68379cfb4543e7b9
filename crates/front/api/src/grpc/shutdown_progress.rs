//! Reports how many tasks are left while a node shuts down.

use std::time::Duration;

use proto::api::DownEvent;
use tonic::Status;

use crate::reply::streams::ResponseSender;

/// How often the tasks are counted.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Reports the number of tasks until `stopped` completes; `left` is the number at the start.
pub(crate) async fn shutdown_progress<T>(
    running: impl Fn() -> u64,
    stopped: impl Future<Output = T>,
    mut left: u64,
    responses: ResponseSender<DownEvent>,
) -> Result<(), Status> {
    responses.send(DownEvent { tasks_left: left }).await?;
    let mut interval = tokio::time::interval(POLL_INTERVAL);
    tokio::pin!(stopped);
    loop {
        tokio::select! {
            _ = interval.tick() => {
                let now = running();
                if now != std::mem::replace(&mut left, now) {
                    responses.send(DownEvent { tasks_left: left }).await?;
                }
            }
            _ = &mut stopped => return responses.send(DownEvent { tasks_left: 0 }).await,
        }
    }
}
