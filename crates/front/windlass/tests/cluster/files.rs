//! Files and artifacts between nodes.

use testkit::{PATIENCE, text, until};

use crate::harness::{Harness, Node};

#[test]
pub(crate) fn files_and_artifacts_survive_the_node_that_took_them() {
    let harness = Harness::with_lease(PATIENCE);
    let [mut a, b, c] = harness.three();
    let worker = harness.join("w", &a, "worker");
    let content: Vec<u8> = (0..5u32 << 18).flat_map(u32::to_le_bytes).collect();
    std::fs::write(harness.path("in"), &content).unwrap();
    let job = "tasks:
- {name: first, nodes: {names: [LEADER]}, script: 'seq 1000000 > made', artifacts: [made]}
- name: second
  needs: [first]
  approval: Go on?
  nodes: {names: [w]}
  files: [in]
  script: cat in needs/first/made > out
  artifacts: [out]";
    std::fs::write(harness.path("job.yaml"), job.replace("LEADER", a.name)).unwrap();
    let succeed = |node, words: &[&str]| {
        let ran = harness.ask(node, words);
        assert!(ran.status.success(), "{words:?}: {}", text(&ran.stderr));
    };
    let file = harness.path("job.yaml").display().to_string();
    harness.json(&a, &["run", "-d", "--file", &file]).unwrap();
    until("the first task has ended", || {
        (harness.json(&b, &["artifact", "ls", "1"])?["elements"] != serde_json::json!([]))
            .then_some(())
    });
    a.kill();
    until("another one leads", || (harness.leader(&b, 3) != a.name).then_some(()));
    succeed(&b, &["approve", "1/second"]);
    succeed(&c, &["wait", "1"]);

    let token = harness.path("viewer");
    std::fs::write(&token, harness.ask(&b, &["token", "create", "v", "--role", "viewer"]).stdout)
        .unwrap();
    // The worker may forward to either node.
    harness.catch_up(&c);
    let (token, to) = (token.to_str().unwrap(), harness.path("got").display().to_string());
    succeed(&worker, &["artifact", "get", "1/second", "--to", &to, "--token-file", token]);
    let made: String = (1..=1_000_000).map(|number| format!("{number}\n")).collect();
    assert!(
        std::fs::read(harness.path("got/out")).unwrap() == [content, made.into_bytes()].concat()
    );
    let upload =
        harness.ask(&worker, &["run", "--upload", &file, "--token-file", token, "--", "true"]);
    assert!(text(&upload.stderr).contains("upload files"), "{}", text(&upload.stderr));
}

#[test]
fn the_outputs_for_many_files_come_from_a_worker_and_survive_the_node_that_took_them() {
    let harness = Harness::with_lease(PATIENCE);
    let [mut a, b, _c] = harness.three();
    let _worker = harness.join("w", &a, "worker");
    for number in 0..40 {
        std::fs::write(harness.path(&format!("{number}.in")), format!("file {number}")).unwrap();
    }
    let succeed = |node: &Node, line: &str| {
        let words = Vec::from_iter(line.split(' '));
        let ran = harness.command_for(node, &words).current_dir(harness.path("")).output().unwrap();
        assert!(ran.status.success(), "{line}: {}", text(&ran.stderr));
    };

    succeed(&a, "run --on w --cpus 0.1 --each-file *.in --get {} -- sed -i s/file/done/ {}");
    a.kill();
    until("another one leads", || (harness.leader(&b, 3) != a.name).then_some(()));
    succeed(&b, "artifact get 1 --to again");
    for number in 0..40 {
        for path in [format!("{number}.in"), format!("again/{number}.in")] {
            assert_eq!(
                std::fs::read_to_string(harness.path(&path)).unwrap(),
                format!("done {number}")
            );
        }
    }
}
