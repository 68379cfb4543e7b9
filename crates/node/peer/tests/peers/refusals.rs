//! Peers that must be rejected. Both sides report the reason.

use std::io::{Read, Write};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use model::ClusterId;
use peer::{CallError, Credentials, Dialer, Roles};
use uuid::Uuid;

use crate::support::{Node, TIMEOUT, World, call, node, socket, until};

/// Makes a call that is rejected. Returns the reasons reported by the caller and by the server.
async fn refused(caller: &Dialer, server: &Node) -> (String, String) {
    caller.set_address(server.id(), &server.address);
    let error = call(caller, server.id()).await.unwrap_err();
    assert!(matches!(error, CallError::NotConnected { .. }), "{error}");
    assert_eq!(server.service.calls.load(Ordering::SeqCst), 0, "no request was served");
    (error.to_string(), server.refusal().await)
}

fn check_contains(text: &str, words: &str) {
    assert!(text.contains(words), "{text:?} says {words:?}");
}

#[tokio::test]
async fn node_of_another_authority_is_refused_by_both_sides() {
    let world = World::new();
    let mut other = World::new();
    let server = world.node(1, Roles::BOTH);
    // The certificate of this caller claims our cluster but is signed by another authority. The caller in
    // turn rejects the server's certificate.
    let stranger = Dialer::new(other.credentials(2, Roles::BOTH));
    let (caller, called) = refused(&stranger, &server).await;
    check_contains(&caller, "not issued by this cluster's authority");
    check_contains(&called, "does not belong to the other side's cluster");
    // A caller that trusts the server gets as far as presenting its own certificate.
    other.incarnation = world.incarnation;
    let own = other.own(&other.identity(2, Roles::BOTH), peer::ca::LIFE);
    let credentials = Credentials::new(world.trust(), &own, world.clock()).unwrap();
    let server = world.node(3, Roles::BOTH);
    let (caller, called) = refused(&Dialer::new(credentials), &server).await;
    check_contains(&caller, "does not belong to the other side's cluster");
    check_contains(&called, "not issued by this cluster's authority");
}

#[tokio::test]
async fn other_incarnation_is_refused() {
    let world = World::new();
    let server = world.node(1, Roles::BOTH);
    let mut identity = world.identity(2, Roles::BOTH);
    identity.incarnation -= 1;
    let old = world.own(&identity, peer::ca::LIFE);
    let credentials = Credentials::new(world.trust(), &old, world.clock()).unwrap();
    let (caller, called) = refused(&Dialer::new(credentials), &server).await;
    check_contains(&caller, "another cluster or incarnation");
    check_contains(&called, "incarnation 2 of the cluster, which is in incarnation 3");
}

#[tokio::test]
async fn other_cluster_with_the_same_authority_is_refused() {
    let world = World::new();
    let server = world.node(1, Roles::BOTH);
    let key = world.authority.key();
    let certificate = world.authority.certificate().clone();
    let cluster = ClusterId(Uuid::from_u128(9));
    let authority = peer::Authority::from_parts(cluster, certificate, &key).unwrap();
    let copied = World { authority: authority.into(), ..World::new() };
    let own = copied.own(&copied.identity(2, Roles::BOTH), peer::ca::LIFE);
    let credentials = Credentials::new(world.trust(), &own, world.clock()).unwrap();
    let (caller, called) = refused(&Dialer::new(credentials), &server).await;
    assert!(caller.contains("refuses this node's certificate"), "{caller}");
    // Depending on the check that fails first, as the name of the issuer differs too.
    assert!(called.contains("authority") || called.contains("belongs to cluster"), "{called}");
}

#[tokio::test]
async fn expired_certificate_is_refused() {
    let world = World::new();
    let own = world.own(&world.identity(2, Roles::BOTH), Duration::from_secs(60));
    let credentials = Credentials::new(world.trust(), &own, world.clock()).unwrap();
    world.now_s.fetch_add(61, Ordering::SeqCst);
    let server = world.node(1, Roles::BOTH);
    let (caller, called) = refused(&Dialer::new(credentials), &server).await;
    check_contains(&caller, "it has expired");
    check_contains(&called, "the certificate has expired");
    check_contains(&called, "hint: compare the clocks");
}

#[tokio::test]
async fn connection_outlasts_a_jump_of_the_callers_clock() {
    let world = World::new();
    let server = world.node(1, Roles::BOTH);
    let own = world.own(&world.identity(2, Roles::BOTH), peer::ca::LIFE);
    // Only its clock is used.
    let of_caller = World::new();
    let credentials = Credentials::new(world.trust(), &own, of_caller.clock()).unwrap();
    let caller = Dialer::new(credentials.clone());
    caller.set_address(server.id(), &server.address);
    call(&caller, server.id()).await.unwrap();

    for wrong_s in [0, 2 * world.now_s()] {
        of_caller.now_s.store(wrong_s, Ordering::SeqCst);
        // This makes open connections check their certificates at once.
        credentials.change_trust(|_| ());
        call(&caller, server.id()).await.unwrap();
    }
}

#[tokio::test]
async fn revocation_closes_connections_and_refuses_new_ones() {
    let world = World::new();
    let server = world.node(1, Roles::BOTH);
    let caller = Dialer::new(world.credentials(2, Roles::BOTH));
    caller.set_address(server.id(), &server.address);
    assert_eq!(call(&caller, server.id()).await.unwrap(), node(2).to_string());
    let waits = caller.forward(server.id(), 0, "wait".into(), TIMEOUT);
    let revoked = async {
        until("the call", async || {
            (server.service.calls.load(Ordering::SeqCst) == 2).then_some(())
        })
        .await;
        server.credentials.change_trust(|trust| {
            assert!(trust.revoke(node(2), None, u64::MAX, 0));
        });
    };
    let (broken, ()) = tokio::join!(waits, revoked);
    assert!(matches!(broken, Err(CallError::Unreachable { .. })), "{broken:?}");
    let error = until("the refusal", async || {
        let error = call(&caller, server.id()).await.unwrap_err().to_string();
        error.contains("it was revoked").then_some(error)
    })
    .await;
    check_contains(&error, "refuses this node's certificate");
    check_contains(&server.refusal().await, "was revoked");
    assert_eq!(server.service.calls.load(Ordering::SeqCst), 2);
}

#[tokio::test]
async fn raising_the_incarnation_closes_connections() {
    let world = World::new();
    let server = world.node(1, Roles::BOTH);
    let caller = Dialer::new(world.credentials(2, Roles::BOTH));
    caller.set_address(server.id(), &server.address);
    call(&caller, server.id()).await.unwrap();
    server.credentials.change_trust(|trust| trust.incarnation += 1);
    until("the refusal", async || call(&caller, server.id()).await.err()).await;
}

#[tokio::test]
async fn false_node_id_is_refused() {
    let world = World::new();
    let impostor = world.node(2, Roles::BOTH);
    let caller = Dialer::new(world.credentials(1, Roles::BOTH));
    // The address of node 3 leads to node 2.
    caller.set_address(node(3), &impostor.address);
    let error = call(&caller, node(3)).await.unwrap_err().to_string();
    check_contains(
        &error,
        &format!("the certificate belongs to node {}, but node {} was called", node(2), node(3)),
    );
    check_contains(&impostor.refusal().await, "not to the node that was called");
    assert_eq!(impostor.service.calls.load(Ordering::SeqCst), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plain_text_is_refused() {
    let world = World::new();
    let server = world.node(1, Roles::BOTH);
    for words in ["GET / HTTP/1.1\r\nhost: x\r\n\r\n", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"] {
        let start = Instant::now();
        let address = server.address.clone();
        let answering = tokio::task::spawn_blocking(move || {
            let mut stream = std::net::TcpStream::connect(address).unwrap();
            stream.set_read_timeout(Some(TIMEOUT)).unwrap();
            stream.write_all(words.as_bytes()).unwrap();
            let mut answer = Vec::new();
            // The server sends an alert or just closes the connection.
            let _ = stream.read_to_end(&mut answer);
            answer
        });
        let answer = answering.await.unwrap();
        assert!(answer.len() < 20, "{answer:?}");
        assert!(start.elapsed() < Duration::from_secs(4), "refused before the handshake times out");
        check_contains(&server.refusal().await, "does not use TLS");
    }
}

#[tokio::test]
async fn callers_without_a_certificate_can_only_join() {
    use proto::peer::peer_client::PeerClient;

    let world = World::new();
    let server = world.node(1, Roles::BOTH);
    let channel = crate::door::without_certificate(&server.address).await;
    let request = proto::peer::ForwardRequest { hops: 1, request: b"who am I".into() };
    let status = PeerClient::new(channel).forward(request).await.unwrap_err();
    assert_eq!(status.code(), tonic::Code::Unauthenticated);
    check_contains(status.message(), "only nodes of the cluster");
    assert_eq!(server.service.calls.load(Ordering::SeqCst), 0);
}

#[tokio::test]
async fn removal_notice_without_a_certificate_is_ignored() {
    let world = World::new();
    let mut server = world.node(1, Roles::BOTH);
    let credentials = world.credentials(2, Roles::BOTH);
    let dialer = Dialer::new(credentials.clone());
    dialer.set_address(server.id(), &server.address);
    server.shut().await;
    let socket = socket(&server.address);
    let stranger = std::thread::spawn(move || {
        let (mut stream, _) = socket.accept().unwrap();
        // A fatal alert before the handshake, which claims that the certificate was revoked.
        stream.write_all(&[0x15, 3, 3, 0, 2, 2, 0x2c]).unwrap();
        let _ = stream.read_to_end(&mut Vec::new());
    });
    let error = call(&dialer, server.id()).await.unwrap_err();
    assert!(error.to_string().contains("revoked"), "{error}");
    stranger.join().unwrap();
    let removed = credentials.removed();
    assert!(
        futures::FutureExt::now_or_never(removed).is_none(),
        "the node does not count itself as removed"
    );
}

#[tokio::test]
async fn only_a_control_node_is_believed_that_this_node_was_removed() {
    for roles in [Roles::WORKER, Roles::BOTH] {
        let world = World::new();
        let server = world.node(1, roles);
        let caller = world.node(2, Roles::BOTH);
        server
            .credentials
            .change_trust(|trust| assert!(trust.revoke(caller.id(), None, u64::MAX, 0)));
        caller.dialer.set_address(server.id(), &server.address);
        // The connection may be reset before the alert is read.
        crate::support::until("the alert arrives", async || {
            let error = call(&caller.dialer, server.id()).await.unwrap_err();
            error.to_string().contains("revoked").then_some(())
        })
        .await;
        let is_removed = futures::FutureExt::now_or_never(caller.credentials.removed()).is_some();
        assert_eq!(is_removed, roles.control);
    }
}
