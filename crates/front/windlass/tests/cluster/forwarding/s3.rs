//! `s3://`, against MinIO, which checks the signatures.

use std::process::Command;

use super::*;

const KEYS: (&str, &str) = ("tester", "hidden/secret+key");

/// A server with the bucket `logs`.
fn minio() -> Server {
    let program = testkit::needs::fetched("minio/bin/minio");
    let server = Server::start(tempfile::tempdir().unwrap(), |address| {
        let mut command = Command::new(program);
        command.env_clear().env("PATH", "/usr/bin:/bin");
        command.args(["server", "data", "--quiet", "--address", &address.to_string()]);
        command.envs([("MINIO_ROOT_USER", KEYS.0), ("MINIO_ROOT_PASSWORD", KEYS.1)]);
        command.envs([("MINIO_BROWSER", "off"), ("MINIO_UPDATE", "off")]);
        command
    });
    until("the bucket is made", || curl(&server, &["-X", "PUT"], "logs"));
    server
}

/// A request by another client than Windlass.
fn curl(server: &Server, flags: &[&str], path: &str) -> Result<String, String> {
    let mut curl = testkit::needs::command("curl");
    curl.env_clear().args(["--silent", "--fail-with-body", "--aws-sigv4", "aws:amz:us-east-1:s3"]);
    curl.args(["--user", &format!("{}:{}", KEYS.0, KEYS.1)]);
    curl.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]).args(flags);
    let done = curl.arg(format!("http://{}/{path}", server.address)).output().unwrap();
    if done.status.success() { Ok(text(&done.stdout)) } else { Err(text(&done.stdout)) }
}

fn url(harness: &Harness, server: &Server, secret: &str) -> String {
    let keys = harness.path("keys");
    fs::write(&keys, format!("{}:{secret}\n", KEYS.0)).unwrap();
    let (address, keys) = (server.address, keys.display());
    format!("s3://logs/team=a/tasks?endpoint=http://{address}&keys={keys}&every=100ms")
}

#[test]
fn a_million_lines_arrive_while_minio_is_stopped_and_killed() {
    let mut server = minio();
    let harness = Harness::new();
    let url = url(&harness, &server, KEYS.1);
    let mut a = start(&harness, &url);
    let run = print_under_disruptions(&harness, (&mut a, &url), &mut server, 1_000_000);
    for segment in fs::read_dir(a.dir().join("output")).unwrap().map(|file| file.unwrap().path()) {
        if segment.extension().is_some_and(|extension| extension == "seg") {
            fs::remove_file(segment).unwrap();
        }
    }
    assert!(logs(&harness, &a, &[&run]) == (numbers(1_000_000), String::new()));
    server.end(Signal::KILL);
    let shown = harness.ask(&a, &["logs", &run]);
    let stderr = testkit::text(&shown.stderr);
    assert_eq!(shown.status.code(), Some(1), "{stderr}");
    assert!(shown.stdout.is_empty() && stderr.contains("cannot connect"), "{stderr}");
}

#[test]
fn a_wrong_key_loses_nothing_and_no_key_is_shown() {
    let server = minio();
    let harness = Harness::new();
    let mut a = start(&harness, &url(&harness, &server, "hidden-and-wrong"));
    let run = run(&harness, &a, &[], "echo kept");
    let failing = status(&harness, &a, "a", is_failing).to_string();
    assert!(failing.contains("s3:PutObject with SignatureDoesNotMatch"), "{failing}");
    a.stop();
    assert!(!(failing + &a.log()).contains("hidden"));

    a.replace_daemon(start(&harness, &url(&harness, &server, KEYS.1)));
    status(&harness, &a, "a", is_up_to_date);
    let listed = curl(&server, &[], "logs").unwrap();
    let key = listed.split_once("<Key>").unwrap().1.split_once('<').unwrap().0;
    assert!(key.starts_with("team=a/tasks/") && key.contains(&format!("/{run}/")), "{key}");
    let object = curl(&server, &[], &format!("logs/{}", key.replace('=', "%3D"))).unwrap();
    assert_eq!(serde_json::from_str::<Value>(&object).unwrap()["data"], "kept\n");

    // These fill the first page of a listing, so the object is on the second.
    let folder = key.rsplit_once('/').unwrap().0.replace('=', "%3D");
    curl(&server, &["-X", "PUT", "--parallel"], &format!("logs/{folder}/0-[1-1000]")).unwrap();
    fs::remove_file(a.dir().join("output/00000001.seg")).unwrap();
    assert_eq!(logs(&harness, &a, &[&run]), ("kept\n".to_owned(), String::new()));
}
