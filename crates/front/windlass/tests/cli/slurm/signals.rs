//! Who gets which signal, and jobs that requeue themselves.

use testkit::Signal;

use super::Site;
use crate::jobs::{done, line, read, refused, write};
use crate::waiting::Frozen;

/// The script, a child of it and a step note the signals that they get.
const LISTENERS: &str = r#"#!/bin/bash
listen() { for signal in USR1 USR2 HUP; do trap "echo $1 $signal >> got" $signal; done; touch $1; while :; do sleep 0.05; done; } 2>/dev/null
export -f listen
listen child & srun bash -c 'listen step' & listen script"#;

#[test]
fn scancel_signals_the_steps_the_script_or_all() {
    let site = Site::new();
    write(&site, "job.sh", LISTENERS);
    site.out("sbatch job.sh");
    site.until("ls child script step | xargs", "child script step\n");
    site.out("scancel 1 --signal USR2");
    site.until("cat got", "step USR2\n");
    site.out("scancel -b -s 10 1");
    site.until("cat got", "step USR2\nscript USR1\n");
    site.out("scancel -f -s SIGHUP 1");
    site.until("sort -u got | xargs", "child HUP script HUP script USR1 step HUP step USR2\n");
}

#[test]
fn the_signal_before_the_time_limit_goes_to_the_steps_or_with_b_to_the_script() {
    let site = Site::new();
    // Without a trap, it ends whoever gets it. The first step may start after it.
    let script = "srun sleep 20; echo step $?";
    assert_eq!(site.batch("-t 100 --signal=USR2@5995", script).lines().last(), Some("step 140"));
    assert!(site.batch("-t 100 --signal B:USR2@5999", script).starts_with("exit code 140"));
    assert_eq!(site.batch("--signal=USR2@90", "echo without a limit"), "without a limit\n");
}

#[test]
fn a_job_requeues_itself_under_the_same_id_although_it_exits_at_once() {
    let site = Site::new();
    let script = "trap '' TERM; echo $SLURM_JOB_ID ${SLURM_RESTART_COUNT-none}; test \"$SLURM_RESTART_COUNT\" = 2 || { scontrol requeue $SLURM_JOB_ID; exit 9; }";
    let shown = site.batch("", script);
    let own = shown.lines().filter(|line| !line.ends_with("DUE TO JOB REQUEUE ***"));
    assert_eq!(Vec::from_iter(own), ["1 none", "1 1", "1 2"]);
    assert_eq!(site.out("sacct -nP -o jobid,state"), "1|COMPLETED\n");
    site.out("sbatch --no-requeue -o out --wrap 'scontrol requeue $SLURM_JOB_ID; echo $?'");
    done(line(&site, "wait 2"));
    assert!(read(&site, "out").contains("must not run twice"));
    refused(site.sh("scontrol requeue 2"), "has ended");
}

#[test]
fn a_step_of_a_requeued_job_appends_to_its_file() {
    let site = Site::new();
    let script = r"trap '' TERM; srun -o step.out echo ${SLURM_RESTART_COUNT-0}
        test $SLURM_RESTART_COUNT || scontrol requeue $SLURM_JOB_ID";
    site.out("echo old > step.out");
    site.batch("", script);
    assert_eq!(read(&site, "step.out"), "0\n1\n");
}

/// In a job that requeues itself, the command gets the job's SIGTERM, sometimes before it has its response.
#[test]
fn a_requeue_succeeds_although_sigterm_is_faster_than_the_response() {
    let site = Site::new();
    site.out("ln -s $(readlink bin/scontrol) bin/windlass");
    site.out("sbatch -Q --wrap 'echo ${SLURM_RESTART_COUNT-0} > attempt; exec sleep 600'");
    site.until("cat attempt", "0\n");
    for (program, attempt) in [("scontrol", "1\n"), ("windlass", "2\n")] {
        let frozen = Frozen::of(&site);
        let mut command =
            site.shell(&format!("exec {program} requeue 1 >/dev/null")).spawn().unwrap();
        let (id, bit) = (command.id(), Signal::TERM.as_raw() - 1);
        let caught = format!("0x$(sed -n 's/^SigCgt:\\s*//p' /proc/{id}/status)");
        let handles = format!("cat /proc/{id}/comm; echo $(({caught} >> {bit} & 1))");
        site.until(&handles, &format!("{program}\n1\n"));
        site.out(&format!("kill -TERM {id}"));
        drop(frozen);
        assert_eq!(command.wait().unwrap().code(), Some(0), "{program}");
        site.until("cat attempt", attempt);
    }
}

#[test]
fn the_output_says_why_a_job_was_ended() {
    let site = Site::new();
    let last = |id: u32| format!("tail -n 1 slurm-{id}.out | sed 's/AT [0-9T:-]*/AT TIME/'");
    let line = |id: u32, cause: &str| {
        format!("slurmstepd: error: *** JOB {id} ON n1 CANCELLED AT TIME{cause} ***\n")
    };
    site.out("sbatch -Q -t 0:03 --wrap 'sleep 600'; sbatch -Q --wrap 'test $SLURM_RESTART_COUNT || echo first; exec sleep 600'");
    site.until("cat slurm-2.out", "first\n");
    site.out("scontrol requeue 2");
    site.until(&last(2), &line(2, " DUE TO JOB REQUEUE"));
    site.out("sbatch -Q --wrap 'echo begun; exec sleep 600'");
    site.until("cat slurm-3.out", "begun\n");
    site.out("scancel 3");
    site.until(&last(3), &line(3, ""));
    site.until(&last(1), &line(1, " DUE TO TIME LIMIT"));
    testkit::needs::root();
    let eaten = site.batch("--mem 50M", "dd if=/dev/zero of=/dev/null bs=200M count=1");
    assert!(eaten.contains("Detected 1 oom-kill event(s) in StepId=4.batch."), "{eaten}");
}

#[test]
fn a_job_above_its_memory_is_ended_without_cgroups_too() {
    let site = Site(crate::node::Home::new().up_as_nobody(&[]));
    done(line(&site, "slurm link bin"));
    let eaten = site.batch("--mem 20M", "dd if=/dev/zero bs=50M count=1 | sleep 600");
    assert!(eaten.contains("Detected 1 oom-kill event(s) in StepId=1.batch."), "{eaten}");
    assert_eq!(site.out("sacct -nPX -o state"), "OUT_OF_MEMORY\n");
}
