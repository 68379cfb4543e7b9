//! Gangs whose members share one node. `tests/cluster` has those on several.

use super::*;
use crate::jobs::{read, refused, write};
use crate::node::Home;
use crate::rest::client::Call;

fn run(node: &Node, flags: &str, script: &str) -> CommandOutput {
    let flags = Vec::from_iter(flags.split_whitespace());
    node.windlass(&[&["run", "--share-nodes"], &flags[..], &["--", "sh", "-c", script]].concat())
}

fn sorted(text: &str) -> Vec<&str> {
    let mut lines = Vec::from_iter(text.lines());
    lines.sort_unstable();
    lines
}

#[test]
fn members_know_each_other_also_by_the_variables_of_torchrun() {
    let node = Home::new().up();
    let script = "test $PET_MASTER_ADDR,$MASTER_ADDR = $WINDLASS_GANG_HOSTS &&
        echo $WINDLASS_GANG_RANK$PET_NODE_RANK/$WINDLASS_GANG_SIZE$PET_NNODES $PET_MASTER_PORT";
    let shown = done(run(&node, "--gang 2 --raw", script));
    let port = shown.split_whitespace().nth(1).unwrap();
    assert_eq!(sorted(&shown), [format!("00/22 {port}"), format!("11/22 {port}")]);
}

#[test]
fn a_failure_stops_the_others_and_all_run_again() {
    let node = Home::new().up();
    let script = "echo $WINDLASS_ATTEMPT.$WINDLASS_GANG_RANK >> notes
        case $WINDLASS_ATTEMPT.$WINDLASS_GANG_RANK in
        1.1) until test -e go; do sleep 0.05; done; exit 3;; 1.2) sleep 600;; esac";
    done(run(&node, "-d --gang 3 --retries 1", script));
    assert!(reason(&node, "1", "gang").starts_with("it has succeeded, and keeps its resources"));
    until(|| read(&node, "notes").lines().count() == 3);
    until_running(&node, "1", 3);
    write(&node, "go", "");
    done(line(&node, "wait 1"));
    assert_eq!(sorted(&read(&node, "notes")), ["1.0", "1.1", "1.2", "2.0", "2.1", "2.2"]);
    assert_eq!(status(&node, "1")["elements"][2]["attempts"][0]["outcome"]["stopped"], "gang");
}

#[test]
fn the_member_that_fails_gives_the_exit_code_and_a_rerun_repeats_all() {
    let node = Home::new().up();
    let script =
        "test -e fixed && exec echo ran; test $WINDLASS_GANG_RANK = 1 && exit 7; sleep 600";
    let failed = run(&node, "--gang 2", script);
    assert_eq!(failed.0.status.code(), Some(7), "{failed}");
    write(&node, "fixed", "");
    done(line(&node, "rerun --failed 1"));
    done(line(&node, "wait 2"));
    assert_eq!(done(line(&node, "logs --raw 2")), "ran\nran\n");
}

#[test]
fn a_gang_in_a_graph_passes_on_the_files_of_its_first_member() {
    let node = Home::new().up();
    let file = "name: pair
tasks:
  - name: work
    gang: {size: 2, share_nodes: true, first_only: true}
    script: windlass rsh 1 'echo $WINDLASS_GANG_RANK' > out
    artifacts: [out]
  - name: show
    needs: [work]
    script: cat needs/work/0/out
";
    write(&node, "job.yaml", file);
    assert_eq!(done(line(&node, "run --raw --file job.yaml")), "1\n");
}

#[test]
fn the_right_of_a_member_reaches_its_own_gang_alone() {
    let node = Home::new().up();
    done(line(&node, "run -d -- sleep 600"));
    let script = "echo $WINDLASS_GANG_TOKEN > token.$WINDLASS_GANG_RANK; sleep 600";
    done(run(&node, "-d --gang 2", script));
    until_running(&node, "2", 2);
    let token = until(|| read(&node, "token.0").strip_suffix('\n').map(str::to_owned));
    let member = Owner { node: &node, token };
    assert_eq!(done(member.line("exec 2/main[1] -- printenv WINDLASS_GANG_RANK")), "1\n");
    refused(member.line("exec 1 -- true"), "not a member of the same gang");
    for words in ["ps", "logs 1", "cancel 2", "run -- true"] {
        refused(member.line(words), "a member of a gang may start commands in the others, but not");
    }
    for path in ["overview", "search?text=a", "runs/1/timeline", "queue"] {
        let bearer = format!("Bearer {}", member.token);
        Call::get(&node, format!("/v1/{path}")).header("authorization", bearer).answer().with(403);
    }
    done(line(&node, "cancel 2"));
    line(&node, "wait 2");
    refused(member.line("exec 2/main[1] -- true"), "does not accept the token");
}

#[test]
fn what_a_gang_cannot_do_is_refused_before_it_is_submitted() {
    let node = Home::new().up();
    refused(line(&node, "run --gang 2 -- true"), "the nodes can hold 1 of its 2 members");
    refused(line(&node, "rsh 1 true"), "this is not a member of a gang");
    write(
        &node,
        "job.yaml",
        "name: pair\ntasks: [{name: a, gang: 2, array: 1-3, command: ['true']}]\n",
    );
    refused(line(&node, "plan job.yaml"), "cannot be used with an array");
}
