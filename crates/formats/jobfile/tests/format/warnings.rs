//! What a node would run, but is not meant: mistakes, which are refused, and warnings.

use crate::helpers::{NIGHTLY, job, read};

const NOW_MS: u64 = 1_800_000_000_000;

/// Checks the faults for which a file is refused. One without any has no warning either.
#[track_caller]
fn check(text: &str, expected: &[&str]) {
    match jobfile::read(text, &jobfile::Options::default()) {
        Ok(_) if expected.is_empty() => warns(text, &[]),
        read => compare(text, read.err().unwrap_or_default(), expected),
    }
}

#[track_caller]
fn warns(text: &str, expected: &[&str]) {
    compare(text, jobfile::locate(text, &jobfile::warnings(&read(text), NOW_MS)), expected);
}

#[track_caller]
fn compare(text: &str, found: Vec<document::Fault>, expected: &[&str]) {
    let found = Vec::from_iter(found.into_iter().map(|fault| fault.message()));
    let good =
        found.len() == expected.len() && found.iter().zip(expected).all(|(a, b)| a.contains(b));
    assert!(good, "{text}\nfound {found:#?}\nexpected {expected:#?}");
}

#[test]
fn references_in_the_spelling_of_other_programs() {
    let file = |text: &str| {
        format!(
            "params: {{day: x}}\ntasks:\n- {{name: a, script: b}}\n- {{needs: [a], command: [c, 'd={text} e']}}"
        )
    };
    for (text, meant) in [
        ("${param.day}", "params.day"),
        ("${{ params.day }}", "params.day"),
        ("${ params.day }", "params.day"),
        ("{{params.DAY}}", "params.day"),
        ("$(params.day)", "params.day"),
        ("$params.day", "params.day"),
        ("${task.a.result}", "tasks.a.result"),
        ("${schedule.time}", "schedule.tick"),
    ] {
        check(
            &file(text),
            &[&format!("command[1]: `{text}` stays as it is, but looks like `${{{meant}}}`")],
        );
    }
    for text in [
        "${params.day}",
        "$${params.day}",
        "${schedule.tick}",
        "${param.other}",
        "{params.day}",
        "$",
    ] {
        check(&file(text), &[]);
    }
    check(NIGHTLY, &[]);
}

#[test]
fn conditions_that_cannot_mean_what_they_say() {
    let webhook = job("webhook: {secret: s, if: 'body.ref == main'}");
    check(&webhook, &["webhook.if: `body.ref` is only text"]);
    let params = "params: {id: x}\nwebhook: {secret: s, params: {id: 'v${body.all[0]}'}}";
    check(&job(params), &["webhook.params.id: `${body.all[0]}` finds nothing"]);
    let task = "params: {ref: x}\ntasks: [{script: a, if: '${params.ref} == v*'}]";
    check(task, &["tasks[0].if: `v*` is no pattern"]);
}

#[test]
fn scripts_that_a_shell_reads_otherwise() {
    check(r#"{"tasks": [{"script": "a\r\nb"}]}"#, &["tasks[0].script: has CR LF"]);
    check("tasks:\r\n- script: |\r\n    #!/bin/bash\r\n    a\r\n", &[]);
    check(r##"tasks: [{script: "#!bash\na"}]"##, &["`#!` line has no effect"]);
}

#[test]
fn a_list_that_is_written_as_a_result() {
    let file = |script: &str, word: &str| {
        let list = serde_json::json!({ "name": "l", "script": script });
        let each = serde_json::json!({
            "name": "e", "needs": ["l"], "each": "${tasks.l.items}", "command": ["echo", word]
        });
        serde_json::json!({ "tasks": [list, each] }).to_string()
    };
    check(&file("a > $WINDLASS_RESULT", "b"), &["write the list to `$WINDLASS_ITEMS`"]);
    check(&file("a > $WINDLASS_RESULT", "${tasks.l.result}"), &[]);
    check(&file("a > $WINDLASS_RESULT # writes $WINDLASS_ITEMS", "b"), &[]);
    check(&file("a", "b"), &[]);
    check(&script("a > $WINDLASS_RESULT"), &[]);
}

#[test]
fn schedules_that_never_run() {
    warns(&job("schedule: {cron: '0 6 * * 1', exclude: ['* * * * mon']}"), &["never runs"]);
    warns(&job("schedule: {at: 2030-01-01T06:00, exclude: ['2030-01-01']}"), &["never runs"]);
    check(&job("schedule: {at: 2020-01-01T06:00}"), &[]);
}

fn script(text: &str) -> String {
    serde_json::json!({ "tasks": [{ "script": text }] }).to_string()
}

#[test]
fn placeholders_of_other_schedulers() {
    for (text, meant) in [
        ("${{ secrets.TOKEN }}", "secrets: [TOKEN]"),
        ("${secrets.TOKEN}", "secrets: [TOKEN]"),
        ("{{ ds }}", "$PARAM_DAY"),
        ("{{inputs.parameters.day}}", "`params`"),
        ("${item}", "$WINDLASS_ITEM"),
        ("$GITHUB_OUTPUT", "$WINDLASS_RESULT"),
        ("${SLURM_ARRAY_TASK_ID}", "$WINDLASS_INDEX"),
    ] {
        check(&script(&format!("a {text} {text}")), &[meant]);
        check(
            &job(&format!("env: {{A: '{text}'}}")),
            &[&format!("env.A: `{text}` is not filled in")],
        );
    }
    check(&script("a {{ ds }} ${item}"), &["`${item}`", "`{{ ds }}`"]);
    for text in [
        "for item in a; do b ${item}; done",
        "while read -r n item; do b ${item%.csv}; done",
        "a ${SLURM_JOB_ID:-0}",
        "sbatch --wrap 'a $SLURM_JOB_ID'",
        "a ${env} $ds '{{.Id}}' {{ x }} ${",
        "é{é$é",
    ] {
        check(&script(text), &[]);
    }
}

#[test]
fn words_of_bash_under_sh() {
    for (text, word) in [
        ("if [[ -e a ]]; then b; fi", "[["),
        ("a\nsource venv/bin/activate", "source"),
        ("a <<< b | c", "<<<"),
        ("a=(b c)", "=("),
    ] {
        check(&script(text), &[&format!("has `{word}`")]);
        check(&script(&format!("#!/bin/bash\n{text}")), &[]);
    }
    for text in [
        "cp source b # [[ a ]]",
        "set -euo pipefail",
        "grep '[[:alpha:]]' \"\\\"; source\"",
        "cat <<'END'\nsource a\nEND\nb",
        "#!/usr/bin/env python3\na=(1, 2)",
    ] {
        check(&script(text), &[]);
    }
}

#[test]
fn a_pipe_that_ends_early_beside_one_that_can_fail() {
    let both = "tar c a | gzip > b\nls | head -1";
    check(&script(both), &["line 2 stops reading early, so a failure in that of line 1"]);
    check(&script(&format!("#!/bin/bash\n{both}")), &["or only the latter to check no pipe"]);
    for text in [
        format!("set -o pipefail\n{both}"),
        format!("set +o pipefail\n{both}"),
        format!("#!/bin/bash -o pipefail\n{both}"),
        format!("#!/bin/sh +e\n{both}"),
        format!("{both} || true"),
        "echo a | b\nls | head -1".to_owned(),
    ] {
        check(&script(&text), &[]);
    }
    // As from a crontab.
    check("tasks: [{command: [/bin/sh, -c, 'a | b; c | head']}]", &[]);
}

#[test]
fn a_command_for_sh_is_taken_as_it_is() {
    warns(r##"tasks: [{command: [sh, -c, "#!/bin/bash\na"]}]"##, &["`#!` line has no effect"]);
    warns("tasks: [{command: [/bin/sh, -c, source a]}]", &["has `source`"]);
    warns("tasks: [{command: [/bin/sh, -c, set -o pipefail]}]", &["has `pipefail`"]);
    warns(r##"tasks: [{command: [/bin/bash, -c, "#!/bin/bash\na"]}]"##, &[]);
}
