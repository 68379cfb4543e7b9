//! `windlass doctor` with a real node. No test expects an empty list, since this machine's disk may be low.

use serde_json::Value;

use crate::jobs::{apply, done, line, read, set_secret, write};
use crate::node::{Home, Node};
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
fn a_schedule_is_named_while_its_runs_cannot_start_or_keep_failing() {
    let node = Home::new().up();
    let failing = || finding(&line(&node, "doctor --json").json(), "schedule_failing").cloned();
    let tick_of = |task: &str| {
        apply(&node, &format!("name: report\nschedule: {{at: 2099-01-01 00:00}}\ntasks: [{task}]"));
        let run = done(line(&node, "schedule run report"));
        line(&node, &format!("wait {run}"));
    };

    tick_of("{command: [/MARKER]}");
    let found = failing().unwrap();
    assert_eq!(found["summary"], "schedule report could not start its latest run");
    assert_eq!(found["command"], "windlass why 1");
    assert!(line(&node, "doctor").stdout().contains(MARKER));
    let token = done(line(&node, "token create eve --role submitter --run-as nobody"));
    let mut of_eve = node.command(&["doctor"]);
    let shown = of_eve.env("WINDLASS_TOKEN", token.trim());
    let shown = String::from_utf8(shown.output().unwrap().stdout).unwrap();
    assert!(shown.contains("schedule report") && !shown.contains(MARKER), "{shown}");

    for script in ["true", "false"] {
        tick_of(&format!("{{script: '{script}'}}"));
        assert_eq!(failing(), None);
    }
    tick_of("{script: 'false'}");
    assert_eq!(failing().unwrap()["summary"], "schedule report has failed 2 times in a row");
    done(line(&node, "schedule pause report"));
    assert_eq!(failing(), None);
}

#[test]
fn a_schedule_is_named_if_no_node_suits_its_runs() {
    let node = Home::new().up_with(&["--label", "rack=7"]);
    for (name, more) in [("one", ""), ("each", ", each_node: true")] {
        let task = format!("{{script: 'true', nodes: {{constraints: [rack=7]}}{more}}}");
        apply(&node, &format!("name: {name}\nschedule: {{at: 2099-01-01 00:00}}\ntasks: [{task}]"));
    }

    let node = node.crash().up_with(&["--label", "rack=8"]);
    testkit::until("the node has its new label", || {
        line(&node, "node status alpha").stdout().contains("rack=8")
    });
    done(line(&node, "schedule run one"));
    line(&node, "schedule run each");
    let page = line(&node, "doctor").stdout();
    assert!(page.contains("schedule one cannot start run 1, which fits on no node"), "{page}");
    assert!(page.contains("schedule each cannot start its runs, because its tasks lack"), "{page}");
}

#[test]
fn jobs_that_are_pinned_to_a_removed_node_are_named() {
    // The simplest second node is a processor.
    let (node, other) = (Home::new().up(), Home::new().up_as("other", "2", &[]));
    let token = done(line(&other, "token create alpha --role submitter --run-as nobody"));
    set_secret(&node, "n1", &token);
    done(line(&node, &format!("node add http://{}/processor --name n1 --secret n1", other.api())));
    for (name, nodes) in [
        ("pinned", "--on n1"),
        ("either", "--on n1 --on alpha"),
        ("both", "--each-node --on n1 --on alpha"),
    ] {
        done(line(&node, &format!("run --every 24h --name {name} {nodes} -- true")));
    }
    let orphaned = || finding(&line(&node, "doctor --json").json(), "jobs_orphaned").cloned();
    assert_eq!(orphaned(), None);

    let removed = line(&node, "node rm n1 --force -y --json");
    assert_eq!(removed.json()["orphaned_jobs"], serde_json::json!(["both", "pinned"]));
    assert!(removed.to_string().contains("2 jobs are pinned to the removed node: both, pinned"));
    let summary = "jobs both, pinned are pinned to node n1, which is not in the cluster";
    assert_eq!(orphaned().unwrap()["summary"], summary);

    done(line(&node, "job rm both"));
    done(line(&node, "job rm pinned"));
    assert_eq!(orphaned(), None);
}

#[test]
fn secrets_without_their_key_are_named_until_that_is_back() {
    let node = Home::new().up();
    let unreadable =
        |node: &Node| finding(&line(node, "doctor --json").json(), "secrets_unreadable").cloned();
    set_secret(&node, "password", "MARKER-secret");
    done(line(&node, "run --every 24h --name own --secret-file KEY=secret -- true"));
    assert_eq!(unreadable(&node), None);

    let keys = read(&node, "data/secrets.key");
    let home = node.crash();
    std::fs::remove_file(home.path().join("data/secrets.key")).unwrap();
    let restored = home.up();
    let found = unreadable(&restored).unwrap();
    assert_eq!(found["summary"], "no key in `secrets.key` of node alpha opens 2 secrets");
    assert!(line(&restored, "doctor").stdout().contains("KEY of job own, password"));

    write(&restored, "data/secrets.key", &(read(&restored, "data/secrets.key") + &keys));
    assert_eq!(unreadable(&restored), None);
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
