//! What the token of a job allows, and whose jobs the commands see.

use super::Site;
use crate::jobs::{done, line, read, refused, write};
use crate::node::CommandOutput;

#[test]
fn a_job_acts_for_its_owner_during_its_attempt_and_for_nobody_else() {
    let site = Site::new();
    let token = done(line(&site, "token create bob --role operator --run-as @node"));
    let with = |token: &str, script: &str| {
        CommandOutput(site.shell(script).env("WINDLASS_TOKEN", token.trim()).output().unwrap())
    };
    site.out("sbatch --wrap 'sleep 600'");
    done(with(
        &token,
        "sbatch --wrap 'sleep 600'; sbatch --wrap 'echo $WINDLASS_TOKEN > new; mv new own; until test -e go; do sleep 0.05; done'",
    ));
    site.until("ls own", "own\n");
    site.until("squeue -h -o %t | xargs", "R R R\n");
    let (own, windlass) = (read(&site, "own"), testkit::binary().display().to_string());
    assert_eq!(
        done(with(&own, "sbatch --parsable -H --wrap true; squeue -h -u ann -o '%i %u' | sort")),
        "4\n2 bob\n3 bob\n4 bob\n"
    );
    for (script, why) in [
        ("scancel 1", "another user"),
        ("scancel -s HUP 1", "another user"),
        ("scontrol requeue 1", "another user"),
        ("scontrol hold 1", "another user"),
        ("scontrol update JobId=1 Dependency=", "another user"),
        ("scontrol update JobId=1 ArrayTaskThrottle=1", "another user"),
        ("srun --jobid 1 true", "not a member"),
        ("$0 exec 2 -- true", "not a member"),
        ("$0 run --run-as nobody -- true", "may not let jobs run as"),
        ("$0 token create more --role viewer", "but not"),
        ("$0 secret set key <<< value", "but not"),
        ("$0 ui", "ticket"),
    ] {
        refused(with(&own, &script.replace("$0", &windlass)), why);
    }
    done(with(&own, "scontrol requeue 2 && scancel 2"));
    write(&site, "go", "");
    done(line(&site, "wait 3"));
    refused(with(&own, "squeue"), "does not accept the token");
    // What it has submitted is no child: it has outlived the job.
    done(with(&token, "scontrol release 4"));
    done(line(&site, "wait 4"));
}

#[test]
fn a_job_of_another_user_reads_its_script_and_starts_steps() {
    if !rustix::process::geteuid().is_root() {
        return testkit::skip("needs root");
    }
    let site = Site::new();
    let token = done(line(&site, "token create bob --role submitter --run-as nobody"));
    // The directory of the program may be closed to that user, so the script finds it as its own.
    write(
        &site,
        "job.sh",
        "#!/bin/bash\nid -un; echo $SLURM_JOB_USER; cat $WINDLASS_STEPS; head -c 2 $0",
    );
    let script = "chmod 777 .; sbatch -W -Q -o out job.sh; cat out; srun id -un";
    assert_eq!(
        done(CommandOutput(
            site.shell(script).env("WINDLASS_TOKEN", token.trim()).output().unwrap()
        )),
        "nobody\nnobody\n#!nobody\n"
    );
}

#[test]
fn a_change_of_another_owners_job_is_pointed_out_only_at_a_terminal() {
    let site = Site::new();
    let token = done(line(&site, "token create bob --role submitter --run-as @node"));
    site.out(&format!("WINDLASS_TOKEN={} sbatch -Q -H --wrap true", token.trim()));
    assert_eq!(site.out("scontrol hold 1"), "");
    for command in ["scontrol hold 1", "scontrol update job 1 TimeLimit=5", "scancel 1"] {
        let shown = site.out(&format!("script -qec '{command}' /dev/null"));
        assert!(shown.contains("job 1 belongs to `bob`"), "{command}: {shown}");
    }
}

#[test]
fn usage_keeps_the_titles_of_others_from_those_who_may_not_see_them() {
    let site = Site::new();
    let token = done(line(&site, "token create bob --role viewer --details own"));
    site.out("sbatch -QW -J merger --wrap true");
    let usage = format!("{} usage --by job", testkit::binary().display());
    assert!(site.out(&usage).contains("merger"));
    let shown = site.out(&format!("WINDLASS_TOKEN={} {usage}", token.trim()));
    assert!(shown.contains("(no name)") && !shown.contains("merger"), "{shown}");
}
