//! The calls for working by hand. They stream in both directions, and REST has only the one for ports.

mod port;
mod terminal;

use std::pin::Pin;
use std::time::Duration;

use futures::{Stream, StreamExt};
use model::{Hinted, Purpose, Role};
use node_services::{ExecStreams, Refused};
use proto::api::exec_request::Kind;
use proto::api::exec_server::Exec;
use proto::api::{
    ExecRequest, ExecStart, ForwardRequest, ForwardResponse, TerminalEvent, TerminalRequest,
    forward_request, terminal_request,
};
use proto::job::ExecOutput;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use crate::auth::caller::Caller;
use crate::calls::Service;
use crate::calls::unary::unpack;
use crate::reply::refusal;
use crate::reply::streams::ResponseStream;

/// How long a client may take to say what it wants.
const START_TIMEOUT: Duration = Duration::from_secs(30);

impl Service {
    async fn start_exec(
        &self,
        caller: &Caller,
        ExecStart { id, command, actor }: ExecStart,
    ) -> Result<ExecStreams, Refused> {
        let command = command.unwrap_or_default();
        if let Some(task) = caller.task
            && (caller.is_member || caller.is_slurm_job)
        {
            // A task learns nothing about other runs, not even whether they exist.
            if model::Selector::parse(&id)?.run != model::RunSelector::Id(task.attempt.element.run)
            {
                return Err(Refused::forbidden(format!("`{id}` is not a member of the same gang")));
            }
            let cause = caller.cause("", String::new())?;
            return self.handle_for(caller).execs().start(&id, command, Some(task), cause).await;
        }

        require_exec(caller)?;
        let (_, id) = self.locate_for(caller, &id, Purpose::Change).await?;
        let spec = self.handle.runs().job_spec(&id).await?;
        caller.require_run_of(&spec, "run a command inside of another user's task")?;
        if caller.token.is_some() {
            caller.require_run_as(&spec.run_as, &format!("run `{id}`"))?;
        }

        let cause = caller.cause(&actor, String::new())?;
        self.handle_for(caller).execs().start(&id, command, None, cause).await
    }
}

/// Denies callers who may not run commands inside of tasks.
fn require_exec(caller: &Caller) -> Result<(), Refused> {
    let what = "run a command inside of a task";
    caller.require_role(Role::Submitter, what)?;
    if caller.allow_exec {
        return Ok(());
    }

    if caller.person.is_some() {
        let hint = "ask an admin for a rule with `--allow-exec`";
        return Err(Refused::Forbidden(Hinted::new(
            format!("{} may not {what}", caller.who()),
            hint,
        )));
    }
    let hint =
        "an admin can create a token with this permission: `windlass token create --allow-exec`";
    Err(Refused::Forbidden(Hinted::new(format!("this token may not {what}"), hint)))
}

#[tonic::async_trait]
impl Exec for Service {
    type ExecStream = Pin<Box<dyn Stream<Item = Result<ExecOutput, Status>> + Send>>;

    async fn exec(
        &self,
        request: Request<Streaming<ExecRequest>>,
    ) -> Result<Response<Self::ExecStream>, Status> {
        let (caller, mut requests) = unpack(request)?;
        let Some(Kind::Start(start)) = first(&mut requests).await?.kind else {
            return Err(not_begun());
        };
        let ExecStreams { input, output } =
            self.start_exec(&caller, start).await.map_err(|refused| refusal::status(&refused))?;
        background::Isolated.spawn("exec input", async move {
            let pass = async {
                while let Some(Ok(ExecRequest { kind: Some(Kind::Input(message)) })) =
                    requests.next().await
                {
                    let _ = input.send(message).await;
                }
            };
            // A client that has sent everything still waits for the output.
            tokio::select! {
                () = pass => input.closed().await,
                () = input.closed() => {}
            }
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(output).map(Ok))))
    }

    type ForwardStream = ResponseStream<ForwardResponse>;

    async fn forward(
        &self,
        request: Request<Streaming<ForwardRequest>>,
    ) -> Result<Response<Self::ForwardStream>, Status> {
        let (caller, mut requests) = unpack(request)?;
        let Some(forward_request::Kind::Start(start)) = first(&mut requests).await?.kind else {
            return Err(not_begun());
        };
        self.forward_port(&caller, start, requests)
            .await
            .map_err(|refused| refusal::status(&refused))
    }

    type RunAtTerminalStream = ResponseStream<TerminalEvent>;

    async fn run_at_terminal(
        &self,
        request: Request<Streaming<TerminalRequest>>,
    ) -> Result<Response<Self::RunAtTerminalStream>, Status> {
        let (caller, mut requests) = unpack(request)?;
        let Some(terminal_request::Kind::Start(start)) = first(&mut requests).await?.kind else {
            return Err(not_begun());
        };
        self.at_terminal(&caller, start, requests)
            .await
            .map_err(|refused| refusal::status(&refused))
    }
}

async fn first<T>(requests: &mut Streaming<T>) -> Result<T, Status> {
    let first = tokio::time::timeout(START_TIMEOUT, requests.next()).await;
    first.ok().flatten().unwrap_or_else(|| Err(not_begun()))
}

fn not_begun() -> Status {
    Status::invalid_argument("the first message must be `start`")
}
