//! The same scripts and command lines on Slurm and on Windlass.
//!
//! Beside each script in `cases` is what Debian's Slurm prints for it. One test holds Windlass to that, and a long one
//! Slurm; with `UPDATE_DOCS=1` the long one writes it. The cases avoid only what the reference lists as differences.

use std::path::{Path, PathBuf};
use std::process::Command;

use testkit::{CommandOutput, needs};

use crate::gangs::until_ready;
use crate::harness::Harness;

const HERE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/beside_slurm");
const REFERENCE: &str = include_str!("../../../../../../docs/reference/slurm.md");

/// Runs each case in a directory of its own, and leaves what it prints beside that.
const EACH: &str = r#"for case; do
    name=$(basename "$case" .sh); mkdir "$name"
    (cd "$name"; timeout 300 bash "$0/run.sh" "$case" || echo "exit code $?") > "$name.out" 2>&1
done"#;

fn cases() -> Vec<PathBuf> {
    let all = std::fs::read_dir(format!("{HERE}/cases")).unwrap().map(|file| file.unwrap().path());
    all.filter(|path| path.extension().unwrap() == "sh").collect()
}

/// A regular expression for the variables in the row of the reference that has this title.
fn variables_in_row(title: &str) -> String {
    let start = format!("| {title} | ");
    let row = REFERENCE.lines().find_map(|line| line.strip_prefix(&start)).unwrap();
    let names: Vec<_> = row.split('`').skip(1).step_by(2).collect();
    names.join("|").replace('…', "[A-Z_]*")
}

/// A shell that runs the cases in `dir`.
fn shell(dir: &Path) -> Command {
    let unset = format!(
        "SLURM_({})|{}|{}",
        variables_in_row("never"),
        variables_in_row("only by Slurm"),
        variables_in_row("only by Windlass")
    );
    let mut shell = testkit::command("/bin/bash".as_ref(), dir);
    shell.env("UNSET", unset).args(["-c", EACH, HERE]).args(cases());
    shell
}

fn run_and_compare(mut shell: Command, dir: &Path, writes: bool) {
    let ran = CommandOutput(shell.output().unwrap());
    assert!(ran.0.status.success(), "{ran}");
    let difference = |case: PathBuf| {
        let kept = case.with_extension("out");
        let printed = dir.join(kept.file_name().unwrap());
        if writes {
            std::fs::copy(&printed, &kept).unwrap();
        }
        let diff =
            CommandOutput(Command::new("diff").arg("-u").args([kept, printed]).output().unwrap());
        (!diff.0.status.success()).then(|| diff.to_string())
    };
    let differences: String = cases().into_iter().filter_map(difference).collect();
    assert!(differences.is_empty(), "{differences}");
}

#[test]
fn windlass_prints_what_slurm_does() {
    let harness = Harness::with_lease(2 * testkit::PATIENCE);
    let dir = harness.path("");
    std::fs::create_dir(dir.join("dev")).unwrap();
    for gpu in ["dev/nvidia0", "dev/nvidia1"] {
        std::fs::write(dir.join(gpu), "").unwrap();
    }
    let start = |name, words: &[&str]| {
        let mut command = harness.windlass();
        command.args(words).args([
            "--name",
            name,
            "--cpus=4",
            "--memory=4GiB",
            "--api=127.0.0.1:0",
            "--lease=2m",
        ]);
        harness.start_command(command, name)
    };
    let n1 = start(
        "n1",
        &["up", "--peer=127.0.0.1:0", "--device-dir", dir.join("dev").to_str().unwrap()],
    );
    let (peer, token) =
        (n1.ready["peer"].as_str().unwrap(), harness.token(&n1, &["--roles", "worker"]));
    let _n2 =
        start("n2", &["join", peer, "--token", &token, "--device-dir", dir.to_str().unwrap()]);
    until_ready(&harness, &n1, 2);
    assert!(harness.ask(&n1, &["slurm", "link", "links"]).status.success());
    let mut shell = shell(&dir);
    shell
        .env("PATH", format!("{}:{}", dir.join("links").display(), std::env::var("PATH").unwrap()));
    shell.env("WINDLASS_NODE", n1.api());
    run_and_compare(shell, &dir, false);
}

#[test]
fn debians_slurm_prints_what_is_kept_here() {
    needs::root();
    needs::programs(&["ip"]);
    let (root, home) = (needs::fetched("slurm"), testkit::Home::new());
    let (script, files) = (format!("{HERE}/slurm.sh"), home.path().join("slurm"));
    let alone = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child", "bash", &script];
    let words = [&alone[..], &[root.to_str().unwrap(), files.to_str().unwrap()]].concat();
    let writes = std::env::var_os("UPDATE_DOCS").is_some();
    run_and_compare(testkit::wrap(&words, &shell(&home.path())), &home.path(), writes);
}
