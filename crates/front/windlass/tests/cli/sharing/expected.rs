//! What users are told about a task that waits, and guesses with real tasks.

use super::*;
use crate::jobs::write;
use crate::node::Home;

#[test]
fn a_task_without_a_timeout_passes_beside_a_service_unless_guesses_are_off() {
    let node = Home::new().up();
    done(line(&node, "run -d -- sleep 600"));
    until_running(&node, "1", 1);
    done(line(&node, "run -d --cpus 4 -- true"));
    reason(&node, "2", "next");
    assert_eq!(done(line(&node, "run -- echo passed")), "passed\n");

    let expected = &status(&node, "2")["expected"]["2/main"];
    assert_eq!((&expected["is_certain"], &expected["end_basis"]), (&false.into(), &"owner".into()));
    let shown = done(line(&node, "status 2"));
    assert!(shown.contains("\nstarts ") && shown.contains("the end of run 1, guessed"), "{shown}");
    assert!(done(line(&node, "why 1")).contains("  ends: in about "));

    done(line(&node, "timeout 48h 1"));
    assert!(done(line(&node, "why 1")).contains("  ends: within "));

    assert_eq!(line(&node, "share set --guesses off --json").json()["guesses"], false);
    done(line(&node, "run -d -- true"));
    assert!(reason(&node, "4", "kept_free").contains("are reserved for run 2"));
    assert_eq!(status(&node, "2")["expected"]["2/main"]["start_basis"], "timeout");
}

#[test]
fn why_offers_a_lower_priority_only_a_timeout_to_pass() {
    let node = Home::new().up();
    done(line(&node, "run -d --timeout 48h -- sleep 600"));
    until_running(&node, "1", 1);
    done(line(&node, "run -d --cpus 4 --priority 80 -- true"));
    done(line(&node, "run -d -- true"));
    assert!(reason(&node, "3", "kept_free").contains("are reserved for run 2"));

    let shown = done(line(&node, "why 3")).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(shown.contains("a task with a `--timeout` below"), "{shown}");
    assert!(!shown.contains("expected to take less"), "{shown}");
    assert_eq!(done(line(&node, "run --timeout 1h -- echo passed")), "passed\n");
}

#[test]
fn plan_and_why_name_the_quota() {
    let node = Home::new().up();
    let ann = Owner::new(&node, "ann");
    done(line(&node, "quota set ann --cpus 2"));
    let plan = |cpus: u32| {
        write(
            &node,
            "j.yaml",
            &format!("name: j\ntasks: [{{script: 'true', resources: {{cpus: {cpus}}}}}]\n"),
        );
        ann.line("plan j.yaml").stdout()
    };
    assert!(plan(3).contains("every run would be refused: the quota of `ann` allows 2 cpus"));
    assert_eq!(ann.line("plan j.yaml").to_string().matches("be refused").count(), 1);
    assert!(plan(2).contains("can run now on alpha"));
    done(ann.line("run -d --timeout 10m -- sleep 600"));
    until_running(&node, "1", 1);
    assert!(
        plan(2).contains("cannot run now: the quota of `ann` allows 2 cpus; its tasks use 1 cpu")
    );
    done(ann.line("run -d --cpus 2 -- true"));
    done(ann.line("run -d -- true"));
    assert!(reason(&node, "3", "quota").contains("is reserved for run 2"));
}

#[test]
fn why_says_that_a_child_waits_for_its_parent_and_why_nothing_is_preempted() {
    let node = Home::new().up();
    let child = format!("{} run --lock db -- true", env!("CARGO_BIN_EXE_windlass"));
    done(line(
        &node,
        &format!("run -d --children --preemptible --priority 10 --lock db -- {child}"),
    ));
    until(|| line(&node, "status 2").0.status.success());
    assert!(reason(&node, "2", "locked").contains("its ancestor, run 1, holds"));
    done(line(&node, "run -d --cpus 4 -- true"));
    assert!(reason(&node, "3", "no_preemption").ends_with("while it has children"));
}

#[test]
fn why_names_a_coming_preemption_and_who_holds_what_is_lacking() {
    let node = Home::new().up_as("alpha", "4", &["--resource", "license=2"]);
    done(line(&node, "run -d --cpus 2 -- sleep 600"));
    done(line(&node, "run -d --preemptible --priority 10 --reserve license=2 -- sleep 600"));
    until_running(&node, "2", 1);
    done(line(&node, "share set --min-run-time 1h"));
    done(line(&node, "run -d --reserve license=1 -- true"));
    assert!(reason(&node, "3", "preempts").starts_with("it will preempt run 2"));
    let why = done(line(&node, "why 3"));
    assert!(
        why.contains("held by run 2") && why.contains("license") && !why.contains("held by run 1"),
        "{why}"
    );
}

#[test]
fn why_takes_a_title_unless_a_job_has_that_name() {
    let node = Home::new().up();
    for flag in ["--name=both", "--title=both", "--title=one", "--title=one", "--title=two words"] {
        done(node.windlass(&["run", "-d", flag, "--", "true"]));
    }
    for (text, id) in [("both", "1/main"), ("one", "4/main"), ("two words", "5/main")] {
        assert_eq!(node.windlass(&["why", text, "--json"]).json()["groups"][0]["id"], id);
    }
    assert!(line(&node, "why none").to_string().contains("no run of a job named `none`"));
}
