//! `windlass doctor` with a real node. No test expects an empty list, since this machine's disk may be low.

use serde_json::Value;

use crate::jobs::{done, line, read, write};
use crate::node::Home;
use crate::rest::client::Call;

const MARKER: &str = "MARKER";

/// Has a marker in its command, variable, secret and output, and pauses at its first failure.
const JOB: &str = "name: nightly
schedule: {at: 2099-01-01 00:00, pause_after_failures: 1}
tasks:
  - script: 'echo MARKER $PLAIN $SEALED; exit 1'
    env: {PLAIN: MARKER-variable}
    secrets: [SEALED=password]
";

fn finding<'a>(diagnosis: &'a Value, kind: &str) -> Option<&'a Value> {
    diagnosis["findings"].as_array().unwrap().iter().find(|finding| finding["kind"] == kind)
}

#[test]
fn problems_are_named_and_repaired_and_the_json_has_nothing_private() {
    let home = Home::new();
    let health = format!("echo {MARKER}; test ! -e {}", home.path().join("sick").display());
    let node = home.up_with(&["--health-command", &health, "--health-interval", "3s"]);
    write(&node, "password", "MARKER-secret");
    done(line(&node, "secret set password --file password"));
    write(&node, "job.yaml", JOB);
    done(line(&node, "apply job.yaml"));
    line(&node, "schedule run nightly");
    node.until(&["doctor", "--json"], |found| finding(found, "schedule_stopped").is_some());

    write(&node, "sick", "");
    testkit::until("people see the output", || line(&node, "doctor").stdout().contains(MARKER));
    let printed = line(&node, "doctor --json");
    assert_eq!(printed.0.status.code(), Some(1), "{printed}");
    let token = read(&node, "data/token");
    let of_rest = Call::get(&node, "/v1/cluster/diagnosis").answer().with(200);
    for found in [printed.json(), of_rest] {
        assert_eq!(finding(&found, "node_degraded").unwrap()["node"], "alpha");
        let text = found.to_string();
        assert!(!text.contains(MARKER) && !text.contains(token.trim()), "{text}");
    }

    let found = printed.json();
    let command = finding(&found, "schedule_stopped").unwrap()["command"].as_str().unwrap();
    done(line(&node, command.strip_prefix("windlass ").unwrap()));
    std::fs::remove_file(node.home().path().join("sick")).unwrap();
    let kinds = ["schedule_stopped", "node_degraded", "process_failed", "not_examined"];
    node.until(&["doctor", "--run", "--json"], |found| {
        kinds.iter().all(|kind| finding(found, kind).is_none())
            && line(&node, "logs windlass-doctor").stdout().contains("ok")
    });
}

#[test]
fn the_command_for_a_blocked_schedule_repairs_it() {
    let node = Home::new().up();
    for (name, more) in [("load", ""), ("report", ", wait_for: [load]")] {
        let schedule = format!("{{cron: '30 23 2-4 3 *', zone: UTC{more}}}");
        let job = format!("name: {name}\nschedule: {schedule}\ntasks: [{{script: 'true'}}]");
        write(&node, "job.yaml", &job);
        done(line(&node, "apply job.yaml"));
    }
    done(line(&node, "schedule backfill report --from 2026-03-02 --to 2026-03-04"));

    let command = testkit::until("the schedule is blocked", || {
        let found = line(&node, "doctor --json").json();
        finding(&found, "schedule_blocked")?["command"].as_str().map(str::to_owned)
    });
    done(line(&node, command.strip_prefix("windlass ").unwrap()));
    node.until(&["doctor", "--json"], |found| finding(found, "schedule_blocked").is_none());

    done(line(&node, "schedule backfill report --from 2025-03-02 --to 2025-03-02"));
    done(line(&node, "schedule backfill report --cancel"));
    node.until(&["doctor", "--json"], |found| finding(found, "ticks_missing").is_some());
}

#[test]
fn a_schedule_is_named_for_as_long_as_a_quota_refuses_its_runs() {
    let node = Home::new().up();
    done(line(&node, "run --every 1s --name often -- true"));
    done(line(&node, "quota set --default --runs 0"));
    node.until(&["doctor", "--json"], |found| finding(found, "schedule_stopped").is_some());
    assert!(line(&node, "doctor").stdout().contains("allows no runs"));

    done(line(&node, "quota set --default --runs 100"));
    assert!(finding(&line(&node, "doctor --json").json(), "schedule_stopped").is_none());
}

#[test]
fn a_full_quota_of_the_caller_is_not_blamed_on_the_node() {
    let node = Home::new().up();
    assert!(line(&node, "doctor --run").to_string().contains("has run on 1 of 1 nodes"));

    done(line(&node, "quota set --default --tasks 1"));
    done(line(&node, "run -d -- sleep 600"));
    node.until(&["status", "2", "--json"], |status| status["run"]["state"] == "running");
    let found = line(&node, "doctor --run --json").json();
    assert!(finding(&found, "process_failed").is_none(), "{found}");
    assert!(finding(&found, "not_examined").unwrap()["summary"].to_string().contains("quota"));
}

#[test]
fn a_machine_whose_node_cannot_start_is_examined() {
    let home = Home::new();
    let dir = home.path().join(MARKER);
    std::fs::create_dir(&dir).unwrap();
    std::fs::write(dir.join("node.json"), MARKER).unwrap();
    let closed = crate::node::unique_addr().to_string();

    let printed = home.windlass(&["doctor", "--json", "--node", &closed, "--data-dir", MARKER]);
    assert_eq!(printed.0.status.code(), Some(1), "{printed}");
    for kind in ["node_stopped", "certificate_invalid"] {
        assert!(finding(&printed.json(), kind).is_some(), "{printed}");
    }
    assert!(!printed.stdout().contains(MARKER), "{printed}");
    assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 1, "it has written something");

    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    for (api, cause) in [(address.as_str(), "address"), ("127.0.0.1:0", "identity")] {
        home.windlass(&["up", "--data-dir", MARKER, "--api", api]);
        let printed = home.windlass(&["doctor", "--json", "--node", &closed, "--data-dir", MARKER]);
        let summary = finding(&printed.json(), "start_failed").unwrap()["summary"].to_string();
        assert!(summary.contains(cause), "{printed}");
        assert!(!printed.stdout().contains(MARKER) && !printed.stdout().contains(api), "{printed}");
    }
}

#[test]
fn faulty_settings_are_a_finding() {
    let home = Home::new();
    std::fs::write(home.path().join("faulty.yaml"), format!("{MARKER}: 1")).unwrap();
    assert!(home.windlass(&["doctor", "--config", "faulty.yaml"]).stdout().contains(MARKER));

    let printed = home.windlass(&["doctor", "--json", "--config", "faulty.yaml"]);
    assert_eq!(printed.0.status.code(), Some(1), "{printed}");
    assert!(finding(&printed.json(), "config_invalid").is_some(), "{printed}");
    assert!(!printed.to_string().contains(MARKER), "{printed}");
}
