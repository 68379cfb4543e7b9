//! Starts real nodes in their own directories and runs commands against them.

use std::fmt;
use std::io::{BufRead, BufReader, Read};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Output, Stdio};
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

/// The id of the user `nobody`, and of its group.
pub(crate) const NOBODY: u32 = 65_534;

/// A loopback address that no other test uses, so that its port stays free during restarts.
pub(crate) fn unique_addr() -> SocketAddr {
    static LAST: AtomicU8 = AtomicU8::new(0);
    let pid = std::process::id().to_be_bytes();
    (Ipv4Addr::new(127, pid[3] | 1, pid[2], LAST.fetch_add(1, Ordering::Relaxed) + 1), 0).into()
}

/// The default name and number of processors.
const ALPHA: (&str, &str) = ("alpha", "4");

/// The home directory of a test's nodes and clients.
pub(crate) struct Home {
    dir: TempDir,
}

impl Home {
    pub(crate) fn new() -> Home {
        Home { dir: tempfile::tempdir().unwrap() }
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.dir.path().canonicalize().unwrap()
    }

    /// The binary, with a clean environment.
    pub(crate) fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_windlass"));
        command
            .args(args)
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap_or_default())
            .env("HOME", self.path())
            .env("XDG_STATE_HOME", self.path().join("state"))
            .env("USER", "ann")
            // The engine of this machine is not the tests' to use.
            .env("WINDLASS_UP_CONTAINER_ENGINE", "none")
            .current_dir(self.path())
            .stdin(Stdio::null());
        command
    }

    /// Runs a command to its end.
    pub(crate) fn windlass(&self, args: &[&str]) -> CommandOutput {
        CommandOutput(self.command(args).output().unwrap())
    }

    /// Starts a node and waits until it serves.
    pub(crate) fn up(self) -> Node {
        self.up_with(&[])
    }

    /// With a fixed address for restarts.
    pub(crate) fn up_at(self, addr: SocketAddr) -> Node {
        self.start(&addr.to_string(), ALPHA, &[], &[])
    }

    pub(crate) fn up_with(self, args: &[&str]) -> Node {
        self.start("127.0.0.1:0", ALPHA, args, &[])
    }

    /// With this name and number of processors.
    pub(crate) fn up_as(self, name: &str, cpus: &str, args: &[&str]) -> Node {
        self.start("127.0.0.1:0", (name, cpus), args, &[])
    }

    /// At an address that may be reachable from outside.
    pub(crate) fn up_listening_at(self, api: &str, args: &[&str]) -> Node {
        self.start(api, ALPHA, args, &[])
    }

    /// With these environment variables.
    pub(crate) fn up_with_env(self, variables: &[(&str, &str)]) -> Node {
        self.start("127.0.0.1:0", ALPHA, &[], variables)
    }

    fn start(
        self,
        api: &str,
        (name, cpus): (&str, &str),
        args: &[&str],
        variables: &[(&str, &str)],
    ) -> Node {
        let command = self.up_command(api, (name, cpus), args, variables);
        self.spawn(command)
    }

    /// As the user `nobody`, who gets this directory.
    pub(crate) fn up_as_nobody(self, args: &[&str]) -> Node {
        use std::os::unix::process::CommandExt;
        let (built, program) = (env!("CARGO_BIN_EXE_windlass"), self.path().join("windlass"));
        let linked = std::fs::hard_link(built, &program);
        linked.or_else(|_| std::fs::copy(built, &program).map(drop)).unwrap();
        std::os::unix::fs::chown(self.path(), Some(NOBODY), Some(NOBODY)).unwrap();
        self.up_changed(|usual| {
            let mut command = Command::new(&program);
            command.args(usual.get_args()).args(args).env_clear();
            command.envs(usual.get_envs().filter_map(|(name, value)| Some((name, value?))));
            command.uid(NOBODY).gid(NOBODY).current_dir(usual.get_current_dir().unwrap());
            command
        })
    }

    /// With a command that is derived from the usual one.
    pub(crate) fn up_changed(self, change: impl FnOnce(Command) -> Command) -> Node {
        let command = change(self.up_command("127.0.0.1:0", ALPHA, &[], &[]));
        self.spawn(command)
    }

    fn up_command(
        &self,
        api: &str,
        (name, cpus): (&str, &str),
        args: &[&str],
        variables: &[(&str, &str)],
    ) -> Command {
        let mut command = self.command(&["up", "--data-dir", "data", "--api", api]);
        command.args(["--name", name, "--cpus", cpus, "--memory", "1GiB"]);
        command.args(["--ready-file", "ready"]);
        command.args(args).envs(variables.iter().copied());
        command
    }

    fn spawn(self, mut command: Command) -> Node {
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut stdout = BufReader::new(child.stdout.take().unwrap());
        let mut banner = String::new();
        while !banner.contains("next: ") {
            if stdout.read_line(&mut banner).unwrap() == 0 {
                let mut stderr = String::new();
                child.stderr.take().unwrap().read_to_string(&mut stderr).unwrap();
                panic!("the node exited: {stderr}");
            }
        }
        let ready = std::fs::read_to_string(self.path().join("ready")).unwrap();
        let ready: serde_json::Value = serde_json::from_str(&ready).unwrap();
        Node { home: Some(self), child, stdout, banner, ready }
    }
}

/// A running node. It is stopped on drop.
pub(crate) struct Node {
    home: Option<Home>,
    child: Child,
    stdout: BufReader<ChildStdout>,
    /// Its output on stdout.
    pub(crate) banner: String,
    /// The content of its ready file.
    pub(crate) ready: serde_json::Value,
}

impl Node {
    pub(crate) fn home(&self) -> &Home {
        self.home.as_ref().expect("only taken at the end")
    }

    pub(crate) fn api(&self) -> &str {
        self.ready["api"].as_str().unwrap()
    }

    pub(crate) fn token(&self) -> String {
        std::fs::read_to_string(self.home().path().join("data/token")).unwrap()
    }

    /// A command to this node.
    pub(crate) fn command(&self, args: &[&str]) -> Command {
        let mut command = self.home().command(args);
        command.env("WINDLASS_NODE", self.api());
        command
    }

    /// Runs a command against this node to its end.
    pub(crate) fn windlass(&self, args: &[&str]) -> CommandOutput {
        CommandOutput(self.command(args).output().unwrap())
    }

    /// Repeats a command until its JSON output satisfies the condition. Commands take long enough to need no pause.
    pub(crate) fn until(&self, args: &[&str], wanted: impl Fn(&serde_json::Value) -> bool) {
        let deadline = Instant::now() + Duration::from_secs(20);
        loop {
            let value = self.windlass(args).json();
            if wanted(&value) {
                return;
            }
            assert!(Instant::now() < deadline, "still {value:#}");
        }
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill_process(Pid::from_raw(self.child.id() as i32).unwrap(), signal).unwrap();
    }

    /// Kills the process as in a crash.
    pub(crate) fn crash(mut self) -> Home {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
        self.home.take().expect("only taken here")
    }

    /// Waits until the process exits; returns its exit code and stderr.
    pub(crate) fn ended(&mut self) -> (Option<i32>, String) {
        let mut stderr = String::new();
        self.child.stderr.take().unwrap().read_to_string(&mut stderr).unwrap();
        self.stdout.read_to_string(&mut self.banner).unwrap();
        (self.child.wait().unwrap().code(), stderr)
    }

    /// Keeps the directory of a node that has exited.
    pub(crate) fn into_home(mut self) -> Home {
        self.home.take().expect("only taken here")
    }

    /// Replaces values that differ between runs.
    pub(crate) fn filters(&self) -> insta::Settings {
        filters(self.home(), self.api())
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let Some(home) = &self.home else { return };
        let down = home.command(&["down", "-N", self.api()]).output().unwrap();
        if !down.status.success() {
            let pid = |pid: u64| Pid::from_raw(pid as i32);
            let supervisor = self.ready["supervisor_pid"].as_u64().and_then(pid);
            let _ = self.child.kill();
            let _ = supervisor.map(|pid| kill_process(pid, Signal::KILL));
        }
        let _ = self.child.wait();
    }
}

/// Replaces values that differ between runs.
pub(crate) fn filters(home: &Home, api: &str) -> insta::Settings {
    let literal = |text: &str| -> String {
        let escape = |c: char| if c.is_alphanumeric() { c.to_string() } else { format!("\\{c}") };
        text.chars().map(escape).collect()
    };
    let mut settings = insta::Settings::clone_current();
    settings.add_filter(&literal(&home.path().display().to_string()), "[DIR]");
    settings.add_filter(&literal(api), "[API]");
    settings.add_filter(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC", "[TIME]");
    settings.add_filter(r"\b\d+(ms|\.\ds)", "[TOOK]");
    settings.add_filter(r" (now|\ds) ", " [AGE] ");
    settings.add_filter(r"pid \d+", "pid [PID]");
    settings.add_filter(r"level \d+", "level [LEVEL]");
    settings.add_filter(r"fence +\d+", "fence  [FENCE]");
    settings.add_filter(r"(under )?[\d.]+ [KM]iB at its peak.*", "[SIZE] at its peak");
    settings.add_filter(r"[\d.]+ \w+ read, [\d.]+ \w+ written", "[SIZE] read, [SIZE] written");
    settings.add_filter(r" {2,}", "  ");
    settings
}

/// The result of a command: exit code, stdout and stderr.
pub(crate) struct CommandOutput(pub(crate) Output);

impl CommandOutput {
    pub(crate) fn stdout(&self) -> String {
        String::from_utf8(self.0.stdout.clone()).unwrap()
    }

    pub(crate) fn json(&self) -> serde_json::Value {
        serde_json::from_slice(&self.0.stdout).unwrap()
    }
}

impl fmt::Display for CommandOutput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "exit code: {}", self.0.status.code().unwrap_or(-1))?;
        for (name, bytes) in [("stdout", &self.0.stdout), ("stderr", &self.0.stderr)] {
            if !bytes.is_empty() {
                writeln!(f, "--- {name} ---\n{}", String::from_utf8_lossy(bytes).trim_end())?;
            }
        }
        Ok(())
    }
}

/// Compares the result of a command with a snapshot, after replacing values that differ between runs.
macro_rules! check {
    ($node:expr, $args:expr, @$expected:literal) => {{
        let shown = $node.windlass(&$args);
        $node.filters().bind(|| insta::assert_snapshot!(shown, @$expected));
    }};
}

/// Polls until there is a result.
pub(crate) fn until<T>(mut look: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + Duration::from_secs(20);
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(Instant::now() < deadline, "there was no result in time");
        std::thread::yield_now();
    }
}

/// The stderr of a command, without the notice that appears if a restart of the node takes long.
pub(crate) fn without_retry_notice(stderr: &str) -> String {
    stderr.split_inclusive('\n').filter(|line| !line.ends_with("; trying for 30 s\n")).collect()
}

/// Whether a file exists.
pub(crate) fn exists(path: impl AsRef<Path>) -> bool {
    path.as_ref().exists()
}

/// Whether a process exists and has not exited.
pub(crate) fn runs(pid: u64) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit(") ").next().is_some_and(|rest| !rest.is_empty() && !rest.starts_with('Z'))
}

/// The peak resident memory of a process in MiB.
pub(crate) fn peak_mib(pid: u64) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find(|line| line.starts_with("VmHWM:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() / 1024
}

/// A node's JSON without the load of its machine, which changes between two calls.
pub(crate) fn without_load(node: &serde_json::Value) -> serde_json::Value {
    let mut fields = node.as_object().unwrap().clone();
    fields.remove("load");
    fields.into()
}
