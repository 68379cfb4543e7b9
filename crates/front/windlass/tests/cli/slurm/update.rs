//! `scontrol update` of the limit of an array, and of dependencies.

use super::Site;
use crate::jobs::{done, line, refused, write};

const UNTIL_GO: &str = "--wrap 'until test -e go; do sleep 0.05; done'";

#[test]
fn a_throttle_lets_more_or_fewer_elements_start_and_stops_none() {
    let site = Site::new();
    site.out(&format!("sbatch -Q -a 1-6%1 {UNTIL_GO}"));
    let queue = "squeue -h -o '%i %r' | sort | xargs";
    site.until(queue, "1_1 None 1_[2-6%1] JobArrayTaskLimit\n");

    site.out("scontrol update JobId=1 ArrayTaskThrottle=3");
    site.until(queue, "1_1 None 1_2 None 1_3 None 1_[4-6%3] JobArrayTaskLimit\n");
    site.until("ls slurm-1_*.out | wc -l", "3\n");
    site.out("scontrol update JobId=1 ArrayTaskThrottle=2; scancel 1_1");
    site.until(queue, "1_2 None 1_3 None 1_[4-6%2] JobArrayTaskLimit\n");
    assert!(site.out("scontrol show job 1_4").contains("ArrayTaskThrottle=2 "));
    assert!(done(line(&site, "why 1[4] --json")).contains("at most 2 of its elements"));

    site.out("sbatch -Q -H --wrap true");
    refused(site.sh("scontrol update JobId=8 ArrayTaskThrottle=1"), "not a single array");
    refused(site.sh("scontrol update JobId=1 ArrayTaskThrottle=-1"), "not a number");
    write(&site, "go", "");
    site.until("sacct -nP -j 1 -o state | sort -u | xargs", "CANCELLED COMPLETED\n");
}

#[test]
fn a_pending_job_gets_other_dependencies_or_none() {
    let site = Site::new();
    site.out(&format!("sbatch -Q {UNTIL_GO}; sbatch -Q -H --wrap true"));
    site.out("sbatch -Q -d afterok:1 --wrap true; sbatch -Q -d afterok:3 --wrap true");
    site.until("squeue -h -j 1 -o %t", "R\n");

    site.out("scontrol update JobId=3 Dependency=afterany:2");
    assert_eq!(site.out("squeue -h -j 3 -o '%r %E'"), "Dependency afterany:2\n");
    assert!(done(line(&site, "why 3")).contains("waits for run 2"));
    for (update, why) in [
        ("JobId=2 Dependency=afterok:4", "circular dependency"),
        ("JobId=1 Dependency=afterok:2", "already been given to a node"),
        ("JobId=3 Dependency=afterok:99", "no run 99"),
        ("JobId=3 Dependency", "`Dependency=` for none"),
    ] {
        refused(site.sh(&format!("scontrol update {update}")), why);
    }

    refused(site.sh("scontrol update JobId=2 TimeLimit=5 Dependency=afterok:4"), "circular");
    assert_eq!(site.out("squeue -h -j 2 -o %l"), "UNLIMITED\n");

    site.out("scontrol update JobId=3 TimeLimit=5 Dependency=");
    assert_eq!(site.out("sacct -nP -j 3 -o timelimit"), "00:05:00\n");
    site.until("sacct -nP -j 3,4 -o state | xargs", "COMPLETED COMPLETED\n");
    site.out("scontrol update JobId=2 Dependency=afternotok:3");
    site.until("sacct -nP -j 2 -o state", "CANCELLED\n");
}

#[test]
fn a_trial_promises_no_start_that_would_run_into_a_planned_drain() {
    let site = Site::new();
    done(line(&site, "node drain n1 --at 2h"));
    let starts = |minutes: u32| {
        !site.out(&format!("sbatch --test-only -t {minutes} --wrap true 2>&1")).contains("Unknown")
    };
    assert_eq!([60, 180].map(starts), [true, false]);
}
