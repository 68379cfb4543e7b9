//! Steps on one node, and `srun` outside of a job.

use super::Site;
use crate::jobs::{read, refused, write};
use crate::node::{runs, until};

#[test]
fn a_step_has_the_tasks_of_its_job_even_without_slurms_variables() {
    let site = Site::new();
    let script = r#"unset $(compgen -v SLURM)
        srun -l sh -c 'printf "$SLURM_PROCID $SLURM_LOCALID $SLURM_NODEID $SLURM_STEP_ID $SLURM_NTASKS $SLURM_JOB_ID"' | sort
        echo in | srun -n2 cat; echo lost | srun -n1 --input none cat
        seq 200000 | srun -n2 wc -l; yes | srun -n1 true; srun -n1 yes 2>/dev/null | head -n 1
        srun -o out-%j-%t -e err sh -c 'echo $SLURM_PROCID; echo oh >&2'; cat out-1-1 err
        srun sh -c 'exit $((SLURM_PROCID * 3))'; echo $?
        srun -n1 sh -c 'kill -9 $$' 2>&-; echo $?
        srun -K sh -c 'test $SLURM_PROCID = 0 && sleep 600' 2>&-; echo $?
        srun -n1 nosuchprogram 2>&-; echo $?
        srun -n 9 true; srun --mpi=pmix true 2>&1 | grep -c mpirun; srun --multi-prog true; squeue -h -o %i"#;
    insta::assert_snapshot!(site.batch("-n2", script), @r"
    0: 0 0 0 0 2 1
    1: 1 1 0 0 2 1
    in
    in
    200000
    200000
    y
    1
    oh
    oh
    srun: error: n1: task 1: Exited with exit code 3
    3
    137
    137
    2
    srun: error: Unable to create step for job 1: More processors requested than permitted
    1
    srun: error: --multi-prog is not supported
    srun: hint: start a script that chooses its program by `$SLURM_PROCID`
    1
    ");
}

#[test]
fn a_step_waits_while_others_use_the_processors_unless_it_overlaps() {
    let site = Site::new();
    let script = "for n in 1 2 3; do srun -n1 -c2 sh -c 'echo >> started; until test -e go; do sleep 0.05; done' & done
        until test \"$(cat started 2>&- | wc -l)\" = 2; do sleep 0.05; done
        for n in $(seq 10); do srun --overlap -n4 -c1 true; done
        wc -l < started; touch go; wait; wc -l < started";
    assert_eq!(site.batch("-n2 -c2", script), "2\n3\n");
}

#[test]
fn the_tasks_and_the_room_of_a_killed_srun_are_freed() {
    let site = Site::new();
    let script =
        "srun sh -c 'echo $$ > pid; exec sleep 600' & until test -s pid; do sleep 0.05; done
        disown; kill -9 $!; srun echo next; while kill -0 $(cat pid) 2>&-; do sleep 0.05; done";
    assert_eq!(site.batch("", script), "next\n");
}

#[test]
fn steps_divide_the_gpus_of_their_job() {
    let devices = tempfile::tempdir().unwrap();
    for name in ["nvidia0", "nvidia1", "nvidia2"] {
        std::fs::write(devices.path().join(name), "").unwrap();
    }
    let site = Site::with(&["--device-dir", devices.path().to_str().unwrap()]);
    let script = "show() { srun -n1 --gpus 1 sh -c 'echo $CUDA_VISIBLE_DEVICES >> seen; until test $(wc -l < seen) = 2; do sleep 0.05; done'; }
        show & show; wait; sort seen | xargs; srun -n1 printenv CUDA_VISIBLE_DEVICES; squeue -h -o %b";
    assert_eq!(site.batch("-n2 --gres=gpu:2", script), "0 1\n0,1\ngres:gpu:2\n");

    let script = "show() { CUDA_VISIBLE_DEVICES=$1 srun -n1 $2 printenv CUDA_VISIBLE_DEVICES; }
        show 1; show 1,0 --overlap; show 2; show 1 --gpus=2; show 1 --gres=none";
    assert_eq!(site.batch("-n2 --gres=gpu:2", script), "1\n1,0\n0,1\n0,1\n\n");
    assert_eq!(
        site.batch("--gres=gpu:2", "srun --gres=none printenv ROCR_VISIBLE_DEVICES"),
        "-1\n"
    );

    // A job without GPUs gets none from the variables of its submitter.
    let shown = site.out(
        "export {CUDA,ROCR,HIP,NVIDIA}_VISIBLE_DEVICES=0
        sbatch -W -Q -o none.out --wrap 'env; srun env'; grep _VISIBLE_DEVICES= none.out | grep -v ^SLURM | sort -u | xargs",
    );
    assert_eq!(
        shown,
        "CUDA_VISIBLE_DEVICES= NVIDIA_VISIBLE_DEVICES=void ROCR_VISIBLE_DEVICES=-1\n"
    );
}

#[test]
fn outside_of_a_job_it_waits_for_a_pipeline_but_not_for_a_pipe_that_is_only_held_open() {
    let site = Site::new();
    // The input comes only after `srun` has found the pipe silent.
    let late =
        "(until test -s said; do sleep 0.05; done; echo late) | sh -c 'srun cat 2> said; true'";
    assert_eq!(site.out(late), "late\n");
    assert_eq!(site.out("mkfifo open; sh -c 'srun echo ran; true' <> open"), "ran\n");
}

#[test]
fn outside_of_a_job_it_submits_one_and_passes_on_its_streams_and_its_code() {
    let site = Site::new();
    assert_eq!(
        site.out("echo in | srun -n2 -J x cat; sacct -nP -o jobname,ncpus,state"),
        "in\nin\nx|2|COMPLETED\n"
    );
    let failed = site.sh("srun sh -c 'echo oh >&2; exit 7'");
    assert_eq!((failed.0.status.code(), failed.stdout().as_str()), (Some(7), ""));
    refused(failed, "oh\nsrun: error: n1: task 0: Exited with exit code 7");
    write(&site, "job.sh", "echo $$ > pid; exec sleep 600");
    let interrupted =
        site.sh("srun sh job.sh & until test -s pid; do sleep 0.05; done; kill $!; wait $!");
    assert_eq!(interrupted.0.status.code(), Some(143), "{interrupted}");
    site.until("sacct -nP -j 3 -o state", "CANCELLED\n");
    until(|| !runs(read(&site, "pid").trim().parse().unwrap()));
}

#[test]
fn a_step_obeys_its_constraint_its_patience_and_preserve_env() {
    let site = Site::with(&["--label", "ssd=yes"]);
    let script =
        "srun -n1 -E printenv SLURM_NTASKS; srun -n1 -C ssd echo fast; srun -n1 -C tape true
        srun sh -c 'touch began; until test -e go; do sleep 0.05; done' &
        until test -e began; do sleep 0.05; done; srun -I true; touch go; wait";
    insta::assert_snapshot!(site.batch("-n2", script), @r"
    2
    fast
    srun: error: Unable to create step for job 1: Requested node configuration is not available
    srun: error: Unable to create step for job 1: Requested nodes are busy
    ");
    refused(site.sh("SLURM_JOB_ID=1 srun true"), "`SLURM_JOB_ID` is set");
}

#[test]
fn a_step_from_outside_shares_the_cpus_of_its_job() {
    let site = Site::new();
    let script = "until test -e go; do sleep 0.05; done";
    site.out(&format!("sbatch -Q -a 5-6 -n2 --wrap '{script}'; sbatch -Q -H --wrap true"));
    site.until("squeue -h -t R -o %i | sort | xargs", "1_5 1_6\n");

    let step = "sh -c 'echo $SLURM_JOB_ID.$SLURM_PROCID ${PWD##*/} $(cat)'";
    let shown = site.out(&format!("mkdir sub; cd sub; echo in | srun --jobid 1_6 {step} | sort"));
    assert_eq!(shown, "3.0 sub in\n3.1 sub in\n");
    assert_eq!(site.sh("srun --jobid=2 -n1 sh -c 'exit 7'").0.status.code(), Some(7));
    refused(site.sh("srun --jobid=2 --export=HOME true"), "cannot get your variables");
    assert_eq!(site.out("umask 077; srun --jobid=2 -n1 sh -c umask"), "0077\n");
    assert_eq!(site.out("srun --jobid=2 -n1 --export=A=1 sh -c 'echo $A'"), "1\n");

    let holds = format!("srun --jobid 2 sh -c 'touch held; {script}'");
    let mut holder = site.shell(&holds).spawn().unwrap();
    site.until("ls held", "held\n");
    assert_eq!(site.out("srun --jobid 2 --overlap -n1 echo beside"), "beside\n");
    for (flags, why) in [
        ("--jobid 2 --immediate=1", "nodes are busy"),
        ("--jobid 2 -n3", "More processors"),
        ("--jobid 1", "it is an array"),
        ("--jobid 4", "pending"),
        ("--jobid 9", "Invalid job id"),
    ] {
        crate::jobs::refused(site.sh(&format!("srun {flags} true")), why);
    }
    site.out("touch go");
    holder.wait().unwrap();
}

#[test]
fn the_cpu_time_of_a_step_from_outside_counts_for_its_job() {
    let site = Site::new();
    site.out("sbatch -Q --wrap 'mkfifo end; read word < end'");
    site.until("ls end", "end\n");

    // The kernel ends the loop after a second of CPU time.
    site.sh("srun --jobid 1 sh -c 'ulimit -t 1; while :; do :; done'");
    site.out("echo > end");
    site.until("sacct -nXP -j 1 -o State", "COMPLETED\n");
    let used = site.out("sacct -nXP -j 1 -o TotalCPU");
    let seconds = used.trim().strip_prefix("00:").and_then(|rest| rest.parse::<f64>().ok());
    assert!(seconds > Some(0.5), "{used}");
}

#[test]
fn masked_stdout_fails_if_it_is_a_file_or_a_pipe_of_its_own() {
    let site = Site::new();
    let script = "export DB_PASSWORD=postgres
        srun echo to postgres > dump 2> said || echo $?; grep -c -e --output said
        srun echo to postgres > log 2>&1; cat log
        srun echo to postgres 2> said | cat; echo ${PIPESTATUS[0]}; grep -c replaced said";
    assert_eq!(site.out(script), "125\n1\nto ***\nto ***\n125\n1\n");
}
