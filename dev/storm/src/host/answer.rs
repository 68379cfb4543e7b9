//! Answers the requests of clients. This replaces the public API and is as simple as possible.
//!
//! Everything goes through the handle of the node, which forwards requests to the leader.

use std::sync::Arc;

use model::{Actor, Refused};
use model::{Cause, JobSpec, TaskSpec};
use node::Handle;
use tokio::sync::watch;
use turmoil::net::TcpStream;

use super::network;
use crate::shared::Shared;
use crate::wire::{self, Reply, Request, Status};

/// Answers clients until the host crashes. Refuses all requests while there is no handle.
pub(super) async fn listen(shared: Arc<Shared>, handle: watch::Receiver<Option<Handle>>) -> String {
    network::accept(wire::PORT, |stream| {
        let (shared, handle) = (shared.clone(), handle.borrow().clone());
        // The client notices if the connection fails.
        tokio::spawn(async move { serve(&shared, handle, stream).await });
    })
    .await
}

async fn serve(
    shared: &Shared,
    handle: Option<Handle>,
    mut stream: TcpStream,
) -> std::io::Result<()> {
    let request = wire::receive(&mut stream).await?;
    let reply = match handle {
        Some(handle) => answer(&handle, request).await.unwrap_or_else(|refused| {
            let reply = refusal(&refused);
            if reply == Reply::Unfit {
                shared.record_violation(format!("{request:?} was refused: {refused}"));
            }
            reply
        }),
        None => Reply::NotDone,
    };
    wire::send(&mut stream, &reply).await
}

async fn answer(handle: &Handle, request: Request) -> Result<Reply, Refused> {
    Ok(match request {
        Request::Submit { name } => {
            let key = if Request::has_key(name) { job_name(name) } else { String::new() };
            let submitted = handle.submissions().submit(job(name), &key).await?;
            Reply::Submitted { run: submitted.run.0, repeated: submitted.already_existed }
        }
        Request::Cancel { run } => {
            let because = Cause::new(Actor::parse("user:ann"), "");
            match handle.run_control().cancel(&run.to_string(), because, false).await {
                Ok(canceled) if canceled.ended > 0 => Reply::Canceled,
                Ok(_) => Reply::HadEnded,
                Err(Refused::NotFound(..)) => Reply::NotThere,
                Err(refused) => return Err(refused),
            }
        }
        Request::Named { name } => look(handle, &job_name(name)).await?,
        Request::Status { run } => look(handle, &run.to_string()).await?,
    })
}

async fn look(handle: &Handle, id: &str) -> Result<Reply, Refused> {
    let detail = match handle.runs().get(id, &[], 0).await {
        Ok(detail) => detail,
        Err(Refused::NotFound(..)) => return Ok(Reply::NotThere),
        Err(refused) => return Err(refused),
    };
    let status = match detail.summary.exit_code {
        None => Status::GoesOn,
        Some(_) => Status::Ended,
    };
    Ok(Reply::Run { run: detail.summary.run, status })
}

fn refusal(refused: &Refused) -> Reply {
    match refused {
        Refused::OutcomeUnknown => Reply::Unknown,
        Refused::Unavailable(_) | Refused::Overloaded { .. } | Refused::NoSpace { .. } => {
            Reply::NotDone
        }
        _ => Reply::Unfit,
    }
}

fn job(name: u64) -> JobSpec {
    JobSpec {
        namespace: "default".to_owned(),
        owner: "ann".to_owned(),
        name: job_name(name),
        tasks: vec![TaskSpec::new(vec!["true".to_owned()])],
        ..JobSpec::default()
    }
}

/// The name of a job submitted by a client.
pub(crate) fn job_name(name: u64) -> String {
    format!("job-{name}")
}
