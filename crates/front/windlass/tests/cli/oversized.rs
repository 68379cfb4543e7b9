//! What a request that is refused for its size may cost a node.

use prost::Message;
use proto::api::jobs_client::JobsClient;
use proto::api::windlass_client::WindlassClient;
use proto::api::{ApplyJobsRequest, JobToRegister, SubmitRequest};
use proto::job;

use crate::grpc::connected;
use crate::jobs::{refused, write};
use crate::node::{Home, Node, peak_mib};
use crate::rest::client::{Answer, Call};

fn post(node: &Node, path: &str, kind: &str, body: &str) -> Answer {
    let call = Call::new(node, "POST", path).header("content-type", format!("application/{kind}"));
    call.body(body).answer()
}

#[track_caller]
fn check_peak(node: &Node) {
    let peak = peak_mib(node.pid());
    assert!(peak < 200, "the node has used {peak} MiB");
}

#[test]
fn rest_counts_before_it_builds() {
    let node = Home::new().up();
    let many = r#"{"a":0},"#.repeat(400_000);
    for list in ["tasks", "after"] {
        let body = format!(r#"{{"name":"j","{list}":[{many}{{}}]}}"#);
        for (path, kind) in [
            ("runs", "json"),
            ("runs", "yaml"),
            ("plan", "yaml"),
            ("jobs", "json"),
            ("runs/purge", "json"),
        ] {
            post(&node, &format!("/v1/{path}"), kind, &body).with(422);
        }
    }
    check_peak(&node);
}

#[tokio::test(flavor = "multi_thread")]
async fn grpc_counts_before_it_builds() {
    let node = Home::new().up();
    let channel = connected(node.api(), &node.token()).await;
    let one = job::Definition { schedules: vec![Default::default()], ..Default::default() };
    let definition = Some(one.encode_to_vec().repeat(2_000_000));
    let jobs = vec![JobToRegister { definition, if_version: None }];
    let apply = ApplyJobsRequest { jobs, ..Default::default() };
    let applied = JobsClient::new(channel.clone()).apply_jobs(apply).await;
    let one = job::Job { labels: vec![Default::default()], ..Default::default() };
    let job = Some(one.encode_to_vec().repeat(5_000_000).into());
    let submitted =
        WindlassClient::new(channel).submit(SubmitRequest { job, ..Default::default() }).await;
    for status in [applied.unwrap_err(), submitted.unwrap_err()] {
        assert!(status.message().contains("more than 250,000 values"), "{status}");
    }
    check_peak(&node);
}

#[test]
fn a_file_that_is_too_large_to_register_can_be_run() {
    let node = Home::new().up();
    let task =
        |at| format!("- {{name: t{at}, runner: noop, command: [{}]}}\n", "x".repeat(500_000));
    let text = format!("name: j\ntasks:\n{}", String::from_iter((0..9).map(task)));
    write(&node, "job.yaml", &text);
    refused(node.windlass(&["apply", "job.yaml"]), "a registered job has at most 4 MiB");
    post(&node, "/v1/plan", "yaml", &text).with(200);
    post(&node, "/v1/runs", "yaml", &text).with(201);
}
