//! The call that is one connection to a port of a task.

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt};
use model::{Hinted, Purpose, Refused, Role};
use node_services::ExecStreams;
use proto::api::forward_response::Kind;
use proto::api::{ForwardOpened, ForwardRequest, ForwardResponse, ForwardStart, forward_request};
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
    pub(crate) async fn forward_port(
        &self,
        caller: &Caller,
        start: ForwardStart,
        requests: Streaming<ForwardRequest>,
    ) -> Result<Response<ResponseStream<ForwardResponse>>, Refused> {
        let sent = futures::stream::unfold(requests, |mut requests| async {
            match requests.message().await.ok()??.kind? {
                forward_request::Kind::Data(data) => Some((Bytes::from(data), requests)),
                forward_request::Kind::Start(_) => None,
            }
        });
        let (opened, received) = self.connect_to_port(caller, start, sent).await?;
        let data = received.map(|data| data.map(Kind::Data).map_err(Status::aborted));
        let all = futures::stream::iter([Ok(Kind::Opened(opened))]).chain(data);
        Ok(Response::new(Box::pin(all.map(|kind| Ok(ForwardResponse { kind: Some(kind?) })))))
    }

    /// Passes `sent` to the port, and returns what comes from it. An empty piece ends a direction.
    pub(crate) async fn connect_to_port<S: Stream<Item = Bytes> + Send + 'static>(
        &self,
        caller: &Caller,
        ForwardStart { id, port, is_probe, actor }: ForwardStart,
        sent: S,
    ) -> Result<(ForwardOpened, BoxStream<'static, Result<Vec<u8>, String>>), Refused> {
        caller.require_role(Role::Submitter, "forward a port")?;
        if port > u16::MAX.into() {
            return Err(invalid("port: must be at most 65535"));
        }

        let (_, id) = self.locate_for(caller, &id, Purpose::Control).await?;
        let spec = self.handle.runs().job_spec(&id).await?;
        caller.require_run_of(&spec, "forward a port of another user's task")?;
        // Whoever may submit any command as that owner and user could reach the port anyway.
        if !caller.allow_exec && spec.owner != caller.owner {
            return Err(Refused::Forbidden(Hinted::new(
                format!("{} may not forward a port of another user's task", caller.who()),
                "this requires `--allow-exec`",
            )));
        }
        if caller.token.is_some() {
            caller.require_run_as(&spec.run_as, &format!("run `{id}`"))?;
        }

        let wanted = OpenPort { number: port, is_probe };
        let cause = caller.cause(&actor, String::new())?;
        let (opened, ExecStreams { input, output }) =
            self.handle_for(caller).execs().forward(&id, wanted, cause).await?;

        background::Isolated.spawn("port input", async move {
            let pass = async {
                let mut sent = std::pin::pin!(sent);
                while let Some(data) = sent.next().await {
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

        let received = ReceiverStream::new(output).map(|message| match message.kind {
            Some(exec_output::Kind::Stdout(data)) => Ok(data),
            Some(exec_output::Kind::Error(why)) => Err(why),
            _ => Err("its node sent an unexpected message".to_owned()),
        });
        Ok((opened, received.boxed()))
    }
}
