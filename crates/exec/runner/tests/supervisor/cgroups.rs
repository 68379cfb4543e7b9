//! Tasks that create cgroups inside their own: they are tracked, signalled and ended all the same.

use model::{Ending, StopCause, TaskSpec};
use runner::containment::Kind;

use super::support::*;

/// Changes to the directory of the task's own cgroup.
const ENTER: &str = r#"open C, "/proc/self/cgroup"; m{/windlass-[^/]+/(\d+)$} and $own = $1 for <C>;
    chdir "$ENV{BASE}/$own" or die; sub put { open F, ">", $_[0]; syswrite F, $_[1]; close F }"#;

/// A Perl task, which writes to FILE when it is ready.
fn perl(node: &Node, script: &str) -> TaskSpec {
    let mut spec = task(&["perl", "-e", &format!("{ENTER} {script}")]);
    let variable = |name: &str, value: String| (name.to_owned(), value);
    spec.env = vec![
        variable("BASE", node.base().unwrap().display().to_string()),
        variable("FILE", node.path("ready").display().to_string()),
    ];
    spec
}

#[test]
fn processes_that_move_between_cgroups_are_not_missed() {
    // Leaves processes behind that keep creating cgroups, moving between them, and removing them.
    let script = r#"$file = "$ENV{FILE}$ENV{WINDLASS_INDEX}";
        if (fork) { select undef, undef, undef, 0.01 until -s $file; exit }
        $SIG{TERM} = "IGNORE"; close STDOUT; close STDERR; put $file, $$; fork;
        while (1) { mkdir "$$-$_" for 1..9; put "$$-5/cgroup.procs", 0; put "cgroup.procs", 0;
                    rmdir "$$-$_" for 1..9 }"#;
    for kind in [Kind::V1, Kind::V2] {
        let mut node = Node::with(Some(kind), 8000);
        let mut spec = perl(&node, script);
        spec.grace_ms = 1_000;
        node.start(&spec, &[1, 2, 3, 4, 5, 6]);
        for index in 1..=6 {
            assert_eq!(node.end(index).ending, Ending::Exited { code: 0 }, "{kind}");
            let file = node.path(&format!("ready{index}"));
            let pid = std::fs::read_to_string(file).unwrap().parse().unwrap();
            assert!(!is_alive(pid), "{kind}: attempt {index} has ended, and {pid} lives");
        }
    }
}

/// Cancels a task once it is ready. It must then exit by itself, long before its grace period is
/// over.
fn check_canceled(kind: Kind, script: &str) {
    let mut node = Node::with(Some(kind), 4000);
    let mut spec = perl(&node, script);
    spec.grace_ms = 3_600_000;
    node.start(&spec, &[1]);
    let ready = node.path("ready");
    wait_until("it is ready", || ready.exists());
    node.stop(1, StopCause::Cancel);
    let outcome = node.end(1);
    assert_eq!(
        (outcome.ending, outcome.stopped),
        (Ending::Exited { code: 5 }, Some(StopCause::Cancel))
    );
}

#[test]
fn a_task_with_a_threaded_cgroup_can_be_cancelled() {
    let script = r#"$SIG{TERM} = sub { exit 5 }; mkdir "in"; put "in/cgroup.type", "threaded";
        put $ENV{FILE}, 1; sleep 1 while 1"#;
    check_canceled(Kind::V2, script);
}

#[test]
fn a_task_that_froze_some_of_its_processes_is_thawed_to_end() {
    let script = r#"$SIG{TERM} = sub { exit 5 }; $child = fork; sleep 1 while !$child;
        $SIG{TERM} = "IGNORE"; mkdir "in"; put "in/cgroup.procs", $child; put "in/NAME", "STATE";
        put $ENV{FILE}, 1; wait; exit $? >> 8"#;
    for (kind, name, state) in
        [(Kind::V1, "freezer.state", "FROZEN"), (Kind::V2, "cgroup.freeze", "1")]
    {
        check_canceled(kind, &script.replace("NAME", name).replace("STATE", state));
    }
}
