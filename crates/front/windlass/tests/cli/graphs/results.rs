//! Results, lists and parameters reach other tasks as text, and never as words of a command.

use super::{check, run, states};
use crate::jobs::{done, refused, write};
use crate::node::Home;

#[test]
fn a_result_is_one_argument_whatever_it_contains() {
    let node = Home::new().up();
    let text = "two words; $(touch owned) ${tasks.a.result} '\"\nnext line";
    write(&node, "text", &format!("{text}\n"));
    let job = "tasks:
- {name: a, script: cat text > $WINDLASS_RESULT}
- {name: b, needs: [a], command: [printf, '<%s>', '${tasks.a.result}', '$${tasks.a.result}']}";
    done(run(&node, job));
    assert_eq!(
        done(node.windlass(&["logs", "g/b", "--raw"])),
        format!("<{text}><${{tasks.a.result}}>")
    );
    assert_eq!(node.windlass(&["status", "g/a", "--json"]).json()["elements"][0]["result"], text);
    assert!(!node.home().path().join("owned").exists());
}

#[test]
fn a_reference_in_a_script_is_refused() {
    let job = "tasks:\n- {name: a, script: exit 0}\n- {name: b, needs: [a], script: 'echo ${tasks.a.result}'}";
    refused(run(&Home::new().up(), job), "put it into `env`");
}

#[test]
fn a_cycle_is_refused_with_its_tasks() {
    let job =
        "tasks:\n- {name: a, needs: [b], script: exit 0}\n- {name: b, needs: [a], script: exit 0}";
    refused(run(&Home::new().up(), job), "closes a cycle");
}

#[test]
fn conditions_compare_results_and_parameters() {
    let job = r#"params: {least: '9'}
tasks:
- {name: count, script: "echo '{\"rows\": 10, \"note\": \"x || 1 == 1\"}' > $WINDLASS_RESULT"}
- {name: many, needs: [count], if: '${tasks.count.result.rows} > ${params.least}', script: exit 0}
- {name: trick, needs: [count], if: '${tasks.count.result.note} == y', script: exit 0}
- {name: typo, needs: [count], command: [echo, '${tasks.count.result.row}']}"#;
    check(job, 125, "count=succeeded many=succeeded trick=skipped typo=dead");
}

#[test]
fn a_mistyped_field_does_not_pass_a_condition() {
    let job = r#"tasks:
- {name: count, script: "echo '{\"bad_rows\": 7}' > $WINDLASS_RESULT"}
- {name: typo, needs: [count], if: '${tasks.count.result.badrows} != 7', script: exit 0}
- {name: absent, needs: [count], if: '${tasks.count.result.note} == ""', script: exit 0}
- {name: after, needs: [typo], rule: all_done, if: '${tasks.typo.result.rows} > 0', script: exit 0}"#;
    let node = check(job, 125, "count=succeeded typo=dead absent=succeeded after=skipped");
    let why = done(node.windlass(&["why", "g/typo"]));
    assert!(why.contains("badrows") && why.contains("bad_rows"), "{why}");
}

#[test]
fn a_text_is_neither_more_nor_less_than_a_number() {
    let job = "tasks:
- {name: count, script: echo n/a > $WINDLASS_RESULT}
- {name: act, needs: [count], if: '${tasks.count.result} > 0', script: exit 0}
- {name: guarded, needs: [count], if: '${tasks.count.result} != n/a && ${tasks.count.result} > 0', script: exit 0}";
    let node = check(job, 125, "count=succeeded act=dead guarded=skipped");
    let why = done(node.windlass(&["why", "g/act"]));
    assert!(why.contains(r#"in `"n/a" > 0`"#), "{why}");
}

#[test]
fn a_list_is_no_word_and_an_unwritten_result_has_no_order() {
    let job = r#"tasks:
- {name: all, array: 1-2, script: echo bad > $WINDLASS_RESULT}
- {name: mute, script: exit 0}
- {name: publish, needs: [all], if: '${tasks.all.result} != bad', script: exit 0}
- {name: first, needs: [all], if: '${tasks.all.result.0} != bad', script: exit 0}
- {name: more, needs: [mute], if: '${tasks.mute.result} > 0', script: exit 0}
- {name: guarded, needs: [mute], if: '${tasks.mute.result} != "" && ${tasks.mute.result} > 0', script: exit 0}
- {name: flag, needs: [mute], if: '${tasks.mute.result} == changed', script: exit 0}"#;
    let node = Home::new().up();
    run(&node, job);
    let shown = states(&node, "g");
    assert!(
        shown.ends_with("publish=dead first=skipped more=dead guarded=skipped flag=skipped"),
        "{shown}"
    );
}

#[test]
fn a_list_fans_out_and_an_empty_one_has_succeeded() {
    let job = |list: &str| {
        format!(
            "tasks:
- {{name: list, script: 'printf \"{list}\" > $WINDLASS_ITEMS'}}
- {{name: each, needs: [list], each: '${{tasks.list.items}}', script: 'echo \"<$WINDLASS_ITEM>\" > $WINDLASS_RESULT'}}
- {{name: join, needs: [each], command: [echo, '${{tasks.each.result}}']}}"
        )
    };
    let node = Home::new().up();
    assert_eq!(done(run(&node, &job("a b\\n*\\n"))), "[join] [\"<a b>\",\"<*>\"]\n");
    assert_eq!(done(run(&node, &job(""))), "[join] []\n");
    assert_eq!(states(&node, "g"), "list=succeeded each=succeeded join=succeeded");
}

#[test]
fn a_rerun_repeats_only_the_failed_items() {
    let job = "tasks:
- {name: list, script: 'echo list; seq 3 > $WINDLASS_ITEMS'}
- name: each
  needs: [list]
  each: ${tasks.list.items}
  script: test -e fixed -o $WINDLASS_ITEM != 2 && echo $WINDLASS_ITEM | tee $WINDLASS_RESULT
- {name: join, needs: [each], command: [echo, '${tasks.each.result}']}";
    let node = check(job, 1, "list=succeeded each=failed join=upstream_failed");
    write(&node, "fixed", "");
    done(node.windlass(&["rerun", "--failed", "g"]));
    done(node.windlass(&["wait", "g"]));
    let logs = done(node.windlass(&["logs", "g"]));
    let is_in_order =
        logs.starts_with("[list] list\n") && logs.ends_with("[each 2] 2\n[join] [1,2,3]\n");
    assert!(is_in_order && logs.lines().count() == 5, "{logs}");
}

#[test]
fn results_are_limited_alone_and_together() {
    let node = Home::new().up();
    let job = |array: &str, bytes: usize| {
        format!(
            "tasks: [{{name: a, array: {array}, script: 'yes | head -c {bytes} > $WINDLASS_RESULT'}}, {{name: b, needs: [a], env: {{R: '${{tasks.a.result}}'}}, script: exit 0}}]"
        )
    };
    refused(run(&node, &job("1-1", 70_000)), "64 KiB");
    refused(run(&node, &job("1-260", 65_536)), "16 MiB");
    let graph = node.windlass(&["graph", "g", "--json"]).json();
    assert_eq!(
        graph["runs"][0]["tasks"][0]["counts"],
        serde_json::json!({"succeeded": 256, "failed": 4})
    );
}
