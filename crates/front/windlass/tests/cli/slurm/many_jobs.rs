//! `scontrol` and `scancel` on many jobs.

use super::Site;
use crate::jobs::{done, line, refused};
use crate::many_runs::{RUNS, submit_held, with_shared_commits};

#[test]
fn changes_of_many_jobs_share_commits() {
    let site = Site::new();
    let ids = submit_held(&site, RUNS);
    done(line(&site, "node drain n1 --no-deadline -d"));
    let held = "squeue -h -o %r | grep -c JobHeldUser || true";

    with_shared_commits(&site, || site.out(&format!("scontrol release {ids}")));
    assert_eq!(site.out(held), "0\n");
    with_shared_commits(&site, || site.out(&format!("scontrol hold {ids}")));
    assert_eq!(site.out(held), format!("{RUNS}\n"));
    with_shared_commits(&site, || site.out("scancel -u api"));
    assert_eq!(site.out("squeue -h"), "");
}

#[test]
fn a_job_that_is_refused_does_not_stop_the_others() {
    let site = Site::new();
    let bob = done(line(&site, "token create bob --role submitter --run-as @node"));
    let as_bob = |script: &str| site.sh(&format!("WINDLASS_TOKEN={} {script}", bob.trim()));
    site.out("sbatch -Q --wrap 'sleep 600'");
    done(as_bob("sbatch -Q --wrap 'sleep 600'"));
    for run in ["1", "2"] {
        site.0.until(&["status", "--json", run], |status| status["run"]["state"] == "running");
    }

    for (command, verb) in [
        ("scancel -f -s CONT", "signal"),
        ("scontrol hold", "hold"),
        ("scontrol requeue", "requeue"),
        ("scancel", "cancel"),
    ] {
        refused(as_bob(&format!("{command} 1 2")), &format!("cannot {verb} 1: "));
        let audit = line(&site, &format!("audit --json --action {verb}")).json();
        assert_eq!(audit["changes"].as_array().unwrap().len(), 1, "{audit}");
    }
    site.until("squeue -h -o '%i %t'", "1 R\n");
}
