//! Keeps a second machine from taking over a node, as a clone of its disk would.
//!
//! A registration with a new supervisor takes back the attempts of the registered one. That is safe
//! only if they ran on the same machine, where the new supervisor has proved them gone. So a hello
//! names the supervisors that its machine has had, and if the registered one is not among them, it
//! has to wait until the node is lost. This depends only on the state, so every leader decides alike.

use model::NodeId;
use proto::session::not_admitted::Reason;
use proto::session::{Hello, NotAdmitted, RequestHello, to_worker};
use state_machine::State;

use super::messages::{request_hello, send};
use super::{Context, Sessions};
use crate::control::effect::{Effect, SessionId};
use crate::control::leases::Heartbeat;

/// A session whose machine waits to be admitted.
#[derive(Clone, Copy, Debug)]
pub(super) struct Applicant {
    node: NodeId,
    /// When its first hello arrived, on the monotonic clock.
    since_ms: u64,
}

/// Why the machine that has sent this hello may not be registered now; `None` if it may.
pub(super) fn obstacle(state: &State, node: NodeId, hello: &Hello) -> Option<Reason> {
    let registered = state.node(node)?;
    let supervisor = registered.supervisor.to_bytes();
    let is_proved = hello.predecessors.as_ref().is_some_and(|all| all.proved.contains(&supervisor));
    let is_same_machine = hello.supervisor_id == supervisor || is_proved;
    // A node without a lease is never lost, so there is nothing to wait for.
    if is_same_machine || registered.lease_ms == 0 {
        return None;
    }
    // This also holds for a machine that names no predecessors.
    if !registered.extensions.is_empty() {
        return Some(if registered.is_lost { Reason::Extensions } else { Reason::Lease });
    }

    let predecessors = hello.predecessors.as_ref()?;
    if !registered.is_lost {
        return Some(Reason::Lease);
    }
    // An attempt that waits for the reboot of a lost node has no process.
    let has_kept_tasks = registered.assigned.len() > usize::from(registered.reboot.is_some());
    (has_kept_tasks && !predecessors.presumed.contains(&supervisor)).then_some(Reason::KeptTasks)
}

/// Whether the supervisor has yet to confirm a lease that is no longer than this one.
pub(super) fn lacks_lease(hello: &Hello, lease_ms: u64) -> bool {
    lease_ms > 0 && (hello.lease_ms == 0 || hello.lease_ms > lease_ms)
}

impl Sessions {
    /// Refuses a hello from another machine, and leaves the node's own session as it is. Returns
    /// whether it was refused.
    pub(super) fn refuses(
        &mut self,
        id: SessionId,
        node: NodeId,
        hello: &Hello,
        now_ms: u64,
        context: &mut Context<'_>,
    ) -> bool {
        let Some(reason) = obstacle(context.state, node, hello) else {
            self.applicants.remove(&id);
            return false;
        };

        // It may have been accepted before this leader knew of the other machine.
        self.forget_session(id);
        self.applicants.entry(id).or_insert(Applicant { node, since_ms: now_ms });
        context.effects.push(not_admitted(id, reason));
        // The previous release also waits by itself, from its first lease on. The two waits should overlap.
        if lacks_lease(hello, self.lease_ms) {
            context.effects.push(request_hello(id, self.lease_ms));
        }
        true
    }

    /// Tells the machines that were already waiting at this heartbeat that the registered one lives.
    pub(super) fn turn_away_applicants(&self, heartbeat: &Heartbeat, effects: &mut Vec<Effect>) {
        for (id, applicant) in &self.applicants {
            if applicant.node == heartbeat.node && applicant.since_ms < heartbeat.at_ms {
                effects.push(not_admitted(*id, Reason::InUse));
            }
        }
    }

    /// Asks the machines that wait for a node which is now lost for another hello.
    pub(super) fn invite_applicants(&self, node: NodeId, effects: &mut Vec<Effect>) {
        let waiting = self.applicants.iter().filter(|(_, applicant)| applicant.node == node);
        effects.extend(waiting.map(|(id, _)| request_hello(*id, self.lease_ms)));
    }

    /// Asks for a hello with a number above `last`, which the previous machine has reached.
    pub(super) fn request_higher_hello(&self, id: SessionId, last: u64, context: &mut Context<'_>) {
        let Some(session) = self.by_id.get(&id) else { return };
        if session.hello.number < last {
            let lease_ms = self.lease_ms(context.state, session.node);
            let request = RequestHello { lease_ms, number_above: last };
            context.effects.push(send(id, to_worker::Kind::RequestHello(request)));
        }
    }
}

fn not_admitted(id: SessionId, reason: Reason) -> Effect {
    send(id, to_worker::Kind::NotAdmitted(NotAdmitted { reason: reason.into() }))
}
