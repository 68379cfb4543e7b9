//! Named secrets.

use super::{apply, done, refused, write};
use crate::node::Home;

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
            node.windlass(&[&run[..], &["--", "sh", "-c", r#"printf %s "$A$B$C""#]].concat());
        assert_eq!(done(shown), expected.repeat(3));
    }
}
