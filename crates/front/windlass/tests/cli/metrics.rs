//! Metrics: their values for real work, access to them, and the pages that describe them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::io::{Read, Write};
use std::net::TcpStream;

use crate::jobs::{apply, line, write};
use crate::node::{Home, Node};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/metrics.md");
const DASHBOARD: &str = include_str!("../../../../../contrib/grafana/windlass.json");
const RULES: &str = include_str!("../../../../../contrib/prometheus/alerts.yml");
/// Everything after this mark is generated.
const MARK: &str = "<!-- From here on this page is made from the code. -->\n";
/// Set to regenerate the page.
const WRITE: &str = "WINDLASS_TEST_WRITE";

/// The head and the body of a response.
fn get(node: &Node, path: &str, token: &str) -> (String, String) {
    let mut stream = TcpStream::connect(node.api()).unwrap();
    let api = node.api();
    let request = format!(
        "GET {path} HTTP/1.1\r\nhost: {api}\r\nauthorization: Bearer {token}\r\nconnection: close\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    let (head, body) = text.split_once("\r\n\r\n").unwrap();
    (head.to_owned(), body.to_owned())
}

fn metrics(node: &Node) -> String {
    let (head, body) = get(node, "/metrics", &node.token());
    assert!(head.starts_with("HTTP/1.1 200") && head.contains("application/openmetrics-text"));
    body
}

/// The value of a metric with its labels.
fn value(text: &str, metric: &str) -> f64 {
    let line =
        text.lines().find(|line| line.rsplit_once(' ').is_some_and(|(name, _)| name == metric));
    let line = line.unwrap_or_else(|| panic!("`{metric}` is missing in\n{text}"));
    line.rsplit_once(' ').unwrap().1.parse().unwrap()
}

/// The type and help of each family.
fn families(text: &str) -> BTreeMap<String, (String, String)> {
    let mut all = BTreeMap::<String, (String, String)>::new();
    for line in text.lines() {
        let mut words = line.splitn(4, ' ');
        match (words.next(), words.next(), words.next(), words.next()) {
            (Some("#"), Some("HELP"), Some(name), Some(help)) => {
                all.entry(name.to_owned()).or_default().1 = help.to_owned();
            }
            (Some("#"), Some("TYPE"), Some(name), Some(kind)) => {
                all.entry(name.to_owned()).or_default().0 = kind.to_owned();
            }
            _ => {}
        }
    }
    all
}

#[test]
fn work_is_counted() {
    let node = Home::new().up();
    assert!(node.windlass(&["run", "--", "echo", "hello"]).0.status.success());
    // More elements than are placed together with the submission.
    assert_eq!(node.windlass(&["run", "--array", "1-20", "--", "false"]).0.status.code(), Some(1));
    assert_eq!(node.windlass(&["run", "--", "/absent"]).0.status.code(), Some(127));
    let _ = get(&node, "/v1/runs", "wrong");
    let _ = get(&node, "/absent", &node.token());
    let text = metrics(&node);
    assert!(text.ends_with("# EOF\n"), "{text}");
    for (metric, wanted) in [
        ("windlass_runs_submitted_total", 3.0),
        ("windlass_runs_ended_total", 3.0),
        ("windlass_elements_placed_total", 22.0),
        ("windlass_attempts_ended_total", 22.0),
        ("windlass_elements_ended_total{state=\"succeeded\"}", 1.0),
        ("windlass_elements_ended_total{state=\"failed\"}", 20.0),
        ("windlass_output_bytes_total", 6.0),
        ("windlass_start_seconds_count", 21.0),
        ("windlass_starts_refused_total", 1.0),
        ("windlass_plan_elements_sum", 20.0),
        ("windlass_elements{state=\"queued\"}", 0.0),
        ("windlass_nodes{state=\"ready\"}", 1.0),
        ("windlass_sessions", 1.0),
        ("windlass_is_leader", 1.0),
        ("windlass_has_leader", 1.0),
        ("windlass_cpus", 4.0),
        ("windlass_requests_refused_total{reason=\"token\"}", 1.0),
        (
            "windlass_requests_total{route=\"/windlass.v1.Windlass/Run\",method=\"gRPC\",status=\"0\"}",
            3.0,
        ),
        ("windlass_requests_total{route=\"other\",method=\"GET\",status=\"404\"}", 1.0),
        ("windlass_requests_in_flight", 1.0),
        ("windlass_history_behind", 0.0),
        ("windlass_node_epoch", 1.0),
        ("windlass_picks_refused_total{reason=\"no_room\"}", 0.0),
        ("windlass_nodes_leased", 0.0),
        ("windlass_oldest_heartbeat_seconds", 0.0),
        ("windlass_nodes_lost_total", 0.0),
        ("windlass_heartbeats_acknowledged_total", 0.0),
        ("windlass_lease_confirmation_failures_total", 0.0),
    ] {
        assert_eq!(value(&text, metric), wanted, "{metric} in\n{text}");
    }
    for metric in [
        "windlass_commit_seconds_count",
        "windlass_batch_bytes_sum",
        "windlass_batch_commands_sum",
        "windlass_journal_sync_seconds_count",
        "windlass_journal_bytes",
        "windlass_resident_bytes",
        "windlass_supervisor_resident_bytes",
        "windlass_disk_free_bytes",
        "windlass_connections",
        "windlass_election_term",
        "windlass_certificate_expiry_timestamp_seconds{certificate=\"node\"}",
    ] {
        assert!(value(&text, metric) > 0.0, "{metric} in\n{text}");
    }
    let count = |name: &str| value(&text, &format!("windlass_{name}_count"));
    assert_eq!(count("batch_commands"), count("commit_seconds"), "counted once, with the commit");
    assert!(count("journal_sync_seconds") >= count("commit_seconds"));
    assert!((0.0..600.0).contains(&value(&text, "windlass_supervisor_silent_seconds")));

    // The labels of a family show only in its series.
    apply(&node, "name: nightly\ntasks: [{script: 'true'}]");
    line(&node, "run nightly");
    let text = metrics(&node);
    the_dashboard_asks_for_what_there_is(&text);
    the_alert_rules_ask_for_what_there_is(&text);
    the_page_lists_every_metric(&text);
}

#[test]
fn the_last_ends_of_a_registered_job_outlast_a_restart() {
    let node = Home::new().up();
    let of_job = |node: &Node, name: &str| {
        value(&metrics(node), &format!("windlass_job_{name}{{name=\"nightly\"}}"))
    };
    apply(&node, "name: nightly\ntasks: [{script: 'sleep 0.1; test ! -e broken'}]");
    assert!(!metrics(&node).contains("nightly"));

    let before_s = system::now_s() as f64;
    line(&node, "run nightly");
    let success_s = of_job(&node, "last_success_timestamp_seconds");
    assert!((before_s - 5.0..before_s + 600.0).contains(&success_s), "{success_s}");
    assert_eq!(of_job(&node, "last_end_timestamp_seconds"), success_s);
    write(&node, "broken", "");
    line(&node, "run nightly");

    let node = node.crash().up();
    assert_eq!(of_job(&node, "last_success_timestamp_seconds"), success_s);
    assert!(of_job(&node, "last_end_timestamp_seconds") > success_s);
    assert!((0.05..600.0).contains(&of_job(&node, "last_duration_seconds")));
    assert_eq!(of_job(&node, "consecutive_failures"), 1.0);
    let text = metrics(&node);
    assert_eq!(value(&text, "windlass_job_last_result{name=\"nightly\",state=\"failed\"}"), 1.0);
    assert_eq!(value(&text, "windlass_jobs_omitted{state=\"failing\"}"), 0.0);
}

#[test]
fn metrics_need_a_token_and_restart_at_zero() {
    let node = Home::new().up();
    assert!(get(&node, "/metrics", "wrong").0.starts_with("HTTP/1.1 401"));
    assert!(node.windlass(&["run", "--", "true"]).0.status.success());
    assert_eq!(value(&metrics(&node), "windlass_runs_submitted_total"), 1.0);
    let home = node.crash();
    let node = home.up();
    // Replaying the journal must not count the run again.
    assert_eq!(value(&metrics(&node), "windlass_runs_submitted_total"), 0.0);
    assert!(node.windlass(&["run", "--", "true"]).0.status.success());
    assert_eq!(value(&metrics(&node), "windlass_runs_submitted_total"), 1.0);
}

fn the_dashboard_asks_for_what_there_is(text: &str) {
    let names: BTreeSet<&str> = text
        .lines()
        .filter(|line| !line.starts_with('#'))
        .filter_map(|line| line.split(['{', ' ']).next())
        .collect();
    let dashboard: serde_json::Value = serde_json::from_str(DASHBOARD).unwrap();
    let panels = dashboard["panels"].as_array().unwrap();
    let queries = panels.iter().flat_map(|panel| panel["targets"].as_array().unwrap());
    let mut count = 0;
    let queries = queries.map(|target| target["expr"].as_str().unwrap());
    let lists = dashboard["templating"]["list"].as_array().unwrap();
    for query in queries.chain(lists.iter().filter_map(|list| list["query"].as_str())) {
        let words = query.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        for word in words.filter(|word| word.starts_with("windlass_")) {
            assert!(names.contains(word), "the dashboard uses the unknown metric `{word}`");
            count += 1;
        }
    }
    assert!(count > 30);
    let ids: BTreeSet<_> = panels.iter().map(|panel| panel["id"].as_u64()).collect();
    assert_eq!(ids.len(), panels.len(), "panel ids are unique");
}

fn the_alert_rules_ask_for_what_there_is(text: &str) {
    let families = families(text);
    let words = RULES.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    for word in words.filter(|word| word.starts_with("windlass_")) {
        assert!(families.contains_key(word), "an alert rule uses the unknown metric `{word}`");
    }
}

fn the_page_lists_every_metric(text: &str) {
    let mut table = String::from("\n| metric | type | labels | |\n| --- | --- | --- | --- |\n");
    for (name, (kind, help)) in families(text) {
        let suffix = match kind.as_str() {
            "counter" => "_total",
            "info" => "_info",
            _ => "",
        };
        let labels: BTreeSet<&str> = text
            .lines()
            .filter_map(|line| line.split_once('{'))
            .filter(|(metric, _)| {
                *metric == format!("{name}{suffix}") || *metric == format!("{name}_bucket")
            })
            .flat_map(|(_, rest)| rest.split('"').step_by(2))
            .filter_map(|part| part.trim_start_matches(',').strip_suffix('='))
            .filter(|label| *label != "le")
            .collect();
        let labels: Vec<_> = labels.iter().map(|label| format!("`{label}`")).collect();
        let _ = writeln!(table, "| `{name}{suffix}` | {kind} | {} | {help} |", labels.join(", "));
    }
    let page = std::fs::read_to_string(PAGE).unwrap();
    let (written, _) = page.split_once(MARK).expect("the page has the mark");
    let wanted = format!("{written}{MARK}{table}");
    if std::env::var_os(WRITE).is_some() {
        std::fs::write(PAGE, &wanted).unwrap();
    } else {
        assert!(
            page == wanted,
            "the page is old: `{WRITE}=1 cargo test -p windlass --test cli work_is_counted` writes it anew"
        );
    }
}
