//! What is valid, but probably not meant.

use crate::helpers::{NIGHTLY, job, read};

const NOW_MS: u64 = 1_800_000_000_000;

#[track_caller]
fn check(text: &str, expected: &[&str]) {
    let found = jobfile::locate(text, &jobfile::warnings(&read(text), NOW_MS));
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
fn webhooks_that_match_no_request() {
    let file = |condition: &str| job(&format!("webhook: {{secret: s, if: '{condition}'}}"));
    for (condition, expected) in [
        ("body.ref == main", "`body.ref` is only text; write `${body.ref}`"),
        ("${body.a} && header.Event == push", "write `${header.Event}`"),
        ("${body.ref} == refs/tags/*", ">= refs/tags/ && ${…} < refs/tags0"),
        ("${body.ref} != v*.0", "matches only a `*`; compare whole values"),
        ("${body.commits[0].id} == a", "write `${body.commits.0.id}`"),
        ("${body.commits.*.id} == a", "has no patterns"),
        ("github.ref == main", "the same for every request"),
    ] {
        check(&file(condition), &[expected]);
    }
    for condition in ["", "false", "${body.commits.0.id} != a && ${header.Event} == push"] {
        check(&file(condition), &[]);
    }

    let params = "params: {id: x}\nwebhook: {secret: s, params: {id: 'v${body.all[0]}'}}";
    check(&job(params), &["webhook.params.id: `${body.all[0]}` finds nothing"]);
}

#[test]
fn scripts_that_a_shell_reads_otherwise() {
    check(r#"{"tasks": [{"script": "a\r\nb"}]}"#, &["tasks[0].script: has CR LF"]);
    check("tasks:\r\n- script: |\r\n    #!/bin/bash\r\n    a\r\n", &[]);
    check(r##"tasks: [{script: "#!bash\na"}]"##, &["`#!` line has no effect"]);
    check(r##"tasks: [{command: [sh, -c, "#!/bin/bash\na"]}]"##, &["`#!` line has no effect"]);
}

#[test]
fn schedules_that_never_run() {
    check(&job("schedule: {cron: '0 6 * * 1', exclude: ['* * * * mon']}"), &["never runs"]);
    check(&job("schedule: {at: 2030-01-01T06:00, exclude: ['2030-01-01']}"), &["never runs"]);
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
    for text in ["for item in a; do b ${item}; done", "a ${env} $ds '{{.Id}}' {{ x }} ${", "é{é$é"]
    {
        check(&script(text), &[]);
    }
}

#[test]
fn words_of_bash_under_sh() {
    for (text, word) in [
        ("if [[ -e a ]]; then b; fi", "[["),
        ("a\nsource venv/bin/activate", "source"),
        ("set -euo pipefail", "pipefail"),
        ("a <<< b", "<<<"),
        ("a=(b c)", "=("),
    ] {
        check(&script(text), &[&format!("has `{word}`")]);
        check(&script(&format!("#!/bin/bash\n{text}")), &[]);
    }
    for text in [
        "cp source b # [[ a ]]",
        "grep '[[:alpha:]]' \"\\\"; source\"",
        "cat <<'END'\nsource a\nEND\nb",
        "#!/usr/bin/env python3\na=(1, 2)",
    ] {
        check(&script(text), &[]);
    }
}

#[test]
fn scripts_that_go_on_after_a_failure() {
    let goes_on = |text: &str| !jobfile::advice(&read(text).job).is_empty();
    for text in ["a\nb", "#!/bin/bash\na\n\nb\n", "set -u\necho set -e\nb", "cat <<E\na\nE\nb"] {
        assert!(goes_on(&script(text)), "{text}");
    }
    for text in [
        "# one\na\n",
        "a \\\n  b",
        "a &&\n  b",
        "a || exit\nb",
        "set -eu\na\nb",
        "set +e\na\nb",
        "#!/bin/sh -e\na\nb",
        "python -c '\na\nb'",
        "#!/usr/bin/env python3\na\nb",
    ] {
        assert!(!goes_on(&script(text)), "{text}");
    }
    assert!(goes_on("shell: bash\ntasks: [{script: \"a\\nb\"}]"));
    assert!(!goes_on("shell: bash -euo pipefail\ntasks: [{script: \"a\\nb\"}]"));
}
