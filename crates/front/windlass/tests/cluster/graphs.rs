//! Graphs and children on several nodes.

use testkit::{PATIENCE, text, until};

use crate::harness::Harness;
use crate::workflows::Workflow;

#[test]
pub(crate) fn a_workflow_runs_each_task_once_while_leaders_are_killed() {
    // A task that is lost with its lease would rightly run again.
    let harness = Harness::with_lease(PATIENCE);
    let mut nodes = harness.three();
    let (file, marks) = (harness.path("workflow.json"), harness.path("marks"));
    let workflow = Workflow::new(7, 1_000, &marks);
    std::fs::write(&file, &workflow.job).unwrap();
    harness.json(&nodes[0], &["run", "-d", "--file", file.to_str().unwrap()]).unwrap();
    for count in [50, 350, 650] {
        until("more tasks have run", || {
            (std::fs::read_dir(&marks).ok()?.count() >= count).then_some(())
        });
        let leader = harness.leader(&nodes[0], 3);
        nodes.sort_by_key(|node| node.name != leader);
        nodes[0].kill();
        until("another one leads", || (harness.leader(&nodes[1], 3) != leader).then_some(()));
        nodes[0].restart(&harness);
    }
    let ended = harness.ask(&nodes[1], &["wait", "1"]);
    assert!(ended.status.success(), "{}", text(&ended.stderr));
    workflow.check_marks();
}

#[test]
pub(crate) fn results_lists_and_children_cross_nodes() {
    let harness = Harness::new();
    let control = harness.start_first("a");
    let _worker = harness.join("w", &control, "worker");
    let job = "tasks:
- {name: list, nodes: {names: [a]}, script: 'echo one > $WINDLASS_ITEMS'}
- name: each
  needs: [list]
  each: ${tasks.list.items}
  nodes: {names: [w]}
  children: true
  script: windlass run --on a -- echo $WINDLASS_ITEM on $WINDLASS_NODE_NAME > $WINDLASS_RESULT
- {name: join, needs: [each], nodes: {names: [a]}, command: [echo, '${tasks.each.result}']}";
    let file = harness.path("job.yaml");
    std::fs::write(&file, job).unwrap();
    let ran = harness.ask(&control, &["run", "--file", file.to_str().unwrap()]);
    assert_eq!(text(&ran.stdout), "[join] [\"one on w\"]\n", "{}", text(&ran.stderr));
}
