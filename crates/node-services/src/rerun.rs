//! Rerunning a finished run: which elements run again, and which results are carried over.
//!
//! A finished run never changes. A rerun is a new run that refers to the old one and carries over
//! the results of the elements it does not repeat, so that its own result covers all elements. Only
//! history knows those results, so [`query::rerun`] looks them up, and they are committed with the
//! new run.

use model::{JobSpec, Refused, TaskState};
use query::HistoryReader;

use super::submit::{Origin, Submissions, Submitted};
use node_cluster::read::StateReader;

/// Repeats runs that have ended.
#[derive(Clone, Copy)]
pub struct Reruns<'a> {
    pub(crate) state: &'a StateReader,
    pub(crate) history: &'a HistoryReader,
    pub(crate) submissions: Submissions<'a>,
}

impl Reruns<'_> {
    /// Reruns what `id` selects, or only the elements of it that ended in one of `states`. Returns
    /// once the new run is committed; the same key returns the same run again.
    pub async fn rerun(
        &self,
        id: &str,
        states: &[TaskState],
        actor: String,
        key: &str,
    ) -> Result<Submitted, Refused> {
        let view = self.state.view().await?;
        let resolved = self.history.resolve(&view, id).await?;
        let run = resolved.run;
        if view.state.run_by_idempotency_key(&resolved.spec.owner, key) == Some(run) {
            // This is a retry with a name or `last`, which now resolves to the run created by the
            // first attempt.
            return Ok(Submitted::before(run));
        }
        if let Some(number) = resolved.attempt {
            return Err(Refused::Invalid(format!(
                "cannot repeat an attempt alone: without `#{number}` its element is repeated"
            )));
        }
        if resolved.ended.is_none() {
            return Err(Refused::Invalid(format!(
                "run {run} has not ended: wait for it with `windlass wait {run}`, or end it with `windlass cancel {run}`"
            )));
        }
        let (history, chosen) = (self.history.unlimited(), states.to_vec());
        let read =
            tokio::task::spawn_blocking(move || query::rerun::plan(history, &resolved, &chosen));
        let Some((spec, rerun)) =
            read.await.map_err(|error| Refused::Failed(error.to_string()))??
        else {
            let ended = match states {
                [] | TaskState::UNSUCCESSFUL => "failed".to_owned(),
                states => {
                    let names: Vec<_> = states.iter().map(|state| state.name()).collect();
                    format!("ended as {}", names.join(" or "))
                }
            };
            let what = format!("nothing that `{id}` selects {ended}");
            return Err(Refused::Invalid(format!("{what}: there is nothing to repeat")));
        };
        let spec = JobSpec { actor, origin: "rerun".to_owned(), ..spec };
        self.submissions.submit_with(spec, key, Origin::Rerun(rerun)).await
    }
}
