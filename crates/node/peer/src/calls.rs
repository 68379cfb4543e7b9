//! Limits the concurrent calls of each peer, so that no peer can take up all of the node's capacity.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use model::NodeId;

/// Counts the calls of each node.
#[derive(Debug)]
pub(crate) struct CallLimit {
    max: u32,
    under_way: Mutex<HashMap<NodeId, u32>>,
}

/// Counts as one call until it is dropped.
#[derive(Debug)]
pub(crate) struct CallPermit {
    calls: Arc<CallLimit>,
    node: NodeId,
}

impl CallLimit {
    pub(crate) fn new(max: u32) -> Arc<CallLimit> {
        Arc::new(CallLimit { max, under_way: Mutex::default() })
    }

    /// Counts another call of the node. Returns `None` if it has reached its limit.
    pub(crate) fn begin(self: &Arc<CallLimit>, node: NodeId) -> Option<CallPermit> {
        let mut under_way = self.under_way.lock().expect("no holder of the lock panics");
        let count = under_way.entry(node).or_default();
        if *count >= self.max {
            return None;
        }
        *count += 1;
        Some(CallPermit { calls: self.clone(), node })
    }
}

impl Drop for CallPermit {
    fn drop(&mut self) {
        let mut under_way = self.calls.under_way.lock().expect("no holder of the lock panics");
        if let Some(count) = under_way.get_mut(&self.node) {
            *count -= 1;
            if *count == 0 {
                under_way.remove(&self.node);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn limits_are_per_node() {
        let calls = CallLimit::new(2);
        let [one, other] = [1, 2].map(|number| NodeId(Uuid::from_u128(number)));
        let first = calls.begin(one).unwrap();
        let _second = calls.begin(one).unwrap();
        assert!(calls.begin(one).is_none());
        assert!(calls.begin(other).is_some());
        drop(first);
        assert!(calls.begin(one).is_some());
        assert_eq!(calls.under_way.lock().unwrap().len(), 1);
    }
}
