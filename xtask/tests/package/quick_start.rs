//! Each kind of package is installed outside of the checkout, and runs the commands with which the README begins.

use crate::engine::Engine;
use crate::machine::Machine;
use crate::{IMAGE, file, load_image, package};

/// Starts a node, runs these commands at it, and stops it.
fn script() -> String {
    let (_, rest) = include_str!("../../../README.md").split_once("\nwindlass run ").unwrap();
    let (commands, _) = rest.split_once("```").unwrap();
    format!(
        "set -e; cd; windlass up --api 127.0.0.1:0 > up 2>&1 &
        until grep -qs next: up; do kill -0 $! || {{ cat up; exit 1; }}; sleep 0.1; done
        export WINDLASS_NODE=$(grep -o '127.0.0.1:[0-9]*' up | head -n 1)
        windlass run {commands}"
    )
}

fn check(output: &str) {
    for wanted in ["hello\n", "10000\n", "/ui/"] {
        assert!(output.contains(wanted), "no `{wanted}` in {output}");
    }
}

/// A machine with a user, and with the files that end like this in its root directory.
fn machine_with(kind: &str, ends: &[&str]) -> Machine {
    let (dir, machine) = (tempfile::tempdir().unwrap(), Machine::new());
    package(dir.path(), &[kind], None);
    for path in ends.iter().map(|end| file(dir.path(), end)) {
        machine.bring(&path, path.file_name().unwrap().to_str().unwrap());
    }
    machine.run("useradd --create-home newcomer");
    machine
}

/// Runs a script as that user, with this directory of its home first in its path.
fn as_user(machine: &Machine, bin: &str, script: &str) -> String {
    let script = format!("set -e; cd; PATH=$HOME/{bin}:$PATH\n{script}");
    std::fs::write(machine.path("upper/script"), script).unwrap();
    machine.run("runuser -u newcomer -- bash /script")
}

#[test]
fn from_the_archive() {
    let machine = machine_with("archive", &["-linux.tar.gz"]);
    let unpack = "mkdir .local; tar -xf /windlass-*.tar.gz --strip-components=1 -C .local
        test -s .local/share/man/man1/windlass-run.1; . .local/share/bash-completion/completions/windlass";
    check(&as_user(&machine, ".local/bin", &format!("{unpack}\n{}windlass down", script())));
}

#[test]
fn from_the_debian_package() {
    let machine = machine_with("deb", &[".deb"]);
    check(&machine.run(&format!("dpkg -i /windlass_*.deb; {}windlass down", script())));
}

#[test]
fn from_either_wheel() {
    let machine =
        machine_with("wheels", &["-any.whl", &format!("_{}.whl", std::env::consts::ARCH)]);
    // The temporary machine has the network of the host, but not its settings of pip.
    let needed = tempfile::tempdir().unwrap();
    let mut pip = std::process::Command::new(testkit::needs::python("wheels"));
    pip.args(["-m", "pip", "download", "--quiet", "cloudpickle", "PyYAML", "--dest"]);
    assert!(pip.arg(needed.path()).status().unwrap().success());
    for entry in std::fs::read_dir(needed.path()).unwrap().map(Result::unwrap) {
        machine.bring(&entry.path(), entry.file_name().to_str().unwrap());
    }
    let python =
        "-c 'import windlass; print(\"answer\", windlass.Executor().submit(pow, 6, 2).result())'";
    let output = as_user(
        &machine,
        "both/bin",
        &format!(
            "python3 -m venv both; pip install --no-index --find-links / windlass-scheduler
            python3 -m venv client; client/bin/pip install --no-index --find-links / /windlass_*-any.whl
            test ! -e client/bin/windlass
            client/bin/python -m windlass --version 2>&1 | grep 'only the Python client'
            {}both/bin/python {python}; client/bin/python {python}; both/bin/python -m windlass down",
            script()
        ),
    );
    check(&output);
    assert_eq!(output.matches("answer 36\n").count(), 2, "{output}");
}

#[test]
fn from_the_image() {
    let (dir, engine) = (tempfile::tempdir().unwrap(), Engine::start());
    load_image(dir.path(), &engine);
    // The image has no programs for tasks.
    testkit::needs::programs(&["busybox"]);

    let programs = ["sh", "echo", "date", "grep", "head", "sleep", "cat"];
    let volumes = programs.map(|name| format!("--volume=/bin/busybox:/usr/bin/{name}:ro"));
    let script = format!("{}windlass down", script());
    let mut words = vec!["run", "--rm", "--network=none", "--entrypoint=sh"];
    words.extend(volumes.iter().map(String::as_str));
    check(&engine.docker(&[&words[..], &[IMAGE, "-c", &script]].concat()));
}
