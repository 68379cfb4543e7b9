//! What is sent to a token endpoint, what its answers lead to, and how long a token is kept.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;

use serde_json::json;

use super::*;

fn client() -> Client {
    Client {
        token_url: String::new(),
        id: "app".to_owned(),
        secret: "a+b&c~".to_owned(),
        scope: String::new(),
        refresh_token: None,
    }
}

fn answered(client: &Client, status: u16, body: &Value) -> Result<Token, String> {
    let response = Response::builder().status(status).body(body.to_string().into_bytes());
    read(client, &response.unwrap(), Instant::now())
}

/// A client whose endpoint answers each request with this status line, and with the tokens `1`, `2` and so on.
fn with_endpoint(status: &'static str) -> Client {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let token_url = format!("http://{}/token", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for (stream, number) in listener.incoming().zip(1..) {
            let mut stream = BufReader::new(stream.unwrap());
            let lines = stream.by_ref().lines().map(Result::unwrap);
            let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
            let length = head.iter().find_map(|line| line.strip_prefix("content-length: "));
            stream.read_exact(&mut vec![0; length.unwrap().parse().unwrap()]).unwrap();

            let body = json!({ "access_token": number.to_string(), "expires_in": 3600 });
            let _ = write!(stream.get_mut(), "HTTP/1.1 {status}\r\n\r\n{body}");
        }
    });
    Client { token_url, ..client() }
}

#[test]
fn the_form_has_the_grant_and_encodes_its_values() {
    let scoped = Client { scope: "https://example.org/.default".to_owned(), ..client() };
    assert_eq!(
        form(&scoped),
        "grant_type=client_credentials&client_id=app&client_secret=a%2Bb%26c%7E&scope=https%3A%2F%2Fexample.org%2F.default"
    );
    assert_eq!(
        form(&Client { refresh_token: Some("1//x".to_owned()), ..client() }),
        "grant_type=refresh_token&refresh_token=1%2F%2Fx&client_id=app&client_secret=a%2Bb%26c%7E"
    );
}

#[test]
fn a_token_is_renewed_a_minute_before_it_expires() {
    for (expires_in, seconds) in [
        (json!(3599), 3539),
        (json!("3599"), 3539),
        (json!(5), 0),
        (Value::Null, 540),
        (json!(u64::MAX), 86_340),
    ] {
        let body = json!({ "access_token": "a", "expires_in": expires_in });
        let token = answered(&client(), 200, &body).unwrap();
        assert_eq!((token.renew_at - token.received).as_secs(), seconds, "{body}");
    }
}

#[test]
fn a_refusal_has_its_reason_without_secrets_and_without_what_changes() {
    let client = Client { refresh_token: Some("1//x".to_owned()), ..client() };
    let description = "AADSTS7000215: a+b&c~\nor 1%2F%2Fx is invalid.\r\nTrace ID: 7";
    let body = json!({ "error": "invalid_client", "error_description": description });
    assert_eq!(
        answered(&client, 401, &body).err().unwrap(),
        "the response was 401 Unauthorized: `invalid_client`, AADSTS7000215: *** or *** is invalid."
    );

    let other = answered(&client, 404, &json!("a private page")).err().unwrap();
    assert_eq!(other, "the response was 404 Not Found");
    for body in [json!({}), json!({ "access_token": "a\u{1}b" })] {
        assert!(answered(&client, 200, &body).err().unwrap().contains("no valid `access_token`"));
    }
}

#[test]
fn a_provider_that_replaces_the_refresh_token_is_refused() {
    let client = Client { refresh_token: Some("old".to_owned()), ..client() };
    let with = |new| answered(&client, 200, &json!({ "access_token": "a", "refresh_token": new }));
    assert!(with(None).is_ok() && with(Some("old")).is_ok());
    assert!(with(Some("new")).err().unwrap().contains("client credentials"));
}

#[tokio::test]
async fn a_token_is_kept_until_it_expires_or_is_refused_or_the_client_changes() {
    let client = with_endpoint("200 OK");
    let tokens = Tokens::default();
    let get = async |client| tokens.get(client).await.unwrap();

    let (first, shared) = tokio::join!(get(&client), get(&client));
    assert_eq!([&first.text, &shared.text, &get(&client).await.text], ["1"; 3]);

    tokens.forget(&first);
    let second = get(&client).await;
    tokens.forget(&first);
    assert_eq!([&second.text, &get(&client).await.text], ["2"; 2]);

    assert!(tokens.slot(&client, second.renew_at).token.get().is_none());
    assert_eq!(get(&client).await.text, "3");
    let changed = Client { secret: "new".to_owned(), ..client.clone() };
    assert_eq!(get(&changed).await.text, "4");
}

#[tokio::test]
async fn failures_are_retried_and_redirects_are_not_followed() {
    for status in ["401 No", "503 Away", "307 There\r\nlocation: /"] {
        let error = request(&with_endpoint(status)).await.err().unwrap();
        assert!(matches!(&error, Error::Retry(why) if why.contains(&status[..3])), "{error}");
    }
    let busy = request(&with_endpoint("429 Busy\r\nretry-after: 30")).await;
    assert!(matches!(busy, Err(Error::Wait(_, pause)) if pause.as_secs() == 30));
}

#[test]
fn the_endpoint_cannot_be_a_link_local_address() {
    let client = http_client();
    assert!(client.resolves_here && (client.forbids)("169.254.7.7".parse().unwrap()).is_some());
}
