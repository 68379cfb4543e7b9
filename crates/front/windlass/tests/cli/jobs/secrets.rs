//! Named secrets.

use super::{apply, done, line, masked, read, refused, write};
use crate::node::{Home, until};

#[test]
fn a_job_gets_the_current_value_and_nobody_else_sees_it() {
    let node = Home::new().up();
    let job = "name: use\ntasks: [{script: 'echo $PW | tr a-z A-Z', secrets: [PW=db]}]";
    write(&node, "job.yaml", job);
    refused(node.windlass(&["apply", "job.yaml"]), "secret set db");
    let values = ["first-value", "second-value"];
    for value in values {
        write(&node, "value", value);
        done(node.windlass(&["secret", "set", "db", "--file", "value"]));
        apply(&node, job);
        assert_eq!(done(node.windlass(&["run", "use"])).trim(), value.to_uppercase());
    }
    for command in ["secret ls", "job show use", "status last", "audit", "events"] {
        let args: Vec<&str> = command.split(' ').chain(["--json"]).collect();
        assert!(!done(node.windlass(&args)).contains("-value"), "{command}");
    }
    let mut search = std::process::Command::new("grep");
    search.args(["-rl", "-e", values[0], "-e", values[1]]).arg(node.home().path().join("data"));
    let found = search.output().unwrap();
    assert_eq!((found.status.code(), found.stdout), (Some(1), Vec::new()));

    refused(node.windlass(&["run", "--secret", "a-b", "--", "true"]), "write `VARIABLE=a-b`");
    refused(node.windlass(&["secret", "rm", "db"]), "the job `use`");
    done(node.windlass(&["job", "rm", "use"]));
    done(node.windlass(&["secret", "rm", "db"]));
    refused(node.windlass(&["run", "--secret", "PW=db", "--", "true"]), "secret set db");
}

#[test]
fn a_secret_of_several_lines_arrives_whole() {
    let node = Home::new().up();
    for (text, expected) in [("BEGIN\nEND\n", "BEGIN\nEND\n"), ("word\r\n", "word")] {
        write(&node, "value", text);
        done(node.windlass(&["secret", "set", "key", "--file", "value"]));
        let run =
            ["run", "--secret", "A=key", "--secret-file", "B=value", "--secret-env", "C=@value"];
        let shown =
            node.windlass(&[&run[..], &["--", "sh", "-c", r#"printf %s "$A$B$C" > got"#]].concat());
        done(shown);
        assert_eq!(read(&node, "got"), expected.repeat(3));
    }
}

#[test]
fn a_masked_secret_is_stored_neither_in_output_nor_in_results() {
    let node = Home::new().up();
    let set = |value: &str, flags: &[&str]| {
        write(&node, "value", value);
        node.windlass(&[&["secret", "set", "db", "--file", "value"], flags].concat())
    };
    refused(set("abc", &[]), "`--no-mask`");
    done(set("first-value", &[]));
    // The rest is only written once the beginning has been read.
    let script = r#"printf 'is %s' "${PW%-*}"; until test -e go; do sleep 0.05; done
        printf -- '-value; fir'; echo "$PW" >&2; echo "[$PW]" > "$WINDLASS_RESULT""#;
    done(node.windlass(&["run", "-d", "--secret", "PW=db", "--", "sh", "-c", script]));
    until(|| node.windlass(&["logs", "1"]).stdout().starts_with("is").then_some(()));
    write(&node, "go", "");
    let ended = node.windlass(&["wait", "1"]);
    assert!(!ended.0.status.success(), "{ended}");
    assert!(ended.stdout().contains("`$WINDLASS_RESULT` contains a masked secret"), "{ended}");
    assert_eq!(done(node.windlass(&["logs", "--stdout", "1"])).trim_end(), "is ***; fir");

    let print = ["run", "--secret", "PW=db", "--get-optional", "none", "--", "printenv", "PW"];
    done(set("second-value", &[]));
    assert_eq!(masked(node.windlass(&print)), "***\n", "it stays masked");
    assert_eq!(node.windlass(&["secret", "ls", "--json"]).json()["secrets"][0]["masked"], true);
    let mut search = std::process::Command::new("grep");
    search.args(["-rlE", "(first|second)-value"]).arg(node.home().path().join("data"));
    let found = search.output().unwrap();
    assert_eq!((found.status.code(), found.stdout), (Some(1), Vec::new()));

    done(set("third-value", &["--no-mask"]));
    assert_eq!(done(node.windlass(&print)), "third-value\n");
    done(set("fourth-value", &[]));
    assert_eq!(done(node.windlass(&print)), "fourth-value\n", "it keeps its setting");
    done(set("fifth-value", &["--mask"]));
    assert_eq!(masked(node.windlass(&print)), "***\n");
}

#[test]
fn no_element_runs_for_an_item_with_a_secret() {
    let node = Home::new().up();
    write(&node, ".env", "DB_PASSWORD=postgres\n");
    let job = "env_file: .env
tasks:
- {name: list, script: 'echo postgres.sql > $WINDLASS_ITEMS'}
- {name: load, needs: [list], each: '${tasks.list.items}', script: touch loaded}";
    write(&node, "job.yaml", job);
    let ran = line(&node, "run --file job.yaml");
    assert!(ran.to_string().contains("`$WINDLASS_ITEMS` contains a masked secret"), "{ran}");
    assert!(!ran.0.status.success() && !node.home().path().join("loaded").exists(), "{ran}");
}

#[test]
fn secrets_of_a_task_and_its_token_are_masked_in_its_log_and_its_file() {
    let node = Home::new().up();
    write(&node, "long", "open sesame");
    write(&node, "short", "1");
    write(&node, "print", "echo $LONG $SHORT $WINDLASS_TOKEN; printf open");
    let flags = "--secret-file LONG=long --secret-file SHORT=short --children --output out";
    masked(line(&node, &format!("run {flags} -- sh print")));
    assert_eq!(done(line(&node, "logs 1")).trim_end(), "*** 1 ***\nopen");
    assert_eq!(read(&node, "out"), "*** 1 ***\nopen");
}
