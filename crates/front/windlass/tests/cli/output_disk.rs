//! A worker keeps its output within `--output-disk`, although only the control nodes know what still runs there.

use crate::jobs::done;
use crate::node::{Home, join, until};

#[test]
fn a_worker_removes_only_the_output_of_ended_attempts() {
    let alpha = Home::new().up_with(&["--peer", "127.0.0.1:0"]);
    let _beta = join(&alpha, ":", "worker", &["--cpus", "2", "--output-disk", "1MiB"]);
    let logs = |run| alpha.windlass(&["logs", run]);
    done(alpha.windlass(&["run", "-d", "--on", "beta", "--", "sh", "-c", "seq 600000; sleep 600"]));
    until(|| logs("1").stdout().ends_with("\n600000\n").then_some(()));
    // More than readers keep in their cache.
    done(alpha.windlass(&["run", "-d", "--on", "beta", "--", "seq", "1200000"]));
    done(alpha.windlass(&["wait", "2"]));
    let file = alpha.home().path().join("beta/output/own/2-0-0-1/001.out");
    until(|| (!file.exists()).then_some(()));
    assert!(testkit::text(&logs("2").0.stderr).contains("(retention)"));
    assert_eq!(logs("1").stdout().lines().count(), 600_000);
}
