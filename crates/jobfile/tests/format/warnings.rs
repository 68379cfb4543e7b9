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
