//! Finds out whether the container engine works, on a thread for each probe.
//!
//! The engine is left alone until the first attempt with an image, because a call may start it. Times are in microseconds
//! since boot.

use std::thread::JoinHandle;

use container::engine::Engine;
use model::NodeFault;

/// The pause between two probes while the engine has a fault or attempts arrive for it.
const SHORT_INTERVAL_US: u64 = 2_000_000;
/// The pause while the supervisor holds any attempt, and otherwise. Podman starts several programs for each probe.
const BUSY_INTERVAL_US: u64 = 15_000_000;
const IDLE_INTERVAL_US: u64 = 60_000_000;
/// How often the loop looks for the answer.
const POLL_US: u64 = 100_000;

/// The event loop's view of the engine. No method blocks.
#[derive(Default)]
pub(super) struct EngineProbe {
    /// Empty if the node has no engine.
    socket: String,
    is_used: bool,
    /// An attempt with an image has arrived since the last probe began.
    has_new_attempt: bool,
    under_way: Option<JoinHandle<Option<NodeFault>>>,
    answered_at: u64,
    fault: Option<NodeFault>,
}

impl EngineProbe {
    /// Forgets what is known, if this is another engine.
    pub(super) fn set_socket(&mut self, socket: String) {
        if socket != self.socket {
            *self = EngineProbe { socket, is_used: self.is_used, ..EngineProbe::default() };
        }
    }

    /// Notes the arrival of an attempt with an image.
    pub(super) fn note_attempt(&mut self) {
        self.is_used = true;
        self.has_new_attempt = true;
    }

    /// What the last probe has found wrong.
    pub(super) fn fault(&self) -> Option<&NodeFault> {
        self.fault.as_ref()
    }

    /// Takes the answer of the last probe, or begins the next if it is due. Returns whether there was an answer.
    pub(super) fn advance(&mut self, now: u64, has_work: bool) -> bool {
        if let Some(thread) = self.under_way.take_if(|thread| thread.is_finished()) {
            self.answered_at = now;
            self.fault = thread.join().unwrap_or_default();
            return true;
        }

        if self.under_way.is_none() && now >= self.next(now, has_work) {
            let engine = Engine::new(&self.socket);
            let thread = std::thread::Builder::new().name("engine-probe".to_owned());
            // Without a thread, this probe is left out.
            self.under_way = thread.spawn(move || engine.probe()).ok();
            self.answered_at = now;
            self.has_new_attempt = false;
        }
        false
    }

    /// When to call [`EngineProbe::advance`] again.
    pub(super) fn next(&self, now: u64, has_work: bool) -> u64 {
        if !self.is_used || self.socket.is_empty() {
            u64::MAX
        } else if self.under_way.is_some() {
            (now + 1).next_multiple_of(POLL_US)
        } else if self.has_new_attempt || self.fault.is_some() {
            self.answered_at + SHORT_INTERVAL_US
        } else if has_work {
            self.answered_at + BUSY_INTERVAL_US
        } else {
            self.answered_at + IDLE_INTERVAL_US
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_engine_is_probed_only_after_its_first_attempt() {
        let mut probe = EngineProbe::default();
        probe.set_socket("/sock".to_owned());
        assert_eq!(probe.next(0, true), u64::MAX);

        probe.note_attempt();
        assert_eq!(probe.next(0, true), SHORT_INTERVAL_US);
        probe.set_socket(String::new());
        assert_eq!(probe.next(0, true), u64::MAX);
    }
}
