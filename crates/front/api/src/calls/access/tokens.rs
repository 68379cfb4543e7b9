//! The calls about tokens. They require the role admin.

use std::collections::BTreeSet;

use model::job::narrowing::JOBS_MAX;
use model::role::NODE_USER;
use model::{Details, Hinted, JobId, Narrowing, Role};
use node_services::tokens::privileged_user;
use node_services::{NewToken, Refused};
use proto::api::*;

use crate::auth::caller::Caller;
use crate::calls::Service;
use crate::reply::refusal::invalid;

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
        self.require_jobs(&narrowing.jobs).await?;

        let new = NewToken { name, role, owner, run_as, allow_exec, lasts_ms, narrowing };
        let (text, token) = self.handle_for(caller).tokens().create(new, cause).await?;

        let privileged = privileged_user(&token.run_as).filter(|_| role >= Role::Submitter);
        let warns_of_root = privileged.is_some();
        let warning = if !token.jobs.is_empty() {
            None
        } else if let Some(user) = privileged {
            Some(format!(
                "anyone who has this token has full control of the nodes: jobs run as {user} with it"
            ))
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

    /// Refuses jobs that are not registered: whoever takes such a name later would decide what the token starts.
    async fn require_jobs(&self, jobs: &[JobId]) -> Result<(), Refused> {
        let view = self.handle.state().view().await?;
        match jobs.iter().find(|id| view.state.jobs().get(id).is_none()) {
            Some(id) => Err(Refused::Invalid(Hinted::new(
                format!("jobs: there is no job `{id}`"),
                "register it first with `windlass apply`; `windlass job ls` lists the jobs",
            ))),
            None => Ok(()),
        }
    }

    /// A warning if one of these jobs is not registered.
    pub(super) fn missing_jobs(&self, jobs: &[String]) -> Option<String> {
        let view = self.handle.state().applied_view();
        let missing = jobs
            .iter()
            .find(|job| job.parse().is_ok_and(|id| view.state.jobs().get(&id).is_none()))?;
        Some(format!(
            "there is no job `{missing}` yet; while this rule names it, only an admin or its former owner can register it"
        ))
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
        require_rights(caller, &old.users(), old.allow_exec)?;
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
    let own = caller.users();
    let may_be_anybody =
        caller.token.is_none() || own.iter().any(|user| user == "root" || user == NODE_USER);
    if !may_be_anybody && let Some(user) = run_as.iter().find(|user| !own.contains(user)) {
        return Err(Refused::Forbidden(Hinted::new(
            format!(
                "run_as: you may grant no more than the users that your own token lists, and `{user}` is not among them"
            ),
            "use the token of a control node's data directory",
        )));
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
        Err(()) if details.is_empty() => role == Role::Submitter,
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_submitter_sees_just_its_own_details_by_default() {
        let is_own =
            |role, details| narrowing(role, &[], details, false, &[]).unwrap().is_own_details;
        assert_eq!(Role::ALL.map(|role| is_own(role, "")), [false, true, false, false]);
        assert!(!is_own(Role::Submitter, "all"));
    }

    #[test]
    fn an_admin_grants_no_user_that_it_cannot_become() {
        let may_grant = |own: &[&str], user: &str| {
            let run_as = own.iter().map(|user| (*user).to_owned()).collect();
            let token = Some("id".to_owned());
            let admin = Caller { role: Role::Admin, token, run_as, ..Caller::default() };
            require_rights(&admin, &[user.to_owned()], false).is_ok()
        };
        for user in [NODE_USER, "root", "eve"] {
            assert!(!may_grant(&["bob"], user), "{user}");
            assert!(may_grant(&["root"], user) && may_grant(&[], user), "{user}");
        }
        assert!(may_grant(&["bob"], "bob"));

        let person = Some(std::sync::Arc::default());
        let token = Some("oidc:1".to_owned());
        let without_user = Caller { role: Role::Admin, token, person, ..Caller::default() };
        assert!(require_rights(&without_user, &[NODE_USER.to_owned()], false).is_err());
    }
}
