//! Tests of output and tails between control nodes, over TLS sockets.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::sync::Mutex;

use ::peer::files::OwnCertificate;
use ::peer::service::{Refused, ResponseFuture};
use ::peer::{
    Authority, CertificateInfo, Clock, Credentials, Dialer, Identity, Listener, NodeKey, Roles,
    Service, Trust, ca,
};
use model::ClusterId;
use proto::peer::copy_request;
use proto::session::{Output as Message, OutputRequest};

use super::*;

/// A stand-in for the peer service of a node.
struct StubPeerService {
    sources: Arc<OutputSources>,
    replicator: Arc<TailReplicator>,
}

impl Service for StubPeerService {
    fn read_output(
        &self,
        _: CertificateInfo,
        node: NodeId,
        request: OutputRequest,
        answers: mpsc::Sender<Message>,
    ) -> ResponseFuture<'_, Result<(), Refused>> {
        Box::pin(async move {
            self.sources.answer(node, request, answers).await;
            Ok(())
        })
    }

    fn copy(
        &self,
        _: CertificateInfo,
        request: copy_request::Wanted,
        pieces: mpsc::Sender<proto::peer::Piece>,
    ) -> ResponseFuture<'_, Result<(), Refused>> {
        let copy_request::Wanted::Tails(request) = request else { panic!("{request:?}") };
        Box::pin(send_tails(self.sources.tails.clone(), request, pieces))
    }

    fn keep_tails(
        &self,
        _: CertificateInfo,
        node: NodeId,
        tails: proto::session::Tails,
    ) -> ResponseFuture<'_, Result<(), Refused>> {
        Box::pin(async move {
            self.replicator.keep_here(node, Arc::new(tails)).await;
            Ok(())
        })
    }
}

/// The leader and the other control nodes.
struct Known(Mutex<Option<NodeId>>, Vec<NodeId>);

impl Contacts for Known {
    fn leader(&self) -> Option<NodeId> {
        *self.0.lock().unwrap()
    }

    fn others(&self) -> Vec<NodeId> {
        self.1.clone()
    }
}

fn credentials(authority: &Authority, number: u8) -> Arc<Credentials> {
    let now_s = 4_000_000_000;
    let cluster = authority.cluster();
    let incarnation = 1;
    let identity = Identity { cluster, incarnation, node: node(number), roles: Roles::BOTH };
    let key = NodeKey::generate().unwrap();
    let made = authority.certify(&identity, &key.public(), ca::LIFE, now_s).unwrap();
    let trust = Trust::new(cluster, incarnation, authority.certificate().clone());
    let own = OwnCertificate::new(made, key).unwrap();
    Credentials::new(trust, &own, Clock::from_fn(move || now_s)).unwrap()
}

/// The leader, node 5, and another control node, node 6.
struct Pair {
    leader: Control,
    follower: Control,
    _listener: Listener,
    _silent: TcpListener,
}

impl Pair {
    async fn new() -> Pair {
        let authority = Authority::create(ClusterId(Uuid::from_u128(7)), 4_000_000_000).unwrap();
        let leader = Control::new(None);
        let desk = StubPeerService {
            sources: leader.sources.clone(),
            replicator: leader.replicator.clone(),
        };
        let socket = TcpListener::bind("127.0.0.1:0").unwrap();
        let listener = Listener::open(socket, credentials(&authority, 5), Arc::new(desk)).unwrap();
        let dialer = Dialer::new(credentials(&authority, 6));
        dialer.set_address(node(5), &listener.local_addr().to_string());
        // One of them accepts connections but never responds.
        let silent = TcpListener::bind("127.0.0.1:0").unwrap();
        dialer.set_address(node(4), &silent.local_addr().unwrap().to_string());
        let contacts = Arc::new(Known(Mutex::new(Some(node(5))), vec![node(4), node(5)]));
        let follower = Control::new(Some(Arc::new(PeerClient { dialer, contacts })));
        Pair { leader, follower, _listener: listener, _silent: silent }
    }
}

#[tokio::test]
async fn output_is_read_through_the_leader() {
    let pair = Pair::new().await;
    let mut worker = Worker::new();
    let words = numbered(0..50_000);
    worker.write(attempt(1), 10, &words);
    let outcome = worker.end(attempt(1));
    worker.local.live.forget(&[attempt(1)]);
    let session = Session::open(&worker, 2, &pair.leader);
    let request = ReadRequest { ended: vec![ended(attempt(1), &outcome)], ..live(true) };
    let mut reader = pair.follower.sources.read(node(2), &request).unwrap();
    let mut all = String::new();
    while all.len() < words.len() {
        all += &text(&some(&mut reader).await.unwrap().unwrap());
    }
    assert!(all.as_bytes() == words);
    worker.write(attempt(2), 20, b"live\n");
    assert_eq!(text(&some(&mut reader).await.unwrap().unwrap()), "live\n");
    session.disconnect().await;
    let error = some(&mut reader).await.unwrap().unwrap_err();
    assert!(error.retry && error.why.contains("was interrupted"), "{error:?}");
    let mut again = pair.follower.sources.read(node(2), &request).unwrap();
    let none = some(&mut again).await.unwrap().unwrap_err();
    assert!(none.retry && none.why.contains("no session"), "{none:?}");
}

#[tokio::test]
async fn tails_are_replicated_to_the_other_control_nodes() {
    let pair = Pair::new().await;
    let mut worker = Worker::new();
    worker.write(attempt(1), 10, b"kept twice\n");
    let outcome = worker.end(attempt(1));
    // The control node with the session replicates the tails.
    let mut session = Session::open(&worker, 2, &pair.follower);
    session.words.send(report(&[(attempt(1), &outcome)])).await.unwrap();
    session.hear().await;
    for control in [&pair.follower, &pair.leader] {
        let tails = &control.sources.tails;
        let end = Instant::now() + PATIENCE;
        let kept = loop {
            if let Some(kept) = tails.find(node(2), RUN, &[attempt(1)].into()).remove(&attempt(1)) {
                break kept;
            }
            assert!(Instant::now() < end, "it is not kept");
            tokio::task::yield_now().await;
        };
        assert_eq!(tails.load(kept).unwrap().chunks[0].data, b"kept twice\n");
    }
}

#[tokio::test]
async fn missing_tails_are_fetched_from_other_control_nodes() {
    let pair = Pair::new().await;
    let mut worker = Worker::new();
    worker.write(attempt(1), 10, b"its last words\n");
    worker.write(attempt(2), 20, b"nobody has these\n");
    let outcomes = [1, 2].map(|index| worker.end(attempt(index)));
    // The follower does not have this tail.
    let mut session = Session::open(&worker, 2, &pair.leader);
    session.words.send(report(&[(attempt(1), &outcomes[0])])).await.unwrap();
    session.hear().await;
    session.disconnect().await;
    let unreachable = UnreachableNode {
        is_followed: false,
        node: node(2),
        description: "node two".to_owned(),
        running: BTreeSet::new(),
    };
    let request = ReadRequest {
        run: RUN,
        ended: vec![ended(attempt(1), &outcomes[0]), ended(attempt(2), &outcomes[1])],
        ..ReadRequest::default()
    };
    let mut reader = pair.follower.sources.read_fallback(unreachable, None, request);
    let mut all = String::new();
    while let Some(piece) = some(&mut reader).await {
        all += &text(&piece.unwrap());
    }
    assert!(all.contains("its last words\n"), "{all}");
    assert!(all.contains("17 B of output missing here: it was stored on node two"), "{all}");
    let kept = pair.follower.sources.tails.find(node(2), RUN, &[attempt(1)].into());
    assert_eq!(kept.len(), 1, "it is kept here from now on");
}
