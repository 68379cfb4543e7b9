//! Decides from the findings which troubles have begun, and which are over.

use std::collections::BTreeMap;

use model::job::alerts::Trouble;
use node_services::doctor::Troubles;
use proto::record::NoteTrouble;

/// A trouble and its subject.
type Key = (Trouble, String);

/// Holds back a change until it has lasted, so that a restart raises no alert.
#[derive(Default)]
pub(super) struct Patience {
    /// Since when a finding has differed from what the receivers were told, in milliseconds.
    since_ms: BTreeMap<Key, u64>,
}

impl Patience {
    /// The changes that have lasted for `wait_ms`. A node is lost only after its lease, so that does not wait again.
    pub(super) fn changes(
        &mut self,
        findings: Troubles,
        is_reported: impl Fn(&Key) -> bool,
        now_ms: u64,
        wait_ms: u64,
    ) -> Vec<NoteTrouble> {
        let earlier = std::mem::take(&mut self.since_ms);
        let mut changes = Vec::new();
        for (key, finding) in findings {
            if finding.is_err() == is_reported(&key) {
                continue;
            }

            let since_ms = earlier.get(&key).copied().unwrap_or(now_ms);
            if now_ms - since_ms < wait_ms && key.0 != Trouble::NodeLost {
                self.since_ms.insert(key, since_ms);
                continue;
            }

            let is_over = finding.is_ok();
            let (Ok(summary) | Err(summary)) = finding;
            changes.push(NoteTrouble {
                trouble: key.0.to_string(),
                subject: key.1,
                is_over,
                summary,
                ..NoteTrouble::default()
            });
        }
        changes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_change_that_lasts_is_told() {
        let mut patience = Patience::default();
        let mut told = |now_ms, is_low: bool, is_told: bool| {
            let finding = if is_low { Err("low".to_owned()) } else { Ok("room".to_owned()) };
            let findings = Troubles::from([((Trouble::DiskLow, "a".to_owned()), finding)]);
            patience.changes(findings, |_| is_told, now_ms, 30).pop().map(|note| note.summary)
        };
        assert_eq!(
            [told(0, true, false), told(20, false, false), told(40, true, false)],
            [None, None, None]
        );
        assert_eq!(told(70, true, false).as_deref(), Some("low"));
        assert_eq!([told(200, true, true), told(210, false, true)], [None, None]);
        assert_eq!(told(240, false, true).as_deref(), Some("room"));
    }
}
