//! The long tests with etcd: those of other files once more, and failures of all parts in turn.
//!
//! Left out are tests of votes and majorities among control nodes, and those that start nodes with
//! commands of their own.

use std::collections::BTreeSet;

use testkit::etcd::Etcd;
use testkit::{PATIENCE, Signal, text, until};

use crate::etcd::two;
use crate::harness::{Harness, Node, all_on_etcd};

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
    :tasks_of_a_dead_leader_move_without_overlapping,
    :a_worker_runs_tasks_without_a_peer_listener,
    clocks: a_leader_with_a_wrong_clock_steps_down,
    drain_and_remove: a_drained_leader_hands_over_before_stopping_tasks,
    drain_and_remove: only_an_unreachable_control_node_can_be_removed,
    drain_and_remove: a_removed_worker_is_cut_off_before_its_tasks_move,
    exec: every_node_reaches_a_task_on_every_other,
    files: files_and_artifacts_survive_the_node_that_took_them,
    graphs: a_workflow_runs_each_task_once_while_leaders_are_killed,
    graphs: results_lists_and_children_cross_nodes,
    leader_change: the_hook_and_the_route_follow_the_leader,
    local_copies: an_item_list_survives_the_node_that_received_it,
    local_copies: a_purge_affects_all_nodes_permanently,
    permanent_loss: moved_nodes_find_each_other_through_the_remaining_one,
    processors: the_next_leader_takes_over_the_jobs_of_a_processor,
    repair: a_drain_hands_over_what_only_that_node_has,
    rolling_restart: a_rolling_restart_does_not_disturb_tasks,
    schedules: no_tick_is_lost_or_doubled_while_leaders_are_killed,
    worker_nodes: it_switches_to_another_control_node,
}

/// Each element notes that it has run.
const ELEMENT: &str = "sleep 0.2; echo $WINDLASS_RUN.$WINDLASS_INDEX >> $0";
const ELEMENTS: usize = 12;

#[test]
fn nothing_is_lost_or_doubled_while_members_and_nodes_are_killed_and_frozen() {
    // A task that is lost with its lease would rightly run again.
    let harness = Harness::on_etcd(Etcd::start(3)).leasing(2 * PATIENCE);
    let mut nodes = two(&harness);
    let [ticks, elements] =
        ["ticks", "elements"].map(|name| harness.path(name).display().to_string());
    let lines = |file: &str| -> Vec<String> {
        std::fs::read_to_string(file).unwrap_or_default().lines().map(str::to_owned).collect()
    };
    let register =
        ["run", "--cron", "* * * * * *", "--seconds", "--overlap", "allow", "--name", "t"];
    let task = ["--cpus", "0.01", "--", "sh", "-c", "echo $WINDLASS_TICK >> $0", &ticks];
    harness.json(&nodes[0], &[&register[..], &task].concat()).unwrap();
    let mut runs = Vec::new();
    let mut goes_on = |node: &Node| {
        let array = format!("1-{ELEMENTS}");
        let submit = ["run", "-d", "--array", &array, "--", "sh", "-c", ELEMENT, &elements];
        runs.push(
            until("a run is acknowledged", || harness.json(node, &submit))["run"].to_string(),
        );
        let before = lines(&ticks).len();
        until("ticks run", || (lines(&ticks).len() > before).then_some(()));
    };
    for _ in 0..2 {
        goes_on(&nodes[1]);
        let member = harness.etcd().leader();
        harness.etcd().kill(member);
        goes_on(&nodes[0]);
        harness.etcd().restart(member);
        harness.etcd().wait_healthy();

        let member = harness.etcd().leader();
        harness.etcd().freeze(member);
        goes_on(&nodes[1]);
        harness.etcd().thaw(member);

        let leader = harness.leader(&nodes[0], 2);
        nodes.sort_by_key(|node| node.name != leader);
        nodes[0].signal(Signal::STOP);
        goes_on(&nodes[1]);
        nodes[0].signal(Signal::CONT);

        (0..2).for_each(|member| harness.etcd().kill(member));
        until("the outage is named", || {
            harness.json(&nodes[0], &["cluster", "status"])?["etcd"]["outage"].as_str().map(drop)
        });
        (0..2).for_each(|member| harness.etcd().restart(member));
        goes_on(&nodes[0]);

        let leader = harness.leader(&nodes[0], 2);
        nodes.sort_by_key(|node| node.name != leader);
        nodes[0].kill();
        goes_on(&nodes[1]);
        nodes[0].restart(&harness);
    }
    for run in &runs {
        let waited = harness.ask(&nodes[1], &["wait", run]);
        assert!(waited.status.success(), "{}", text(&waited.stderr));
    }
    let (ticks, elements) = (lines(&ticks), lines(&elements));
    for lines in [&ticks, &elements] {
        assert_eq!(lines.iter().collect::<BTreeSet<_>>().len(), lines.len(), "{lines:?}");
    }
    for element in runs.iter().flat_map(|run| (1..=ELEMENTS).map(move |at| format!("{run}.{at}"))) {
        assert!(elements.contains(&element), "{element} has not run");
    }
}
