//! Tables as people save them, and that a value stays text.

use serde_json::json;

use super::{lines, run_file};
use crate::jobs::{line, refused, write};
use crate::node::Home;
use crate::rest::client::Call;

#[test]
fn tables_with_any_names_are_ordinary() {
    let node = Home::new().up();
    write(&node, "t.csv", ",имя,год,größe\n0,a,b,c\n");
    let shown = line(&node, "run --raw --each-row t.csv -- echo {index}{имя}{год}");
    assert_eq!(lines(shown), "0ab");
    let variables = "WINDLASS_ITEM_FIELD_2 WINDLASS_ITEM_FIELD_3 WINDLASS_ITEM_GR__E";
    let shown = line(&node, &format!("run --raw --each-row t.csv -- printenv {variables}"));
    assert_eq!(lines(shown), "a|b|c");
    refused(line(&node, "run --each-row t.csv -- sh -c {год}"), "$WINDLASS_ITEM_FIELD_3");
    write(&node, "t.csv", "n;m,g\nA;1,5\n");
    refused(line(&node, "run --each-row t.csv -- echo {n}"), "--separator ';'");
    assert_eq!(lines(line(&node, "run --raw --each-row t.csv --separator ; -- echo {m,g}")), "1,5");
    write(&node, "t.csv", "a,a,b\n1,2,3\n");
    refused(line(&node, "run --each-row t.csv --fields a -- true"), "2 columns called `a`");
    write(&node, "t.csv", "1,2\n3,4\n");
    refused(line(&node, "run --each-row t.csv -- true"), "looks like values");
    assert_eq!(lines(line(&node, "run --raw --each-row t.csv -- echo {2}")), "4");
    std::fs::write(node.home().path().join("t.xlsx"), b"PK\x03\x04\0\xff").unwrap();
    refused(line(&node, "run --each-row t.xlsx -- true"), "save a workbook as");
}

#[test]
fn a_new_job_cannot_hand_a_value_to_a_shell_or_to_the_name_of_its_output() {
    let node = Home::new().up();
    refused(line(&node, "run --matrix v=a -- flock l -c {v}"), "script of `flock -c`");
    refused(line(&node, "run --matrix v=a --output log-{v} -- true"), "`%a` gives each");
    let task = json!({ "command": ["su", "-c", "{item}"], "each": ["a"] });
    let answer = Call::post(&node, "/v1/runs", &json!({ "tasks": [task] })).answer();
    assert!(String::from_utf8_lossy(&answer.body).contains("script of `su -c`"));
    let job =
        "name: j\nparams: {p: {default: a}}\ntasks: [{command: [flock, l, -c, '${params.p}']}]";
    write(&node, "job.yaml", job);
    refused(line(&node, "run --file job.yaml"), "script of `flock -c`");
    refused(line(&node, "apply job.yaml"), "script of `flock -c`");
}

#[test]
fn only_numbers_and_plain_words_become_part_of_a_program() {
    let node = Home::new().up();
    write(&node, "list", "v\n1.5\nsystem(1)\n");
    for (flags, placeholder, plain) in
        [("--each-row list", "{v}", "1-1"), ("--each-line list --replace @", "@", "2-2")]
    {
        let awk = format!("-- awk BEGIN{{print({placeholder})}}");
        refused(line(&node, &format!("run {flags} {awk}")), "`system(1)` is no number");
        assert_eq!(lines(line(&node, &format!("run --raw {flags} --array {plain} {awk}"))), "1.5");
    }

    let task = json!({ "command": ["ssh", "host", "ls {item}"], "each": ["a;b"] });
    let answer = Call::post(&node, "/v1/runs", &json!({ "tasks": [task] })).answer();
    assert!(String::from_utf8_lossy(&answer.body).contains("`ssh` runs as code"));
    let each =
        "{name: b, needs: [a], each: '${tasks.a.items}', fields: [v], command: [awk, '{v}']}";
    refused(
        run_file(&node, &format!("tasks: [{{name: a, script: x}}, {each}]")),
        "may be any text",
    );
    let job =
        |param| format!("params: {{p: {param}}}\ntasks: [{{command: [awk, '${{params.p}}']}}]");
    refused(run_file(&node, &job("{default: a}")), "may be any text");
    assert_eq!(lines(run_file(&node, &job("{type: integer, default: 1}"))), "");
}

#[test]
fn a_name_is_no_variable_of_a_script_unless_that_is_set() {
    let node = Home::new().up();
    let job =
        |more| format!("name: j\ntasks: [{{matrix: {{lr: [1]}}, script: 'echo ${{lr}}', {more}}}]");
    refused(run_file(&node, &job("")), "write \"$WINDLASS_ITEM_LR\"");
    refused(line(&node, "apply job.yaml"), "would be empty");
    assert_eq!(lines(run_file(&node, &job("env: {lr: '{lr}'}"))), "1");
}

#[test]
fn what_is_no_data_does_not_run() {
    let node = Home::new().up();
    write(&node, "t.csv", "Report\n\ncity;n\nOslo;1\nTotal;1\n");
    let run = |flags| line(&node, &format!("run --raw {flags} -- printenv WINDLASS_ITEM"));
    refused(run("--each-row t.csv"), "`--skip-lines N` skips a title");
    refused(run("--each-row t.csv --skip-lines 2"), "`--array 1-1` leaves it out");
    assert_eq!(
        lines(run("--each-row t.csv --skip-lines 2 --array 1-1")),
        r#"{"city":"Oslo","n":"1"}"#
    );
    refused(run("--each-line t.csv"), "`--each-row` reads a table");
    write(&node, "list", "a\n\n \n");
    assert_eq!(lines(run("--each-line list")), "a");
}

#[test]
fn braces_in_a_script_of_another_language_are_its_own() {
    let node = Home::new().up();
    let job = "tasks:\n- matrix: {lr: [0.1]}\n  script: |\n    #!/bin/cat\n    print(f'{lr}')\n";
    refused(run_file(&node, job), "read the variable `WINDLASS_ITEM_LR`");
    let shown = run_file(&node, &format!("{job}    WINDLASS_ITEM_LR\n"));
    assert_eq!(lines(shown), "#!/bin/cat|WINDLASS_ITEM_LR|print(f'{lr}')");
}

#[test]
fn results_as_csv_pass_no_escape_codes_to_a_terminal() {
    let node = Home::new().up();
    lines(run_file(&node, r#"tasks: [{each: ["a\e[2Jb"], command: ["true"]}]"#));
    let command = node.command(&["results", "1", "--csv"]);
    let (_, shown) = crate::terminal::Terminal::start(&command).ended();
    assert!(shown.contains("a [2Jb"), "{shown:?}");
    assert!(lines(line(&node, "results 1 --csv")).contains("a\x1b[2Jb"));
}
