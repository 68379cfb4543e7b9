//! Commands whose caller has a home directory that hangs or is stale.

use std::path::Path;
use std::process::Stdio;

use super::Site;
use crate::jobs::{done, line, refused, write};
use crate::node::CommandOutput;

/// Covers `home` with a FUSE mount whose server never answers.
const HANG: &str =
    "exec 9<>/dev/fuse; mount -i -t fuse -o fd=9,rootmode=40000,user_id=0,group_id=0 none $HOME";

fn site() -> Site {
    testkit::needs::root();
    testkit::needs::that(Path::new("/dev/fuse").exists(), "needs /dev/fuse");
    let site = Site::new();
    // Without the token in the home, the socket says who calls.
    done(line(&site, "access allow user:root --role submitter"));
    site.out("mkdir -p home/.config/windlass");
    done(start(&site, "true", "sbatch -Q -H --wrap true; sbatch -Q -H --wrap true")());
    site
}

/// Starts a script that runs after `setup` in a mount namespace of its own, with the home `home` and its own `/var/tmp`.
fn start(site: &Site, setup: &str, script: &str) -> impl FnOnce() -> CommandOutput + use<> {
    let script = script.replace("windlass", &testkit::binary().display().to_string());
    let prepare = "unset WINDLASS_CONFIG XDG_CONFIG_HOME XDG_STATE_HOME; export HOME=$PWD/home
        mkdir -p notes; mount --bind notes /var/tmp";
    let mut shell = site.shell(r#"exec timeout -s KILL 60 unshare -m bash -ec "$SCRIPT""#);
    shell.env("SCRIPT", format!("{prepare}; {setup}; {script}"));
    let child = shell.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    move || CommandOutput(child.wait_with_output().unwrap())
}

#[test]
fn jobs_can_be_seen_and_canceled_while_the_home_hangs() {
    let site = site();
    // The shell cannot enter a directory that hangs. The one below the mount has the same name.
    let inside = format!("cd $HOME; {HANG}");
    let scripts = ["squeue -h -j 1 -o %r", "scancel 2", "windlass why 1", "windlass doctor"];
    let [squeue, scancel, why, doctor] = scripts.map(|script| start(&site, &inside, script));

    let squeue = squeue();
    assert!(squeue.0.stderr.is_empty(), "{squeue}");
    assert_eq!(done(squeue), "JobHeldUser\n");
    done(scancel());
    assert_eq!(site.out("squeue -h -o %i"), "1\n");
    assert!(done(why()).contains("held"));
    let doctor = doctor();
    assert!(doctor.stdout().contains("led by n1"), "{doctor}");
}

#[test]
fn a_stale_home_does_not_lead_to_another_node_than_its_settings_name() {
    let site = site();
    let stale = format!("{HANG}; exec 9>&-");
    assert_eq!(done(start(&site, &stale, "squeue -h -j 1 -o %i")()), "1\n");

    // Without a network, nothing could reach a default node.
    let unnamed = "unset WINDLASS_NODE; unshare -n";
    let when_stale = |script: &str| start(&site, &stale, &format!("{unnamed} {script}"))();
    for script in ["squeue", "scancel 1", "scontrol hold 1", "windlass cancel 1"] {
        refused(when_stale(script), "they may name the node");
    }

    let settings = "home/.config/windlass/windlass.yaml";
    write(&site, settings, &format!("node: {}\n", site.api()));
    done(start(&site, "unset WINDLASS_NODE", "squeue")());
    refused(when_stale("squeue"), "they name the node");

    write(&site, settings, "");
    start(&site, "true", &format!("{unnamed} squeue"))();
    refused(when_stale("windlass cancel 1"), "calling the default node");
}
