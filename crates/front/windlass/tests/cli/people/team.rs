//! `last`, and names that colleagues share.

use super::*;

/// A command of this user, with the token of the data directory.
fn by(node: &Node, user: &str, line: &str, script: &str) -> CommandOutput {
    let mut command = node.command(&words(line, script));
    CommandOutput(command.env("USER", user).output().unwrap())
}

#[test]
fn a_name_selects_the_own_run_and_a_change_of_another_says_whose_it_is() {
    let node = Home::new().up();
    token(&node, "eve", "--role operator --run-as @node");
    let start = "run -d --hold --name notebook";
    done(with(&node, "eve", start, "true"));
    done(by(&node, "cy", start, "true"));
    done(by(&node, "bob", start, "true"));

    assert_eq!(by(&node, "cy", "status notebook --json", "").json()["run"]["run"], 2);
    let held = with(&node, "eve", "hold notebook --json", "").json();
    assert!(held["held"][0]["run"] == 1 && held["other_owners"].is_null(), "{held}");
    for line in [
        "hold notebook",
        "priority 7 notebook",
        "cancel notebook",
        "rerun notebook",
        "wait notebook",
        "run -d --after notebook -- true",
    ] {
        refused(by(&node, "dan", line, ""), "is run 3 of `bob`, and you have none");
    }
    assert_eq!(by(&node, "dan", "status notebook --json", "").json()["run"]["run"], 3);
    for line in ["hold 3", "priority 7 3", "timeout 1h 3", "cancel 3", "rerun 3"] {
        let said = said(by(&node, "dan", line, ""));
        assert!(said.contains("run 3 belongs to `bob`"), "{said}");
    }

    apply_with(&node, "eve", &nightly("nightly"));
    done(by(&node, "bob", "run --name nightly", "true"));
    done(by(&node, "bob", "wait nightly", ""));
    for line in ["wait nightly", "logs nightly"] {
        refused(by(&node, "cy", line, ""), "no run of a job named `nightly`");
    }
    refused(by(&node, "cy", "purge -y --name nightly", ""), "`--me` or `--owner NAME`");
    assert!(done(by(&node, "bob", "purge -y --name nightly", "")).starts_with("1 run "));
    token(&node, "fay", "--role submitter --run-as @node");
    refused(with(&node, "fay", "apply job.yaml", ""), "`name: nightly-fay`");
}

#[test]
fn last_is_ones_own_with_every_kind_of_token() {
    let node = Home::new().up();
    token(&node, "eve", "--role operator --run-as @node");
    for name in ["ann", "bob"] {
        token(&node, name, "--role submitter --run-as @node --owner lab --details all");
    }
    done(by(&node, "cy", "run -d --hold", "true"));
    for name in ["eve", "ann", "bob"] {
        done(with(&node, name, "run -d --hold", "true"));
    }

    refused(by(&node, "dan", "cancel last", ""), "`dan` has no run yet");
    done(by(&node, "cy", "cancel last", ""));
    for name in ["eve", "ann"] {
        done(with(&node, name, "cancel last", ""));
    }
    let left = node.windlass(&["ps", "--json"]).json();
    assert!(left["runs"][0]["run"] == 4 && left["runs"][1].is_null(), "{left}");
}

#[test]
fn a_denial_that_would_miss_its_user_is_refused() {
    let node = Home::new().up();
    for subject in ["user:no-such-user", "group:no-such-group"] {
        let deny = format!("access deny {subject}");
        refused(node.windlass(&words(&deny, "")), "would keep nobody out");
        admin(&node, &format!("access allow {subject} --role viewer"), "");
        admin(&node, &deny, "");
    }
}

#[test]
fn a_login_that_a_token_would_override_is_refused() {
    let node = Home::new().up();
    refused(with(&node, "data/token", "login", ""), "would go on using your token");
}
