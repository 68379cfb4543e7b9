//! Backfill, fair share and preemption, with real tasks.

use super::*;
use crate::jobs::{read, refused, write};
use crate::node::Home;

#[test]
fn a_short_task_uses_the_cpu_that_is_kept_for_a_wider_one() {
    let node = Home::new().up();
    done(line(&node, "run -d --cpus 3 --timeout 10m -- sleep 600"));
    until_running(&node, "1", 1);
    done(line(&node, "run -d --cpus 4 -- true"));
    let next = reason(&node, "2", "next");
    assert!(
        next.starts_with("resources are reserved for it on node alpha; expected start: within "),
        "{next}"
    );
    let kept = until(|| line(&node, "node status alpha --json").json().get("reservation").cloned());
    assert_eq!((&kept["run"], &kept["is_certain"]), (&2.into(), &true.into()));
    assert!(
        done(line(&node, "node status alpha"))
            .contains("for 2/main, which is expected to start within")
    );

    done(line(&node, "run -d -- true"));
    assert_eq!(done(line(&node, "run --timeout 1m -- echo passed")), "passed\n");
    assert!(
        reason(&node, "3", "kept_free")
            .starts_with("resources on node alpha are reserved for run 2")
    );
    done(line(&node, "cancel 1"));
    done(line(&node, "wait 2 3"));
}

/// Each element notes its owner and its fence as it starts.
fn submit_notes(owner: &Owner<'_>, name: &str, flags: &[&str]) {
    let script = ["--", "sh", "-c", "echo $0 $WINDLASS_FENCE >> notes; sleep 0.05", name];
    done(owner.windlass(&[&["run", "-d"], flags, &script].concat()));
}

/// Lets two owners compete with large arrays, until the first has had this part of the time, within 5%.
fn compete_until_ann_has(node: &Node, expected: f64) {
    done(line(node, "run -d --cpus 4 -- sleep 600"));
    for name in ["ann", "bob"] {
        submit_notes(&Owner::new(node, name), name, &["--array", "1-100000"]);
    }
    done(line(node, "cancel 1"));

    // A stall of the machine counts for whoever is running, and it takes many elements to even that out.
    for count in (100..=6_000).step_by(100) {
        testkit::until("more have run", || read(node, "notes").lines().count() >= count);
        if count >= 600 && (part_of_ann(node) / expected - 1.0).abs() <= 0.05 {
            // The part also passes through that value if one owner has all turns, and then the other.
            let notes = read(node, "notes");
            let owners = Vec::from_iter(notes.lines().map(|note| note.starts_with("ann ")));
            let longest = owners.chunk_by(|one, next| one == next).map(<[bool]>::len).max();
            assert!(longest < Some(count / 3), "{longest:?} of {count} in a row");
            return;
        }
    }
    panic!("ann has had {} of the time", part_of_ann(node));
}

fn part_of_ann(node: &Node) -> f64 {
    let usage = line(node, "usage --json").json();
    let hours = |name: &str| {
        let row = usage["rows"].as_array().unwrap().iter().find(|row| row["name"] == name);
        row.unwrap()["cpu_hours_reserved"].as_f64().unwrap()
    };
    hours("ann") / (hours("ann") + hours("bob"))
}

#[test]
fn two_owners_get_equal_parts_and_a_third_does_not_wait_for_them() {
    let node = Home::new().up();
    compete_until_ann_has(&node, 0.5);
    submit_notes(&Owner::new(&node, "cy"), "cy", &[]);
    let before = read(&node, "notes").lines().count();
    let last = until(|| read(&node, "notes").lines().position(|note| note.starts_with("cy ")));

    // An element with a higher fence was placed later, and has only been quicker to write its note.
    let fence = |note: &str| note.split_once(' ').unwrap().1.parse::<u64>().unwrap();
    let fences = Vec::from_iter(read(&node, "notes").lines().take(last + 1).map(fence));
    let position = fences[..last].iter().filter(|other| **other <= fences[last]).count();
    // Only what the node already has, running or in advance, goes first.
    assert!(position <= before + 24, "after {position}, and {before} had started when it came");
    assert!(last <= before + 400, "it was placed in time, but started only after {last}");
}

#[test]
fn a_weight_of_two_gets_two_thirds() {
    let node = Home::new().up();
    done(line(&node, "share set ann 2"));
    compete_until_ann_has(&node, 2.0 / 3.0);
}

#[test]
fn why_explains_turns_with_figures_and_only_operators_change_them() {
    let node = Home::new().up();
    let [ann, bob] = ["ann", "bob"].map(|name| Owner::new(&node, name));
    done(ann.line("run -d --array 1-5 -- sleep 600"));
    until_running(&node, "1", 4);
    done(bob.line("run -d -- true"));
    let text = reason(&node, "1", "fair_share");
    assert!(
        text.contains("`ann` has 100% of the recent usage and a fair share of 50%; `bob` has 0%"),
        "{text}"
    );
    refused(ann.line("share set ann 9"), "the role operator is required");
    refused(line(&node, "share set --half-life 1ms"), "between one second and one year");
    done(line(&node, "share set --fair-share off --half-life 2h"));
    let node = node.crash().up();
    let shares = line(&node, "share ls --json").json();
    assert_eq!(
        (&shares["fair_share"], &shares["half_life_ms"]),
        (&false.into(), &7_200_000.into())
    );
    assert_eq!(shares["owners"][1]["owner"], "ann");
    assert!(done(line(&node, "audit")).contains("fair share off, half-life 2h"));
}

#[test]
fn a_preempted_task_gets_its_grace_and_runs_again_and_both_sides_see_why() {
    let node = Home::new().up();
    done(line(&node, "share set --min-run-time 1ms"));
    let script = "trap 'until test -e go; do sleep 0.05; done; echo saved; exit 1' TERM
        echo attempt $WINDLASS_ATTEMPT | tee ready; until test -e go; do sleep 0.05; done";
    let flags = ["run", "-d", "--cpus", "4", "--preemptible", "--grace", "5m", "--on-lost", "fail"];
    done(node.windlass(&[&flags[..], &["--", "sh", "-c", script]].concat()));
    until(|| !read(&node, "ready").is_empty());
    done(line(&node, "run -d --priority 80 -- sleep 600"));
    // Until the minimum run time has passed, it only says that it will.
    until(|| !reason(&node, "2", "preempts").starts_with("it will"));
    assert_eq!(
        reason(&node, "2", "preempts"),
        "it preempts 1 element of run 1, with a lower priority"
    );
    write(&node, "go", "");
    assert!(reason(&node, "1", "preempted").starts_with("attempt 1 was preempted by run 2"));
    done(line(&node, "cancel 2"));
    done(line(&node, "wait 1"));
    assert_eq!(
        status(&node, "1")["elements"][0]["attempts"][0]["outcome"]["stopped"],
        "preemption"
    );
    assert_eq!(done(line(&node, "logs --raw --attempt 1 1")), "attempt 1\nsaved\n");
    assert!(done(line(&node, "audit")).contains("preempt"));
}

#[test]
fn a_preempted_task_continues_from_its_checkpoint() {
    let node = Home::new().up();
    done(line(&node, "share set --min-run-time 1ms"));
    let script = "cd $WINDLASS_CHECKPOINT; test -e state && exec cat state
        trap 'echo continued > state; exit 85' USR1; echo > $0; while :; do sleep 0.05; done";
    let ready = node.home().path().join("ready").display().to_string();
    let flags = ["run", "-d", "--cpus", "4", "--preemptible", "--checkpoint", "USR1"];
    done(node.windlass(&[&flags[..], &["--", "sh", "-c", script, &ready]].concat()));
    until(|| !read(&node, "ready").is_empty());
    done(line(&node, "run -d --priority 80 -- sleep 600"));
    until_running(&node, "2", 1);
    assert!(reason(&node, "1", "preempted").contains("by run 2"));
    done(line(&node, "cancel 2"));
    done(line(&node, "wait 1"));
    assert_eq!(done(line(&node, "logs --raw 1")), "continued\n");
}
