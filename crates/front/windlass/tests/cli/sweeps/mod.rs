//! Sweeps: where the items of elements come from, where they are shown, and their results.

mod corrections;
mod results;
mod text;

use std::fs::File;
use std::time::{Duration, SystemTime};

use serde_json::json;

use crate::jobs::{done, line, refused, write};
use crate::node::{CommandOutput, Home, Node, until};
use crate::rest::client::Call;

/// The lines of a command that has succeeded, sorted and joined by `|`.
fn lines(shown: CommandOutput) -> String {
    let text = done(shown);
    let mut lines = Vec::from_iter(text.lines());
    lines.sort_unstable();
    lines.join("|")
}

fn run_file(node: &Node, text: &str) -> CommandOutput {
    write(node, "job.yaml", text);
    line(node, "run --raw --file job.yaml")
}

#[test]
fn a_value_is_one_argument_and_other_braces_stay() {
    let node = Home::new().up();
    let flags = ["run", "--raw", "--matrix", "b=x y,$(id)", "--matrix", "a=1,2", "--"];
    let shown = node.windlass(&[&flags[..], &["printf", "<%s>%s\n", "{b}", "{a}{}${a}"]].concat());
    assert_eq!(lines(shown), "<$(id)>1{}${a}|<$(id)>2{}${a}|<x y>1{}${a}|<x y>2{}${a}");
    refused(node.windlass(&[&flags[..], &["echo", "${a}"]].concat()), "write `{a}`");
    refused(node.windlass(&[&flags[..], &["sh", "-c", "echo {b}"]].concat()), "$WINDLASS_ITEM_B");
    assert_eq!(
        lines(node.windlass(&[&flags[..], &["sh", "-c", "echo $WINDLASS_ITEM_A"]].concat())),
        "1|1|2|2"
    );
    write(&node, "list", "x\n");
    refused(line(&node, "run --each-line list -- echo {item}"), "`--replace {item}` fills it in");
}

#[test]
fn items_come_from_tables_json_and_job_files() {
    let node = Home::new().up();
    write(&node, "rows.csv", "\u{feff}size;city\r\n1,5;\"São; Paulo\"\r\n2;Oslo\r\n");
    assert_eq!(
        lines(line(&node, "run --raw --each-row rows.csv -- echo {city}:{size}")),
        "Oslo:2|São; Paulo:1,5"
    );
    write(&node, "items.json", r#"[{"a": 1, "b": "x"}, {"a": 2}]"#);
    assert_eq!(
        lines(line(&node, "run --raw --each-item items.json --fields a -- echo {a}")),
        "1|2"
    );
    refused(line(&node, "run --each-item items.json --fields a -- echo {b}"), "names are `{a}`");
    refused(line(&node, "run --each-item items.json --fields a,b -- echo {b}"), "has no field `b`");
    assert_eq!(
        lines(run_file(&node, "tasks: [{matrix: {lr: [0.10, 1e-3]}, command: [echo, '{lr}']}]")),
        "0.10|1e-3"
    );
    assert_eq!(
        lines(run_file(&node, "tasks: [{each: [eu, us], command: [echo, '{item}']}]")),
        "eu|us"
    );
    assert_eq!(
        lines(line(&node, "run --raw --array 1,3,5-7 -- printenv WINDLASS_INDEX")),
        "1|3|5|6|7"
    );
}

#[test]
fn an_element_is_shown_with_its_item_also_after_a_restart() {
    let node = Home::new().up();
    write(&node, "rows.csv", "n\n1\n7\n");
    line(&node, "run --matrix n=1,7 -- test {n} = 1");
    line(&node, "run --each-row rows.csv -- test {n} = 1");
    let list = r#"{name: list, script: 'echo "[{\"n\":\"1\"},{\"n\":\"7\"}]" > $WINDLASS_ITEMS'}"#;
    let each = "{name: main, needs: [list], each: '${tasks.list.items}', fields: [n], command: [test, '{n}', '=', '1']}";
    run_file(&node, &format!("tasks: [{list}, {each}]"));
    let node = node.crash().up();
    for run in 1..=3 {
        for command in ["status RUN", "status RUN/main[2]", "why RUN", "results RUN/main --csv"] {
            let shown = done(line(&node, &command.replace("RUN", &run.to_string())));
            assert!(shown.contains("n=7") || shown.contains("[2],7,failed"), "{command}: {shown}");
        }
        let status = line(&node, &format!("status {run}/main[2] --json")).json();
        assert_eq!(status["elements"][0]["item"], r#"{"n":"7"}"#);
    }
    assert_eq!(done(line(&node, "tasks --state failed")).matches("n=7").count(), 3);
}

#[test]
fn a_matrix_is_submitted_through_rest_and_stays_small() {
    let node = Home::new().up();
    let values = Vec::from_iter(0..1_000);
    let matrix = json!({ "a": values, "b": values });
    let task =
        json!({ "name": "main", "needs": ["gate"], "command": ["echo", "{a}"], "matrix": matrix });
    let job = json!({ "tasks": [{ "name": "gate", "approval": true }, task] });
    let answer = Call::post(&node, "/v1/runs", &job).answer();
    assert!(answer.status < 300, "{}", String::from_utf8_lossy(&answer.body));
    let status = line(&node, "status 1/main[1000000] --json").json();
    assert_eq!(status["elements"][0]["item"], r#"{"a":"999","b":"999"}"#);
    assert!(status.to_string().len() < 50_000);
}

#[test]
fn a_list_is_kept_as_long_as_its_run() {
    let node = Home::new().up();
    for item in ["purged", "kept"] {
        write(&node, "list", item);
        done(line(&node, &format!("run --name {item} --each-line list -- true")));
    }
    done(line(&node, "purge --name purged -y"));
    let home = node.crash();
    let blobs = home.path().join("data/blobs");
    let lists = || std::fs::read_dir(&blobs).unwrap().map(|entry| entry.unwrap().path());
    let long_ago = SystemTime::now() - Duration::from_secs(20 * 86_400);
    lists().for_each(|list| File::open(list).unwrap().set_modified(long_ago).unwrap());
    let before = lists().count();
    let node = home.up();
    until(|| lists().count() < before);
    assert!(done(line(&node, "results 2")).contains("kept"));
}
