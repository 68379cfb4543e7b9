//! Programs that were written for Slurm, unchanged.

use testkit::needs::python;

use super::Site;
use crate::jobs::{done, read, refused, write};

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cli/slurm/clients");

#[test]
fn submitit_runs_calls_and_arrays_and_goes_on_from_a_checkpoint() {
    let site = Site::new();
    let shown =
        done(site.sh(&format!("{} {PROGRAMS}/with_submitit.py", python("submitit").display())));
    assert_eq!(shown, "12 [0, 1, 4, 9] FailedJobError\n(1, '1')\nCANCELLED\n");
}

/// Nextflow cannot be installed for these tests, so these are the lines that it writes and calls.
#[test]
fn the_lines_of_nextflow_submit_watch_and_cancel() {
    let site = Site::new();
    let header = "#!/bin/bash\n#SBATCH -J nf-ALIGN_(sample_1)\n#SBATCH -o HERE/.command.log\n#SBATCH --no-requeue\n\
        #SBATCH --signal B:USR2@30\n#SBATCH -c 2\n#SBATCH -t 01:00:00\n#SBATCH --mem 512M\n#SBATCH -p long\n\
        NXF_CHDIR=HERE\n# NEXTFLOW TASK: ALIGN (sample 1)\necho $SLURM_JOB_NAME; exec sleep 600\n";
    write(&site, ".command.run", &header.replace("HERE", site.home().path().to_str().unwrap()));
    assert_eq!(site.out("sbatch .command.run"), "Submitted batch job 1\n");
    site.until("cat .command.log", "nf-ALIGN_(sample_1)\n");
    assert_eq!(site.out("squeue --noheader -o '%i %t' -t all -p long -u ann; scancel 1"), "1 R\n");
    site.until("squeue --noheader -o '%i %t' -t all --only-job-state", "1 CA\n");
}

#[test]
fn workflows_of_snakemake_succeed_and_fail() {
    let site = Site::new();
    let snakemake = format!(
        "{} -m snakemake -s {PROGRAMS}/Snakefile --executor slurm --jobs 4 --slurm-init-seconds-before-status-checks 1 --seconds-between-status-checks 1",
        python("workflows").display()
    );
    done(site.sh(&snakemake));
    assert_eq!(read(&site, "joined.txt"), "1\n2\n3\n");
    refused(site.sh(&format!("{snakemake} broken.txt")), "FAILED");
}

#[test]
fn workflows_of_dask_and_joblib_get_their_workers_and_give_them_back() {
    let site = Site::new();
    let shown =
        done(site.sh(&format!("{} {PROGRAMS}/with_dask.py", python("workflows").display())));
    assert_eq!(shown, "285 [0, 1, 2]\n");
    site.until("sacct -nP -o jobname | xargs; squeue -h", "dask-worker dask-worker\n");
}
