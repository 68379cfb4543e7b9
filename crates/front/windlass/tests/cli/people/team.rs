//! Names that colleagues share.

use super::*;

/// A command of this user, with the token of the data directory.
fn by(node: &Node, user: &str, line: &str, script: &str) -> CommandOutput {
    let mut command = node.command(&words(line, script));
    CommandOutput(command.env("USER", user).output().unwrap())
}

#[test]
fn a_name_selects_the_own_run_and_a_change_of_another_says_whose_it_is() {
    let node = Home::new().up();
    token(&node, "eve", "--role operator");
    let start = "run -d --hold --name notebook";
    done(with(&node, "eve", start, "true"));
    done(by(&node, "cy", start, "true"));
    done(by(&node, "bob", start, "true"));

    assert_eq!(by(&node, "cy", "status notebook --json", "").json()["run"]["run"], 2);
    let held = with(&node, "eve", "hold notebook --json", "").json();
    assert!(held["held"][0]["run"] == 1 && held["other_owners"].is_null(), "{held}");
    for line in
        ["hold notebook", "priority 7 notebook", "timeout 1h 3", "cancel notebook", "rerun 3"]
    {
        let said = said(by(&node, "dan", line, ""));
        assert!(said.contains("run 3 belongs to `bob`"), "{said}");
    }

    apply_with(&node, "eve", &nightly("nightly"));
    done(by(&node, "bob", "run --name nightly", "true"));
    for (user, is_warned) in [("cy", true), ("bob", false)] {
        let said = said(by(&node, user, "wait nightly", ""));
        assert_eq!(said.contains("not a run of the registered job"), is_warned, "{said}");
    }
    token(&node, "fay", "--role submitter");
    refused(with(&node, "fay", "apply job.yaml", ""), "`name: nightly-fay`");
}
