//! Slurm's commands against one node, as a shell calls them.

mod clients;
mod dependencies;
mod hung_home;
mod many_jobs;
mod queries;
mod rights;
mod sbatch;
mod signals;
mod srun;
mod update;

use std::ops::Deref;
use std::process::Command;

use crate::jobs::{done, line, refused, write};
use crate::node::{CommandOutput, Home, Node, until};

/// A node `n1` with four CPUs, and the links in `bin`.
struct Site(Node);

impl Site {
    fn new() -> Site {
        Site::with(&[])
    }

    fn with(flags: &[&str]) -> Site {
        let node = Home::new().up_as("n1", "4", flags);
        done(line(&node, "slurm link bin"));
        Site(node)
    }

    fn shell(&self, script: &str) -> Command {
        let mut shell = testkit::command("/bin/bash".as_ref(), &self.home().path());
        let path =
            format!("{}/bin:{}", self.home().path().display(), std::env::var("PATH").unwrap());
        shell.env("PATH", path).env("WINDLASS_NODE", self.api()).args(["-c", script]);
        shell
    }

    fn sh(&self, script: &str) -> CommandOutput {
        CommandOutput(self.shell(script).output().unwrap())
    }

    /// The output of a script that has to succeed without a word on stderr.
    #[track_caller]
    fn out(&self, script: &str) -> String {
        let shown = self.sh(&format!("set -e; {script}"));
        assert!(shown.0.stderr.is_empty(), "{shown}");
        done(shown)
    }

    /// Waits until a script prints this.
    #[track_caller]
    fn until(&self, script: &str, expected: &str) {
        until(|| {
            let shown = self.sh(script).stdout();
            if shown == expected { Ok(()) } else { Err(shown) }
        });
    }

    /// Runs a batch script to its end, and returns its output.
    #[track_caller]
    fn batch(&self, flags: &str, script: &str) -> String {
        write(self, "job.sh", &format!("#!/bin/bash\n{script}\n"));
        self.out(&format!(
            "sbatch -W -Q -o job.out {flags} job.sh || echo exit code $?; cat job.out"
        ))
    }
}

impl Deref for Site {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.0
    }
}

#[test]
fn links_replace_only_their_like() {
    let home = Home::new();
    std::fs::create_dir(home.path().join("real")).unwrap();
    std::fs::write(home.path().join("real/srun"), "of Slurm").unwrap();
    refused(home.windlass(&["slurm", "link", "real"]), "is not a link to Windlass");
    assert_eq!(home.path().join("real").read_dir().unwrap().count(), 1);
    for _ in 0..2 {
        done(home.windlass(&["slurm", "link", "new/bin"]));
    }
    let link = |name: &str, words: &[&str]| {
        let mut command = testkit::command(&home.path().join("new/bin").join(name), &home.path());
        CommandOutput(
            command
                .env("WINDLASS_NODE", testkit::unique_addr().to_string())
                .args(words)
                .output()
                .unwrap(),
        )
    };
    assert_eq!(done(link("srun", &["--version"])), "slurm 22.05.8\n");
    assert_eq!(done(link("scontrol", &["show", "hostnames", "a[09-10],b"])), "a09\na10\nb\n");
    let without_node = link("squeue", &[]);
    assert_eq!(without_node.0.status.code(), Some(1));
    refused(without_node, "no node answers");
}
