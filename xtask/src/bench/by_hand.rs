//! A shell of `run -it` beside one on this machine, and a forwarded port beside `ssh -L`.
//!
//! The task is on a worker and the client calls the control node, so the bytes are encrypted on one leg, as with ssh.

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Instant;

use anyhow::{Result, ensure};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use testkit::{PATIENCE, needs, poll};

use super::harness::Harness;
use super::pairs::{self, Contender};
use super::run_well;
use super::table::Row;
use crate::node::Node;

const SHELLS: usize = 30;
const KEYS: usize = 20;
const MEBIBYTES: u64 = 1_024;
const SHELL: [&str; 3] = ["env", "PS1=ready>", "sh"];

/// A process that ends when this is dropped.
struct Beside(Child);

impl Drop for Beside {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    crate::tools::install(&["ssh", "target/sshd"])?;
    let node = harness.node("by-hand", &["--peer", "127.0.0.1:0"])?;
    let worker = Node::join(&node, &harness.directory.join("by-hand-w"), &["--name", "w"])?;
    let rows = [shells(&node)?, vec![port(harness, &node)?]].into_iter().flatten().collect();
    harness.end(worker)?;
    harness.end(node)?;
    Ok(rows)
}

fn shells(node: &Node) -> Result<Vec<Row>> {
    let mut seconds: [[Vec<f64>; 2]; 2] = Default::default();
    for _ in 0..SHELLS {
        let mut bare = Command::new(SHELL[0]);
        bare.args(&SHELL[1..]);
        let ours =
            node.node_client().client(&[&["run", "-it", "--on", "w", "--"], &SHELL[..]].concat());
        for (side, command) in [ours, bare].into_iter().enumerate() {
            let (prompt, keys) = shell(command)?;
            seconds[0][side].push(prompt);
            seconds[1][side].extend(keys);
        }
    }
    let row = |((work, most), seconds): ((&str, f64), [Vec<f64>; 2])| {
        let [ours, bare] = seconds.map(|all| pairs::median(&all));
        Row::new(work, pairs::show(ours))
            .beside(format!("{} (`sh` alone)", pairs::show(bare)))
            .target(format!("at most {:.0} ms", most * 1e3), Some(ours <= most))
    };
    let works = [("from `run -it` to the prompt", 0.1), ("the echo of a key", 0.005)];
    Ok(works.into_iter().zip(seconds).map(row).collect())
}

/// The seconds until the prompt, and until the echo of each key.
fn shell(mut command: Command) -> Result<(f64, Vec<f64>)> {
    let mut terminal = File::from(openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY)?);
    grantpt(&terminal).and_then(|()| unlockpt(&terminal))?;
    let inside =
        File::options().read(true).write(true).open(ptsname(&terminal, Vec::new())?.to_str()?)?;
    command.stdin(inside.try_clone()?).stdout(inside.try_clone()?).stderr(inside);
    let begun = Instant::now();
    let mut child = Beside(command.spawn()?);
    drop(command);
    let mut press = |keys: &[u8], answer: &[u8]| -> Result<()> {
        terminal.write_all(keys)?;
        let (mut shown, mut byte) = (Vec::new(), [0]);
        while !shown.ends_with(answer) {
            terminal.read_exact(&mut byte)?;
            shown.extend(byte);
        }
        Ok(())
    };
    press(b"", b"ready>")?;
    let prompt = begun.elapsed().as_secs_f64();
    let keys = pairs::in_turn(KEYS, &mut [Contender::new("key", || press(b"#", b"#"))])?.remove(0);
    press(b"\nexit\n", b"")?;
    child.0.wait()?;
    Ok((prompt, keys))
}

fn port(harness: &Harness, node: &Node) -> Result<Row> {
    let (server, bytes) = (TcpListener::bind("127.0.0.1:0")?, harness.scaled(MEBIBYTES) << 20);
    let served = server.local_addr()?.port();
    std::thread::spawn(move || {
        let piece = vec![0; 1 << 20];
        for mut stream in server.incoming().flatten() {
            let _ = (0..bytes >> 20).try_for_each(|_| stream.write_all(&piece));
        }
    });
    let free = || TcpListener::bind("127.0.0.1:0")?.local_addr();
    let (ours, theirs, sshd) = (free()?, free()?, free()?);
    node.run(&["run", "-d", "--on", "w", "--", "sleep", "1000000"])?;
    let both = format!("{}:{served}", ours.port());
    let _forward = Beside(
        node.node_client()
            .client(&["port-forward", "last", &both])
            .stdout(Stdio::null())
            .spawn()?,
    );
    let _ssh =
        tunnel(&harness.directory, sshd.port(), &format!("{}:127.0.0.1:{served}", theirs.port()))?;
    let fetch = |port: u16| {
        let stream = poll(PATIENCE, || TcpStream::connect(("127.0.0.1", port)).ok())?;
        let got = io::copy(&mut io::BufReader::with_capacity(1 << 20, stream), &mut io::sink())?;
        ensure!(got == bytes, "{got} of {bytes} bytes have arrived");
        Ok(())
    };
    let mut contenders = [
        Contender::new("windlass", || fetch(ours.port())),
        Contender::new("ssh", || fetch(theirs.port())),
    ];
    let seconds = pairs::in_turn(harness.pairs, &mut contenders)?;
    let ratio = pairs::ratio(&seconds[0], &seconds[1]);
    let [ours, ssh] =
        [0, 1].map(|at| format!("{:.0} MiB/s", (bytes >> 20) as f64 / pairs::median(&seconds[at])));
    let row = Row::new(format!("{} MiB through a forwarded port", bytes >> 20), ours)
        .beside(format!("{ssh} (`ssh -L`)"))
        .target("at least 0.50", harness.verdict(ratio >= 0.5));
    Ok(Row { ratio: Some(ratio), ..row })
}

/// Starts `sshd` and `ssh -L`. The server takes itself for the user `daemon`: as root it would need a user of its own.
fn tunnel(dir: &Path, port: u16, forward: &str) -> Result<[Beside; 2]> {
    let (key, root, port) =
        (dir.join("key").display().to_string(), needs::fetched("sshd"), port.to_string());
    run_well(
        Command::new("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-f", &key]),
        "ssh-keygen",
    )?;
    let mut server = Command::new("unshare");
    server.args(["--user", "--map-user=1", "--map-group=1"]).arg(root.join("usr/sbin/sshd"));
    server.args([
        "-D",
        "-f",
        "/dev/null",
        "-h",
        &key,
        "-p",
        &port,
        "-oListenAddress=127.0.0.1",
        "-oStrictModes=no",
    ]);
    server.args(["-oPidFile=none", &format!("-oAuthorizedKeysFile={key}.pub")]);
    let libraries = root.join(format!("usr/lib/{}-linux-gnu", std::env::consts::ARCH));
    let server = Beside(server.env("LD_LIBRARY_PATH", libraries).spawn()?);
    let mut ssh = Command::new("ssh");
    ssh.args([
        "-F",
        "none",
        "-N",
        "-i",
        &key,
        "-p",
        &port,
        "-L",
        forward,
        "-oConnectionAttempts=20",
        "-oBatchMode=yes",
    ]);
    ssh.args([
        "-oLogLevel=error",
        "-oStrictHostKeyChecking=no",
        "-oUserKnownHostsFile=/dev/null",
        "daemon@127.0.0.1",
    ]);
    Ok([Beside(ssh.spawn()?), server])
}
