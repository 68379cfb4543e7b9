//! Events for nodes that become ready, or are no longer.

use imbl::ordmap::DiffItem;
use reactor::control::{Connection, Connections};
use state_machine::State;

use super::event::{Event, EventKind, node_name};

/// Events for changes in how the nodes are connected.
pub fn connections(
    old: &Connections,
    new: &Connections,
    state: &State,
    time_ms: u64,
) -> Vec<Event> {
    let mut events = Vec::new();
    let nothing = Connection::default();
    for change in old.diff(new) {
        let (node, was, is) = match change {
            DiffItem::Add(node, is) => (node, &nothing, is),
            DiffItem::Update { old: (_, was), new: (node, is) } => (node, was, is),
            DiffItem::Remove(node, was) => (node, was, &nothing),
        };
        let mut push = |kind, summary: &str| {
            let mut event = Event::new(kind, time_ms);
            event.node = Some(*node);
            event.node_name = node_name(state, *node);
            event.summary = summary.to_owned();
            events.push(event);
        };

        match (was.ready, is.ready) {
            (false, true) => push(EventKind::NodeConnected, "it takes work"),
            (true, false) => push(EventKind::NodeDisconnected, "it takes no work"),
            _ => {}
        }
        let faults = is.condition.to_string();
        if is.ready && was.condition.to_string() != faults {
            if is.condition.is_degraded() {
                push(EventKind::NodeDegraded, &faults)
            } else {
                push(EventKind::NodeRecovered, "nothing is wrong with it any more")
            }
        }
    }
    events
}
