//! Runs that tasks submit.

use super::{GATE, reach, run, states, submit};
use crate::jobs::{done, read, refused, write};
use crate::node::{Home, Node, until};

fn parent(node: &Node, flags: &[&str], script: &str) -> crate::node::CommandOutput {
    node.windlass(&[&["run", "--children"], flags, &["--", "sh", "-ec", script]].concat())
}

#[test]
fn waiting_parents_do_not_block_their_children_on_one_cpu() {
    let node = Home::new().up_as("alpha", "1", &[]);
    let script = "windlass run --children -- windlass run -- echo deep $WINDLASS_INDEX";
    let shown = done(parent(&node, &["--array", "1-3", "--raw"], script));
    assert_eq!(shown, "deep 1\ndeep 2\ndeep 3\n");
    assert_eq!(
        node.windlass(&["graph", "1", "--json"]).json()["runs"].as_array().unwrap().len(),
        7
    );
}

#[test]
fn a_retry_finds_its_named_child_again_and_loses_the_others() {
    let node = Home::new().up();
    let script = format!(
        "windlass run -d --name kept -- sh -c 'echo ran >> log; {GATE}' >> named
         test $WINDLASS_ATTEMPT = 2 && touch go && exit
         windlass run -d -- sleep 1000 > /dev/null
         exit 1"
    );
    done(parent(&node, &["--retries", "1", "--retry-backoff", "10ms"], &script));
    assert_eq!((read(&node, "named"), read(&node, "log")), ("2\n2\n".into(), "ran\n".into()));
    assert_eq!([states(&node, "2"), states(&node, "3")], ["main=succeeded", "main=canceled"]);
}

#[test]
fn a_run_ends_after_its_children_and_shows_them() {
    let node = Home::new().up();
    let child =
        format!("windlass run -d --name piece -- sh -c \"{GATE}; echo from below\" > /dev/null");
    let job = format!(
        "tasks: [{{name: top, children: true, script: '{child}'}}]\nfinally: [{{name: clean, script: echo clean}}]"
    );
    submit(&node, &job);
    reach(&node, "top=succeeded clean=waiting");
    write(&node, "go", "");
    done(node.windlass(&["wait", "g"]));
    check!(node, ["graph", "g"], @r"
    exit code: 0
    --- stdout ---
    run 1 (g)  succeeded
    ├─ top  succeeded
    │  └─ run 2 (piece)  succeeded
    └─ clean  succeeded  finally
    ");
    check!(node, ["logs", "g"], @r"
    exit code: 0
    --- stdout ---
    [clean] clean
    [2/main] from below
    ");
    assert!(done(node.windlass(&["status", "g"])).contains("piece  succeeded  1/top"));
    assert!(done(node.windlass(&["status", "piece"])).contains("child of   run 1"));
}

#[test]
fn a_cancel_reaches_the_children() {
    let node = Home::new().up();
    done(parent(&node, &["-d"], "windlass run -d -- sleep 1000 > child; sleep 1000"));
    until(|| (read(&node, "child") == "2\n").then_some(()));
    done(node.windlass(&["cancel", "1"]));
    node.windlass(&["wait", "1"]);
    assert_eq!(states(&node, "2"), "main=canceled");
}

#[test]
fn the_token_of_a_task_is_for_its_own_children_and_ends_with_its_attempt() {
    let node = Home::new().up();
    done(node.windlass(&["run", "-d", "--", "sleep", "1000"]));
    refused(parent(&node, &[], "windlass cancel 1"), "is not a child of");
    for command in
        ["token create t --role admin --run-as @node", "secret set s --file /etc/hostname", "down"]
    {
        refused(
            parent(&node, &[], &format!("windlass {command}")),
            "a task may submit and cancel children, but not",
        );
    }
    done(parent(
        &node,
        &[],
        "windlass cancel $(windlass run -d -- sleep 1000); echo $WINDLASS_TOKEN > token",
    ));
    refused(
        node.windlass(&["run", "--token-file", "token", "--", "true"]),
        "does not accept the token",
    );
    assert_eq!(done(run(&node, "tasks: [{script: 'echo \"<$WINDLASS_TOKEN>\"'}]")), "<>\n");
}

#[test]
fn a_task_trusts_the_certificate_of_its_node() {
    let node = Home::new().up_listening_at("0.0.0.0:0", &[]);
    assert_eq!(done(parent(&node, &[], "windlass run -- echo secure")), "secure\n");
}
