//! An in-process OpenTelemetry collector.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Condvar, Mutex};
use std::time::{Duration, Instant};

use otlp::any_value::Value;
use otlp::trace_service_server::{TraceService, TraceServiceServer};
use otlp::{ExportTraceServiceRequest, ExportTraceServiceResponse, KeyValue, Span};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::Server;
use tonic::{Code, Request, Response, Status};

/// How long to wait for spans.
const PATIENCE: Duration = Duration::from_secs(30);

/// A collector with its own address.
pub(crate) struct Collector {
    pub(crate) addr: SocketAddr,
    received: Arc<Received>,
    _runtime: Runtime,
}

#[derive(Default)]
struct Received {
    /// Rejects requests that contain spans of runs with this name.
    refuses: Option<(&'static str, Code)>,
    requests: Mutex<Vec<ExportTraceServiceRequest>>,
    arrived: Condvar,
}

/// A span with its most important attributes.
#[derive(Clone, Debug)]
pub(crate) struct SpanView {
    pub(crate) name: String,
    pub(crate) trace: String,
    pub(crate) id: String,
    pub(crate) parent: String,
    pub(crate) attributes: BTreeMap<String, String>,
    pub(crate) span: Span,
}

impl Collector {
    pub(crate) fn new() -> Collector {
        Collector::with(Received::default())
    }

    /// Rejects all requests with spans of runs with this name.
    pub(crate) fn refusing(name: &'static str, code: Code) -> Collector {
        Collector::with(Received { refuses: Some((name, code)), ..Received::default() })
    }

    fn with(received: Received) -> Collector {
        let runtime = Runtime::new().unwrap();
        let received = Arc::new(received);
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let addr = listener.local_addr().unwrap();
        let service = TraceServiceServer::from_arc(received.clone());
        let incoming = TcpListenerStream::new(listener);
        runtime.spawn(Server::builder().add_service(service).serve_with_incoming(incoming));
        Collector { addr, received, _runtime: runtime }
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.addr)
    }

    /// Waits until the received spans satisfy the condition, and returns them.
    pub(crate) fn until(&self, what: &str, wanted: impl Fn(&[SpanView]) -> bool) -> Vec<SpanView> {
        let deadline = Instant::now() + PATIENCE;
        let mut requests = self.received.requests.lock().unwrap();
        loop {
            let all = seen(&requests);
            if wanted(&all) {
                return all;
            }
            let left = deadline.saturating_duration_since(Instant::now());
            let names: Vec<_> = all.iter().map(|seen| &seen.name).collect();
            assert!(!left.is_zero(), "no {what} in {names:?}");
            requests = self.received.arrived.wait_timeout(requests, left).unwrap().0;
        }
    }

    /// All spans of a run, once its root span has arrived.
    pub(crate) fn run(&self, run: &str) -> Trace {
        let of = |seen: &SpanView| seen.attributes["windlass.run"] == run;
        let whole = |all: &[SpanView]| all.iter().any(|seen| of(seen) && seen.name == "run");
        let all = self.until(&format!("run {run}"), whole);
        Trace(all.into_iter().filter(of).collect())
    }

    /// The resource attributes of the first request.
    pub(crate) fn resource(&self) -> BTreeMap<String, String> {
        let requests = self.received.requests.lock().unwrap();
        let resource = requests[0].resource_spans[0].resource.as_ref().unwrap();
        texts(&resource.attributes)
    }
}

#[tonic::async_trait]
impl TraceService for Received {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        let request = request.into_inner();
        if let Some((name, code)) = self.refuses {
            let of_it = |seen: &SpanView| {
                seen.attributes.get("windlass.job.name") == Some(&name.to_owned())
            };
            if seen(std::slice::from_ref(&request)).iter().any(of_it) {
                return Err(Status::new(code, "too much"));
            }
        }
        self.requests.lock().unwrap().push(request);
        self.arrived.notify_all();
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

/// The spans of one run.
#[derive(Debug)]
pub(crate) struct Trace(pub(crate) Vec<SpanView>);

impl Trace {
    pub(crate) fn named(&self, name: &str) -> Vec<&SpanView> {
        self.0.iter().filter(|seen| seen.name == name).collect()
    }

    pub(crate) fn one(&self, name: &str) -> &SpanView {
        let [one] = self.named(name)[..] else { panic!("not one `{name}` in {self:#?}") };
        one
    }

    pub(crate) fn below(&self, name: &str, parent: &SpanView) -> &SpanView {
        let below = |seen: &&&SpanView| seen.parent == parent.id;
        let named = self.named(name);
        let [one] = named.iter().filter(below).collect::<Vec<_>>()[..] else {
            panic!("not one `{name}` below `{}` in {self:#?}", parent.name)
        };
        one
    }

    /// Checks that all spans belong to one trace, appear once, and lie within their parents.
    pub(crate) fn check(&self) {
        self.check_but(&[]);
    }

    /// Like [`Trace::check`], but spans with these names may start before their parents.
    pub(crate) fn check_but(&self, early: &[&str]) {
        let root = self.one("run");
        assert_eq!((root.parent.as_str(), root.trace.len()), ("", 32));
        let by_id: BTreeMap<_, _> = self.0.iter().map(|seen| (&seen.id, seen)).collect();
        assert_eq!(by_id.len(), self.0.len(), "{self:#?}");
        for seen in &self.0 {
            assert_eq!(seen.trace, root.trace);
            assert!(seen.span.start_time_unix_nano > 0);
            let Some(parent) = by_id.get(&seen.parent) else {
                assert_eq!(seen.id, root.id, "{seen:?} has no parent in {self:#?}");
                continue;
            };
            let (own, above) = (&seen.span, &parent.span);
            let begins_within = above.start_time_unix_nano <= own.start_time_unix_nano;
            let within = (begins_within || early.contains(&seen.name.as_str()))
                && own.start_time_unix_nano <= own.end_time_unix_nano
                && own.end_time_unix_nano <= above.end_time_unix_nano;
            assert!(within, "{seen:?} is not within {parent:?}");
        }
    }
}

fn seen(requests: &[ExportTraceServiceRequest]) -> Vec<SpanView> {
    let resources = requests.iter().flat_map(|request| &request.resource_spans);
    let spans = resources.flat_map(|one| &one.scope_spans).flat_map(|scope| &scope.spans);
    spans
        .map(|span| SpanView {
            name: span.name.clone(),
            trace: hex::encode(&span.trace_id),
            id: hex::encode(&span.span_id),
            parent: hex::encode(&span.parent_span_id),
            attributes: texts(&span.attributes),
            span: span.clone(),
        })
        .collect()
}

fn texts(attributes: &[KeyValue]) -> BTreeMap<String, String> {
    let text = |one: &KeyValue| match one.value.as_ref().and_then(|value| value.value.as_ref()) {
        Some(Value::StringValue(text)) => text.clone(),
        Some(Value::IntValue(number)) => number.to_string(),
        Some(Value::BoolValue(truth)) => truth.to_string(),
        other => panic!("{}: {other:?}", one.key),
    };
    attributes.iter().map(|one| (one.key.clone(), text(one))).collect()
}
