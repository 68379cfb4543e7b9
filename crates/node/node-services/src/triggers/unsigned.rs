//! Notes that a sender has the wrong secret, as after a rotation that has missed it.
//!
//! Anybody can send such a request. So after one is noted, the next needs both a signed delivery and another day.

use model::JobId;
use proto::job::TriggerEvent;
use proto::record::{Delivery, change_triggers};
use query::View;
use query::jobs::FoundJob;
use state_machine::triggers::{self, Hash, UNSIGNED};
use tokio::sync::Semaphore;

use super::{Headers, Triggers, change, signature};

const INTERVAL_MS: u64 = 86_400_000;
/// Requests that arrive together would all find that none is noted yet.
static NOTING: Semaphore = Semaphore::const_new(1);

impl Triggers<'_> {
    /// Commits that a request with these headers was not signed with the job's secret, if that is news.
    pub async fn note_unsigned(&self, id: &JobId, header: Headers<'_>) {
        if !signature::is_claimed(header) || with_news(&self.state.applied_view(), id).is_none() {
            return;
        }
        let Ok(_permit) = NOTING.try_acquire() else { return };
        let Ok(view) = self.state.view().await else { return };
        let Some(found) = with_news(&view, id) else { return };

        let delivery = Delivery {
            version: found.version.number,
            key: Hash::default().to_vec(),
            event: Some(TriggerEvent {
                sender: "unknown".to_owned(),
                outcome: UNSIGNED.to_owned(),
                detail: "it is not signed with the secret; more of these are not listed".to_owned(),
                ..TriggerEvent::default()
            }),
            ..Delivery::default()
        };
        // If this fails, the next such request is news too.
        let _ =
            self.committer.commit(change(&found, change_triggers::Kind::Delivery(delivery))).await;
    }
}

/// The job, if it has an active webhook for which such a request may be noted now.
fn with_news(view: &View, id: &JobId) -> Option<FoundJob> {
    let of_job = view.state.triggers().get(id)?;
    let is_recent = |event: &TriggerEvent| event.at_ms + INTERVAL_MS > system::now_ms();
    let is_known = is_latest_unsigned(of_job)
        || of_job.events.iter().any(|event| event.outcome == UNSIGNED && is_recent(event));
    if is_known || of_job.paused.is_some() {
        return None;
    }
    FoundJob::find(view, id, None).ok().filter(|found| found.definition.webhook.is_some())
}

/// Whether no signed delivery has come since one with a wrong secret.
pub(crate) fn is_latest_unsigned(of_job: &triggers::Triggers) -> bool {
    let latest = of_job.events.iter().rev().find(|event| event.sender != "watch");
    latest.is_some_and(|event| event.outcome == UNSIGNED)
}
