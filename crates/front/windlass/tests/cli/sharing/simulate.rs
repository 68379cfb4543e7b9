//! Simulations of traces, and of what a node has really done.

use super::*;
use crate::jobs::{refused, write};
use crate::node::Home;

/// A wide job waits for the first, and a short one can pass it.
const TRACE: &str = "; MaxProcs: 4
1  0   0 100 3 -1 -1 3 100 -1 1 7 -1 -1 -1 -1 -1 -1
2 10  90  50 4 -1 -1 4  60 -1 1 8 -1 -1 -1 -1 -1 -1
3 20 130  20 1 -1 -1 1  30 -1 1 8 -1 -1 -1 -1 -1 -1
";

#[test]
fn a_trace_is_simulated_without_a_node() {
    let home = Home::new();
    std::fs::write(home.path().join("t.swf"), TRACE).unwrap();
    let simulate =
        |flags: &[&str]| home.windlass(&[&["simulate", "--trace", "t.swf"], flags].concat());
    let longest =
        |flags: &[&str]| simulate(&[flags, &["--json"]].concat()).json()["wait_max_s"].clone();
    assert_eq!(longest(&[]), 90.0);
    assert_eq!(longest(&["--nodes", "4x1"]), 90.0);
    assert_eq!(longest(&["--backfill", "off"]), 130.0);
    assert_eq!(longest(&["--add-nodes", "1x4"]), 0.0);
    assert_eq!(longest(&["--priority", "8=90", "--preemptible"]), 60.0);
    insta::assert_snapshot!(done(simulate(&[])), @r"
    2m 30s on 1 node(s) with 4 CPUs

               JOBS  MEAN WAIT  LONGEST WAIT  SLOWDOWN  UTILIZATION
    simulated     3      30.0s        1m 30s      1.60        86.7%
    real          3     1m 13s        2m 10s      3.77        76.5%

    OWNER  JOBS  MEAN WAIT  LONGEST WAIT  SLOWDOWN  UTILIZATION  REAL MEAN WAIT
    7         1        0ms           0ms      1.00        50.0%             0ms
    8         2      45.0s        1m 30s      1.90        36.7%          1m 50s
    ");
    refused(simulate(&["--weight", "9=2"]), "no job has the owner `9`");
    std::fs::write(home.path().join("t.swf"), format!("{TRACE}4 30 x\n")).unwrap();
    refused(simulate(&[]), "line 5: it has 3 column(s)");
}

#[test]
fn the_history_of_a_node_gives_its_real_waits_and_more_nodes_shorter_ones() {
    let node = Home::new().up();
    refused(line(&node, "simulate --history 1h"), "has run to its end");
    let graph = "name: g\ntasks:\n  - {name: a, command: [sleep, '2']}\n  - {name: b, command: [sleep, '1'], needs: [a]}\n";
    write(&node, "job.yaml", graph);
    for words in [
        "--cpus 4 -- sleep 8",
        "--array 1-6 --cpus 2 -- sleep 3",
        "--cpus 4 -- sleep 2",
        "--file job.yaml",
    ] {
        done(line(&node, &format!("run -d {words}")));
    }
    done(line(&node, "wait 1 2 3 4"));
    let report = line(&node, "simulate --history 1h --json").json();
    let mean = |figures: &Value| figures["wait_mean_s"].as_f64().unwrap();
    assert_eq!((&report["jobs"], &report["real"]["jobs"]), (&10.into(), &10.into()));
    assert!((mean(&report) / mean(&report["real"]) - 1.0).abs() <= 0.1, "{report}");
    assert_eq!(report, line(&node, "simulate --history 1h --json").json());
    assert_eq!(mean(&line(&node, "simulate --history 1h --add-nodes 2x16 --json").json()), 0.0);
}
