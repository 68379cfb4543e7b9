//! Calls servers on loopback that the tests start, with dummy keys.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::thread::JoinHandle;

use reqsign_core::StaticEnv;
use serde_json::{Value, json};

use super::*;

/// Answers one request, and returns it.
fn serve(status: u16, body: &'static str) -> (String, JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let server = std::thread::spawn(move || {
        let mut stream = BufReader::new(listener.accept().unwrap().0);
        let mut request = String::new();
        while stream.read_line(&mut request).unwrap() > 2 {}
        let length = request.lines().find_map(|line| line.strip_prefix("content-length: "));
        let length = length.unwrap().parse().unwrap();
        stream.by_ref().take(length).read_to_string(&mut request).unwrap();
        let head = format!("HTTP/1.1 {status} -\r\ncontent-length: {}", body.len());
        write!(stream.get_mut(), "{head}\r\n\r\n{body}").unwrap();
        request
    });
    (url, server)
}

fn service(url: String, credentials: Credentials, variables: &[(&str, &str)]) -> Service {
    let access = Access { region: "eu-west-1".into(), endpoint: Some(url), credentials };
    let variables = variables.iter().chain(&[("AWS_EC2_METADATA_DISABLED", "true")]);
    let envs = variables.map(|(name, value)| (name.to_string(), value.to_string())).collect();
    Service::with_environment("ecs", &access, StaticEnv { home_dir: None, envs })
}

fn with_keys(url: String) -> Service {
    service(url, Credentials::Keys(Keys::parse("ID:SECRET:TOKEN\n").unwrap()), &[])
}

async fn call(service: Service) -> Result<Value, Error> {
    service.json("Service_1.RunTask", &json!({})).await
}

#[tokio::test]
async fn a_request_is_signed_with_its_body_and_never_shows_the_secret() {
    let (url, server) = serve(200, r#"{"a":1}"#);
    assert_eq!(call(with_keys(url)).await, Ok(json!({"a": 1})));
    let request = server.join().unwrap();
    let hash_of_body = "44136fa355b3678a1146ad16f7e8649e94fb4fc21fe77e8310c060f61caaff8a";
    for part in ["Credential=ID/", "/eu-west-1/ecs/aws4_request", "token: TOKEN", hash_of_body] {
        assert!(request.contains(part), "{part} in {request}");
    }
    assert!(
        !request.contains("SECRET") && !format!("{:?}", Keys::parse("A:SECRET")).contains("SECRET")
    );
}

#[tokio::test]
async fn the_values_of_a_query_stay_values() {
    #[derive(serde::Deserialize)]
    struct Answer {
        id: String,
    }
    let (url, server) = serve(200, "<Response xmlns=\"urn:a\"><id>a&amp;b</id></Response>");
    let answer: Answer = with_keys(url).query("Run", &[("Tag.1", "a b&Action=x")]).await.unwrap();
    assert_eq!(answer.id, "a&b");
    assert!(server.join().unwrap().ends_with("\r\n\r\nAction=Run&Tag.1=a%20b%26Action%3Dx"));
}

#[tokio::test]
async fn an_error_says_whether_the_request_may_have_had_its_effect() {
    let answered = async |status, body| call(with_keys(serve(status, body).0)).await.unwrap_err();
    let throttled = Error::Throttled { action: "ecs:RunTask".into() };
    assert_eq!(answered(400, r#"{"__type":"a.b#ThrottlingException"}"#).await, throttled);
    assert_eq!(answered(503, "<Error><Code>SlowDown</Code></Error>").await, throttled);
    let of_ec2 = "<Response><Errors><Error><Code>UnauthorizedOperation</Code>\
        <Message>not\nyou</Message></Error></Errors></Response>";
    let denied = answered(403, of_ec2).await.to_string();
    assert_eq!(denied, "the credentials lack a permission for ecs:RunTask: not you");
    let conflict = answered(400, r#"{"__type":"ConflictException","message":"m"}"#).await;
    assert_eq!(conflict.to_string(), "AWS refuses ecs:RunTask with ConflictException: m");
    assert_eq!(answered(404, "").await.code(), Some("404"));
    for (status, body) in [(500, r#"{"__type":"ServerException"}"#), (502, "<html>"), (200, "{")] {
        assert!(matches!(answered(status, body).await, Error::NoAnswer(_)), "{status}");
    }
}

#[tokio::test]
async fn the_chain_reads_the_environment_before_a_profile() {
    let profile = tempfile::NamedTempFile::new().unwrap();
    let text = "[default]\naws_access_key_id = PROFILE\naws_secret_access_key = S\n";
    std::fs::write(&profile, text).unwrap();
    let variables = [
        ("AWS_SHARED_CREDENTIALS_FILE", profile.path().to_str().unwrap()),
        ("AWS_ACCESS_KEY_ID", "VARIABLE"),
        ("AWS_SECRET_ACCESS_KEY", "S"),
    ];
    for (count, id) in [(1, "PROFILE"), (3, "VARIABLE")] {
        let (url, server) = serve(200, "{}");
        call(service(url, Credentials::Chain { role: false }, &variables[..count])).await.unwrap();
        assert!(server.join().unwrap().contains(&format!("Credential={id}/")));
    }
}

#[tokio::test]
async fn keys_are_kept_until_they_are_refused_and_then_read_again() {
    let profile = tempfile::NamedTempFile::new().unwrap();
    let variables = [("AWS_SHARED_CREDENTIALS_FILE", profile.path().to_str().unwrap())];
    let first = service(String::new(), Credentials::Chain { role: false }, &variables);
    let expired = r#"{"__type":"ExpiredTokenException"}"#;
    for (written, status, body, used) in
        [("A", 200, "{}", "A"), ("B", 400, expired, "A"), ("C", 200, "{}", "C")]
    {
        let keys = format!("[default]\naws_access_key_id = {written}\naws_secret_access_key = S\n");
        std::fs::write(&profile, keys).unwrap();
        let (mut service, (url, server)) = (first.clone(), serve(status, body));
        service.url = url;
        assert_eq!(call(service).await.is_ok(), status == 200);
        assert!(server.join().unwrap().contains(&format!("Credential={used}/")), "{written}");
    }
}

#[tokio::test]
async fn a_program_for_credentials_that_hangs_is_given_up() {
    let config = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&config, "[default]\ncredential_process = sleep 3600\n").unwrap();
    let variables = [("AWS_CONFIG_FILE", config.path().to_str().unwrap())];
    let failed = call(service(serve(200, "{}").0, Credentials::Chain { role: false }, &variables));
    assert!(matches!(failed.await, Err(Error::NotSent(_))));
}

#[tokio::test]
async fn without_credentials_nothing_is_sent_and_no_role_is_asked_for() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let variables = [("AWS_CONTAINER_CREDENTIALS_FULL_URI", url.as_str())];
    let failed = call(service(url.clone(), Credentials::Chain { role: false }, &variables)).await;
    assert!(matches!(&failed, Err(Error::NotSent(why)) if why.contains("AWS_ACCESS_KEY_ID")));
    assert!(listener.accept().is_err());
}

#[test]
fn keys_have_one_form() {
    for text in ["", "ID", "ID:", ":S", "ID:S:T:U", "ID:S T", "ID:S\nID:S"] {
        assert_eq!(Keys::parse(text), None, "{text:?}");
    }
}
