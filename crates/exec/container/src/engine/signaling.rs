//! Sends signals to the processes of a container, of which an engine reaches only process 1.
//!
//! The engine's init exits with the command, and the kernel then kills all other processes. A shell dies of most signals
//! at once, so the program that it has started would have no time to handle its own. Therefore the init is *held* with
//! SIGSTOP, and continued when the others have ended. An init of our own would have to run in every image, which a
//! dynamically linked binary does not.

use std::io::Read;
use std::time::{Duration, Instant};

use rustix::process::{Pid, test_kill_process};
use serde_json::{Value, json};

use super::client::{Engine, Error};
use crate::processes::{self, Processes};

/// How long a busy engine may take to pass a signal on. It is asked only if there is no other way.
const TIMEOUT: Duration = Duration::from_secs(30);
/// How long idle processes may outlive a command that has died of a named signal, as without a container.
const IDLE_TIME: Duration = Duration::from_secs(2);
/// How often the processes are looked at while the init is held.
pub(super) const HOLD_INTERVAL: Duration = Duration::from_millis(20);
/// What the shell in the container prints when it has sent the signal.
const SENT: &str = "windlass-has-signaled";

/// Signals one container.
pub(super) struct Signaler {
    engine: Engine,
    id: String,
    pub(super) processes: Processes,
    /// Whether process 1 is the engine's init, and not the command.
    has_init: bool,
    hold: Option<Hold>,
    checked: Instant,
}

struct Hold {
    /// `None` after a stop, whose grace period the supervisor ends.
    limit: Option<Limit>,
    /// The processes that were last found, so that `/proc` is searched again only when these have ended.
    awaited: Vec<Pid>,
}

/// The time of the other processes after a named signal, which the command may also survive.
struct Limit {
    command: Option<Pid>,
    grace_until: Instant,
    check_at: Instant,
    cpu_ticks: u64,
}

impl Signaler {
    pub(super) fn new(engine: &Engine, id: &str, processes: Processes, has_init: bool) -> Signaler {
        Signaler {
            engine: engine.with_timeout(TIMEOUT),
            id: id.to_owned(),
            processes,
            has_init,
            hold: None,
            checked: Instant::now(),
        }
    }

    /// Sends a signal to process 1. An init passes it on to the command.
    pub(super) fn signal_main(&self, signal: i32) {
        if self.processes.init().is_some_and(|init| processes::send(init, signal)) {
            return;
        }
        let request = format!("POST /containers/{}/kill?signal={signal}", self.id);
        let _ = self.engine.call(&request, &Value::Null);
    }

    /// Sends a signal to all processes.
    pub(super) fn signal_all(&mut self, signal: i32, grace: Duration) {
        if signal == libc::SIGKILL {
            return self.signal_main(signal);
        }
        // These end no process, and the init would pass on the SIGCONT that ends its hold.
        if [libc::SIGSTOP, libc::SIGTSTP, libc::SIGCONT].contains(&signal) {
            return self.send_to_all(&[signal]);
        }

        let pids = self.processes.below_init().unwrap_or_default();
        let limit = Limit {
            command: pids.first().copied(),
            grace_until: Instant::now() + grace,
            check_at: Instant::now() + IDLE_TIME,
            cpu_ticks: processes::cpu_ticks(&pids),
        };
        self.hold_init(Some(limit));
        self.send_to_all(&[signal]);
    }

    /// Asks all processes to end, also suspended ones, and keeps the container until they have.
    pub(super) fn stop(&mut self, signal: i32) {
        self.hold_init(None);
        self.send_to_all(&[signal, libc::SIGCONT]);
    }

    fn hold_init(&mut self, limit: Option<Limit>) {
        if self.has_init && self.processes.init().is_some() {
            self.signal_main(libc::SIGSTOP);
            self.hold = Some(Hold { limit, awaited: Vec::new() });
        }
    }

    fn send_to_all(&mut self, signals: &[i32]) {
        let is_sent = self.send_below_init(signals);
        if !is_sent && self.hold.take().is_some() {
            self.signal_main(libc::SIGCONT);
        }
        if !is_sent || !self.has_init {
            self.signal_main(signals[0]);
        }
    }

    /// Returns whether all processes except process 1 have got the signals.
    fn send_below_init(&self, signals: &[i32]) -> bool {
        let Some(pids) = self.processes.below_init() else {
            return self.send_from_inside(signals).unwrap_or(false);
        };
        let is_denied = |pid: &Pid| test_kill_process(*pid) == Err(rustix::io::Errno::PERM);
        if pids.iter().any(is_denied) {
            return self.send_from_inside(signals).unwrap_or(false);
        }

        for signal in signals {
            for pid in &pids {
                processes::send(*pid, *signal);
            }
        }
        // An init that has not started the command yet has to pass the signal on later.
        !pids.is_empty()
    }

    /// A node without root may not signal the processes of other users, so the shell of the image does it, as the user
    /// of the container. `kill` spares process 1 and itself.
    fn send_from_inside(&self, signals: &[i32]) -> Result<bool, Error> {
        let engine = &self.engine;
        let mut script = format!("kill -{} -1 && echo {SENT}", signals[0]);
        for signal in &signals[1..] {
            script += &format!("; kill -{signal} -1");
        }
        let command =
            json!({ "Cmd": ["/bin/sh", "-c", script], "WorkingDir": "/", "AttachStdout": true });
        let created = engine.call(&format!("POST /containers/{}/exec", self.id), &command)?;

        let request = format!("POST /exec/{}/start", created["Id"].as_str().unwrap_or_default());
        let mut output = Vec::new();
        engine.open(&request, "", &json!({ "Tty": false }))?.take(4096).read_to_end(&mut output)?;
        Ok(String::from_utf8_lossy(&output).contains(SENT))
    }

    /// Whether [`Signaler::release_when_due`] should be called every [`HOLD_INTERVAL`].
    pub(super) fn is_holding(&self) -> bool {
        self.hold.is_some()
    }

    /// Continues the init once the other processes have ended, or have had their time.
    pub(super) fn release_when_due(&mut self) {
        if !self.has_init || self.checked.elapsed() < HOLD_INTERVAL {
            return;
        }
        self.checked = Instant::now();

        if let Some(hold) = &mut self.hold {
            hold.awaited.retain(|pid| processes::is_alive(*pid));
            if hold.awaited.is_empty() {
                hold.awaited = self.processes.below_init().unwrap_or_default();
            }
            let is_over = |limit: &mut Limit| limit.is_over(self.checked, &self.processes);
            if !hold.awaited.is_empty() && !hold.limit.as_mut().is_some_and(is_over) {
                return;
            }
            self.hold = None;
        }

        // This is checked without a hold too: an engine that hangs may lose a signal, or send it late.
        if self.processes.is_init_suspended() {
            self.signal_main(libc::SIGCONT);
        }
    }
}

impl Limit {
    fn is_over(&mut self, now: Instant, processes: &Processes) -> bool {
        if now < self.check_at {
            return false;
        }
        self.check_at = self.grace_until.min(now + IDLE_TIME);

        let cpu_ticks = processes::cpu_ticks(&processes.below_init().unwrap_or_default());
        let is_idle = std::mem::replace(&mut self.cpu_ticks, cpu_ticks) == cpu_ticks;
        is_idle || now >= self.grace_until || self.command.is_some_and(processes::is_alive)
    }
}
