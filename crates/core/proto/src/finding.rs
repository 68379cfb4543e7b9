//! Builds the findings of `doctor`.
//!
//! All fields but `detail` may be published. So they must only ever contain fixed words, numbers,
//! versions, and the names and ids of nodes, jobs, schedules and tokens. Any other text goes
//! through [`Finding::quoting`].

use model::FindingKind;

use crate::api::{Diagnosis, Finding};

impl Finding {
    /// A finding that concerns no single node.
    pub fn new(kind: FindingKind, summary: impl Into<String>) -> Finding {
        Finding {
            kind: kind.to_string(),
            is_problem: kind.is_problem(),
            summary: summary.into(),
            ..Finding::default()
        }
    }

    /// A finding about the node with this unique name.
    pub fn of_node(kind: FindingKind, name: &str, summary: impl Into<String>) -> Finding {
        Finding { node: Some(name.to_owned()), ..Finding::new(kind, summary) }
    }

    /// Adds what to do, and the command for that.
    #[must_use]
    pub fn with_repair(self, repair: &str, command: &str) -> Finding {
        Finding { repair: repair.to_owned(), command: command.to_owned(), ..self }
    }

    /// Adds a text that may be private, such as an error or a line of output.
    #[must_use]
    pub fn quoting(self, text: &str) -> Finding {
        if text.is_empty() {
            return self;
        }
        Finding { detail: Some(format!("{}: {text}", self.summary)), ..self }
    }

    /// The longest description that it has.
    pub fn text(&self) -> &str {
        self.detail.as_deref().unwrap_or(&self.summary)
    }
}

impl Diagnosis {
    /// Removes all that may be private.
    pub fn remove_details(&mut self) {
        for finding in &mut self.findings {
            finding.detail = None;
        }
    }
}
