//! The streams that follow runs to their end.

use futures::StreamExt;
use futures::stream::FuturesOrdered;
use model::RunId;
use node_services::Handle;
use node_services::query::Progress;
use proto::api::{RunEvent, SubmitResponse, WaitEvent, WaitProgress, run_event, wait_event};
use tokio::sync::watch as watched;
use tonic::Status;

use crate::auth::caller::Caller;
use crate::calls::transfer::output;
use crate::calls::transfer::tail::Preceding;
use crate::reply::refusal::status;
use crate::reply::streams::ResponseSender;

/// Sends the run's number, all of its output, and its end.
pub(super) async fn run(
    handle: Handle,
    caller: Caller,
    submitted: SubmitResponse,
    responses: ResponseSender<RunEvent>,
) -> Result<(), Status> {
    use run_event::Kind;
    let event = |kind| RunEvent { kind: Some(kind) };
    let run = RunId(submitted.run);
    let id = run.to_string();
    responses.send(event(Kind::Submitted(submitted))).await?;
    let handle = handle.caught_up_to(run).await.map_err(|refused| status(&refused))?;
    let request = node_services::LogsRequest { follow: true, ..Default::default() };
    let logs = handle.runs().logs(&id, request).await.map_err(|refused| status(&refused))?;
    let wrap = move |chunk| event(Kind::Output(chunk));

    let following = async {
        output::forward(logs, 0, Preceding::default(), responses.clone(), wrap).await?;
        handle.runs().wait(&id, |_| ()).await.map_err(|refused| status(&refused))
    };
    let followed = handle.runs().unless_deadlocked(caller.parent(), &id, following).await;
    let end = followed.map_err(|refused| status(&refused))??;
    responses.send(event(Kind::Ended(caller.seen_end(end)))).await
}

/// Sends the end of each run in the order of the ids, and the total progress in between.
pub(super) async fn wait(
    handle: Handle,
    caller: Caller,
    ids: Vec<String>,
    responses: ResponseSender<WaitEvent>,
) -> Result<(), Status> {
    use wait_event::Kind;
    let event = |kind| WaitEvent { kind: Some(kind) };

    let nothing = Progress { ended: 0, total: 0, is_done: false };
    let (progress, mut seen) = watched::channel(vec![nothing; ids.len()]);
    let progress = &progress;
    let mut ends = FuturesOrdered::new();
    for (at, id) in ids.iter().enumerate() {
        let report = move |of_run| progress.send_modify(|all| all[at] = of_run);
        let waiting = handle.runs().wait(id, report);
        ends.push_back(handle.runs().unless_deadlocked(caller.parent(), id, waiting));
    }

    loop {
        tokio::select! {
            biased;
            end = ends.next() => match end {
                Some(end) => {
                    let end = end.flatten().map_err(|refused| status(&refused))?;
                    responses.send(event(Kind::Ended(caller.seen_end(end)))).await?;
                }
                None => return Ok(()),
            },
            Ok(()) = seen.changed() => {
                let (ended, total) = seen.borrow_and_update().iter().fold((0, 0), |sum, one| {
                    (sum.0 + one.ended, sum.1 + one.total)
                });
                responses.send(event(Kind::Progress(WaitProgress { ended, total }))).await?;
            }
        }
    }
}
