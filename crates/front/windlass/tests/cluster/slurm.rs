//! Jobs of `sbatch` on several nodes.

use testkit::{CommandOutput, until};

use crate::gangs::until_ready;
use crate::harness::{Harness, Node};

/// The output of a script that calls Slurm's commands at this node, and has to succeed.
#[track_caller]
fn sh(harness: &Harness, node: &Node, script: &str) -> String {
    let (links, mut shell) =
        (harness.path("links"), testkit::command("/bin/bash".as_ref(), &harness.path("")));
    if !links.exists() {
        harness.windlass().args(["slurm", "link", "links"]).output().unwrap();
    }
    shell.env("PATH", format!("{}:{}", links.display(), std::env::var("PATH").unwrap()));
    let shown = CommandOutput(
        shell.env("WINDLASS_NODE", node.api()).args(["-c", script]).output().unwrap(),
    );
    assert!(shown.0.status.success(), "{shown}");
    shown.stdout()
}

fn two_nodes() -> (Harness, [Node; 2]) {
    let harness = Harness::with_lease(2 * testkit::PATIENCE);
    let a = harness.start_first("a");
    let worker = harness.join("w", &a, "worker");
    until_ready(&harness, &a, 2);
    (harness, [a, worker])
}

fn write_script(harness: &Harness, script: &str) {
    std::fs::write(harness.path("job.sh"), format!("#!/bin/bash\n{script}\n")).unwrap();
}

#[test]
fn srun_and_mpirun_fill_node_after_node() {
    testkit::needs::programs(&["mpirun"]);
    let (harness, [a, _worker]) = two_nodes();
    let script = r#"echo $SLURM_NNODES $SLURM_TASKS_PER_NODE $(scontrol show hostnames | sort -u | wc -l) $(scontrol show hostnames | grep -cx $SLURMD_NODENAME) ${RANK-none}
        export MINE=set
        echo in | srun -l sh -c 'echo $SLURM_LOCALID $SLURM_NODEID $MINE $(cat); scontrol show hostnames | sed -n $((SLURM_NODEID + 1))p | grep -qx $SLURMD_NODENAME' | sort
        for node in a w; do srun -N1 -n1 -w $node printenv WINDLASS_NODE_NAME; done
        srun sh -c 'exit $SLURM_PROCID' 2>&-; echo $?
        mpirun --allow-run-as-root --bind-to none --mca oob_tcp_if_include lo sh -c 'echo $OMPI_COMM_WORLD_RANK $WINDLASS_GANG_RANK' | sort | xargs"#;
    write_script(&harness, script);
    let shown = sh(
        &harness,
        &a,
        "sbatch -W -Q -n4 -o out job.sh; cat out; sacct -nP -o nnodes,ncpus,state",
    );
    let expected = "2 2(x2) 2 1 none\n0: 0 0 set in\n1: 1 0 set in\n2: 0 1 set in\n3: 1 1 set in\na\nw\n3\n0 0 1 0 2 1 3 1\n2|4|COMPLETED\n";
    assert_eq!(shown, expected);
    assert_eq!(
        sh(
            &harness,
            &a,
            "srun -N2 printenv WINDLASS_NODE_NAME | sort; srun -x a printenv SLURM_JOB_NODELIST"
        ),
        "a\nw\nw\n"
    );
}

#[test]
fn a_step_has_the_umask_of_srun_on_each_node() {
    let (harness, [a, _worker]) = two_nodes();
    write_script(&harness, "umask 077; srun sh -c umask; srun --umask=007 sh -c umask");
    let shown = sh(&harness, &a, "umask 022; sbatch -W -Q -N2 -o out job.sh; cat out");
    assert_eq!(shown, "0077\n0077\n0007\n0007\n");
}

#[test]
fn a_step_under_another_group_runs_only_on_the_node_of_srun() {
    if !rustix::process::geteuid().is_root() {
        return testkit::skip("needs root");
    }
    let (harness, [a, _worker]) = two_nodes();
    // Like `sg`, and without the right of root to look into any process.
    let script = r#"sg='setpriv --regid 4002 --groups 0,4002 --bounding-set -sys_ptrace --inh-caps -sys_ptrace'
        $sg srun -N1 -n1 id -g
        $sg bash -c "srun -N1 -n1 id -g ${WINDLASS_STEPS##*/}>&-; true"
        $sg srun id -g 2>&1 | grep -c 'would get your primary group'"#;
    write_script(&harness, script);
    assert_eq!(sh(&harness, &a, "sbatch -W -Q -N2 -o out job.sh; cat out"), "4002\n4002\n1\n");
}

#[test]
fn submitit_has_two_tasks_on_each_of_two_nodes() {
    let (harness, [a, _worker]) = two_nodes();
    let python = testkit::needs::python("submitit").display().to_string();
    let program = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cli/slurm/clients/with_submitit.py");
    assert_eq!(
        sh(&harness, &a, &format!("{python} {program} two")),
        "[(0, 0, 0, 2), (1, 1, 0, 2), (2, 0, 1, 2), (3, 1, 1, 2)]\n"
    );
}

#[test]
fn steps_on_all_nodes_get_signals_and_are_gone_before_a_requeued_job_starts_again() {
    let (harness, [a, _worker]) = two_nodes();
    let script = r#"if test $SLURM_RESTART_COUNT; then for pid in $(cat pids); do ! kill -0 $pid 2>&- || exit 1; done; exit; fi
        srun bash -c 'trap "echo $SLURM_NODEID >> got" USR1; echo $$ >> pids; while :; do sleep 0.05; done'"#;
    write_script(&harness, script);
    let lines = |name: &str| {
        std::fs::read_to_string(harness.path(name)).unwrap_or_default().lines().count()
    };
    sh(&harness, &a, "sbatch -N2 job.sh");
    until("both tasks listen", || lines("pids") == 2);
    sh(&harness, &a, "scancel -s USR1 1");
    until("both have got it", || lines("got") == 2);
    assert_eq!(sh(&harness, &a, "sort got | xargs; scontrol requeue 1"), "0 1\n");
    assert!(harness.ask(&a, &["wait", "1"]).status.success());
}

/// Waits until a task has written its node's name to the file, and returns that node.
fn node_named_in<'a>(harness: &Harness, file: &str, nodes: &'a mut [Node]) -> &'a mut Node {
    let name = || std::fs::read_to_string(harness.path(file)).unwrap_or_default();
    until("the task runs", || name().ends_with('\n'));
    nodes.iter_mut().find(|node| node.name == name().trim()).unwrap()
}

#[test]
fn a_step_outlasts_the_daemon_of_its_node_but_neither_srun_nor_its_member() {
    let (harness, [a, worker]) = two_nodes();
    let mut workers = [worker, harness.join("x", &a, "worker")];
    until_ready(&harness, &a, 3);
    let script = r"other='srun -r1 -N1 -n1 sh -c'
        $other 'echo $WINDLASS_NODE_NAME > first; seq 1000; until test -e go; do sleep 0.05; done; seq 1001 90000; touch ended; exit 7' > numbers
        echo $? > code
        $other 'echo $$ > pid; exec sleep 600' &
        until test -s pid; do sleep 0.05; done; kill -9 $!
        while grep -q sleeping /proc/$(cat pid)/status; do sleep 0.05; done
        $other 'echo $WINDLASS_NODE_NAME > last; exec sleep 600'
        true";
    write_script(&harness, script);
    sh(&harness, &a, "sbatch --no-requeue -N2 -w w,x job.sh");

    let second = node_named_in(&harness, "first", &mut workers);
    second.kill();
    std::fs::write(harness.path("go"), "").unwrap();
    until("the task has ended without a daemon", || harness.path("ended").exists());
    second.restart(&harness);

    let second = node_named_in(&harness, "last", &mut workers);
    assert_eq!(sh(&harness, &a, "seq 90000 | cmp - numbers && cat code"), "7\n");

    second.kill_supervisor();
    assert!(!harness.ask(&a, &["wait", "1"]).status.success());
    assert_eq!(sh(&harness, &a, "sacct -nP -o state"), "NODE_FAIL\n");
}

#[test]
fn jobs_go_on_without_the_leader_and_those_on_it_are_requeued_unless_they_forbid_that() {
    let harness = Harness::new();
    let [mut leader, other, third] = harness.three();
    until_ready(&harness, &other, 3);
    write_script(
        &harness,
        "touch started-$SLURM_JOB_ID; test $SLURM_RESTART_COUNT || sleep 600; sbatch --wait --wrap true",
    );
    let drain = |verb: &str| {
        [&other, &third].map(|node| harness.json(&other, &["node", verb, node.name]).unwrap())
    };
    sh(&harness, &other, &format!("sbatch --no-requeue -w {} job.sh", leader.name));
    drain("drain");
    sh(
        &harness,
        &other,
        "sbatch job.sh; until test -e started-1 -a -e started-2; do sleep 0.05; done",
    );
    drain("resume");
    harness.leader(&other, 3);
    leader.kill();
    until("all have ended", || {
        harness.ask(&other, &["wait", "1", "2"]).stdout.ends_with(b"2: succeeded\n")
    });
    assert_eq!(
        sh(&harness, &other, "sacct -nP -o state | xargs"),
        "NODE_FAIL COMPLETED COMPLETED\n"
    );
}
