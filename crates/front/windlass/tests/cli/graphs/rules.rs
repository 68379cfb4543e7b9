//! The situations in which rules, cleaning up and time limits commonly surprise people.

use super::{GATE, check, reach, run, states, submit};
use crate::jobs::{done, read, refused, write};
use crate::node::Home;

#[test]
fn a_rule_looks_at_direct_parents_alone() {
    let job = "tasks:
- {name: a, if: 1 == 2, script: exit 0}
- {name: b, needs: [a], rule: none_failed, script: exit 0}
- {name: c, needs: [b], script: exit 0}
- {name: d, needs: [a], rule: all_done, script: exit 0}
- {name: e, needs: [a], script: exit 0}";
    check(job, 0, "a=skipped b=succeeded c=succeeded d=succeeded e=skipped");
}

#[test]
fn cleaning_up_makes_a_result_worse_but_never_better() {
    let job = "tasks:
- {name: work, script: exit 3}
- {name: tidy, needs: [work], rule: always, script: exit 0}
finally: [{name: clean, script: exit 0}]";
    check(job, 3, "work=failed tidy=succeeded clean=succeeded");
    let job = "tasks: [{name: work, script: exit 0}]\nfinally: [{name: clean, script: exit 4}]";
    check(job, 4, "work=succeeded clean=failed");
}

#[test]
fn a_task_behind_a_failure_ends_at_once_names_it_and_is_no_success() {
    let node = Home::new().up();
    let job = format!(
        "tasks:
- {{name: slow, script: '{GATE}'}}
- {{name: build, script: exit 1}}
- {{name: test, needs: [slow, build], script: exit 0}}
- {{name: merge, needs: [test], rule: none_failed, script: exit 0}}"
    );
    submit(&node, &job);
    reach(&node, "slow=running build=failed test=upstream_failed merge=upstream_failed");
    let why = done(node.windlass(&["why", "g/test"]));
    assert!(why.contains("`build` did not succeed") && why.contains("`all_success`"), "{why}");
}

#[test]
fn an_allowed_failure_is_a_success_that_can_still_be_seen() {
    let job = "tasks:
- {name: lint, allow_failure: true, script: exit 1}
- {name: ship, needs: [lint], script: exit 0}
- {name: tell, needs: [lint], rule: any_failed, script: exit 0}";
    check(job, 0, "lint=failed ship=succeeded tell=succeeded");
}

#[test]
fn a_rerun_decides_anew_about_what_was_not_run() {
    let job = "tasks:
- {name: fetch, script: 'echo fetch >> log; echo 7 > $WINDLASS_RESULT'}
- {name: load, needs: [fetch], script: 'echo load >> log; test -e fixed'}
- {name: use, needs: [fetch, load], env: {N: '${tasks.fetch.result}'}, script: 'echo use $N >> log'}
- {name: tell, needs: [load], rule: any_failed, script: 'echo tell >> log'}
finally: [{name: clean, script: 'echo clean >> log'}]";
    let first = "fetch=succeeded load=failed use=upstream_failed tell=succeeded clean=succeeded";
    let node = check(job, 1, first);
    write(&node, "fixed", "");
    for (flags, log, undone) in [
        (&["--failed"][..], "load\nuse 7\nclean\n", Some(("tell", "fetch"))),
        (&["--from", "use"], "use 7\nclean\n", Some(("clean", "load"))),
        (&["--from", "fetch"], "fetch\nload\nuse 7\nclean\n", None),
    ] {
        write(&node, "log", "");
        let shown = node.windlass(&[&["rerun", "g"], flags].concat());
        let said = String::from_utf8_lossy(&shown.0.stderr).into_owned();
        done(shown);
        match undone {
            Some((by, kept)) => {
                let warning = format!("`{by}` may have undone kept tasks such as `{kept}`");
                assert!(said.contains(&warning), "{said}");
            }
            None => assert!(!said.contains("undone"), "{said}"),
        }
        done(node.windlass(&["wait", "g"]));
        assert_eq!(read(&node, "log"), log, "{flags:?}");
        assert_eq!(
            states(&node, "g"),
            "fetch=succeeded load=succeeded use=succeeded tell=skipped clean=succeeded"
        );
    }
    assert_eq!(states(&node, "1"), first);
}

#[test]
fn rules_do_not_see_a_parent_between_its_retries() {
    let job = "tasks:
- {name: flaky, retries: {attempts: 2, backoff: {base: 10ms}}, script: test $WINDLASS_ATTEMPT = 3}
- {name: next, needs: [flaky], script: exit 0}
- {name: tell, needs: [flaky], rule: any_failed, script: exit 0}";
    check(job, 0, "flaky=succeeded next=succeeded tell=skipped");
}

#[test]
fn any_success_starts_early_and_is_given_up_last() {
    let node = Home::new().up();
    let job = format!(
        "tasks:
- {{name: slow, script: '{GATE}'}}
- {{name: bad, script: exit 1}}
- {{name: good, script: exit 0}}
- {{name: early, needs: [slow, good], rule: any_success, script: exit 0}}
- {{name: late, needs: [slow, bad], rule: any_success, script: exit 0}}"
    );
    submit(&node, &job);
    reach(&node, "slow=running bad=failed good=succeeded early=succeeded late=waiting");
    write(&node, "go", "");
    reach(&node, "slow=succeeded bad=failed good=succeeded early=succeeded late=succeeded");
}

#[test]
fn a_cancel_ends_all_but_finally_and_only_force_ends_that() {
    let node = Home::new().up();
    let job = format!(
        "tasks:
- {{name: work, script: '{GATE}'}}
- {{name: always, needs: [work], rule: always, script: exit 0}}
finally: [{{name: clean, script: '{GATE}'}}]"
    );
    submit(&node, &job);
    reach(&node, "work=running always=waiting clean=waiting");
    for _ in 0..2 {
        done(node.windlass(&["cancel", "g"]));
        reach(&node, "work=canceled always=canceled clean=running");
    }
    done(node.windlass(&["cancel", "g", "--force"]));
    reach(&node, "work=canceled always=canceled clean=canceled");
}

#[test]
fn the_time_limit_of_a_run_ends_its_tasks_and_says_so() {
    let job = format!(
        "timeout: 300ms
tasks: [{{name: work, script: '{GATE}'}}, {{name: next, needs: [work], rule: always, script: exit 0}}]
finally: [{{name: clean, script: exit 0}}]"
    );
    let node = check(&job, 124, "work=timed_out next=timed_out clean=succeeded");
    let why = done(node.windlass(&["why", "g/next"]));
    assert!(why.contains("time limit"), "{why}");
}

#[test]
fn a_finally_that_cannot_start_fails_and_the_first_failure_stays_the_cause() {
    let job = "finally_timeout: 200ms
tasks: [{name: work, script: exit 3}]
finally: [{name: stuck, approval: true, script: exit 0}]";
    check(job, 3, "work=failed stuck=failed");
    let job = "tasks: [{name: work, script: exit 3}]\nfinally: [{name: gone, command: [/nowhere]}]";
    check(job, 3, "work=failed gone=failed");
}

#[test]
fn elements_follow_their_own_parents() {
    let node = Home::new().up();
    let job = format!(
        "tasks:
- {{name: a, array: 1-3, script: 'case $WINDLASS_INDEX in 1) {GATE};; 2) exit 1;; esac'}}
- {{name: b, array: 1-3, needs: ['a[*]'], script: exit 0}}"
    );
    submit(&node, &job);
    node.until(&["status", "g/b", "--json"], |status| {
        let mut elements = status["elements"].as_array().unwrap().clone();
        elements.sort_by_key(|element| element["index"].as_u64());
        elements.iter().map(|element| &element["state"]).eq([
            "waiting",
            "upstream_failed",
            "succeeded",
        ])
    });
}

#[test]
fn max_parallel_holds_for_the_whole_run() {
    let node = Home::new().up();
    let task = |name| {
        format!(
            "- {{name: {name}, array: 1-4, script: 'mkdir alone && sleep 0.02 && rmdir alone'}}\n"
        )
    };
    done(run(&node, &format!("max_parallel: 1\ntasks:\n{}", ["a", "b", "c"].map(task).concat())));
}

#[test]
fn a_run_after_another_is_judged_by_its_result_even_if_that_has_ended() {
    let node = Home::new().up();
    let after = |what: &str| done(node.windlass(&["run", "-d", "--after", what, "--", "true"]));
    done(node.windlass(&[
        "run",
        "-d",
        "--name",
        "first",
        "--",
        "sh",
        "-c",
        &format!("{GATE}; exit 1"),
    ]));
    let early = [after("first"), after("1:any_failed")];
    assert_eq!(states(&node, "2"), "main=waiting");
    assert!(done(node.windlass(&["why", "2"])).contains("waits for run 1"));
    write(&node, "go", "");
    node.windlass(&["wait", "1"]);
    for [plain, on_failure] in [early, [after("first"), after("1:any_failed")]] {
        done(node.windlass(&["wait", on_failure.trim()]));
        assert_eq!(states(&node, on_failure.trim()), "main=succeeded");
        assert_eq!(states(&node, plain.trim()), "main=upstream_failed");
    }
    refused(node.windlass(&["run", "--after", "1", "--", "true"]), "run 1 did not succeed");
    refused(node.windlass(&["run", "--after", "99", "--", "true"]), "99");
    assert_eq!(after("3"), "7\n", "a refused run has no number");
}
