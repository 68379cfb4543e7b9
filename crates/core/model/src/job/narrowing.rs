//! How a token or a person is narrowed within their role, and what they then see of a run or a job.

use super::id::JobId;
use crate::ids::RunId;
use crate::named_enum;
use crate::rare::shared_default;

/// The most jobs that one token or rule names.
pub const JOBS_MAX: usize = 100;

named_enum! {
    /// Whose commands, variables, output and results somebody sees.
    Details {
        /// Only those of their own runs and jobs.
        Own = "own",
        /// Everybody's.
        All = "all",
    }
}

impl Details {
    /// `Own` if this is true.
    pub fn of(is_own: bool) -> Details {
        if is_own { Details::Own } else { Details::All }
    }
}

/// What a caller may not do although their role allows it. A job keeps that of its submitter, for its tasks' tokens.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Narrowing {
    /// The registered jobs that they may start as they are: as their user, and with their secrets.
    pub jobs: Vec<JobId>,
    /// Whether they may do nothing but start those, and follow and cancel the runs.
    pub is_only_jobs: bool,
    /// Whether they see only the outline of what others own.
    pub is_own_details: bool,
    /// The id of the person, if these rights come from rules. They end when no rule admits her.
    pub person: String,
}

shared_default!(Narrowing);

impl Narrowing {
    /// Whether anything is kept from them.
    pub fn hides_any(&self) -> bool {
        self.is_only_jobs || self.is_own_details
    }

    /// Whether this is one of their jobs.
    pub fn has_job(&self, namespace: &str, name: &str) -> bool {
        self.jobs.iter().any(|job| job.name() == name && job.namespace() == namespace)
    }
}

/// How much somebody sees of a run or a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Sight {
    /// Not even that it exists.
    Nothing,
    /// Its owner, name, state and resources.
    Outline,
    /// Also what is needed to start and follow it, but not the commands and variables that its author wrote.
    Use,
    /// Everything.
    Details,
}

/// Somebody who looks at runs and jobs. The default sees everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Observer {
    /// The owner of their own.
    pub owner: String,
    /// Their name as the author of a run, if colleagues may submit with the same owner.
    pub actor: Option<String>,
    /// The run of the task that they are.
    pub run: Option<RunId>,
    /// What is kept from them.
    pub narrowing: Narrowing,
}

impl Observer {
    /// Whether the author of a run with their owner is another person or token. The user after whom
    /// the owner is named is nobody else: she may well submit with a token too.
    pub fn is_colleague(&self, actor: &str) -> bool {
        let Some(own) = &self.actor else { return false };
        match actor.split_once(':') {
            Some(("user", user)) if user == self.owner => false,
            Some(("user" | "oidc" | "token", _)) => actor != own,
            _ => false,
        }
    }

    /// What they see of a run.
    pub fn of_run(&self, owner: &str, namespace: &str, name: &str) -> Sight {
        let is_listed = self.narrowing.has_job(namespace, name);
        match (self.owner == owner, is_listed) {
            _ if !self.narrowing.hides_any() => Sight::Details,
            (true, true) => Sight::Use,
            _ if self.narrowing.is_only_jobs => Sight::Nothing,
            (true, false) => Sight::Details,
            (false, _) => Sight::Outline,
        }
    }

    /// How much of a registered job this caller may see.
    pub fn of_job(&self, owner: &str, job: &JobId) -> Sight {
        let is_own = self.owner == owner && !self.narrowing.is_only_jobs;
        if is_own || !self.narrowing.hides_any() {
            Sight::Details
        } else if self.narrowing.jobs.contains(job) {
            Sight::Use
        } else if self.narrowing.is_only_jobs {
            Sight::Nothing
        } else {
            Sight::Outline
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_narrowing_has_its_sight() {
        use Sight::{Details, Nothing, Outline, Use};
        let (listed, other) = (JobId::new("default", "restart"), JobId::new("shop", "restart"));
        let cases = [("ann", &listed), ("ann", &other), ("bob", &listed), ("bob", &other)];
        for (is_only_jobs, is_own_details, runs, jobs) in [
            (false, false, [Details; 4], [Details; 4]),
            (false, true, [Use, Details, Outline, Outline], [Details, Details, Use, Outline]),
            (true, false, [Use, Nothing, Nothing, Nothing], [Use, Nothing, Use, Nothing]),
        ] {
            let narrowing = Narrowing {
                jobs: vec![listed.clone()],
                is_only_jobs,
                is_own_details,
                ..Narrowing::default()
            };
            let ann = Observer { owner: "ann".into(), narrowing, ..Observer::default() };
            assert_eq!(
                cases.map(|(owner, job)| ann.of_run(owner, job.namespace(), job.name())),
                runs
            );
            assert_eq!(cases.map(|(owner, job)| ann.of_job(owner, job)), jobs);
        }
    }
}
