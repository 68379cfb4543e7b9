//! Lists what still acts for denied people, and ends it.
//!
//! Each run and job ends by the ordinary command, after the rule is committed. So nothing new
//! starts meanwhile, and a request that fails halfway can simply be repeated.

use model::{Cause, Hinted, Refused, SubjectKind};
use proto::api::RemainingWork;
use proto::job::AccessRule;
use proto::record::command::Kind;
use proto::record::{Cancel, RemoveJob};
use query::people::{Work, work_of_denied};

use super::Access;

/// The commands that wait for their commit at the same time.
const COMMANDS_AT_ONCE: usize = 100;
/// The Unix users that are looked up for a warning.
const USERS_MAX: usize = 10;

impl Access<'_> {
    /// The work of the people whom this rule denies, and warnings. With a cause, it also ends that work.
    pub async fn remaining_work(
        &self,
        rule: &AccessRule,
        end_because: Option<Cause>,
    ) -> Result<(RemainingWork, Vec<String>), Refused> {
        let view = self.state.view().await?;
        let work = system::blocking::in_place(|| work_of_denied(&view.state, rule));
        drop(view);

        if let Some(mut because) = end_because {
            if because.reason.is_empty() {
                because.reason = "its author was denied access".to_owned();
            }
            self.end_work(&work, &because).await?;
        }

        let mut warnings = work.warnings;
        if SubjectKind::split(&rule.subject).is_some_and(|(kind, _)| kind.is_oidc()) {
            for user in work.users.iter().take(USERS_MAX) {
                if self.admitted_among(std::slice::from_ref(user)).await.is_some() {
                    warnings.push(format!(
                        "the Unix user `{user}` keeps access; if that is the same person, also run `windlass access deny user:{user}`"
                    ));
                }
            }
        }
        Ok((work.listed, warnings))
    }

    async fn end_work(&self, work: &Work, because: &Cause) -> Result<(), Refused> {
        // The latest go first, so that the end of a run does not start one that waits for it.
        for runs in work.runs_to_cancel.rchunks(COMMANDS_AT_ONCE) {
            let mut commits = Vec::new();
            for run in runs.iter().rev() {
                commits.push(self.commit_end(Kind::Cancel(Cancel {
                    run: run.0,
                    because: Some(because.clone().into()),
                    from: self.committer.source(),
                    // Its `finally` tasks would run her commands too.
                    force: true,
                    ..Cancel::default()
                })));
            }
            futures::future::try_join_all(commits).await?;
        }

        for (job, owner) in &work.jobs_to_remove {
            let remove = RemoveJob {
                job: job.to_string(),
                owner: owner.clone(),
                because: Some(because.clone().into()),
                from: self.committer.source(),
                ..RemoveJob::default()
            };
            self.commit_end(Kind::RemoveJob(remove)).await?;
        }
        Ok(())
    }

    /// Commits the end of a run or a job, which may be gone already.
    async fn commit_end(&self, command: Kind) -> Result<(), Refused> {
        match self.committer.commit(command).await {
            Ok(_) | Err(Refused::NotFound(..)) => Ok(()),
            Err(refused) => Err(Refused::Unavailable(Hinted::from(format!(
                "the rule is set, but repeat the request to end the rest of the work: {refused}"
            )))),
        }
    }
}
