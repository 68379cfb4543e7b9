//! Jobs that wait for single elements of an array.

use super::Site;
use crate::jobs::{done, line, refused, write};

/// Of the array 1, element 1 has succeeded and element 2 has failed, and element 3 runs until there is a file `go`.
fn half_done() -> Site {
    let site = Site::new();
    let script =
        "case $SLURM_ARRAY_TASK_ID in 2) exit 1;; 3) until test -e go; do sleep 0.05; done;; esac";
    site.out(&format!("sbatch -Q -a 1-3 --wrap '{script}'"));
    site.until("sacct -nP -o state | xargs", "COMPLETED FAILED RUNNING\n");
    site
}

#[test]
fn aftercorr_follows_each_element_also_one_that_has_ended() {
    let site = half_done();
    site.out("sbatch -Q -a 1-4 -d aftercorr:1 --wrap true");
    site.until(
        "sacct -nP -j 5 -o jobid,state,reason | xargs",
        "5_[3-4]|PENDING|Dependency 5_1|COMPLETED|None 5_2|CANCELLED|None\n",
    );
    for (index, text) in [
        (2, "its element of run 1 did not succeed"),
        (3, "waits for its element of run 1"),
        (4, "waits for run 1"),
    ] {
        let why = done(line(&site, &format!("why 5[{index}] --json")));
        assert!(why.contains(text), "{why}");
    }

    write(&site, "go", "");
    let expected = "COMPLETED CANCELLED COMPLETED CANCELLED\n";
    site.until("sacct -nP -j 5 -o state | xargs", expected);
    site.out("sbatch -Q -a 1-4 -d aftercorr:1 --wrap true");
    site.until("sacct -nP -j 10 -o state | xargs", expected);
}

#[test]
fn released_elements_wait_for_room_while_others_wait_for_their_dependency() {
    let site = half_done();
    // Without `--exclusive`, the node might prefetch an element, since its last tasks were short.
    site.out("sbatch -Q -a 1,3 --exclusive -d aftercorr:1 --wrap true");
    let reasons = site.out("squeue -h -j 5 -o '%i %r'").replace("Priority", "Resources");
    assert_eq!(reasons, "5_1 Resources\n5_3 Dependency\n");
}

#[test]
fn a_job_can_wait_for_one_element() {
    let site = half_done();
    site.out("for one in afterok:1_1 afterok:1_2 afternotok:3 afterany:1_3; do sbatch -Q -d $one --wrap true; done");
    let states = "sacct -nP -j 5,6,7,8 -o state | xargs";
    site.until(states, "COMPLETED CANCELLED COMPLETED PENDING\n");
    refused(site.sh("sbatch -d afterok:1_9 --wrap true"), "no array with the index 9");
    write(&site, "go", "");
    site.until(states, "COMPLETED CANCELLED COMPLETED COMPLETED\n");
}
