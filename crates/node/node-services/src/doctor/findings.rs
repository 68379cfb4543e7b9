//! The list of findings, and the alerts that follow from it.

use std::collections::{BTreeMap, BTreeSet};

use model::FindingKind;
use model::job::alerts::Trouble;
use proto::api::Finding;

use super::evidence::Evidence;

/// The subject of what concerns no single node or schedule.
pub(super) const CLUSTER: &str = "cluster";
const NAMED_MAX: usize = 5;

/// For a trouble and its subject: what is wrong, or else the words for its end. Nothing is known
/// about a trouble that has no entry.
pub type Troubles = BTreeMap<(Trouble, String), Result<String, String>>;

#[derive(Default)]
pub(super) struct Findings {
    /// By kind and subject.
    open: BTreeMap<(FindingKind, String), Finding>,
    /// The troubles that are known to be absent.
    over: Troubles,
}

impl Findings {
    /// Keeps the first finding of each kind for each subject.
    pub(super) fn add(&mut self, finding: Finding) {
        let subject = finding.node.as_deref().or(finding.schedule.as_deref()).unwrap_or(CLUSTER);
        let subject = subject.to_owned();
        self.add_about(&subject, finding);
    }

    /// The same for a subject that is no field of the finding.
    pub(super) fn add_about(&mut self, subject: &str, finding: Finding) {
        let kind: FindingKind = finding.kind.parse().expect("a finding is made from its kind");
        self.open.entry((kind, subject.to_owned())).or_insert(finding);
    }

    /// Notes that a subject does not have a trouble, with the words that end its alert.
    pub(super) fn rule_out(&mut self, trouble: Trouble, subject: &str, words: String) {
        self.over.insert((trouble, subject.to_owned()), Ok(words));
    }

    pub(super) fn has(&self, kind: FindingKind, subject: &str) -> bool {
        self.open.contains_key(&(kind, subject.to_owned()))
    }

    /// A full disk that has degraded its node is one problem, although it raises two alerts.
    pub(super) fn into_list(self) -> Vec<Finding> {
        let is_repeated = |finding: &Finding| {
            let is_of_disk =
                finding.kind == FindingKind::DiskLow || finding.kind == FindingKind::InodesLow;
            is_of_disk
                && self.open.values().any(|other| {
                    let is_same_node = finding.node.is_none() || finding.node == other.node;
                    other.kind == FindingKind::NodeDegraded
                        && is_same_node
                        && other.command == finding.command
                })
        };
        self.open.values().filter(|finding| !is_repeated(finding)).cloned().collect()
    }

    pub(super) fn into_troubles(self, evidence: &Evidence) -> Troubles {
        let state = &evidence.view.state;
        let mut troubles = self.over;
        for ((kind, subject), finding) in self.open {
            if let Some(trouble) = kind.trouble() {
                troubles.insert((trouble, subject), Err(finding.text().to_owned()));
            }
        }

        let known: BTreeSet<&str> = evidence.names.values().map(String::as_str).collect();
        for key in state.alerts().troubles() {
            if key.1 != CLUSTER && !known.contains(key.1.as_str()) {
                // The trouble of a removed node ends without a message.
                troubles.insert(key.clone(), Ok(String::new()));
            }
        }
        troubles
    }
}

/// `a, b, c, d, e and 7 more`
pub(super) fn some_of(mut names: Vec<String>) -> String {
    names.sort();
    if names.len() <= NAMED_MAX {
        return names.join(", ");
    }
    format!("{} and {} more", names[..NAMED_MAX].join(", "), names.len() - NAMED_MAX)
}
