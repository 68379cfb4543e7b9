//! The guide's job that reboots only the servers that ask for it. The fleet runs it with real reboots.

use testkit::{text, until};

use crate::harness::Harness;

const GUIDE: &str = include_str!("../../../../../docs/guides/servers.md");

#[test]
fn only_the_node_with_the_file_is_rebooted() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let _b = harness.join("b", &a, "worker");
    crate::gangs::until_ready(&harness, &a, 2);

    let (_, job) = GUIDE.split_once("# reboot.yaml\n").unwrap();
    let (job, _) = job.split_once("```").unwrap();
    let file_of_node = |name| format!("{}-$WINDLASS_NODE_NAME", harness.path(name).display());
    let job = job.replace("/run/reboot-required", &file_of_node("required"));
    let job = job.replace("systemctl reboot", &format!("touch {}", file_of_node("rebooted")));
    assert!(!job.contains("systemctl"), "{job}");
    std::fs::write(harness.path("reboot.yaml"), job).unwrap();

    let nothing_to_do = harness.ask(&a, &["run", "--file", "reboot.yaml"]);
    assert!(nothing_to_do.status.success(), "{}", text(&nothing_to_do.stderr));

    std::fs::write(harness.path("required-b"), "").unwrap();
    let run = text(&harness.ask(&a, &["run", "-d", "--file", "reboot.yaml"]).stdout);
    until("b is rebooted and a is skipped", || {
        let status = harness.json(&a, &["status", run.trim()])?;
        (harness.path("rebooted-b").exists() && status["run"]["counts"]["skipped"] == 1)
            .then_some(())
    });
    assert!(!harness.path("rebooted-a").exists());
}
