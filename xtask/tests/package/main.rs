//! Tests the results of `cargo xtask package` on temporary machines, and the image in a real Docker Engine.
//! `cargo xtask release` names its own files in `WINDLASS_PACKAGES`, and then nothing is built.
//!
//! Needs root on a Debian machine, where it installs the engine if it is missing.

#![allow(clippy::unwrap_used)]

mod engine;
mod machine;
mod quick_start;
mod service;

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use engine::Engine;
use machine::Machine;

/// Runs `cargo xtask package`.
fn package(out: &Path, kinds: &[&str], engine: Option<&Engine>) {
    if let Some(released) = std::env::var_os("WINDLASS_PACKAGES") {
        for entry in std::fs::read_dir(released).unwrap().map(Result::unwrap) {
            std::os::unix::fs::symlink(entry.path(), out.join(entry.file_name())).unwrap();
        }
        return;
    }
    let mut command = Command::new(env!("CARGO_BIN_EXE_xtask"));
    // Use the fast build profile, since performance does not matter here.
    command.args(["package", "--profile", "dev", "--out"]).arg(out).args(kinds);
    if let Some(engine) = engine {
        command.env("DOCKER_HOST", engine.host());
    }
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", shown(&output));
}

const IMAGE: &str = concat!("windlass:", env!("CARGO_PKG_VERSION"));

/// Leaves the engine with the image as it comes from its file.
fn load_image(out: &Path, engine: &Engine) {
    package(out, &["image"], Some(engine));
    engine.docker(&["image", "prune", "--all", "--force"]);
    engine.docker(&["load", "--input", file(out, "-image.tar").to_str().unwrap()]);
}

fn shown(output: &Output) -> String {
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    format!("{}\n{}{}", output.status, text(&output.stdout), text(&output.stderr))
}

/// The only file in `dir` whose name ends with `end`.
fn file(dir: &Path, end: &str) -> PathBuf {
    let files = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let mut found: Vec<_> = files.filter(|path| path.to_string_lossy().ends_with(end)).collect();
    assert_eq!(found.len(), 1, "{found:?}");
    found.remove(0)
}

#[test]
fn the_binary_is_static_and_the_package_can_be_installed_and_removed() {
    let dir = tempfile::tempdir().unwrap();
    package(dir.path(), &["deb"], None);
    let binary = file(dir.path(), "-linux");
    let elf = std::fs::read(&binary).unwrap();
    assert!(is_static(&elf));
    assert_eq!(
        elf[16..18],
        3_u16.to_le_bytes(),
        "its type is not `ET_DYN`: it has fixed addresses"
    );

    let machine = Machine::new();
    let deb = file(dir.path(), ".deb");
    machine.bring(&deb, "windlass.deb");
    let output = machine.run("dpkg -i /windlass.deb && windlass version && windlass config check");
    assert!(output.contains(env!("CARGO_PKG_VERSION")), "{output}");
    machine.run("command -v systemd-analyze || apt-get install -y -qq systemd; systemd-analyze verify /lib/systemd/system/windlass.service");
    machine.run(
        "mkdir -p /etc/systemd/system/windlass.service.d && cd /etc/systemd/system/windlass.service.d && \
         cp /usr/share/doc/windlass/join.conf . && \
         systemd-analyze verify /lib/systemd/system/windlass.service",
    );
    machine.run("test -s /usr/share/windlass/prometheus/alerts.yml");
    machine.run("test -s /usr/share/man/man1/windlass-run.1");
    machine.run("bash -c '. /usr/share/bash-completion/completions/windlass'");
    let output = machine.run("windlass config show; rm /etc/windlass/windlass.yaml; dpkg -i /windlass.deb; ls /etc/windlass");
    assert!(output.contains("token.create.run-as") && output.contains("nobody"), "{output}");
    assert!(!output.contains("windlass.yaml\n"), "an upgrade must not change settings: {output}");
    machine.run("cp /usr/share/windlass/windlass.yaml /etc/windlass/");
    // With the default directory, like the systemd unit.
    let output = machine.run(
        "windlass up --api 127.0.0.1:7475 > /up 2>&1 & \
         until grep -q next: /up; do kill -0 $! || { cat /up; exit 1; }; sleep 0.1; done; \
         windlass -N 127.0.0.1:7475 run -- sh -c 'echo from a task' && \
         windlass -N 127.0.0.1:7475 down && wait && ls /var/lib/windlass",
    );
    assert!(output.contains("from a task\n") && output.contains("token"), "{output}");
    // Removing the package keeps the changed configuration and the data of the node.
    machine.run("echo '# mine' >> /etc/windlass/windlass.yaml && dpkg -r windlass");
    let output = machine.run("cat /etc/windlass/windlass.yaml; dpkg -P windlass; ls /var/lib/windlass; ls -d /etc/windlass/*.yaml || echo clean");
    assert!(
        output.contains("# mine") && output.contains("token") && output.contains("clean"),
        "{output}"
    );
}

/// A fake systemd that logs its calls. The service counts as enabled once a file exists.
const SYSTEMD: &str = r#"mkdir -p /run/systemd/system
cat > /usr/local/sbin/systemctl <<'END'
#!/bin/sh
echo "$*" >> /asked
case "$*" in *is-enabled*) test -e /enabled ;; esac
END
chmod 755 /usr/local/sbin/systemctl"#;

#[test]
fn the_package_does_not_start_the_service_but_restarts_it_on_upgrade() {
    let dir = tempfile::tempdir().unwrap();
    package(dir.path(), &["deb"], None);
    let machine = Machine::new();
    machine.bring(&file(dir.path(), ".deb"), "windlass.deb");
    let install = format!("{SYSTEMD}; rm -f /asked; dpkg -i /windlass.deb; cat /asked");
    let output = machine.run(&install);
    assert!(
        output.contains("to begin a cluster on this machine: systemctl enable --now"),
        "{output}"
    );
    assert!(
        output.contains("to join one first follow /usr/share/doc/windlass/join.conf"),
        "{output}"
    );
    let question =
        "\ndaemon-reload\ntry-restart windlass.service\n--quiet is-enabled windlass.service\n";
    assert!(output.ends_with(question), "{output}");
    let output = machine.run(&format!("touch /enabled; {install}"));
    assert!(output.ends_with(question) && !output.contains("to begin a cluster"), "{output}");
}

#[test]
fn the_image_runs_a_node_in_a_real_engine() {
    let dir = tempfile::tempdir().unwrap();
    let engine = Engine::start();
    load_image(dir.path(), &engine);
    engine.docker(&["run", "--detach", "--network", "none", "--name", "node", IMAGE]);
    engine.until(&["logs", "node"], "next: ");
    // The image contains only one program, so the task runs that.
    let output = engine.docker(&[
        "exec",
        "node",
        "/usr/bin/windlass",
        "run",
        "--",
        "/usr/bin/windlass",
        "version",
    ]);
    assert!(output.contains(env!("CARGO_PKG_VERSION")), "{output}");
    let output = engine.docker(&["exec", "node", "/usr/bin/windlass", "ps", "--all"]);
    assert!(output.contains("succeeded"), "{output}");
    engine.docker(&["stop", "--time", "20", "node"]);
    // A new container with the same volume keeps all data.
    engine.docker(&["start", "node"]);
    engine.until(&["exec", "node", "/usr/bin/windlass", "ps", "--all"], "succeeded");
    engine.docker(&["rm", "--force", "--volumes", "node"]);
}

#[test]
fn a_cluster_of_three_containers_survives_the_loss_of_one() {
    let dir = tempfile::tempdir().unwrap();
    let engine = Engine::start_with_networks();
    load_image(dir.path(), &engine);
    engine.docker(&["tag", IMAGE, "windlass:latest"]);
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../packaging/compose/compose.yaml");
    std::fs::copy(file, dir.path().join("compose.yaml")).unwrap();
    let token = dir.path().join("join-token");
    std::fs::write(&token, "").unwrap();
    let compose = |args: &[&str]| engine.compose(dir.path(), args);
    let until = |what: &str, args: &[&str], wanted: &str| {
        engine::until(what, || compose(args).ok().filter(|output| output.contains(wanted)))
    };
    compose(&["up", "-d", "alpha"]).unwrap();
    let made = ["exec", "-T", "alpha", "windlass", "cluster", "token", "--uses", "2"];
    let made = until("ready", &made, "wlj_");
    let text = made.lines().find(|line| line.starts_with("wlj_")).unwrap();
    std::fs::write(&token, text).unwrap();
    compose(&["up", "-d"]).unwrap();
    let status = ["exec", "-T", "beta", "windlass", "cluster", "status"];
    until("three that vote", &status, "the loss of any one machine");
    compose(&["kill", "alpha"]).unwrap();
    let run = ["exec", "-T", "gamma", "windlass", "run", "--", "/usr/bin/windlass", "version"];
    until("work without the first", &run, "client ");
    // New containers with the same volumes are the same nodes.
    compose(&["up", "-d", "--force-recreate"]).unwrap();
    let ps = ["exec", "-T", "alpha", "windlass", "ps", "--all"];
    until("the first one back", &ps, "succeeded");
    compose(&["down", "--volumes", "--timeout", "20"]).unwrap();
}

/// Whether an ELF program has no interpreter, and so needs no dynamic loader.
fn is_static(elf: &[u8]) -> bool {
    const INTERPRETER: u32 = 3;
    let number = |at: usize, length: usize| {
        elf[at..at + length].iter().rev().fold(0, |sum, byte| sum << 8 | u64::from(*byte)) as usize
    };
    assert_eq!(&elf[..5], b"\x7fELF\x02");
    let (first, size, count) = (number(32, 8), number(54, 2), number(56, 2));
    let kinds = (0..count).map(|segment| number(first + segment * size, 4) as u32);
    kinds.clone().count() > 0 && !kinds.clone().any(|kind| kind == INTERPRETER)
}

#[test]
fn a_program_with_a_loader_is_not_static() {
    assert!(!is_static(&std::fs::read("/bin/sh").unwrap()));
}
