//! What happens when a schedule does not do what it should.

use super::id::JobId;
use crate::job::SecretRef;
use crate::named::named_enum;

named_enum! {
    /// What an alert is about.
    AlertKind {
        /// A tick did not run.
        Missed = "missed",
        /// No run of a tick has succeeded by its deadline.
        Late = "late",
        /// A run has failed.
        Failed = "failed",
        /// A run has succeeded, for the first time after one of the other alerts.
        Recovered = "recovered",
    }
}

/// What to do about one kind of alert.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alert {
    /// When.
    pub on: AlertKind,
    /// What.
    pub target: AlertTarget,
}

/// The receiver of an alert.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AlertTarget {
    /// The leader posts the alert to a URL.
    Webhook {
        /// An `http` or `https` URL.
        url: String,
        /// The named secret that signs the request.
        secret: Option<SecretRef>,
    },
    /// A registered job of the same owner is started.
    Job(JobId),
}

impl AlertTarget {
    /// The URL, or the id of the job.
    pub fn receiver(&self) -> &str {
        match self {
            AlertTarget::Webhook { url, .. } => url,
            AlertTarget::Job(id) => id.as_str(),
        }
    }
}
