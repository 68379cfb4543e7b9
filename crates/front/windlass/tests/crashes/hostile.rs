//! Misbehaving tasks: each is stopped as specified, and no process or file remains.

use std::time::{Duration, Instant};

use testkit::{CommandOutput, Home, Mount};

use crate::victim::Victim;

/// A node to run such tasks on.
struct TaskTest {
    victim: Victim,
}

impl TaskTest {
    fn new() -> TaskTest {
        TaskTest { victim: Victim::new() }
    }

    /// Runs a script that must end soon and leave no process behind.
    fn run(&self, options: &[&str], script: &str) -> CommandOutput {
        let begin = Instant::now();
        let line = [&["run"], options, &["--", "sh", "-c", script]].concat();
        let shown = self.victim.windlass(&line);
        assert!(begin.elapsed() < Duration::from_secs(20), "it took {:?}", begin.elapsed());
        assert_eq!(self.victim.tasks(), [0; 0], "processes are left");
        shown
    }

    fn status(&self) -> serde_json::Value {
        self.victim.windlass(&["status", "--json", "last"]).json()["elements"][0].clone()
    }

    fn check(&self, shown: &CommandOutput, code: i32, stdout: &[u8]) {
        assert_eq!(shown.0.status.code(), Some(code), "{shown}");
        assert!(shown.0.stdout == stdout, "{shown}");
        let logs = self.victim.windlass(&["logs", "last", "--stdout"]);
        assert_eq!(logs.0.status.code(), Some(0), "{logs}");
        assert!(logs.0.stdout == stdout, "{logs}");
        let state = if code == 0 { "succeeded" } else { "failed" };
        assert_eq!(self.status()["state"], state);
    }

    fn end(self) -> Home {
        self.victim.down()
    }
}

#[test]
fn output_bytes_are_unchanged() {
    let scene = TaskTest::new();
    let shown = scene.run(&[], r"printf 'caf\351 \377\376\n\000end'");
    scene.check(&shown, 0, b"caf\xe9 \xff\xfe\n\0end");
    let shown = scene.run(&[], "head -c 3000000 /dev/zero | tr '\\0' x; exit 9");
    scene.check(&shown, 9, &[b'x'; 3_000_000]);
    let json = scene.victim.windlass(&["logs", "--json", "1"]).stdout();
    assert!(json.contains("\"encoding\":\"base64\""), "{json}");
    scene.end();
}

#[test]
fn detached_processes_are_killed() {
    let scene = TaskTest::new();
    let runaways = "(setsid sh -c 'trap \"\" TERM HUP; (sleep 600 & sleep 600)' &) \n\
        (env -i setsid -f sleep 600) \n sleep 0.2; echo bye; exit 5";
    let shown = scene.run(&[], runaways);
    scene.check(&shown, 5, b"bye\n");
    let shown = scene.run(&[], "sleep 600 & echo done");
    scene.check(&shown, 0, b"done\n");
    scene.end();
}

#[test]
fn tasks_that_ignore_sigterm_are_killed() {
    let scene = TaskTest::new();
    let script = "trap '' TERM; echo here; sleep 600; echo never";
    // The timeout may expire before the shell has set its trap.
    let shown = testkit::find(|| {
        let shown = scene.run(&["--timeout", "300ms", "--grace", "300ms"], script);
        if shown.stdout().is_empty() { Err(format!("no trap was set: {shown}")) } else { Ok(shown) }
    });
    assert_eq!(shown.0.status.code(), Some(124), "{shown}");
    assert_eq!(shown.stdout(), "here\n");
    let status = scene.status();
    assert_eq!(status["state"], "timed_out");
    assert_eq!(status["attempts"][0]["outcome"]["signal"], 9);
    scene.end();
}

#[test]
fn tasks_may_close_their_output() {
    let scene = TaskTest::new();
    let shown = scene.run(&[], "echo first; exec >&- 2>&-; sleep 0.3; echo lost; exit 4");
    scene.check(&shown, 4, b"first\n");
    scene.end();
}

#[test]
fn only_the_end_of_a_gibibyte_is_kept_with_a_message() {
    const KEPT_MAX: usize = 101 << 20;
    let scene = TaskTest::new();
    let script = "head -c 1073741824 /dev/zero; echo the end; exit 3";
    let run = scene.victim.windlass(&["run", "-d", "--", "sh", "-c", script]);
    assert_eq!(run.stdout(), "1\n");
    let shown = scene.victim.windlass(&["wait", "1"]);
    assert_eq!(shown.0.status.code(), Some(3), "{}", String::from_utf8_lossy(&shown.0.stderr));
    let outcome = scene.status()["attempts"][0]["outcome"].clone();
    assert_eq!(outcome["output_bytes"], (1 << 30) + 8);
    let logs = scene.victim.windlass(&["logs", "1"]);
    let kept = (1 << 30) + 8 - outcome["output_dropped_bytes"].as_u64().unwrap();
    assert_eq!(kept, logs.0.stdout.len() as u64, "dropped bytes are counted");
    assert!(logs.0.stdout.ends_with(b"\0the end\n"));
    assert!(logs.0.stdout.len() > 80 << 20 && logs.0.stdout.len() < KEPT_MAX);
    let stderr = String::from_utf8_lossy(&logs.0.stderr).into_owned();
    assert!(stderr.contains("of output dropped here"), "{stderr}");
    assert_eq!(logs.0.status.code(), Some(1), "{stderr}");
    let kept = size(&scene.victim.home.path().join("data/output"));
    assert!(kept < KEPT_MAX as u64, "{kept} bytes are on disk");
    scene.end();
}

#[test]
fn a_task_that_fills_its_disk_gets_an_error() {
    let home = Home::new();
    let disk = Mount::small(&home.path().join("small"), 4);
    let scene = TaskTest { victim: Victim::at(home) };
    let script = "dd if=/dev/zero of=small/file bs=1M count=100 2>/dev/null || echo full; exit 2";
    let shown = scene.run(&[], script);
    scene.check(&shown, 2, b"full\n");
    drop(disk);
    scene.end();
}

#[test]
fn a_task_that_fills_the_disk_of_the_node_is_not_blocked() {
    let home = Home::new();
    let disk = Mount::small(&home.path().join("data"), 256);
    let scene = TaskTest { victim: Victim::at(home) };
    let script = "dd if=/dev/zero of=data/filler bs=1M 2>/dev/null \n\
        cat /dev/zero >>data/filler 2>/dev/null \n\
        head -c 5000000 /dev/zero; rm data/filler; echo freed; exit 7";
    let shown = scene.run(&["--raw"], script);
    let said = String::from_utf8_lossy(&shown.0.stderr);
    assert_eq!(shown.0.status.code(), Some(125), "{said}");
    assert!(said.contains("exit code 7, but its output is incomplete"), "{said}");
    let logs = scene.victim.windlass(&["logs", "--raw", "last"]);
    let stderr = String::from_utf8_lossy(&logs.0.stderr).into_owned();
    assert!(stderr.contains("the disk is full"), "{stderr}");
    assert_eq!(scene.status()["attempts"][0]["outcome"]["output_bytes"], 5_000_006);
    let shown = scene.run(&[], "echo again");
    scene.check(&shown, 0, b"again\n");
    let home = scene.end();
    drop(disk);
    drop(home);
}

fn size(dir: &std::path::Path) -> u64 {
    let entries = std::fs::read_dir(dir).unwrap().flatten();
    let of = |entry: std::fs::DirEntry| {
        let meta = entry.metadata().unwrap();
        if meta.is_dir() { size(&entry.path()) } else { meta.len() }
    };
    entries.map(of).sum()
}
