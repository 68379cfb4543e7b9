//! Explains how long the cluster waits for attempts that may still run where it cannot see them.

use model::{LEASE_MARGIN_MS, text};
use proto::api::Expected;
use state_machine::{Node, State};

use super::answer::{Reason, ReasonCode};

/// A wait that is longer than a lease.
pub(super) struct Wait {
    left_ms: u64,
    how_long: String,
    how_to_end: String,
}

impl Wait {
    /// The wait for the last of these assignments of a silent node, if any has an extension.
    pub(super) fn for_node(
        node: &Node,
        assignments: impl Iterator<Item = u64>,
        now_ms: u64,
    ) -> Option<Wait> {
        let extensions = &node.extensions;
        let granted = assignments.filter_map(|seq| extensions.granted.get(&seq));
        let wait_ms = granted.map(|granted| granted.wait_ms).max()?;

        let left_ms = if node.is_lost {
            // A leader notes the absence once in a lease. Any more time has passed without one.
            let unnoted_ms = now_ms.saturating_sub(extensions.noted_ms).min(node.lease_ms);
            wait_ms.saturating_sub(extensions.absent_ms + unnoted_ms)
        } else {
            node.lease_ms + LEASE_MARGIN_MS + wait_ms
        };
        let name = &node.name;
        let when = if node.is_lost { "" } else { " once the node is lost" };
        Some(Wait {
            left_ms,
            how_long: format!("the cluster waits up to {} more for it", text::duration_ms(left_ms)),
            how_to_end: format!(
                "bring {name} back; if its machine is off, `windlass cluster confirm-off {name}` ends the wait{when}"
            ),
        })
    }

    /// The wait for the old machines of a cluster that was restored or recovered.
    pub(super) fn for_recovery(state: &State) -> Option<Wait> {
        let left_ms = state.outlast().recovery_wait_ms;
        let time = text::duration_ms(left_ms);
        (left_ms > 0).then(|| Wait {
            left_ms,
            how_long: format!("the cluster waits for {time} and a lease from the start of its leader"),
            how_to_end: "if all old machines are off or have joined again, `windlass cluster confirm-off --old-machines` ends the wait".to_owned(),
        })
    }

    /// A reason that says `what` is the matter, and then describes this wait.
    pub(super) fn reason(&self, code: ReasonCode, what: &str) -> Reason {
        Reason::new(code, format!("{what}; {}", self.how_long), self.how_to_end.clone())
    }

    pub(super) fn expected(&self) -> Expected {
        let wait_text = format!("{}; {}", self.how_long, self.how_to_end);
        Expected { wait_ms: self.left_ms, wait_text, ..Expected::default() }
    }
}

/// Why nothing starts or ends in the rehearsal of a restore.
pub(super) fn rehearsal() -> Reason {
    Reason::new(
        ReasonCode::Recovering,
        "nothing runs because this is the rehearsal of a restore",
        "to continue the cluster, restore its snapshot without `--rehearse` into an empty directory",
    )
}
