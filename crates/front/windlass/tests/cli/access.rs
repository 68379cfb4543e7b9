//! Access control by token, Host and Origin, and support for generic gRPC tools: health checks and reflection.

use std::io::{Read, Write};
use std::net::TcpStream;

use tonic::Request;
use tonic::transport::{Channel, Endpoint};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;
use tonic_reflection::pb::v1::ServerReflectionRequest;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;

use crate::node::{Home, Node};

/// The status line of the response and its body.
fn get(node: &Node, headers: &str) -> (String, String) {
    let mut stream = TcpStream::connect(node.api()).unwrap();
    let token = node.token();
    let headers = headers.replace("API", node.api()).replace("TOKEN", token.trim());
    write!(stream, "GET / HTTP/1.1\r\n{headers}Connection: close\r\n\r\n").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    (head.lines().next().unwrap().to_owned(), body.to_owned())
}

#[test]
fn http_requests_have_the_same_access_control() {
    let node = Home::new().up();
    let bearer = "Authorization: Bearer TOKEN\r\n";
    let check = |headers: &str, status: &str, text: &str| {
        let (line, body) = get(&node, headers);
        assert!(line.contains(status) && body.contains(text), "{headers}: {line} {body}");
    };
    check(&format!("Host: API\r\n{bearer}"), "200", "Windlass");
    check("Host: API\r\n", "401", "send `authorization: Bearer TOKEN`");
    check("Host: API\r\nAuthorization: Bearer wrong\r\n", "401", "token");
    check(&format!("Host: evil.example\r\n{bearer}"), "403", "another host");
    check(&format!("Host: API\r\nOrigin: http://evil.example\r\n{bearer}"), "403", "origin");
    check(&format!("Host: API\r\nOrigin: http://API\r\n{bearer}"), "200", "Windlass");
}

#[test]
fn an_invalid_token_is_rejected_with_a_message() {
    let node = Home::new().up();
    std::fs::write(node.home().path().join("wrong"), "wrong").unwrap();
    check!(node, ["ps", "--token-file", "wrong"], @r"
    exit code: 1
    --- stderr ---
    error: cannot list runs: the node at [API] does not accept the token: it is unknown there, expired or revoked
    hint: ask an admin for a new one from `windlass token create`
    ");
    check!(node, ["run", "--token-file", "wrong", "--", "true"], @r"
    exit code: 125
    --- stderr ---
    error: cannot submit: the node at [API] does not accept the token: it is unknown there, expired or revoked
    hint: ask an admin for a new one from `windlass token create`
    ");
    check!(node, ["ps", "--token-file", "missing"], @r"
    exit code: 1
    --- stderr ---
    error: cannot read the token `missing`: No such file or directory (os error 2)
    hint: a node stores its own as `token` in its data directory
    ");
    check!(node, ["token", "revoke", "nobody"], @r"
    exit code: 1
    --- stderr ---
    error: cannot revoke `nobody`: there is no token `nobody`
    hint: `windlass token ls` lists all tokens
    ");
    check!(node, ["ps", "--token-file", "data/token"], @r"
    exit code: 0
    --- stdout ---
    RUN  NAME  STATE  DONE  AGE  TOOK  COMMAND
    --- stderr ---
    windlass: nothing is queued or running; `--all` shows ended runs
    ");
    // Removing the published token would not do, since the node writes it again.
    let without_token = node.command(&["ps"]).env("XDG_STATE_HOME", "/nowhere").output().unwrap();
    crate::jobs::refused(
        crate::node::CommandOutput(without_token),
        "is admitted by no rule\nhint: ask an admin for `windlass access allow user:",
    );
}

fn bearer<T>(node: &Node, message: T) -> Request<T> {
    let mut request = Request::new(message);
    let value = format!("Bearer {}", node.token().trim());
    request.metadata_mut().insert("authorization", value.parse().unwrap());
    request
}

async fn channel(node: &Node) -> Channel {
    Endpoint::from_shared(format!("http://{}", node.api())).unwrap().connect().await.unwrap()
}

#[tokio::test]
async fn health_checks_need_a_token() {
    let node = Home::new().up();
    let mut health = HealthClient::new(channel(&node).await);
    let ask = || HealthCheckRequest { service: "windlass.v1.Windlass".into() };
    let answer = health.check(bearer(&node, ask())).await.unwrap().into_inner();
    assert_eq!(answer.status().as_str_name(), "SERVING");
    let refused = health.check(Request::new(ask())).await.unwrap_err();
    assert_eq!(refused.code(), tonic::Code::Unauthenticated);
}

#[tokio::test]
async fn reflection_lists_the_services() {
    let node = Home::new().up();
    let mut reflection = ServerReflectionClient::new(channel(&node).await);
    let ask = ServerReflectionRequest {
        message_request: Some(MessageRequest::ListServices(String::new())),
        ..Default::default()
    };
    let asks = tokio_stream::iter([ask]);
    let answers = reflection.server_reflection_info(bearer(&node, asks)).await.unwrap();
    let answer = answers.into_inner().message().await.unwrap().unwrap();
    let Some(MessageResponse::ListServicesResponse(list)) = answer.message_response else {
        panic!("{answer:?}");
    };
    let names: Vec<_> = list.service.into_iter().map(|service| service.name).collect();
    for name in ["grpc.health.v1.Health", "windlass.v1.Windlass"] {
        assert!(names.iter().any(|known| known == name), "{names:?}");
    }
}

#[tokio::test]
async fn the_older_reflection_protocol_is_supported() {
    use tonic_reflection::pb::v1alpha::server_reflection_client::ServerReflectionClient;
    use tonic_reflection::pb::v1alpha::server_reflection_request::MessageRequest;
    use tonic_reflection::pb::v1alpha::server_reflection_response::MessageResponse;

    let node = Home::new().up();
    let mut reflection = ServerReflectionClient::new(channel(&node).await);
    let symbol = MessageRequest::FileContainingSymbol("windlass.v1.Windlass".into());
    let ask = tonic_reflection::pb::v1alpha::ServerReflectionRequest {
        message_request: Some(symbol),
        ..Default::default()
    };
    let asks = tokio_stream::iter([ask]);
    let answers = reflection.server_reflection_info(bearer(&node, asks)).await.unwrap();
    let answer = answers.into_inner().message().await.unwrap().unwrap();
    let found = answer.message_response;
    assert!(matches!(found, Some(MessageResponse::FileDescriptorResponse(_))), "{found:?}");
}

#[test]
fn the_program_is_loaded_at_a_random_address() {
    /// The type of a position-independent program in the header of ELF.
    const ET_DYN: u16 = 3;
    let elf = std::fs::read(env!("CARGO_BIN_EXE_windlass")).unwrap();
    assert_eq!(elf[16..18], ET_DYN.to_ne_bytes());
}
