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
    assert!(line(&node, "run --each-row t.csv -- true").to_string().contains("looks like values"));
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
fn braces_in_a_script_of_another_language_are_its_own() {
    let node = Home::new().up();
    let job = "tasks:\n- matrix: {lr: [0.1]}\n  script: |\n    #!/bin/cat\n    print(f'{lr}')\n";
    let shown = run_file(&node, job);
    assert!(shown.to_string().contains("read the variable `WINDLASS_ITEM_LR`"), "{shown}");
    assert_eq!(lines(shown), "#!/bin/cat|print(f'{lr}')");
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
