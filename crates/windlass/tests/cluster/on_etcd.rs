//! Tests of other files once more, with the journal in etcd.

use crate::harness::all_on_etcd;

macro_rules! again {
    ($($($module:ident)? : $test:ident,)*) => {$(
        #[test]
        fn $test() {
            all_on_etcd(crate::$($module::)?$test);
        }
    )*};
}

again! {
    :every_node_accepts_requests_and_shows_all_output,
    :acknowledged_runs_are_visible_at_every_node,
    :a_worker_runs_tasks_without_a_peer_listener,
    drain_and_remove: a_drained_leader_hands_over_before_stopping_tasks,
    exec: every_node_reaches_a_task_on_every_other,
    files: files_and_artifacts_survive_the_node_that_took_them,
    worker_nodes: it_switches_to_another_control_node,
}
