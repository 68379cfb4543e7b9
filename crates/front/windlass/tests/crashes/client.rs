//! A client that retries while its node keeps being killed.

use std::future::Future;
use std::time::Duration;

use prost::Message;
use proto::api::windlass_client::WindlassClient;
use proto::api::*;
use proto::job::Job;
use testkit::find;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};

/// A running node answers such requests sooner; a node that hangs fails the test.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) type Rpc = WindlassClient<InterceptedService<Channel, Bearer>>;

/// Adds the token.
#[derive(Clone)]
pub(crate) struct Bearer(MetadataValue<Ascii>);

impl Interceptor for Bearer {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        request.metadata_mut().insert("authorization", self.0.clone());
        Ok(request)
    }
}

/// A client with its own runtime.
pub(crate) struct RetryingClient {
    runtime: tokio::runtime::Runtime,
    rpc: Rpc,
}

impl RetryingClient {
    pub(crate) fn new(api: &str, token: &str) -> RetryingClient {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let endpoint = Endpoint::from_shared(format!("http://{api}")).unwrap();
        let channel = {
            let _inside = runtime.enter();
            endpoint.tcp_nodelay(true).connect_timeout(ANSWER_TIMEOUT).connect_lazy()
        };
        let bearer = Bearer(MetadataValue::try_from(format!("Bearer {}", token.trim())).unwrap());
        let rpc =
            WindlassClient::with_interceptor(channel, bearer).max_decoding_message_size(64 << 20);
        RetryingClient { runtime, rpc }
    }

    /// Makes a single call.
    pub(crate) fn once<T, F>(&self, call: impl FnOnce(Rpc) -> F) -> Result<T, Status>
    where
        F: Future<Output = Result<T, Status>>,
    {
        let call = call(self.rpc.clone());
        self.runtime.block_on(async {
            match tokio::time::timeout(ANSWER_TIMEOUT, call).await {
                Ok(answer) => answer,
                Err(_) => panic!("no response within {ANSWER_TIMEOUT:?}"),
            }
        })
    }

    /// Retries until there is a response. An error that is not caused by a restart fails the test.
    pub(crate) fn ask<T, F>(&self, call: impl Fn(Rpc) -> F) -> T
    where
        F: Future<Output = Result<T, Status>>,
    {
        find(|| match self.once(&call) {
            Err(status) if !is_transient(&status) => panic!("rejected: {status:?}"),
            answer => answer.map_err(|status| format!("no answer: {status:?}")),
        })
    }

    /// Submits until the job is acknowledged.
    pub(crate) fn submit(&self, job: &Job, key: &str) -> u64 {
        let request = SubmitRequest {
            job: Some(job.encode_to_vec().into()),
            idempotency_key: key.to_owned(),
            ..SubmitRequest::default()
        };
        let submit = |mut rpc: Rpc| {
            let request = request.clone();
            async move { rpc.submit(request).await }
        };
        self.ask(submit).into_inner().run
    }

    pub(crate) fn cancel(&self, run: u64, reason: &str) {
        let request = CancelRequest {
            ids: vec![run.to_string()],
            reason: reason.to_owned(),
            actor: "user:ann".to_owned(),
            ..CancelRequest::default()
        };
        self.ask(|mut rpc: Rpc| {
            let request = request.clone();
            async move { rpc.cancel(request).await }
        });
    }

    /// Fetches a run with all elements.
    pub(crate) fn run(&self, run: u64) -> GetRunResponse {
        let request = GetRunRequest { id: run.to_string(), limit: 10_000, ..Default::default() };
        let get = |mut rpc: Rpc| {
            let request = request.clone();
            async move { rpc.get_run(request).await }
        };
        self.ask(get).into_inner()
    }

    /// Polls a run until it satisfies the condition; returns the last response.
    pub(crate) fn until(
        &self,
        run: u64,
        wanted: impl Fn(&GetRunResponse) -> bool,
    ) -> GetRunResponse {
        find(|| {
            let shown = self.run(run);
            if wanted(&shown) { Ok(shown) } else { Err(format!("{shown:#?}")) }
        })
    }

    /// Polls a run until it is in this state.
    pub(crate) fn until_state(&self, run: u64, state: &str) -> GetRunResponse {
        self.until(run, |shown| shown.run.as_ref().unwrap().state == state)
    }

    /// Runs that have not ended.
    pub(crate) fn live(&self) -> Vec<RunSummary> {
        let request = ListRunsRequest { limit: 1000, ..ListRunsRequest::default() };
        let ask = |mut rpc: Rpc| {
            let request = request.clone();
            async move { rpc.list_runs(request).await }
        };
        self.ask(ask).into_inner().runs
    }

    /// Waits until no run is queued or running.
    pub(crate) fn until_all_ended(&self) {
        find(|| match self.live() {
            none if none.is_empty() => Ok(()),
            some => Err(format!("not ended: {some:#?}")),
        });
    }

    /// Waits for the end of a run.
    pub(crate) fn end(&self, run: u64) -> RunEnd {
        self.ask(|mut rpc: Rpc| async move {
            let ids = vec![run.to_string()];
            let mut events = rpc.wait(WaitRequest { ids }).await?.into_inner();
            while let Some(event) = events.message().await? {
                if let Some(wait_event::Kind::Ended(end)) = event.kind {
                    return Ok(end);
                }
            }
            Err(Status::unavailable("the stream ended before the run"))
        })
    }

    /// The whole output of a run.
    pub(crate) fn output(&self, run: u64) -> Vec<OutputChunk> {
        self.ask(|mut rpc: Rpc| async move {
            let request = LogsRequest { id: run.to_string(), ..LogsRequest::default() };
            let mut chunks = rpc.logs(request).await?.into_inner();
            let mut all = Vec::new();
            while let Some(chunk) = chunks.message().await? {
                all.push(chunk);
            }
            Ok(all)
        })
    }
}

/// Whether the node was unreachable or shutting down.
fn is_transient(status: &Status) -> bool {
    let lost = std::error::Error::source(status).is_some();
    lost || matches!(status.code(), Code::Unavailable | Code::Unknown | Code::Cancelled)
}
