//! A test cluster: an authority, and nodes with listeners on loopback.

use std::net::TcpListener;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use http_body_util::BodyExt;
use journal::Consensus;
use journal::raft::Raft;
use model::{ClusterId, NodeId};
use peer::files::{IdentityFiles, OwnCertificate};
use peer::returning::ReturningNode;
use peer::service::{JoiningNode, Refused, ResponseFuture};
use peer::token::StoredToken;
use peer::{
    Authority, CertificateInfo, Clock, Credentials, Dialer, Identity, Listener, NodeKey, PublicKey,
    Roles, Service, Trust, ca, journal_number, seal,
};
use proto::peer::Joined;
use proto::session::{Output, OutputRequest, Tails, ToControl, ToWorker, Welcome, to_worker};
use rustls::pki_types::CertificateDer;
use tokio::sync::mpsc;
use tonic::body::Body;
use uuid::Uuid;

/// Long enough for a busy machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
pub(crate) const START_S: u64 = 4_000_000_000;

/// A cluster with a clock that the test controls.
pub(crate) struct World {
    pub(crate) authority: Arc<Authority>,
    pub(crate) now_s: Arc<AtomicU64>,
    pub(crate) incarnation: u16,
}

impl World {
    pub(crate) fn new() -> World {
        let cluster = ClusterId(Uuid::new_v4());
        let authority = Arc::new(Authority::create(cluster, START_S).unwrap());
        World { authority, now_s: Arc::new(AtomicU64::new(START_S)), incarnation: 3 }
    }

    pub(crate) fn clock(&self) -> Clock {
        let now_s = self.now_s.clone();
        Clock::from_fn(move || now_s.load(Ordering::SeqCst))
    }

    pub(crate) fn now_s(&self) -> u64 {
        self.now_s.load(Ordering::SeqCst)
    }

    pub(crate) fn trust(&self) -> Trust {
        let authority = self.authority.certificate().clone();
        Trust::new(self.authority.cluster(), self.incarnation, authority)
    }

    pub(crate) fn identity(&self, number: u128, roles: Roles) -> Identity {
        let cluster = self.authority.cluster();
        let node = node(number);
        Identity { cluster, incarnation: self.incarnation, node, roles }
    }

    pub(crate) fn own(&self, identity: &Identity, life: Duration) -> OwnCertificate {
        let key = NodeKey::generate().unwrap();
        let made = self.authority.certify(identity, &key.public(), life, self.now_s());
        OwnCertificate::new(made.unwrap(), key).unwrap()
    }

    pub(crate) fn credentials(&self, number: u128, roles: Roles) -> Arc<Credentials> {
        let own = self.own(&self.identity(number, roles), ca::LIFE);
        Credentials::new(self.trust(), &own, self.clock()).unwrap()
    }

    /// A dialer of node `number` that knows the address of `to`.
    pub(crate) fn dialer(&self, number: u128, roles: Roles, to: &Node) -> Arc<Dialer> {
        let dialer = Dialer::new(self.credentials(number, roles));
        dialer.set_address(to.id(), &to.address);
        dialer
    }

    pub(crate) fn node(&self, number: u128, roles: Roles) -> Node {
        let credentials = self.credentials(number, roles);
        let dialer = Dialer::new(credentials.clone());
        let service = Arc::new(TestService {
            authority: self.authority.clone(),
            credentials: credentials.clone(),
            journal: Mutex::default(),
            token: Mutex::default(),
            calls: AtomicU64::new(0),
            sessions: AtomicU64::new(0),
            readings: AtomicU64::new(0),
            outputs: AtomicU64::new(0),
            kept: Mutex::default(),
            lasting: Arc::default(),
            control_nodes: Mutex::default(),
        });
        let listener = Listener::open(socket("127.0.0.1:0"), credentials.clone(), service.clone());
        let listener = listener.unwrap();
        Node {
            address: listener.local_addr().to_string(),
            credentials,
            dialer,
            service,
            listener: Some(listener),
        }
    }
}

pub(crate) struct Node {
    pub(crate) address: String,
    pub(crate) credentials: Arc<Credentials>,
    pub(crate) dialer: Arc<Dialer>,
    pub(crate) service: Arc<TestService>,
    pub(crate) listener: Option<Listener>,
}

impl Node {
    pub(crate) fn id(&self) -> NodeId {
        self.credentials.node()
    }

    pub(crate) async fn shut(&mut self) {
        self.listener.take().unwrap().close().await;
    }

    pub(crate) fn reopen(&mut self) {
        let service = self.service.clone();
        let listener = Listener::open(socket(&self.address), self.credentials.clone(), service);
        self.listener = Some(listener.unwrap());
    }

    /// Waits for a rejected peer, and returns the reason.
    pub(crate) async fn refusal(&self) -> String {
        let mut refusals = self.listener.as_ref().unwrap().refusals();
        let refusal = refusals.wait_for(|refusal| refusal.is_some());
        let refusal = tokio::time::timeout(TIMEOUT, refusal).await.unwrap().unwrap();
        refusal.clone().unwrap().1
    }
}

pub(crate) fn node(number: u128) -> NodeId {
    // Journal numbers always have the lowest bit set.
    NodeId(Uuid::from_u128(number << 1 | 1))
}

pub(crate) fn socket(address: &str) -> TcpListener {
    // Retry, because an address that was just released may still be in use.
    let end = std::time::Instant::now() + TIMEOUT;
    loop {
        match TcpListener::bind(address) {
            Ok(socket) => return socket,
            Err(error) if std::time::Instant::now() > end => panic!("{address}: {error}"),
            Err(_) => std::thread::yield_now(),
        }
    }
}

/// Calls a node, which answers with the id of the caller.
pub(crate) async fn call(dialer: &Dialer, to: NodeId) -> Result<Bytes, peer::CallError> {
    let deadline = Duration::from_secs(20);
    dialer.forward(to, 0, Bytes::from_static(b"who am I"), deadline).await
}

/// The service of the test nodes.
pub(crate) struct TestService {
    authority: Arc<Authority>,
    credentials: Arc<Credentials>,
    pub(crate) journal: Mutex<Option<Arc<Raft>>>,
    pub(crate) token: Mutex<Option<StoredToken>>,
    pub(crate) calls: AtomicU64,
    pub(crate) sessions: AtomicU64,
    /// Output reads in progress, and the number of messages they have sent.
    pub(crate) readings: AtomicU64,
    pub(crate) outputs: AtomicU64,
    pub(crate) kept: Mutex<Vec<(NodeId, Tails)>>,
    /// Endless responses in progress.
    pub(crate) lasting: Arc<AtomicU64>,
    /// Where it refers those who want to join.
    pub(crate) control_nodes: Mutex<Vec<String>>,
}

impl TestService {
    fn journal(&self) -> Result<Arc<Raft>, Refused> {
        let journal = self.journal.lock().unwrap().clone();
        journal.ok_or_else(|| Refused::Unavailable("no journal".to_owned()))
    }

    fn certify(&self, identity: &Identity, key: &PublicKey) -> CertificateDer<'static> {
        let now_s = self.credentials.clock().now_s();
        self.authority.certify(identity, key, ca::LIFE, now_s).unwrap()
    }

    fn admit(&self, joining_node: &JoiningNode) -> Result<Joined, Refused> {
        let mut token = self.token.lock().unwrap();
        let forbidden = |why: String| Refused::Forbidden(why);
        let kept = token.as_mut().filter(|kept| kept.id == joining_node.token);
        let kept = kept.ok_or_else(|| forbidden(peer::token::Refused::Unknown.to_string()))?;
        let JoiningNode { secret, node, roles, key, .. } = joining_node;
        let request =
            peer::token::AdmissionRequest { secret, node: *node, roles: *roles, key: *key };
        let is_member = *node == self.credentials.node();
        let admission = kept.admit(&request, is_member, self.credentials.clock().now_s());
        let admission = admission.map_err(|refused| forbidden(refused.to_string()))?;
        if admission == peer::token::Admission::First {
            kept.add_use(*node, key);
        }
        let own = self.credentials.certified().identity;
        let certificate = self.certify(&Identity { node: *node, roles: *roles, ..own }, key);
        let sealed_key = if roles.control {
            seal::seal(&self.authority, secret, key).unwrap()
        } else {
            Vec::new()
        };
        let incarnation = u32::from(own.incarnation);
        let member = proto::peer::Member { node_id: own.node.to_bytes(), address: "a:1".into() };
        let certificate = certificate.to_vec();
        let members = vec![member];
        Ok(Joined { certificate, incarnation, sealed_key, members, ..Joined::default() })
    }
}

impl Service for TestService {
    fn raft(
        &self,
        from: CertificateInfo,
        message: Bytes,
    ) -> ResponseFuture<'_, Result<Bytes, Refused>> {
        Box::pin(async move {
            if let Some(ms) = message.strip_prefix(b"echo after ms ") {
                let ms = str::from_utf8(ms).unwrap().trim_end().parse().unwrap();
                tokio::time::sleep(Duration::from_millis(ms)).await;
                return Ok(message);
            }
            let number = journal_number(from.identity.node);
            Ok(self.journal()?.receive(number, message).await)
        })
    }

    fn readmit(
        &self,
        returning: ReturningNode,
    ) -> ResponseFuture<'_, Result<CertificateDer<'static>, Refused>> {
        Box::pin(async move {
            let certified = returning.certified(&self.credentials.trust());
            let certified = certified.map_err(|refusal| Refused::Forbidden(refusal.to_string()))?;
            Ok(self.certify(&certified.identity, &returning.key))
        })
    }

    fn raft_snapshot(
        &self,
        from: CertificateInfo,
        head: Bytes,
        chunks: mpsc::Receiver<Bytes>,
    ) -> ResponseFuture<'_, Result<Bytes, Refused>> {
        Box::pin(async move {
            let number = journal_number(from.identity.node);
            Ok(self.journal()?.receive_snapshot(number, head, chunks).await)
        })
    }

    fn session(
        &self,
        from: CertificateInfo,
        mut from_worker: mpsc::Receiver<ToControl>,
        to_worker: mpsc::Sender<ToWorker>,
    ) -> ResponseFuture<'_, Result<(), Refused>> {
        Box::pin(async move {
            self.sessions.fetch_add(1, Ordering::SeqCst);
            let _one = scope(|| {
                self.sessions.fetch_sub(1, Ordering::SeqCst);
            });
            while from_worker.recv().await.is_some() {
                let cluster_id = from.identity.node.to_bytes();
                let welcome = Welcome { cluster_id, ..Welcome::default() };
                let kind = Some(to_worker::Kind::Welcome(welcome));
                if to_worker.send(ToWorker { kind }).await.is_err() {
                    break;
                }
            }
            Ok(())
        })
    }

    fn forward(
        &self,
        from: CertificateInfo,
        request: Bytes,
    ) -> ResponseFuture<'_, Result<Bytes, Refused>> {
        self.calls.fetch_add(1, Ordering::SeqCst);
        Box::pin(async move {
            match &*request {
                b"who am I" => Ok(from.identity.node.to_string().into()),
                b"which thread" => Ok(format!("{:?}", std::thread::current().id()).into()),
                b"wait" => std::future::pending().await,
                _ => Err(Refused::Forbidden("what is that".to_owned())),
            }
        })
    }

    /// Sends `wanted.run` messages, whose size is given by the reader's position.
    fn read_output(
        &self,
        _: CertificateInfo,
        node: NodeId,
        wanted: OutputRequest,
        answers: mpsc::Sender<Output>,
    ) -> ResponseFuture<'_, Result<(), Refused>> {
        Box::pin(async move {
            self.readings.fetch_add(1, Ordering::SeqCst);
            let _one = scope(|| {
                self.readings.fetch_sub(1, Ordering::SeqCst);
            });
            if node == self.credentials.node() {
                return Err(Refused::Unavailable("there is nothing here".to_owned()));
            }
            let bytes = wanted.places.first().map_or(0, |place| place.bytes) as usize;
            for number in 1..=wanted.run {
                let chunk =
                    proto::session::OutputChunk { data: vec![7; bytes], ..Default::default() };
                let output = Output { number, chunks: vec![chunk], ..Output::default() };
                if answers.send(output).await.is_err() {
                    break;
                }
                self.outputs.fetch_add(1, Ordering::SeqCst);
            }
            Ok(())
        })
    }

    fn keep_tails(
        &self,
        _: CertificateInfo,
        node: NodeId,
        tails: Tails,
    ) -> ResponseFuture<'_, Result<(), Refused>> {
        self.kept.lock().unwrap().push((node, tails));
        Box::pin(std::future::ready(Ok(())))
    }

    /// Returns the forwarding node and the request, or an endless response.
    fn handle_api_request(
        &self,
        from: CertificateInfo,
        request: http::Request<Body>,
    ) -> ResponseFuture<'_, Result<http::Response<Body>, Refused>> {
        Box::pin(async move {
            let (head, body) = request.into_parts();
            if head.uri.path() == "/busy" {
                return Err(Refused::Unavailable("it is starting".to_owned()));
            }
            if head.uri.path() == "/endless" {
                let frame =
                    || Ok::<_, tonic::Status>(http_body::Frame::data(vec![7; 32 << 10].into()));
                let endless = futures::stream::repeat_with(frame);
                return Ok(http::Response::new(Body::new(http_body_util::StreamBody::new(
                    endless,
                ))));
            }
            if head.uri.path() == "/lasts" {
                let lasting = self.lasting.clone();
                lasting.fetch_add(1, Ordering::SeqCst);
                let guard = scope(move || {
                    lasting.fetch_sub(1, Ordering::SeqCst);
                });
                let endless = futures::stream::pending::<Result<_, tonic::Status>>();
                let endless = endless.inspect(move |_: &Result<http_body::Frame<Bytes>, _>| {
                    let _ = &guard;
                });
                return Ok(http::Response::new(Body::new(http_body_util::StreamBody::new(
                    endless,
                ))));
            }
            let body = body.collect().await.unwrap().to_bytes();
            let request = [
                from.identity.node.to_string(),
                head.method.to_string(),
                head.uri.path_and_query().unwrap().to_string(),
                head.headers["authorization"].to_str().unwrap().to_owned(),
                String::from_utf8(body.to_vec()).unwrap(),
            ];
            let request = Body::new(http_body_util::Full::from(request.join(" ")));
            let answer = http::Response::builder().status(418).header("content-type", "a/b");
            Ok(answer.body(request).unwrap())
        })
    }

    fn renew(
        &self,
        from: CertificateInfo,
        key: PublicKey,
    ) -> ResponseFuture<'_, Result<CertificateDer<'static>, Refused>> {
        Box::pin(std::future::ready(Ok(self.certify(&from.identity, &key))))
    }

    fn control_nodes(&self) -> Vec<String> {
        self.control_nodes.lock().unwrap().clone()
    }

    fn join(&self, joining_node: JoiningNode) -> ResponseFuture<'_, Result<Joined, Refused>> {
        Box::pin(std::future::ready(self.admit(&joining_node)))
    }
}

/// Calls `end` when the returned value is dropped.
pub(crate) fn scope(end: impl FnMut()) -> impl Drop {
    struct Scope<F: FnMut()>(F);
    impl<F: FnMut()> Drop for Scope<F> {
        fn drop(&mut self) {
            (self.0)();
        }
    }
    Scope(end)
}

/// Retries until the closure returns a value.
pub(crate) async fn until<T>(what: &str, mut poll: impl AsyncFnMut() -> Option<T>) -> T {
    let end = std::time::Instant::now() + TIMEOUT;
    loop {
        if let Some(value) = poll().await {
            return value;
        }
        assert!(std::time::Instant::now() < end, "timed out waiting for {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

pub(crate) fn files() -> (tempfile::TempDir, IdentityFiles) {
    let dir = tempfile::tempdir().unwrap();
    let files = IdentityFiles::open(dir.path()).unwrap();
    (dir, files)
}
