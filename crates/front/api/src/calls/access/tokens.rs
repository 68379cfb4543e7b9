//! The calls about tokens. They require the role admin.

use std::collections::BTreeSet;

use model::job::narrowing::JOBS_MAX;
use model::{Details, JobId, Narrowing, Role};
use node_services::{NewToken, Refused};
use proto::api::*;

use crate::auth::caller::Caller;
use crate::calls::Service;
use crate::reply::refusal::invalid;

/// The warning for tokens that allow running jobs as root.
const ROOT_WARNING: &str =
    "anyone who has this token has full control of the nodes: jobs run as root with it";

impl Service {
    pub(crate) async fn create_token(
        &self,
        caller: &Caller,
        request: CreateTokenRequest,
    ) -> Result<CreateTokenResponse, Refused> {
        caller.require_role(Role::Admin, "make a token")?;
        let CreateTokenRequest {
            name,
            role,
            owner,
            run_as,
            lasts_ms,
            reason,
            actor,
            allow_exec,
            jobs,
            details,
        } = request;

        let role = role
            .parse()
            .map_err(|()| invalid(format!("role: `{role}` is not one of {}", roles())))?;
        let cause = caller.cause(&actor, reason)?;
        let narrowing = narrowing(role, &jobs, &details, allow_exec, &run_as)?;
        require_rights(caller, &run_as, allow_exec)?;

        let new = NewToken { name, role, owner, run_as, allow_exec, lasts_ms, narrowing };
        let (text, token) = self.handle_for(caller).tokens().create(new, cause).await?;

        let warns_of_root = token.jobs.is_empty() && runs_as_root(role, &token.run_as);
        let warning = if !token.jobs.is_empty() {
            self.missing_jobs(&token.jobs)
        } else if warns_of_root {
            Some(ROOT_WARNING.to_owned())
        } else if role < Role::Submitter {
            allow_exec.then(|| "`exec` also requires the role submitter".to_owned())
        } else {
            self.handle.access().admitted_among(&token.run_as).await
        };
        Ok(CreateTokenResponse {
            text,
            token: Some(token),
            warning: warning.unwrap_or_default(),
            warns_of_root,
        })
    }

    /// A warning if one of these jobs is not registered.
    pub(super) fn missing_jobs(&self, jobs: &[String]) -> Option<String> {
        let view = self.handle.state().applied_view();
        let missing = jobs
            .iter()
            .find(|job| job.parse().is_ok_and(|id| view.state.jobs().get(&id).is_none()))?;
        Some(format!("there is no job `{missing}` yet"))
    }

    pub(crate) async fn rotate_token(
        &self,
        caller: &Caller,
        request: RotateTokenRequest,
    ) -> Result<CreateTokenResponse, Refused> {
        caller.require_role(Role::Admin, "rotate a token")?;
        let RotateTokenRequest { token, overlap_ms, lasts_ms, reason, actor } = request;
        let cause = caller.cause(&actor, reason)?;
        let handle = self.handle_for(caller);
        let old = handle.tokens().named(&token).await?;
        require_rights(caller, &old.run_as, old.allow_exec)?;
        let (text, token) = handle.tokens().rotate(&old.id, overlap_ms, lasts_ms, cause).await?;
        let time_ms = handle.state().applied_view().state.time_at(system::now_ms());
        let had_two = old.hash_of(old.generation().wrapping_sub(1), time_ms).is_some();
        let warning = if had_two {
            "only two values of a token are valid at a time, so the value from before the last rotation has now expired"
        } else {
            ""
        };
        Ok(CreateTokenResponse {
            text,
            token: Some(token),
            warning: warning.to_owned(),
            warns_of_root: false,
        })
    }

    pub(crate) async fn list_tokens(&self, caller: &Caller) -> Result<ListTokensResponse, Refused> {
        caller.require_role(Role::Admin, "list tokens")?;
        let tokens = self.handle.tokens().list().await?;
        Ok(ListTokensResponse { tokens })
    }

    pub(crate) async fn revoke_token(
        &self,
        caller: &Caller,
        request: RevokeTokenRequest,
    ) -> Result<RevokeTokenResponse, Refused> {
        caller.require_role(Role::Admin, "revoke a token")?;
        let RevokeTokenRequest { token, reason, actor, dry_run } = request;
        let cause = caller.cause(&actor, reason)?;
        self.handle_for(caller).tokens().revoke(&token, (!dry_run).then_some(cause)).await
    }
}

/// Callers cannot grant rights that they do not have.
pub(super) fn require_rights(
    caller: &Caller,
    run_as: &[String],
    allow_exec: bool,
) -> Result<(), Refused> {
    if caller.token.is_some() && run_as.iter().any(|user| !caller.run_as.contains(user)) {
        let may = "the users that your own token lists";
        return Err(Refused::forbidden(format!("run_as: a token may list no more than {may}")));
    }
    if allow_exec && !caller.allow_exec {
        return Err(Refused::forbidden("allow_exec: your own token does not have that permission"));
    }
    Ok(())
}

/// The restrictions of a token or a rule, if they fit its role and its other rights.
pub(super) fn narrowing(
    role: Role,
    jobs: &[String],
    details: &str,
    allow_exec: bool,
    run_as: &[String],
) -> Result<Narrowing, Refused> {
    let is_own_details = match details.parse::<Details>() {
        Ok(details) => details == Details::Own,
        Err(()) if details.is_empty() => false,
        Err(()) => return Err(invalid(format!("details: `{details}` is neither `own` nor `all`"))),
    };

    let is_only_jobs = !jobs.is_empty();
    if is_own_details && role > Role::Submitter {
        return Err(invalid(format!(
            "details: an {role} can change all runs, and so sees them; `own` is for viewers and submitters"
        )));
    }
    if is_only_jobs && role != Role::Submitter {
        return Err(invalid("jobs: needs the role submitter"));
    }
    if is_only_jobs && allow_exec {
        return Err(invalid("jobs: cannot be combined with `allow_exec`"));
    }
    if is_only_jobs && !run_as.is_empty() {
        return Err(invalid("jobs: they run as their own users, so leave out `run_as`"));
    }
    if jobs.len() > JOBS_MAX {
        return Err(invalid(format!("jobs: at most {JOBS_MAX} are allowed")));
    }

    let jobs = jobs.iter().map(|job| job.parse()).collect::<Result<BTreeSet<JobId>, _>>();
    let jobs = jobs.map_err(|error| invalid(format!("jobs: {error}")))?;
    Ok(Narrowing {
        jobs: Vec::from_iter(jobs),
        is_only_jobs,
        is_own_details,
        ..Narrowing::default()
    })
}

pub(super) fn roles() -> String {
    Role::ALL.map(Role::name).join(", ")
}

/// Whether jobs submitted with a token run as root, as far as this node knows. Without an explicit user, a job runs as
/// the node's own user.
fn runs_as_root(role: Role, run_as: &[String]) -> bool {
    let as_root = match run_as {
        [] => rustix::process::geteuid().is_root(),
        users => users.iter().any(|user| user == "root"),
    };
    role >= Role::Submitter && as_root
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jobs_run_as_the_user_of_the_node_by_default() {
        let own = rustix::process::geteuid().is_root();
        let of = |role, run_as: &[&str]| {
            let run_as: Vec<_> = run_as.iter().map(|user| (*user).to_owned()).collect();
            runs_as_root(role, &run_as)
        };
        assert_eq!([Role::Submitter, Role::Admin].map(|role| of(role, &[])), [own, own]);
        assert!(!of(Role::Viewer, &[]) && !of(Role::Submitter, &["bob", "eve"]));
        assert!(of(Role::Submitter, &["bob", "root"]));
    }

    #[test]
    fn released_clients_depend_on_the_words_of_the_root_warning() {
        assert!(ROOT_WARNING.contains("as root"));
    }
}
