//! A node on ECS while its cluster loses its leader.

use testkit::ecs::{Ecs, FLAGS, Fault, KEYS};
use testkit::{PATIENCE, text, until};

use crate::harness::Harness;

#[test]
pub(crate) fn the_next_leader_finds_the_tasks_on_ecs_and_starts_none_again() {
    let (harness, ecs) = (Harness::with_lease(PATIENCE), Ecs::start());
    let mut nodes = Vec::from(harness.three());
    let (keys, go) = (harness.path("keys"), harness.path("go"));
    std::fs::write(&keys, KEYS).unwrap();
    let mut set = harness.windlass();
    set.args(["secret", "set", "keys", "-N", nodes[0].api()]);
    assert!(set.stdin(std::fs::File::open(keys).unwrap()).output().unwrap().status.success());
    let own = ["--name", "aws", "--slots", "4", "--secret", "keys", "--aws-endpoint", &ecs.url];
    harness.json(&nodes[1], &[&["node", "add"], &FLAGS[..], &own].concat()).unwrap();

    let task = format!("echo up; until test -e {}; do sleep 0.05; done", go.display());
    let run = |array| {
        let flags = ["run", "-d", "--on", "aws", "--image", "debian", "--array", array];
        let submitted = harness.ask(&nodes[2], &[&flags[..], &["--", "sh", "-c", &task]].concat());
        assert!(submitted.status.success(), "{}", text(&submitted.stderr));
    };
    run("1-2");
    for node in &nodes {
        until("each node reads them", || {
            harness.ask(node, &["logs", "--raw", "1"]).stdout == b"up\nup\n"
        });
    }
    // The leader never learns of the next two.
    ecs.fail_always("RunTask", &[Some(Fault::LoseAnswer)]);
    run("1-4");
    until("all slots are taken", || ecs.running() == 4);
    let leader = harness.leader(&nodes[0], 3);
    nodes.remove(nodes.iter().position(|node| node.name == leader).unwrap()).kill();
    ecs.fail_always("RunTask", &[]);
    std::fs::write(go, "").unwrap();
    until("another one leads", || harness.leader(&nodes[0], 3) != leader);
    for (run, elements) in [("1", 2), ("2", 4)] {
        assert!(harness.ask(&nodes[0], &["wait", run]).status.success());
        assert_eq!(
            text(&harness.ask(&nodes[1], &["logs", "--raw", run]).stdout),
            "up\n".repeat(elements)
        );
    }
    assert_eq!(ecs.tasks().len(), 6);
}
