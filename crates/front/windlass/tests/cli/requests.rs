//! Details of the API for programs: accepted input and response sizes.

use std::sync::atomic::{AtomicBool, Ordering};

use proto::api::windlass_client::WindlassClient;
use proto::api::{AuditRequest, ListRunsRequest, PurgeRequest};
use rcgen::{BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, KeyPair};
use serde_json::{Value, json};
use tonic::Code;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use crate::grpc::connected;
use crate::node::{Home, Node, join};
use crate::rest::client::{Answer, Call};

fn post(node: &Node, path: &str, body: &str) -> Answer {
    Call::new(node, "POST", path).header("content-type", "application/json").body(body).answer()
}

/// A no-op job with the maximum number of labels, 25 kB in total.
fn labeled() -> Value {
    let label = |at: usize| (format!("{at:0200}"), "x".repeat(200).into());
    let labels: serde_json::Map<String, Value> = (0..64).map(label).collect();
    json!({ "labels": labels, "tasks": [{ "command": ["true"], "runner": "noop" }] })
}

#[test]
fn a_name_that_an_object_has_twice_is_refused() {
    let node = Home::new().up();
    let twice = r#"{"name":"a","tasks":[{"command":["false"],"command":["true"]}],"name":"b"}"#;
    let problem = post(&node, "/v1/runs", twice).with(422).to_string();
    assert!(
        problem.contains("tasks[0].command") && problem.contains("is given twice"),
        "{problem}"
    );

    post(&node, "/v1/runs", r#"{"tasks":[{"command":["true"],"priority":50.0}]}"#).with(201);
    let twice = r#"{"reason":"a","reason":"b"}"#;
    let problem = post(&node, "/v1/runs/1/cancel", twice).with(422).to_string();
    assert!(problem.contains("is given twice"), "{problem}");
}

#[test]
fn events_are_delivered_under_load() {
    let node = Home::new().up();
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        // Some dozens of these jobs are enough to evict stored events.
        let submitters = [(); 4].map(|()| {
            scope.spawn(|| {
                let job = labeled();
                while !done.load(Ordering::Relaxed) {
                    Call::post(&node, "/v1/runs", &job).answer().with(201);
                }
            })
        });
        let results: Vec<_> = (0..30).map(|_| node.windlass(&["events", "--json"])).collect();
        done.store(true, Ordering::Relaxed);
        for one in submitters {
            one.join().unwrap();
        }
        let failed: Vec<_> = results.iter().filter(|shown| !shown.0.status.success()).collect();
        assert!(failed.is_empty(), "{} of 30 failed: {}", failed.len(), failed[0]);
    });
}

#[tokio::test]
async fn a_page_fits_the_default_message_limit() {
    let node = Home::new().up();
    let job = labeled();
    for _ in 0..200 {
        Call::post(&node, "/v1/runs", &job).answer().with(201);
    }
    // A client with the default message size limit.
    let mut client = WindlassClient::new(connected(node.api(), &node.token()).await);
    let (mut seen, mut before) = (0, 0);
    loop {
        let request = ListRunsRequest { all: true, limit: 10_000, before, ..Default::default() };
        let page = client.list_runs(request).await.unwrap().into_inner();
        seen += page.runs.len();
        before = page.next_before;
        if before == 0 {
            break;
        }
    }
    assert_eq!(seen, 200);
}

#[tokio::test]
async fn a_reason_has_the_same_limit_everywhere() {
    let node = Home::new().up();
    let mut client = WindlassClient::new(connected(node.api(), &node.token()).await);
    let purge = |bytes| PurgeRequest { reason: "x".repeat(bytes), ..Default::default() };
    let refused = client.purge(purge(3_000_000)).await.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument, "{refused}");
    client.purge(purge(1_000)).await.unwrap();
    let audit = client.audit(AuditRequest::default()).await.unwrap().into_inner();
    assert_eq!(audit.changes[0].reason.len(), 1_000);
    let down = json!({ "reason": "x".repeat(1_001) });
    Call::post(&node, "/v1/node/down", &down).answer().with(422);
}

#[tokio::test]
async fn health_is_the_same_by_grpc_and_rest() {
    let node = Home::new().up_with(&["--peer", "127.0.0.1:0"]);
    let beta = join(&node, ":", "control", &["--peer", "127.0.0.1:0"]);
    let api = beta.ready["api"].as_str().unwrap();
    let token = std::fs::read_to_string(node.home().path().join("beta/token")).unwrap();
    let ready = || {
        let bearer = format!("authorization: Bearer {}", token.trim());
        let mut curl = testkit::needs::command("curl");
        curl.args(["-s", "-o", "/dev/null", "-w", "%{http_code}", "-H", &bearer]);
        let shown = curl.arg(format!("http://{api}/readyz")).output().unwrap();
        String::from_utf8(shown.stdout).unwrap()
    };
    let mut health = HealthClient::new(connected(api, &token).await);
    let mut status = async |service: &str| {
        let request = HealthCheckRequest { service: service.to_owned() };
        health.check(request).await.map(|answer| answer.into_inner().status())
    };
    assert_eq!(status("").await.unwrap(), ServingStatus::Serving);
    assert_eq!(status("windlass.v1.Windlass").await.unwrap(), ServingStatus::Serving);
    assert_eq!(status("other.Service").await.unwrap_err().code(), Code::NotFound);

    assert_eq!(ready(), "200");

    // Without the only voter, acknowledged data cannot be confirmed.
    let _home = node.crash();
    assert_eq!(ready(), "503");
    assert_eq!(status("").await.unwrap(), ServingStatus::NotServing);
}

#[test]
fn the_format_of_metrics_is_negotiated() {
    let node = Home::new().up();
    let form = |accept: &str| {
        let answer = Call::get(&node, "/metrics").header("accept", accept).answer();
        let text = String::from_utf8(answer.body.clone()).unwrap();
        assert_eq!(
            text.ends_with("# EOF\n"),
            answer.header("content-type").contains("openmetrics")
        );
        let counter = text.contains("# TYPE windlass_runs_submitted_total counter\n");
        (answer.header("content-type").split(';').next().unwrap().to_owned(), counter)
    };
    assert_eq!(form("text/plain"), ("text/plain".to_owned(), true));
    assert_eq!(form("text/plain;version=0.0.4, */*;q=0.1"), ("text/plain".to_owned(), true));
    let prometheus = "application/openmetrics-text;version=1.0.0,text/plain;version=0.0.4;q=0.5";
    for accept in [prometheus, "*/*", "text/html"] {
        assert_eq!(form(accept), ("application/openmetrics-text".to_owned(), false), "{accept}");
    }
}

#[test]
fn a_certificate_that_clients_would_reject_causes_a_warning() {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new([]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    let home = Home::new();
    let write = |name: &str, text: String| {
        use std::os::unix::fs::OpenOptionsExt;
        let path = home.path().join(name);
        let mut file = std::fs::OpenOptions::new();
        let file = file.create(true).truncate(true).write(true).mode(0o600).open(path);
        std::io::Write::write_all(&mut file.unwrap(), text.as_bytes()).unwrap();
    };
    write("api.crt", pem("CERTIFICATE", params.self_signed(&key).unwrap().der()));
    write("api.key", pem("PRIVATE KEY", &key.serialize_der()));
    let mut node = home.up_with(&["--api-cert", "api.crt", "--api-key", "api.key"]);
    assert!(node.windlass(&["down"]).0.status.success());
    let (_, log) = node.ended();
    assert!(
        log.contains("only valid for client authentication")
            && log.contains("it has no `subjectAltName`"),
        "{log}"
    );
}

pub(crate) fn pem(label: &str, der: &[u8]) -> String {
    use base64::Engine;
    let text = base64::engine::general_purpose::STANDARD.encode(der);
    format!("-----BEGIN {label}-----\n{text}\n-----END {label}-----\n")
}
