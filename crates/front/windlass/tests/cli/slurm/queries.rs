//! `squeue`, `sacct`, `scontrol` and `scancel`, in the forms that clients use.

use super::Site;
use crate::jobs::{done, line, refused, write};

/// Jobs 1 to 4 have ended, each in its own way. Of the array 5, two elements run and one is canceled.
fn busy() -> Site {
    let site = Site::new();
    site.sh("for script in true 'exit 3' 'kill -9 $$'; do sbatch -W -J w --wrap \"$script\"; done; sbatch -W -t 0:1 --wrap 'sleep 600'");
    site.out("sbatch -J 'nf-A_(1)' -a 0-9%2 --mem 100 -t 1-0 --wrap 'sleep 600'; scancel 5_7");
    site.until("squeue -h -t R -o %i", "5_0\n5_1\n");
    site
}

#[test]
fn squeue_shows_what_has_not_ended() {
    let site = busy();
    insta::assert_snapshot!(site.out("squeue | sed 's/0:[0-9][0-9]/0:00/'"), @r"
            JOBID PARTITION     NAME     USER ST       TIME  NODES NODELIST(REASON)
    5_[2-6,8-9%2]      main nf-A_(1)      ann PD       0:00      1 (JobArrayTaskLimit)
              5_0      main nf-A_(1)      ann  R       0:00      1 n1
              5_1      main nf-A_(1)      ann  R       0:00      1 n1
    ");
    for (words, expected) in [
        (
            "--noheader -o '%i %t' -t all -u ann",
            "1 CD|2 F|3 F|4 TO|5_7 CA|5_[2-6,8-9%2] PD|5_0 R|5_1 R",
        ),
        ("--noheader -o '%i %t' -t all --only-job-state -j 2", "2 F"),
        (
            "'--format=%i/%T/%r' --states=all --noheader --name w",
            "1/COMPLETED/None|2/FAILED/NonZeroExitCode|3/FAILED/NonZeroExitCode",
        ),
        (
            "--user=ann --states=PD,CF,RF,RH,RQ,SE --noheader --format=%i -r --clusters=windlass",
            "5_2|5_3|5_4|5_5|5_6|5_8|5_9",
        ),
        ("--noheader --format='%i %t' --job 1,5_1,5_1,5_9", "5_9 PD|5_1 R"),
        (
            "--me -h -n 'nf-A_(1)' -t PD -o '%j,%l,%L,%D,%C,%m,%b,%R'",
            "nf-A_(1),1-00:00:00,1-00:00:00,1,1,100M,N/A,(JobArrayTaskLimit)",
        ),
        (
            "-O JobArrayID,StateCompact,Reason -t TO --me",
            "JOBID               ST                  REASON              |4                   TO                  TimeLimit           ",
        ),
        ("-h -j 1", ""),
        ("-h -j 98,99", ""),
        ("-h -u bob", ""),
        ("-h -p other", ""),
    ] {
        assert_eq!(
            Vec::from_iter(site.out(&format!("squeue {words}")).lines()).join("|"),
            expected,
            "{words}"
        );
    }
    refused(site.sh("squeue -j 99"), "Invalid job id specified");
    refused(site.sh("squeue -o %G"), "`%G` is not supported");
}

#[test]
fn squeue_holds_no_long_listing_in_memory() {
    let site = Site::new();
    site.out("sbatch --hold -a 1-9000000 --wrap true");
    let limited = "ulimit -d 200000; squeue -h -r";
    let first = site.out(&format!("{limited} -o '%.1000i' | head -n 40000 | sed -n '1p;$p'"));
    assert_eq!(Vec::from_iter(first.split_whitespace()), ["1_1", "1_40000"]);
    site.out("sbatch --hold -a 1-3 --wrap true");
    let sorted = site.out(&format!("{limited} -S -K -o %K -j $(squeue -h -o %F | tail -n 1)"));
    assert_eq!(sorted, "3\n2\n1\n");
}

#[test]
fn sacct_shows_each_job_and_element_once() {
    let site = busy();
    insta::assert_snapshot!(site.out("sacct -S now-1hour | sed 's/ $//'"), @r"
    JobID           JobName  Partition    Account  AllocCPUS      State ExitCode
    ------------ ---------- ---------- ---------- ---------- ---------- --------
    1                     w       main                     1  COMPLETED      0:0
    2                     w       main                     1     FAILED      3:0
    3                     w       main                     1     FAILED      0:9
    4                  wrap       main                     1    TIMEOUT      0:0
    5_[2-6,8-9%+   nf-A_(1)       main                     1    PENDING      0:0
    5_0            nf-A_(1)       main                     1    RUNNING      0:0
    5_1            nf-A_(1)       main                     1    RUNNING      0:0
    5_7            nf-A_(1)       main                     1  CANCELLED      0:0
    ");
    for (words, expected) in [
        (
            "-X --parsable2 --clusters all --noheader --format=JobIdRaw,State --starttime 2026-01-01T11:00 --endtime now --name w",
            "1|COMPLETED;2|FAILED;3|FAILED",
        ),
        (
            "-o JobID,State,NodeList --parsable2 -j 5_[1-2] -j 1 -j 1",
            "JobID|State|NodeList;1|COMPLETED|n1;5_2|PENDING|None assigned;5_1|RUNNING|n1",
        ),
        ("-X --noheader --format=jobid,state%20 --job 2", "2                          FAILED "),
        ("-j 2.0 --format=Reason --noheader", ""),
        ("-j 99 -P -o jobid,state", "JobID|State"),
        ("-nP -S now+60 -o jobid -j 1,5_0", "5_0"),
    ] {
        assert_eq!(
            Vec::from_iter(site.out(&format!("sacct {words}")).lines()).join(";"),
            expected,
            "{words}"
        );
    }
    let guess = site.sh("sacct -nu ann -o Account%256 '|' tail -1");
    assert_eq!((guess.0.status.code(), guess.stdout().as_str()), (Some(1), ""));
    assert_eq!(site.out("sacctmgr -n -s list user ann format=account%256; sshare -U --format Account%256 --noheader"), "");
    let shown =
        site.out("scontrol show job 2").replace(site.home().path().to_str().unwrap(), "DIR");
    for pair in [
        "JobId=2 JobName=w",
        "JobState=FAILED Reason=NonZeroExitCode",
        "ExitCode=3:0",
        "NodeList=n1",
        "StdOut=DIR/slurm-2.out",
    ] {
        assert!(shown.contains(pair), "{pair}: {shown}");
    }
}

#[test]
fn scancel_takes_ids_and_filters_and_is_silent_about_what_has_ended() {
    let site = busy();
    site.out("sbatch -H -J other --wrap true; scancel 1 99 1000000050000000 '5_[2-3]'; scancel -Q 1; scancel --name nothing");
    site.until("squeue -h -o %i | xargs", "5_[5-6,8-9%2] 16 5_1 5_4\n");
    site.out("scancel --name 'nf-A_(1)'");
    site.until("squeue -h -o %i", "16\n");
    assert_eq!(
        site.out("scancel --me; sacct -nP -j 16,5_1 -o state,exitcode"),
        "CANCELLED|0:0\nCANCELLED|0:0\n"
    );
    refused(site.sh("scancel"), "No job identification provided");
    refused(site.sh("scancel --signal USR1 1"), "Invalid job id specified");
}

#[test]
fn a_large_array_and_runs_of_windlass_itself_have_their_rows() {
    let site = Site::new();
    done(line(&site, "run --runner noop --array 1-2500"));
    write(
        &site,
        "graph.yaml",
        "name: graph\ntasks: [{name: a, command: ['false']}, {name: b, needs: [a], command: ['true']}]",
    );
    line(&site, "run --file graph.yaml");
    assert_eq!(
        site.out("sacct -nP -j 1 -o jobid,state | sort | uniq -u | grep -c COMPLETED"),
        "2500\n"
    );
    assert_eq!(site.out("sacct -nP -j 2 -o jobid,jobname,state,exitcode"), "2|graph|FAILED|1:0\n");
}

#[test]
fn sacct_lists_only_the_elements_that_a_rerun_has_repeated() {
    let site = Site::new();
    site.sh("sbatch -W -a 1-3 --wrap 'test $SLURM_ARRAY_TASK_ID != 2'");
    line(&site, "rerun --failed 1");
    site.until("sacct -nP -o state | xargs", "COMPLETED FAILED COMPLETED FAILED\n");
}

#[test]
fn sacct_has_the_end_of_a_job_that_ended_while_its_daemon_was_stopped() {
    let site = Site::new();
    site.out(
        "sbatch -Q --wrap 'touch began; until test -e go; do sleep 0.1; done; date +%s > end'",
    );
    site.until("ls began", "began\n");
    site.signal(testkit::Signal::STOP);
    write(&site, "go", "");
    site.until("test -s end && test $(date +%s) -gt $(($(cat end) + 4)) && date +%s > resumed && echo late", "late\n");
    site.signal(testkit::Signal::CONT);
    site.until("sacct -nP -o state", "COMPLETED\n");
    site.out("test $(date -d $(sacct -nP -o end) +%s) -lt $(cat resumed)");
}

#[test]
fn no_command_takes_another_cluster_for_this_one() {
    let site = Site::new();
    assert_eq!(site.out("sbatch -H -M all --parsable --wrap true"), "1;windlass\n");
    for command in [
        "scancel 1",
        "scontrol release 1",
        "squeue",
        "sacct",
        "sinfo",
        "sbatch --wrap true",
        "srun true",
        "salloc true",
    ] {
        let with_flag = command.split_once(' ').map_or_else(
            || format!("{command} -M other"),
            |(name, rest)| format!("{name} -M windlass,other {rest}"),
        );
        refused(site.sh(&with_flag), "there is no cluster `other`");
        refused(site.sh(&format!("SLURM_CLUSTERS=other {command}")), "there is no cluster `other`");
    }
    write(&site, "job.sh", "#!/bin/sh\n#SBATCH -M other\n");
    refused(site.sh("sbatch job.sh"), "there is no cluster `other`");
    site.out("sbatch -Q -H -M windlass job.sh");
    assert_eq!(site.out("sacct -nP -o jobid,state"), "1|PENDING\n2|PENDING\n");
}

#[test]
fn scancel_reaches_no_more_than_its_command_line_says() {
    let site = Site::new();
    site.out("sbatch -Q -H -J a --wrap true; sbatch -Q -H -J b --wrap true");
    refused(site.sh("scancel --me ''"), "it is empty");
    refused(site.sh("scancel --me -w ''"), "it is empty");
    assert_eq!(site.out("SCANCEL_NAME=a scancel -n b; squeue -h -o %j"), "a\n");
}

#[test]
fn sacct_shows_each_start_and_the_part_of_it_in_a_period() {
    let site = Site::new();
    site.out("sbatch -Q --wrap 'echo >> starts; exec sleep 600'; sbatch -Q -a 7 --wrap 'echo >> starts; exec sleep 600'");
    site.until("sacct -nP -o elapsedraw | grep -cvx '[01]'", "2\n");
    site.out("scontrol hold 1,2; scontrol requeue 1,2");
    let all = "sacct -nP -D -o jobid,state | xargs";
    site.until(all, "1|REQUEUED 1|PENDING 2_7|PENDING 2_7|REQUEUED\n");
    site.out("scontrol release 1,2");
    site.until(all, "1|REQUEUED 1|RUNNING 2_7|REQUEUED 2_7|RUNNING\n");
    assert_eq!(site.out("sacct -nP -o jobid,state | xargs"), "1|RUNNING 2_7|RUNNING\n");

    let script = "start=$(SLURM_TIME_FORMAT=%s sacct -nP -D -j 1 -s RQ -o start)
        at() { date -d @$((start + $1)) +%FT%T; }
        sacct -nP -D -T -j 1 -s R -S $(at 1) -E $(at 2) -o elapsedraw | head -n 1";
    assert_eq!(site.out(script), "1\n");
}

#[test]
fn memory_is_shown_in_the_unit_that_is_asked_for() {
    let site = Site::new();
    site.out("sbatch -Q -H --mem 1G --wrap true");
    let script = "sacct -nP --noconvert -o reqmem -o reqtres; sacct -nP --units K -o reqtres; squeue -h --noconvert -o %m";
    assert_eq!(
        site.out(script),
        "1024M|billing=1,cpu=1,mem=1024M,node=1\nbilling=1,cpu=1,mem=1048576K,node=1\n1024M\n"
    );
}

#[test]
fn usage_by_job_has_a_row_for_each_name() {
    let site = Site::new();
    site.out("for name in train 'a test' train; do sbatch -QW -J \"$name\" --wrap true; done");
    let report = line(&site, "usage --by job --json").json();
    let rows = report["rows"].as_array().unwrap().iter();
    let mut rows = Vec::from_iter(rows.map(|row| format!("{} {}", row["name"], row["attempts"])));
    rows.sort();
    assert_eq!(rows, [r#""a test" 1"#, r#""train" 2"#]);
}

#[test]
fn seff_and_usage_by_account_report_on_ended_jobs() {
    let site = Site::new();
    site.out("sbatch -Q -W -A grant -c 2 --mem 1G -a 1-2 --wrap true; sbatch -Q -W --wrap true");
    let report = site.out("seff 1_2");
    let head = "Job ID: 3\nArray Job ID: 1_2\nCluster: windlass\nUser/Group: ann/ann\n";
    assert!(report.starts_with(head) && report.ends_with("% of 1.00 GB\n"), "{report}");
    assert_eq!(site.out("seff 1 | grep -c 'State: COMPLETED (exit code 0)'"), "2\n");
    assert_eq!(site.sh("seff 99").0.status.code(), Some(2));

    let usage = site.windlass(&["usage", "--by", "account", "--json"]).json();
    let rows = usage["rows"].as_array().unwrap().iter();
    let mut rows = Vec::from_iter(rows.map(|row| format!("{} {}", row["name"], row["attempts"])));
    rows.sort();
    assert_eq!(rows, [r#""grant" 2"#, "null 1"]);
}
