//! Sweeps and their alerts across nodes and leaders.

use testkit::{text, until};

use crate::harness::Harness;

#[test]
pub(crate) fn a_sweep_on_a_worker_outlives_the_leader_and_raises_its_alert_once() {
    let harness = Harness::with_lease(2 * testkit::PATIENCE);
    let [mut leader, other, _third] = harness.three();
    let _worker = harness.join("w", &other, "worker");
    let ask = |words: &[&str]| {
        let answer = harness.ask(&other, words);
        assert!(answer.status.success(), "{words:?}: {}", text(&answer.stderr));
        text(&answer.stdout)
    };
    let [rows, go] = ["rows.csv", "go"].map(|name| harness.path(name).display().to_string());
    std::fs::write(&rows, "city\nOslo\nLima\nPune\n").unwrap();
    ask(&["run", "--name", "next", "--every", "1000h", "--", "true"]);
    let script = "until test -e $0; do sleep 0.05; done; echo in $1 > $WINDLASS_RESULT";
    let flags = ["--each-row", &rows, "--parallel", "1", "--on", "w", "--on-success", "job:next"];
    until("the worker is known", || harness.ask(&other, &["node", "status", "w"]).status.success());
    let run =
        ask(&[&["run", "-d"], &flags[..], &["--", "sh", "-c", script, &go, "{city}"]].concat());
    leader.kill();
    std::fs::write(&go, "").unwrap();
    ask(&["wait", run.trim()]);

    let results = harness.json(&other, &["results", run.trim()]).unwrap();
    for (at, city) in ["Oslo", "Lima", "Pune"].into_iter().enumerate() {
        let row = &results["results"][at];
        assert!(row["item"]["city"] == city && row["result"] == format!("in {city}"), "{row}");
    }
    let started = harness.json(&other, &["ps", "--all", "next"]).unwrap();
    assert_eq!(started["runs"].as_array().unwrap().len(), 1);
}
