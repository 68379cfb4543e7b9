//! What a job of `sbatch` is given, and when it runs.

use super::Site;
use crate::jobs::smtp::Smtp;
use crate::jobs::{done, line, read, refused, set_secret, write};
use crate::node::until;

#[test]
fn flags_beat_variables_which_beat_the_script_and_the_script_is_copied() {
    let site = Site::new();
    let script = "#!/bin/bash -e\n#SBATCH -J \"two words\" -c 2 # why\n#SBATCH -o %x-%4j-%a.out\n\
        echo $1 $SLURM_JOB_NAME $SLURM_CPUS_PER_TASK $(tail -n 1 $0); echo oh >&2; false; echo too far\n##SBATCH -c 3";
    write(&site, "d.sh", script);
    let shown = site.sh("sbatch -H d.sh --arg; export SBATCH_JOB_NAME=env; sbatch --parsable d.sh; sbatch --pars -J cli < d.sh; rm d.sh");
    assert_eq!(done(shown), "Submitted batch job 1\n2\n3\n");
    site.out("scontrol release 1");
    assert_eq!(line(&site, "wait 1 2 3").0.status.code(), Some(1));
    assert_eq!(
        read(&site, "two words-0001-4294967294.out"),
        "--arg two words 2 ##SBATCH -c 3\noh\n"
    );
    assert!(read(&site, "env-0002-4294967294.out").starts_with("env 2"));
    assert!(done(line(&site, "logs 3")).starts_with("cli 2"));
    assert_eq!(site.sh("sbatch -W --wrap 'exit 3'").0.status.code(), Some(3));
    assert!(site.home().path().join("slurm-4.out").exists());
}

#[test]
fn what_is_not_supported_is_refused_by_name_and_nothing_is_submitted() {
    let site = Site::new();
    for (words, exit, why) in [
        ("--bogus --wrap true", 255, "unrecognized option '--bogus'"),
        ("--reboot --wrap true", 255, "--reboot is not supported"),
        ("-t 1h --wrap true", 255, "--time"),
        ("<<< 'echo hi'", 1, "does not look like a batch script"),
        (
            "<<< $'#!/bin/sh\\n#SBATCH -J two words'",
            1,
            "Invalid directive found in batch script: words",
        ),
        ("<<< $'#!/bin/sh\\n#SBATCH --nicer=5'", 255, "--nicer"),
        ("missing.sh", 1, "Unable to open file missing.sh"),
        ("-c 999 --wrap true", 1, "--cpus-per-task: no node has"),
        ("-C nope --wrap true", 1, "--constraint"),
        ("-N 2 --wrap true", 1, "--nodes"),
        ("-d afterok:99 --wrap true", 1, "there is no run 99"),
        ("--tmp=900T --wrap true", 1, "--tmp: no suitable node has 900T"),
        ("--batch=big --wrap true", 255, "--batch is not supported"),
        ("--kill-on-invalid-dep=no --wrap true", 255, "is always canceled"),
        ("-N 2 --no-kill --wrap true", 1, "--no-kill"),
        ("<<< $'#!/bin/sh\\n#PBS -l walltime=1h'", 1, "a `#PBS` line cannot be used"),
        ("<<< $'#!/bin/sh\\n#BSUB -n 4'", 1, "`#BSUB` lines are not supported"),
        ("<<< $'#!/bin/sh\\nset -e\\n#SBATCH -c 2'", 1, "line 3: `#SBATCH` follows a command"),
        ("-o %q --wrap true", 1, "--output"),
        ("-a 1-10000000 --wrap true", 255, "--array"),
    ] {
        let shown = site.sh(&format!("sbatch {words}"));
        assert_eq!(shown.0.status.code(), Some(exit), "{shown}");
        refused(shown, why);
    }
    assert_eq!(site.out("sacct -n"), "");
}

#[test]
fn a_job_has_slurms_variables_and_each_element_an_id_that_the_commands_take() {
    let site = Site::new();
    let show = "env | grep -E '^SLURM(D|_(JOB_?ID|ARR|NT|NP|CPUS|MEM|JOB_N|TASKS|RES|STEP))' | sort | xargs";
    let plain = "SLURMD_NODENAME=n1 SLURM_CPUS_ON_NODE=1 SLURM_JOBID=1 SLURM_JOB_ID=1 SLURM_JOB_NAME=job.sh SLURM_JOB_NODELIST=n1 \
        SLURM_JOB_NUM_NODES=1 SLURM_TASKS_PER_NODE=1\n";
    assert_eq!(site.batch("", show), plain);
    write(&site, "job.sh", &format!("#!/bin/sh\n{show}; squeue -h -j $SLURM_JOB_ID -o '%i %t'"));
    site.out("sbatch -W -a 3-7:2 -n1 -c 2 --mem 100 job.sh");
    let element = "SLURMD_NODENAME=n1 SLURM_ARRAY_JOB_ID=2 SLURM_ARRAY_TASK_COUNT=3 SLURM_ARRAY_TASK_ID=5 SLURM_ARRAY_TASK_MAX=7 \
        SLURM_ARRAY_TASK_MIN=3 SLURM_ARRAY_TASK_STEP=2 SLURM_CPUS_ON_NODE=2 SLURM_CPUS_PER_TASK=2 SLURM_JOBID=4 \
        SLURM_JOB_ID=4 SLURM_JOB_NAME=job.sh SLURM_JOB_NODELIST=n1 SLURM_JOB_NUM_NODES=1 SLURM_MEM_PER_NODE=100 \
        SLURM_NPROCS=1 SLURM_NTASKS=1 SLURM_TASKS_PER_NODE=1\n2_5 R\n";
    assert_eq!(read(&site, "slurm-2_5.out"), element);
    let task = &line(&site, "status 2 --json").json()["job"]["tasks"][0];
    assert_eq!(
        [&task["resources"]["memory_bytes"], &task["limits"]["memory_bytes"]],
        [100 << 20; 2]
    );
    refused(line(&site, "status 4"), "call `2[5]`");
    done(line(&site, "rerun 2[5]"));
    done(line(&site, "wait 6"));
    assert!(read(&site, "slurm-2_5.out").contains("SLURM_JOB_ID=8 "));
    assert!(!done(line(&site, "run -- env")).contains("SLURM"));
}

#[test]
fn the_environment_is_exported_and_stored_only_sealed() {
    let site = Site::new();
    write(
        &site,
        "job.sh",
        "#!/bin/bash\necho ${#KEY} ${OTHER-none} ${WINDLASS_MINE-none} $(module 2>/dev/null) $(srun umask.sh)",
    );
    write(&site, "bin/umask.sh", "#!/bin/sh\numask");
    let before = "chmod +x bin/umask.sh; umask 027; export KEY=hunter2-of-ann WINDLASS_MINE=1; module() { echo loaded; }; export -f module";
    let with =
        |export: &str| site.out(&format!("{before}; sbatch -W -Q -o /dev/null {export} job.sh"));
    for (run, (export, expected)) in (1..).zip([
        ("", "14 none none loaded"),
        ("--export=NONE", "0 none none"),
        ("--export=KEY,OTHER=a", "14 a none"),
    ]) {
        with(export);
        assert_eq!(done(line(&site, &format!("logs {run}"))), format!("{expected} 0027\n"));
    }
    let status = done(line(&site, "status 1")) + &done(line(&site, "status 1 --json"));
    assert!(status.contains("BASH_FUNC_module%%") && !status.contains("echo loaded"), "{status}");
    assert_eq!(site.sh("grep -rl 'KEY=hunter2\\|echo loaded' data").stdout(), "");
    let large = "for n in $(seq $0); do export V$n=\"$(printf %100000s)\"; done; sbatch -W -Q --wrap 'test ${#V9} = 100000'";
    site.out(&format!("bash -c '{}' 10", large.replace('\'', "'\\''")));
    refused(site.sh(&large.replace("$0", "11")), "larger than 1 MiB");
}

#[test]
fn jobs_wait_for_others_and_end_when_those_can_no_longer_let_them_start() {
    let site = Site::new();
    site.out("sbatch -J one --wrap 'until test -e go; do sleep 0.05; done; exit 1'");
    for dependency in ["afterok:1", "afternotok:1", "afterany:1:2", "singleton -J one"] {
        site.out(&format!("sbatch -d {dependency} --wrap 'test -e go'"));
    }
    site.out("sbatch -b now+1hour --wrap true; sbatch -H --wrap true");
    assert_eq!(
        site.out("squeue -h -t PD -j 2,3,4,5,6,7 -o %r | xargs"),
        "Dependency Dependency Dependency Dependency BeginTime JobHeldUser\n"
    );
    write(&site, "go", "");
    site.until(
        "sacct -nP -o state | xargs",
        "FAILED CANCELLED COMPLETED COMPLETED COMPLETED PENDING PENDING\n",
    );
}

#[test]
fn the_rerun_of_a_singleton_waits_for_the_jobs_of_its_name() {
    let site = Site::new();
    site.out("sbatch -W -J one -d singleton --wrap true");
    site.out("sbatch -H -J one --wrap true");
    done(line(&site, "rerun 1"));
    site.until("squeue -h -j 3 -o %r", "Dependency\n");
    site.out("scancel 2");
    done(line(&site, "wait 3"));
}

#[test]
fn the_repair_of_an_array_keeps_its_id_which_stands_for_the_rerun_inside_of_it() {
    let site = Site::new();
    let script = "#!/bin/sh\nid=$SLURM_ARRAY_JOB_ID index=$SLURM_ARRAY_TASK_ID\n\
        echo $id $(squeue -h -j ${id}_$index -o %i)\ntest $index = 1";
    write(&site, "job.sh", script);
    site.sh("sbatch -W -a 1-2 job.sh");

    done(line(&site, "rerun --failed 1"));
    line(&site, "wait 4");
    assert_eq!(read(&site, "slurm-1_1.out"), "1 1_1\n");
    assert_eq!(read(&site, "slurm-1_2.out"), "1 4_2\n");
    assert!(site.out("scontrol show job 4_2").contains("slurm-1_2.out"));
}

#[test]
fn partitions_are_labels_of_nodes_and_any_is_accepted_while_there_are_none() {
    assert_eq!(
        Site::new().out("sbatch -W -Q -p elsewhere --wrap true; sinfo -o %P"),
        "PARTITION\nmain*\n"
    );
    let site = Site::with(&["--label", "partition=short"]);
    assert_eq!(site.out("sbatch -W -Q -p short --exclusive --wrap true; sacct -nP -o partition,ncpus; sinfo -h -o '%P %N'"), "short|4\nshort* n1\n");
    refused(site.sh("sbatch -p long --wrap true"), "invalid partition specified: long");
}

#[test]
fn mail_is_sent_only_where_there_is_a_server() {
    let site = Site::new();
    let submit = "sbatch -W -Q --mail-type=BEGIN,END --mail-user=ann@example.org --wrap true";
    refused(site.sh(submit), "the cluster has no mail server");
    site.out(&format!("{submit} --mail-type=NONE"));
    let smtp = Smtp::start(&site);
    set_secret(&site, "smtp", "s3cret");
    let flags =
        "--from cron@example.org --domain example.org --user windlass --password-secret smtp";
    done(line(&site, &format!("alert mail-server {} {flags}", smtp.words)));
    let shown = site.out(&format!("{submit} 2>&1"));
    assert_eq!(shown, "sbatch: warning: --mail-type: no mail is sent for `BEGIN`\n");
    assert!(smtp.mails(1)[0]["headers"]["Subject"].as_str().unwrap().contains("run 2 succeeded"));
    refused(site.sh(&submit.replace(".org", ".net")), "none of the domains");

    site.out("sbatch -H -Q --wrap false");
    site.out("sbatch -Q -d afterok:3 --mail-type=INVALID_DEPEND --mail-user=ann --wrap true");
    site.out("scontrol release 3");
    assert!(smtp.mails(2)[1]["headers"]["Subject"].as_str().unwrap().contains("run 4"));
}

#[test]
fn a_script_is_a_file_with_the_limits_of_its_shell_that_finds_srun_after_a_login() {
    let site = Site::new();
    let script = "#!/bin/bash -l\n[ \"$1\" ] && exec echo task\nsrun \"$0\" again; realpath -e \"$0\" > path\nulimit -s; srun sh -c 'ulimit -n'; echo $BASH_ENV $OWN $SLURM_RLIMITS";
    write(&site, "login.sh", script);
    write(&site, ".bash_profile", "PATH=/usr/bin:/bin");
    write(&site, "own.sh", "OWN=read");
    let submit = "ulimit -S -s 4096 -n 999; BASH_ENV=own.sh sbatch -QW -o out login.sh; cat out";
    assert_eq!(site.out(submit), "task\n4096\n999\nown.sh read\n");
    assert_eq!(site.out("test -s path; test -e $(cat path) || echo removed"), "removed\n");
    assert_eq!(
        site.out(
            "ulimit -S -n 999; sbatch -QW -o out --propagate=NONE --wrap 'ulimit -n'; cat out"
        ),
        site.out("ulimit -Hn")
    );
}

#[test]
fn why_names_a_directory_for_output_that_is_missing() {
    let site = Site::new();
    site.sh("sbatch -W -o logs/out --wrap true");
    assert!(site.windlass(&["why", "1"]).stdout().contains("`logs/out`"));
}

#[test]
fn the_ids_of_elements_are_the_numbers_after_their_array() {
    let site = Site::new();
    site.out("sbatch -Q -a 10-30:10 -o %j.out --wrap 'echo $SLURM_JOB_ID $SLURM_ARRAY_JOB_ID $SLURM_ARRAY_TASK_ID; exec sleep 600'");
    site.until("cat 2.out 3.out 4.out", "2 1 10\n3 1 20\n4 1 30\n");
    assert_eq!(
        site.out("sbatch -H --parsable --wrap true; squeue -h -j 3,5 -o %i"),
        "5\n5\n1_20\n"
    );
    site.out("scancel 3; scontrol requeue 4");
    site.until(
        "sacct -nP -j 3,2 -o jobid,state; grep -c '^4 1' 4.out",
        "1_10|RUNNING\n1_20|CANCELLED\n2\n",
    );
    site.out("scancel 1");
    site.until("sacct -nP -j 4 -o jobid,state", "1_30|CANCELLED\n");
}

#[test]
fn a_job_can_wait_for_the_start_of_another() {
    let site = Site::new();
    site.out("sbatch -Q -H --wrap 'sleep 600'; sbatch -Q -d after:1 --wrap true");
    assert_eq!(site.out("squeue -h -j 2 -o %r; scontrol release 1"), "Dependency\n");
    site.until("sacct -nP -o state", "RUNNING\nCOMPLETED\n");
    site.out("sbatch -QW -d after:1 --wrap true");
}

#[test]
fn a_job_without_a_tmpdir_gets_the_shared_one() {
    let submit = "env -u TMPDIR sbatch -QW -o out --wrap 'echo $TMPDIR'; cat out";
    assert_eq!(Site::new().out(submit), "/tmp\n");
}

#[test]
fn an_unknown_excluded_node_and_two_kinds_of_memory_are_accepted() {
    let submit = "sbatch -H -x retired --mem=100 --mem-per-cpu=200 --wrap true; squeue -h -o %m";
    assert_eq!(Site::new().out(submit), "Submitted batch job 1\n200M\n");
}

#[test]
fn the_gpus_of_an_exclusive_job_count_against_all_but_its_own_jobs() {
    let site = Site::with(&["--resource", "gpu=3"]);
    done(line(&site, "quota set --default --resource gpu=2"));
    let run = format!("{} run --cpus 0 --gpus", env!("CARGO_BIN_EXE_windlass"));
    site.out(&format!("sbatch -Q --exclusive -o out --wrap '{run} 1 -- touch ran; {run} 2 -d -- true; touch queued; sleep 600'"));
    site.until("ls queued ran", "queued\nran\n");
    let until_why = |id: u32, text: &str| {
        until(|| {
            let why = done(line(&site, &format!("why {id} --json")));
            if why.contains(text) { Ok(()) } else { Err(why) }
        });
    };
    until_why(3, "run 1 has submitted it");
    done(line(&site, "cancel 3"));

    done(line(&site, "run -d --cpus 0 --gpus 1 -- true"));
    until_why(4, "`--exclusive` has added");
    let quotas = done(line(&site, "quota ls"));
    assert!(quotas.contains("gpu 2 of 2"), "{quotas}");
    done(line(&site, "cancel 1"));
    done(line(&site, "wait 4"));
}

#[test]
fn an_exclusive_job_is_told_if_it_gets_no_gpu() {
    let site = Site::with(&["--resource", "gpu=1"]);
    assert_eq!(site.out("sbatch -W -Q --exclusive -o out --wrap true; cat out"), "");

    done(line(&site, "quota set --default --resource gpu=0"));
    site.out("sbatch -Q --exclusive -o told --wrap 'sleep 600'");
    site.until("grep -c 'windlass: this job has no GPU' told", "1\n");
    until(|| {
        let why = done(line(&site, "why 2 --json"));
        if why.contains("it has no GPU") { Ok(()) } else { Err(why) }
    });
}

#[test]
fn a_job_gets_the_variables_of_a_login_and_the_umask_that_it_asks_for() {
    let site = Site::new();
    write(&site, ".bash_profile", "echo hello; export OF_LOGIN=1 BOTH=login");
    let submit = "SHELL=/bin/bash BOTH=own SLURM_UMASK=027 sbatch -QW -o out --tmp=1 --get-user-env=60L --wrap 'echo $OF_LOGIN $BOTH $(umask)'; cat out";
    assert_eq!(site.out(submit), "1 own 0027\n");
}

#[test]
fn the_signal_comes_before_a_time_limit_that_a_quota_has_set() {
    let site = Site::new();
    done(line(&site, "quota set --default --max-time 600s"));
    let script = "trap 'echo warned; kill $!; exit 0' USR1; sleep 500 & wait";
    assert_eq!(site.batch("--signal=B:USR1@595", script), "warned\n");
}

#[test]
fn elements_share_a_file_unless_they_are_told_to_truncate_it() {
    let site = Site::new();
    let script = "echo $SLURM_ARRAY_TASK_ID";
    assert_eq!(site.batch("-a 1-3%1", script), "1\n2\n3\n");
    assert_eq!(site.batch("-a 4-5%1", script), "1\n2\n3\n4\n5\n");
    assert_eq!(site.batch("-a 1-3%1 --open-mode=truncate", script), "3\n");
}

#[test]
fn another_group_than_the_primary_one_gets_a_warning() {
    if !rustix::process::geteuid().is_root() {
        return testkit::skip("needs root");
    }
    let site = Site::new();
    let submit = "script -qec 'sbatch -H --wrap true' /dev/null";
    assert!(!site.out(submit).contains("primary group"));
    let shown = site.out(&format!("setpriv --regid 4002 --keep-groups {submit}"));
    assert!(shown.contains("primary group"), "{shown}");
}

#[test]
fn another_group_is_refused_if_the_primary_one_is_shared() {
    if !rustix::process::geteuid().is_root() {
        return testkit::skip("needs root");
    }
    let site = Site::new();
    let under_sg = |primary: &str, command: &str| {
        write(&site, "group", &format!("{primary}:x:0:\nlab:x:4002:\n"));
        site.sh(&format!(
            "unshare -m sh -c 'mount --bind group /etc/group && setpriv --regid 4002 --groups 0,4002 {command}' < /dev/null"
        ))
    };
    for submit in ["sbatch -H --wrap true", "$(readlink -f bin/sbatch) run -d -- true"] {
        refused(under_sg("users", submit), "`users`, not to the current group `lab`");
        done(under_sg("root", submit));
    }
}
