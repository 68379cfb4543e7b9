//! Posts to servers on loopback that the tests start.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::thread::JoinHandle;

use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};

use super::*;

const BODY: &str = r#"{"end":true}"#;

/// Answers one request with this status line, and returns the request.
fn serve(status: &'static str, tls: Option<ServerConfig>) -> (u16, JoinHandle<String>) {
    fn answer(mut stream: impl Read + Write, status: &str) -> String {
        let (mut request, mut byte) = (Vec::new(), [0]);
        while !request.ends_with(BODY.as_bytes()) && stream.read_exact(&mut byte).is_ok() {
            request.push(byte[0]);
        }
        let _ = write!(stream, "HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n");
        String::from_utf8(request).unwrap()
    }
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let server = std::thread::spawn(move || match (listener.accept().unwrap().0, tls) {
        (stream, None) => answer(stream, status),
        (stream, Some(tls)) => {
            answer(StreamOwned::new(ServerConnection::new(tls.into()).unwrap(), stream), status)
        }
    });
    (port, server)
}

fn request(url: String) -> Request {
    let (id, body, secret) = ("a".to_owned(), BODY.to_owned(), Some("key".to_owned()));
    Request { url, id, timestamp_s: 1, body, secret, allow_loopback: true }
}

#[tokio::test]
async fn a_request_has_its_id_time_and_signature() {
    let (port, server) = serve("204 No Content", None);
    Client::default().post(request(format!("http://127.0.0.1:{port}?to=ops"))).await.unwrap();
    let received = server.join().unwrap();
    assert!(received.starts_with("POST /?to=ops HTTP/1.1\r\n"), "{received}");
    let signature = format!("webhook-signature: {}", signature::sign("key", "a", 1, BODY));
    for line in ["webhook-id: a", "webhook-timestamp: 1", &signature, BODY] {
        assert!(received.lines().any(|one| one == line), "{line} in {received}");
    }
}

#[tokio::test]
async fn only_success_counts_and_redirects_are_not_followed() {
    for (status, is_permanent) in
        [("500 Oh", false), ("307 There\r\nlocation: /", false), ("410 Gone", true)]
    {
        let (port, _) = serve(status, None);
        let error =
            Client::default().post(request(format!("http://127.0.0.1:{port}/"))).await.unwrap_err();
        assert!(error.to_string().contains(&status[..3]), "{error}");
        assert_eq!(matches!(error, Error::Permanent(_)), is_permanent);
    }
}

#[tokio::test]
async fn loopback_is_not_called_without_the_right() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let url = format!("http://localhost:{}/", listener.local_addr().unwrap().port());
    let refused = Client::default().post(Request { allow_loopback: false, ..request(url) }).await;
    assert!(matches!(refused, Err(Error::Permanent(_))) && listener.accept().is_err());
}

#[tokio::test]
async fn the_certificate_of_the_receiver_is_verified() {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    for is_trusted in [true, false] {
        let key = PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
        let server = ServerConfig::builder().with_no_client_auth();
        let (port, server) =
            serve("200 OK", server.with_single_cert(vec![made.cert.der().clone()], key).ok());
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(is_trusted.then(|| made.cert.der().clone()));
        let client = Client { tls: tls(roots).into() };
        let posted = client.post(request(format!("https://127.0.0.1:{port}/"))).await;
        assert_eq!(
            (posted.is_ok(), server.join().unwrap().ends_with(BODY)),
            (is_trusted, is_trusted)
        );
    }
}
