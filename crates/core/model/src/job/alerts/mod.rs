//! Who is told when a run ends, or when a schedule does not do what it should.

mod faults;
mod state;
mod target;
mod trouble;

pub use faults::{is_in_domains, is_mail_address, is_mail_domain, is_url};
pub use state::AlertState;
pub use target::{AlertTarget, Format, TextOrSecret, Webhook};
pub use trouble::Trouble;

use super::JobSpec;
use super::id::JobId;
use super::secret::{self, SecretRef};
use crate::named_enum;

/// The maximum number of alerts of a job or a schedule.
pub const ALERTS_MAX: usize = 16;
/// The maximum number of runs that start one another through alerts.
pub const CHAIN_MAX: usize = 100;

named_enum! {
    /// What an alert is about.
    AlertKind {
        /// A tick did not run.
        Missed = "missed",
        /// No run of a tick has succeeded by its deadline, or ticks pile up behind a run.
        Late = "late",
        /// A run has failed.
        Failed = "failed",
        /// A run has succeeded, for the first time after one of the alerts above.
        Recovered = "recovered",
        /// A run has succeeded.
        Succeeded = "succeeded",
        /// The run of a tick has succeeded, and has written output.
        Printed = "printed",
        /// A task has begun to wait for an approval.
        Approval = "approval",
    }
}

impl AlertKind {
    /// The kinds that any run can raise. The others need a schedule.
    pub const OF_RUNS: [AlertKind; 3] =
        [AlertKind::Failed, AlertKind::Succeeded, AlertKind::Approval];
}

/// What to do about one kind of alert.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alert {
    /// When.
    pub on: AlertKind,
    /// What.
    pub target: AlertTarget,
    /// Only in the job of a run, where a node has set it.
    pub author: AlertAuthor,
}

/// Whose rights an alert of a run has when the run ends, long after any request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AlertAuthor {
    /// The owner whose jobs it may start.
    pub owner: String,
    /// The id of the author's token; empty for that of a data directory.
    pub token: String,
    /// Whether the author could change all jobs.
    pub is_operator: bool,
    /// The jobs whose alerts have led to this run, earliest first. It starts none of them again.
    pub chain: Vec<JobId>,
}

impl Alert {
    /// An alert that no node has checked yet.
    pub fn new(on: AlertKind, target: AlertTarget) -> Alert {
        Alert { on, target, author: AlertAuthor::default() }
    }

    /// Whether it is more than the plain webhook or job for a failure that the first alerts could express.
    pub fn has_options(&self) -> bool {
        self.on == AlertKind::Succeeded
            || match &self.target {
                AlertTarget::Webhook(webhook) => !webhook.is_plain(),
                AlertTarget::Job(_) => false,
                AlertTarget::Mail { .. } | AlertTarget::Receiver(_) => true,
            }
    }

    /// Whether it sends a message about this kind of alert. One that starts a job tells nobody.
    pub fn is_message_for(&self, kind: AlertKind) -> bool {
        self.on == kind && !matches!(self.target, AlertTarget::Job(_))
    }

    /// The alert as anybody may see it.
    #[must_use]
    pub fn public(&self) -> Alert {
        Alert::new(self.on, self.target.public())
    }
}

/// The named secrets that these alerts use, each with the field that names it below `at`.
pub fn named_secrets<'a>(at: &str, alerts: &'a mut [Alert]) -> Vec<(String, &'a mut SecretRef)> {
    let mut secrets = Vec::new();
    for Alert { on, target, .. } in alerts {
        secrets.extend(target.secrets().into_iter().map(|one| (format!("{at}on.{on}"), one)));
    }
    secrets
}

impl JobSpec {
    /// The named secrets that its tasks and its alerts use, each with the field that names it.
    pub fn all_named_secrets(&mut self) -> Vec<(String, &mut SecretRef)> {
        let main = self.main_tasks();
        let mut secrets = secret::of_tasks(&mut self.tasks, main);
        secrets.extend(named_secrets("", &mut self.alerts));
        secrets
    }

    /// Gives all of its alerts this author.
    pub fn set_alert_author(&mut self, author: &AlertAuthor) {
        for alert in &mut self.alerts {
            alert.author = author.clone();
        }
    }
}
