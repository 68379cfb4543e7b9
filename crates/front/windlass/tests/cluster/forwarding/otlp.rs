//! `otlp+http://`, against a collector that decodes with OpenTelemetry's own messages.

use std::process::Command;

use serde_json::json;

use super::*;

#[test]
fn a_collector_gets_a_record_for_each_line_after_it_was_busy() {
    let python = testkit::needs::python("otlp");
    let server = Server::start(tempfile::tempdir().unwrap(), |address| {
        let mut command = Command::new(python);
        command.env_clear().args(["-c", include_str!("collector.py")]);
        command.args([address.ip().to_string(), address.port().to_string()]);
        command
    });
    let harness = Harness::new();
    let headers = harness.path("headers");
    fs::write(&headers, "Authorization: Bearer hidden\n").unwrap();
    let url = format!("otlp+http://{}?every=100ms&headers={}", server.address, headers.display());
    let a = start(&harness, &url);
    run(&harness, &a, &["--name", "nightly", "--array", "7"], "printf 'one\\n\\n\\377'");
    let shown = status(&harness, &a, "a", is_up_to_date).to_string();
    assert!(a.log().contains("503") && !(shown + &a.log()).contains("hidden"));

    let all = server.read("received");
    let all: Vec<Value> = all.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let lines = all.iter().map(|record| json!([record["windlass.position"], record["body"]]));
    assert_eq!(lines.collect::<Value>(), json!([[0, "one"], [4, ""], [5, [255]]]));
    let fields = ["run", "job.name", "task", "index", "attempt", "node.name"];
    let fields = fields.map(|field| all[0][format!("windlass.{field}")].to_string()).join(" ");
    assert_eq!(fields, r#"1 "nightly" "main" 7 1 "a""#);
    assert_eq!(all[0]["log.iostream"], "stdout");
    assert!((all[0]["time"].as_u64().unwrap() / 1_000_000_000).abs_diff(system::now_s()) < 600);
}
