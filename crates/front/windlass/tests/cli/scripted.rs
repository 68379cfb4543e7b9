//! A fake node that answers `Run`, `Wait` and `Logs` with scripted events and then stays silent, until the test
//! disconnects it.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::pin::Pin;
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::extract::{Request as Call, State};
use prost::Message;
use proto::api::*;
use tokio::runtime::Runtime;
use tokio_stream::{Stream, StreamExt};
use tonic::server::Grpc;
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;

type Events<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;
type Answer = axum::response::Response<tonic::body::Body>;

/// The responses.
#[derive(Clone, Default)]
pub(crate) struct Script {
    pub(crate) run: Vec<RunEvent>,
    pub(crate) wait: Vec<WaitEvent>,
    pub(crate) logs: Vec<OutputChunk>,
    pub(crate) snapshot: Vec<SnapshotPiece>,
    /// How many calls of `Run` are first rejected as overloaded.
    pub(crate) refuse: usize,
    /// Close the stream after the last event instead of staying silent.
    pub(crate) close: bool,
}

/// All requests received, across restarts of the server.
#[derive(Default)]
pub(crate) struct RecordedCalls {
    pub(crate) runs: Vec<SubmitRequest>,
    pub(crate) cancels: Vec<CancelRequest>,
    pub(crate) waits: Vec<WaitRequest>,
    /// Notified of each request.
    pub(crate) notify: Option<Sender<()>>,
}

impl RecordedCalls {
    fn notify_test(&self) {
        // The receiver may already be dropped.
        let _ = self.notify.as_ref().map(|notify| notify.send(()));
    }
}

/// A running server. Dropping it breaks every connection.
pub(crate) struct ScriptedServer {
    runtime: Option<Runtime>,
    pub(crate) addr: SocketAddr,
}

impl ScriptedServer {
    /// Serves at `addr`; port 0 selects a free port.
    pub(crate) fn begin(
        addr: SocketAddr,
        script: Script,
        recorded: &Arc<Mutex<RecordedCalls>>,
    ) -> ScriptedServer {
        let listener = bind(addr);
        let addr = listener.local_addr().unwrap();
        listener.set_nonblocking(true).unwrap();
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let node = Arc::new(Scripted { script, recorded: Arc::clone(recorded) });
        let routes = axum::Router::new().fallback(answer).with_state(node);
        runtime.spawn(async move {
            let listener = tokio::net::TcpListener::from_std(listener).unwrap();
            let incoming = tokio_stream::wrappers::TcpListenerStream::new(listener);
            tonic::transport::Server::builder()
                .add_routes(routes.into())
                .serve_with_incoming(incoming)
                .await
                .unwrap();
        });
        ScriptedServer { runtime: Some(runtime), addr }
    }
}

/// The previous listener may still be open in a child process that another test is spawning, until that executes its
/// program.
fn bind(addr: SocketAddr) -> TcpListener {
    let deadline = Instant::now() + Duration::from_secs(10);
    loop {
        match TcpListener::bind(addr) {
            Err(error) if error.kind() == ErrorKind::AddrInUse && Instant::now() < deadline => {
                std::thread::yield_now();
            }
            bound => return bound.unwrap(),
        }
    }
}

impl Drop for ScriptedServer {
    fn drop(&mut self) {
        drop(self.runtime.take());
    }
}

struct Scripted {
    script: Script,
    recorded: Arc<Mutex<RecordedCalls>>,
}

impl Scripted {
    fn play<T: Send + 'static>(&self, events: Vec<T>) -> Result<Response<Events<T>>, Status> {
        let responses = tokio_stream::iter(events.into_iter().map(Ok));
        Ok(Response::new(if self.script.close {
            Box::pin(responses)
        } else {
            Box::pin(responses.chain(tokio_stream::pending()))
        }))
    }

    fn run(&self, request: SubmitRequest) -> Result<Response<Events<RunEvent>>, Status> {
        let mut recorded = self.recorded.lock().unwrap();
        recorded.runs.push(request);
        recorded.notify_test();
        if recorded.runs.len() <= self.script.refuse {
            let mut status = Status::resource_exhausted("too many jobs wait; try again in 1 s");
            status.metadata_mut().insert("retry-after", "0".parse().unwrap());
            return Err(status);
        }
        self.play(self.script.run.clone())
    }

    fn wait(&self, request: WaitRequest) -> Result<Response<Events<WaitEvent>>, Status> {
        let mut recorded = self.recorded.lock().unwrap();
        recorded.waits.push(request);
        recorded.notify_test();
        self.play(self.script.wait.clone())
    }

    fn cancel(&self, request: CancelRequest) -> Result<Response<Events<CancelResponse>>, Status> {
        self.recorded.lock().unwrap().cancels.push(request);
        only(CancelResponse::default())
    }
}

fn only<T: Send + 'static>(response: T) -> Result<Response<Events<T>>, Status> {
    Ok(Response::new(Box::pin(tokio_stream::once(Ok(response)))))
}

async fn answer(State(node): State<Arc<Scripted>>, call: Call) -> Answer {
    let Script { logs, snapshot, .. } = &node.script;
    match call.uri().path().trim_start_matches("/windlass.v1.Windlass/") {
        "Run" => serve(call, |request| node.run(request)).await,
        "Wait" => serve(call, |request| node.wait(request)).await,
        "Cancel" => serve(call, |request| node.cancel(request)).await,
        "Logs" => serve(call, |()| node.play(logs.clone())).await,
        "TakeSnapshot" => serve(call, |()| node.play(snapshot.clone())).await,
        "GetGraph" => serve(call, |()| only(GetGraphResponse::default())).await,
        "GetRun" => {
            let run = RunSummary { run: 7, ..Default::default() };
            let found = GetRunResponse { run: Some(run), ..Default::default() };
            serve(call, |()| only(found.clone())).await
        }
        _ => Status::unimplemented("the script has no such answer").into_http(),
    }
}

async fn serve<T, U>(
    call: Call,
    respond: impl Fn(T) -> Result<Response<Events<U>>, Status>,
) -> Answer
where
    T: Message + Default + 'static,
    U: Message + 'static,
{
    let service =
        tower::service_fn(|request: Request<T>| std::future::ready(respond(request.into_inner())));
    Grpc::new(ProstCodec::default()).server_streaming(service, call).await
}
