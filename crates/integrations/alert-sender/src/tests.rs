//! Posts to servers on loopback that the tests start.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::thread::JoinHandle;

use super::*;

const BODY: &str = r#"{"end":true}"#;

/// Answers one request with this status line, and returns the request.
fn serve(status: &'static str) -> (u16, JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let server = std::thread::spawn(move || {
        let (mut stream, mut request, mut byte) = (listener.accept().unwrap().0, Vec::new(), [0]);
        while !request.ends_with(BODY.as_bytes()) && stream.read_exact(&mut byte).is_ok() {
            request.push(byte[0]);
        }
        let _ = write!(stream, "HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n");
        String::from_utf8(request).unwrap()
    });
    (port, server)
}

fn request(url: String) -> Request {
    let (id, body, secret) =
        ("a".to_owned(), Body::json(&BODY.parse().unwrap()), Some("key".to_owned()));
    Request { url, id, timestamp_s: 1, body, headers: Vec::new(), secret, allow_loopback: true }
}

#[tokio::test]
async fn a_request_has_its_id_time_and_signature() {
    let (port, server) = serve("204 No Content");
    post(request(format!("http://127.0.0.1:{port}?to=ops"))).await.unwrap();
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
        let (port, _) = serve(status);
        let error = post(request(format!("http://127.0.0.1:{port}/"))).await.unwrap_err();
        assert!(error.to_string().contains(&status[..3]), "{error}");
        assert_eq!(matches!(error, Error::Permanent(_)), is_permanent);
    }
}

#[tokio::test]
async fn loopback_is_not_called_without_the_right() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let url = format!("http://localhost:{}/", listener.local_addr().unwrap().port());
    let refused = post(Request { allow_loopback: false, ..request(url) }).await;
    assert!(matches!(refused, Err(Error::Permanent(_))) && listener.accept().is_err());
}

#[tokio::test]
async fn a_receiver_gets_the_pause_that_it_asks_for_up_to_an_hour() {
    for (status, seconds) in
        [("429 No\r\nretry-after: 30", 30), ("503 No\r\nretry-after: 9999", 3600)]
    {
        let failed = post(request(format!("http://127.0.0.1:{}/", serve(status).0))).await;
        assert!(matches!(failed, Err(Error::Wait(_, pause)) if pause.as_secs() == seconds));
    }
}

#[tokio::test]
async fn a_mail_server_is_greeted_with_a_name() {
    use std::io::BufRead as _;
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let greeting = std::thread::spawn(move || {
        let mut stream = listener.accept().unwrap().0;
        stream.write_all(b"220 here\r\n").unwrap();
        std::io::BufReader::new(stream).lines().next().unwrap().unwrap()
    });
    let (host, from) = ("127.0.0.1".to_owned(), "jobs@example.org".to_owned());
    let server = mail::Server {
        host,
        port,
        security: mail::Security::None,
        ca: String::new(),
        user: String::new(),
        login: mail::Login::None,
        from,
    };
    let message = Message::new("title", &[], "", "");
    let tokens = oauth::Tokens::default();
    assert!(mail::send(&server, &tokens, "ops@example.org", "1", &message).await.is_err());
    let greeting = greeting.join().unwrap();
    assert!(
        greeting.starts_with("EHLO ")
            && greeting.contains('.')
            && !greeting.contains('[')
            && !greeting.contains("localhost"),
        "{greeting}"
    );
}
