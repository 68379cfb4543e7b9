//! The call that is one connection to a port of a task.

use futures::StreamExt;
use model::{Refused, Role};
use node_services::ExecStreams;
use proto::api::forward_response::Kind;
use proto::api::{ForwardRequest, ForwardResponse, ForwardStart, forward_request};
use proto::job::{ExecInput, exec_input, exec_output};
use proto::session::OpenPort;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Response, Status, Streaming};

use crate::auth::caller::Caller;
use crate::calls::Service;
use crate::reply::refusal::invalid;
use crate::reply::streams::ResponseStream;

const DATA_BYTES_MAX: usize = 64 << 10;

impl Service {
    pub(super) async fn forward_port(
        &self,
        caller: &Caller,
        ForwardStart { id, port, is_probe, actor }: ForwardStart,
        mut requests: Streaming<ForwardRequest>,
    ) -> Result<Response<ResponseStream<ForwardResponse>>, Refused> {
        caller.require_role(Role::Submitter, "forward a port")?;
        if port > u16::MAX.into() {
            return Err(invalid("port: must be at most 65535"));
        }
        let (spec, id) = self.handle.runs().pinned(&self.locate(caller, &id).await?.1).await?;
        caller.require_run_of(&spec, "forward a port of another user's task")?;
        // Whoever may submit any command as that owner and user could reach the port anyway.
        if !caller.allow_exec && spec.owner != caller.owner {
            return Err(Refused::Forbidden(format!(
                "{} may not forward a port of another user's task\nhint: that takes `--allow-exec`",
                caller.who()
            )));
        }
        if caller.token.is_some() {
            caller.require_run_as(&spec.run_as, &format!("run `{id}`"))?;
        }
        let (wanted, cause) =
            (OpenPort { number: port, is_probe }, caller.cause(&actor, String::new())?);
        let (opened, ExecStreams { input, output }) =
            self.handle_for(caller).execs().forward(&id, wanted, cause).await?;
        tokio::spawn(async move {
            let pass = async {
                while let Ok(Some(ForwardRequest {
                    kind: Some(forward_request::Kind::Data(data)),
                })) = requests.message().await
                {
                    let pieces =
                        data.chunks(DATA_BYTES_MAX).chain(data.is_empty().then_some(&data[..]));
                    for piece in pieces {
                        let _ = input
                            .send(ExecInput { kind: Some(exec_input::Kind::Stdin(piece.to_vec())) })
                            .await;
                    }
                }
            };
            tokio::select! {
                () = pass => input.closed().await,
                () = input.closed() => {}
            }
        });
        let data = ReceiverStream::new(output).map(|message| match message.kind {
            Some(exec_output::Kind::Stdout(data)) => Ok(Kind::Data(data)),
            Some(exec_output::Kind::Error(why)) => Err(Status::aborted(why)),
            _ => Err(Status::aborted("its node has sent something else")),
        });
        let all = futures::stream::iter([Ok(Kind::Opened(opened))]).chain(data);
        Ok(Response::new(Box::pin(all.map(|kind| Ok(ForwardResponse { kind: Some(kind?) })))))
    }
}
