//! The process of a node, from its start to the end of everything that it has started.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use rustix::process::Signal;
use serde_json::Value;

use crate::command::text;
use crate::polling::{PATIENCE, poll};
use crate::processes::{self, signal};

/// The hidden commands of the supervisor and of its guard.
const SUPERVISOR: &str = "__supervisor";
const GUARD: &str = "__guard";
/// How much of a log is shown with a failure.
const TAIL_LINES: usize = 25;

/// The daemons that use one data directory, one after the other. Their other files are beside it: `DIR.ready`,
/// `DIR.log` and `DIR.out`.
///
/// On drop, the daemon and its supervisor are killed, and the guard ends the tasks. A failed test prints the logs.
pub struct Daemon {
    /// The ready file of the last daemon that was seen to serve.
    pub ready: Value,
    dir: PathBuf,
    /// `None` before the start, and after an end that was waited for.
    child: Option<Child>,
    logs_through_pipe: bool,
    /// Copies from that pipe, until the daemon exits.
    logger: Option<JoinHandle<()>>,
    keeps_supervisor: bool,
}

impl Daemon {
    /// A daemon that is not started yet, with an empty log. `dir` is the absolute path of its data directory.
    pub fn new(dir: PathBuf) -> Daemon {
        let _ = fs::remove_file(dir.with_extension("log"));
        let (ready, child, logger) = (Value::Null, None, None);
        Daemon { ready, dir, child, logs_through_pipe: false, logger, keeps_supervisor: false }
    }

    /// Writes the log for the daemon, so that a limit on its files does not hide its last message. The log may then lag.
    pub fn logging_through_pipe(mut self) -> Daemon {
        self.logs_through_pipe = true;
        self
    }

    /// Starts a daemon and waits until it serves.
    #[track_caller]
    pub fn start(dir: PathBuf, command: &mut Command) -> Daemon {
        let mut daemon = Daemon::new(dir);
        daemon.spawn(command).unwrap();
        daemon.wait_ready(PATIENCE).unwrap();
        daemon
    }

    /// Starts an `up` or `join` command without waiting for it. This adds the flags for its files.
    pub fn spawn(&mut self, command: &mut Command) -> Result<()> {
        assert!(self.child.is_none(), "the daemon of {} is already running", self.dir.display());
        // A file from an earlier start would be misleading.
        let _ = fs::remove_file(self.file("ready"));
        // Relative where possible, as people write it.
        let relative = command.get_current_dir().and_then(|at| self.dir.strip_prefix(at).ok());
        command.arg("--data-dir").arg(relative.unwrap_or(&self.dir));
        command.arg("--ready-file").arg(self.file("ready"));
        let log = File::options().create(true).append(true).open(self.file("log"));
        let mut log = log.context("making the log of the node")?;
        let stdout = File::create(self.file("out")).context("making the output of the node")?;
        let stderr = if self.logs_through_pipe { Stdio::piped() } else { log.try_clone()?.into() };
        let child = command.stdin(Stdio::null()).stdout(stdout).stderr(stderr).spawn();
        let mut child = child.with_context(|| format!("starting {:?}", command.get_program()))?;
        let copy = |mut pipe| std::thread::spawn(move || _ = std::io::copy(&mut pipe, &mut log));
        self.logger = child.stderr.take().map(copy);
        self.child = Some(child);
        Ok(())
    }

    /// Waits until the daemon serves. An error has the end of its log.
    pub fn wait_ready(&mut self, within: Duration) -> Result<()> {
        let found = poll(within, || match (self.read_ready(), self.exit_status()) {
            (_, Some(status)) => Some(Err(anyhow!("it has exited: {status}"))),
            (ready, None) => ready.map(Ok),
        });
        let tail = |error| anyhow!("the node does not serve: {error}\n{}", self.log_tail());
        self.ready = found.flatten().map_err(tail)?;
        Ok(())
    }

    /// The ready file of the current daemon, if it serves already.
    pub fn read_ready(&self) -> Option<Value> {
        serde_json::from_slice(&fs::read(self.file("ready")).ok()?).ok()
    }

    /// The exit status of a daemon that has exited without being waited for.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        let status = self.child.as_mut()?.try_wait().unwrap()?;
        if let Some(logger) = self.logger.take() {
            logger.join().unwrap();
        }
        Some(status)
    }

    /// Whether a daemon was started and has not exited.
    pub fn is_running(&mut self) -> bool {
        self.child.is_some() && self.exit_status().is_none()
    }

    /// Fails the test if the daemon has exited by itself.
    #[track_caller]
    pub fn assert_alive(&mut self) {
        assert_eq!(self.exit_status(), None, "the daemon of {} has exited", self.dir.display());
    }

    /// Waits until the daemon exits.
    pub fn wait_exit(&mut self, within: Duration) -> Result<ExitStatus> {
        let status = poll(within, || self.exit_status()).context("the daemon does not exit")?;
        self.child = None;
        Ok(status)
    }

    /// Signals the daemon, if there is one.
    pub fn signal(&self, with: Signal) {
        self.child.iter().for_each(|child| signal(child.id().into(), with));
    }

    /// Kills the daemon as in a crash; supervisor and tasks keep running.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Sends a signal to the guard and then to the supervisor. The guard would undo a SIGSTOP of the supervisor alone.
    pub fn signal_guard_and_supervisor(&self, with: Signal) {
        for pid in self.supervisors_and_guards() {
            signal(pid, with);
        }
    }

    /// Kills the supervisor; its guard ends the tasks.
    pub fn kill_supervisor(&self) {
        self.supervisors().into_iter().for_each(|pid| signal(pid, Signal::KILL));
    }

    /// Kills the supervisor and its guard; the tasks keep running.
    pub fn kill_supervisor_and_guard(&self) {
        self.supervisors_and_guards().into_iter().for_each(|pid| signal(pid, Signal::KILL));
    }

    /// Kills all processes of the node, as a power failure would.
    pub fn power_off(&mut self) -> Result<()> {
        self.kill_supervisor_and_guard();
        self.kill();
        // The daemon may just have started another supervisor.
        poll(PATIENCE, || {
            let left = [self.supervisors_and_guards(), self.tasks()].concat();
            for pid in &left {
                signal(*pid, Signal::KILL);
            }
            if left.is_empty() { Ok(()) } else { Err(format!("the processes {left:?} run")) }
        })
    }

    /// Kills the daemon if it runs, and leaves its supervisor and tasks to the next one.
    pub fn hand_over(mut self) {
        self.kill();
        self.keeps_supervisor = true;
    }

    /// The supervisor, and a second one if that is about to take over.
    pub fn supervisors(&self) -> Vec<u64> {
        self.processes(SUPERVISOR)
    }

    /// The same with their guards, which come first.
    pub fn supervisors_and_guards(&self) -> Vec<u64> {
        [self.processes(GUARD), self.processes(SUPERVISOR)].concat()
    }

    /// The processes of the node's tasks.
    pub fn tasks(&self) -> Vec<u64> {
        self.node_id().map(processes::tasks).unwrap_or_default()
    }

    /// The cgroups of the node.
    pub fn cgroups(&self) -> Vec<PathBuf> {
        self.node_id().map(processes::cgroups).unwrap_or_default()
    }

    /// The id of the node, once it has served.
    pub fn node_id(&self) -> Option<&str> {
        self.ready["node_id"].as_str()
    }

    /// The address of the API.
    pub fn api(&self) -> &str {
        self.ready["api"].as_str().expect("the node has served")
    }

    /// The process id of the daemon.
    pub fn pid(&self) -> u64 {
        self.child.as_ref().expect("the daemon is running").id().into()
    }

    /// The process id of the supervisor when the daemon began to serve.
    pub fn supervisor_pid(&self) -> u64 {
        self.ready["supervisor_pid"].as_u64().expect("the node has served")
    }

    /// The data directory.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The content of the file with the node's own token.
    pub fn token(&self) -> String {
        fs::read_to_string(self.dir.join("token")).unwrap()
    }

    /// What the last daemon has printed on stdout.
    pub fn stdout(&self) -> String {
        read(&self.file("out"))
    }

    /// What all daemons have printed on stderr.
    pub fn log(&self) -> String {
        read(&self.file("log"))
    }

    /// The last lines logged by daemon and supervisor.
    pub fn log_tail(&self) -> String {
        let tail = |path: PathBuf| {
            let log = read(&path);
            let lines: Vec<&str> = log.lines().collect();
            let last = lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n");
            format!("--- {} ---\n{last}\n", path.display())
        };
        [self.file("log"), self.dir.join("supervisor.log")].map(tail).concat()
    }

    fn file(&self, extension: &str) -> PathBuf {
        self.dir.with_extension(extension)
    }

    /// By the directory and not by the node's id, which is the same in all copies of that directory.
    fn processes(&self, command: &str) -> Vec<u64> {
        let given = self.dir.to_string_lossy();
        processes::with_arguments(&[command, self.ready["data_dir"].as_str().unwrap_or(&given)])
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}", self.log_tail());
        }
        if self.is_running() {
            self.kill();
            // A wrapper such as `faketime` has the daemon as its child.
            let wrapped = processes::with_arguments(&[&self.file("ready").to_string_lossy()]);
            for pid in wrapped {
                signal(pid, Signal::KILL);
            }
        }
        if !self.keeps_supervisor {
            self.kill_supervisor();
        }
    }
}

fn read(path: &Path) -> String {
    text(&fs::read(path).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::polling::until;

    /// A shell script in place of the program. `$4` is its ready file.
    fn script(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script, "windlass"]);
        command
    }

    #[test]
    fn a_daemon_that_exits_is_reported_with_its_log() {
        let home = tempfile::tempdir().unwrap();
        let mut daemon = Daemon::new(home.path().join("data")).logging_through_pipe();
        // Not to be taken for that of this daemon.
        fs::write(daemon.file("ready"), "{}").unwrap();
        daemon.spawn(&mut script("echo no room >&2; exit 3")).unwrap();
        let error = daemon.wait_ready(PATIENCE).unwrap_err().to_string();
        assert!(error.contains("exit status: 3") && error.contains("no room"), "{error}");
        assert_eq!(daemon.read_ready(), None);
    }

    #[test]
    fn nothing_outlives_a_drop_unless_it_is_handed_over() {
        let home = tempfile::tempdir().unwrap();
        let dir = home.path().join("data");
        let waits = r#"while test -e "$1.ready"; do sleep 0.1; done"#;
        let serves = format!(r#"echo {{}} > "$4"; sh -c '{waits}' {SUPERVISOR} "$2" & wait"#);
        let daemon = Daemon::start(dir.clone(), &mut script(&serves));
        let supervisor = until("it has a supervisor", || daemon.supervisors().first().copied());
        let pid = daemon.pid();
        daemon.hand_over();
        assert!(!processes::runs(pid) && processes::runs(supervisor));
        drop(Daemon::new(dir));
        until("the supervisor is killed", || !processes::runs(supervisor));
    }
}
