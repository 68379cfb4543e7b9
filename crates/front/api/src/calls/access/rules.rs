//! The calls about the rules for access, and `whoami`.

use model::role::NODE_USER;
use model::{Details, Hinted, Role, Subject, SubjectKind};
use node_services::Refused;
use node_services::access::RuleChange;
use node_services::tokens::check_names;
use proto::api::*;
use proto::job::AccessRule;

use super::tokens::{narrowing, require_rights, roles};
use crate::auth::caller::Caller;
use crate::calls::Service;
use crate::reply::refusal::invalid;

impl Service {
    pub(crate) async fn get_access(&self, caller: &Caller) -> Result<GetAccessResponse, Refused> {
        caller.require_role(Role::Admin, "list the rules for access")?;
        self.handle.access().get().await
    }

    pub(crate) async fn change_rule(
        &self,
        caller: &Caller,
        request: ChangeRuleRequest,
    ) -> Result<ChangeRuleResponse, Refused> {
        caller.require_role(Role::Admin, "change the rules for access")?;
        let subject: Subject =
            request.subject.parse().map_err(|why| invalid(format!("subject: {why}")))?;
        let cause = caller.cause(&request.actor, request.reason.clone())?;
        let change = change(subject.kind, &request)?;
        require_rights(
            caller,
            &Vec::from_iter(Some(request.run_as).filter(|user| !user.is_empty())),
            request.allow_exec,
        )?;
        let warnings = match &change {
            RuleChange::Set(rule) => {
                [self.missing_jobs(&request.jobs), about_users(subject.kind, rule)]
            }
            RuleChange::Remove => [None, None],
        };
        let mut answer = self
            .handle_for(caller)
            .access()
            .change_rule(subject, change, cause.clone(), request.dry_run)
            .await?;
        answer.warnings.extend(warnings.into_iter().flatten());

        if let Some(rule) = answer.rule.as_ref().filter(|rule| rule.is_denied) {
            let end_because = (request.end_work && !request.dry_run).then_some(cause);
            let handle = self.handle_for(caller);
            let (work, warnings) = handle.access().remaining_work(rule, end_because).await?;
            answer.work = Some(work);
            answer.warnings.extend(warnings);
        }
        Ok(answer)
    }

    pub(crate) async fn set_provider(
        &self,
        caller: &Caller,
        request: SetProviderRequest,
    ) -> Result<SetProviderResponse, Refused> {
        caller.require_role(Role::Admin, "change the provider for single sign-on")?;
        let SetProviderRequest { provider, client_secret, reason, actor, dry_run } = request;
        self.handle_for(caller)
            .access()
            .set_provider(provider, &client_secret, caller.cause(&actor, reason)?, dry_run)
            .await
    }

    pub(crate) async fn who_am_i(
        &self,
        caller: &Caller,
        request: WhoAmIRequest,
    ) -> Result<WhoAmIResponse, Refused> {
        let actor = caller.resolve_actor(&request.actor)?;
        let person = caller.person.as_deref();
        let admitted =
            person.map(|person| self.handle.access().admitted(&person.id)).transpose()?;
        Ok(WhoAmIResponse {
            owner: caller.owner_acting_as(&actor),
            actor,
            known_by: caller.credential.kind().to_owned(),
            role: caller.role.to_string(),
            run_as: caller.users(),
            allow_exec: caller.allow_exec,
            details: Details::of(caller.narrowing.is_own_details).to_string(),
            jobs: caller.narrowing.jobs.iter().map(ToString::to_string).collect(),
            only_jobs: caller.narrowing.is_only_jobs,
            subject: person.and_then(|person| person.aliases.first().cloned()).unwrap_or_default(),
            groups: person.map(|person| person.groups.clone()).unwrap_or_default(),
            rules: admitted.map(|admitted| admitted.rights.rules).unwrap_or_default(),
        })
    }
}

/// The change that a request asks for, if its fields fit each other and its subject.
fn change(kind: SubjectKind, request: &ChangeRuleRequest) -> Result<RuleChange, Refused> {
    let ChangeRuleRequest {
        effect, role, jobs, details, allow_exec, owner, run_as, map_user, ..
    } = request;
    let grants_rights = [role, details, owner, run_as].iter().any(|text| !text.is_empty())
        || !jobs.is_empty()
        || *allow_exec
        || *map_user;
    let plain =
        |is_denied| RuleChange::Set(Box::new(AccessRule { is_denied, ..AccessRule::default() }));

    if request.end_work && (effect != "deny" || kind == SubjectKind::Node) {
        return Err(invalid("end_work: is only for denying a user or a group"));
    }
    match (effect.as_str(), kind) {
        ("allow", SubjectKind::Node) if grants_rights => Err(invalid(
            "a node only vouches for its users; their own rules give them a role and rights",
        )),
        ("allow", SubjectKind::Node) => Ok(plain(false)),
        ("allow", _) => Ok(RuleChange::Set(Box::new(allowing_rule(kind, request)?))),
        ("deny" | "remove", _) if grants_rights => {
            Err(invalid(format!("`{effect}` accepts only a subject")))
        }
        ("deny", _) => Ok(plain(true)),
        ("remove", _) => Ok(RuleChange::Remove),
        _ => Err(invalid(format!("effect: `{effect}` is not one of allow, deny, remove"))),
    }
}

/// The rule that gives a user or a group the requested role and rights.
fn allowing_rule(kind: SubjectKind, request: &ChangeRuleRequest) -> Result<AccessRule, Refused> {
    let ChangeRuleRequest { role, jobs, details, allow_exec, owner, run_as, map_user, .. } =
        request;
    let role: Role =
        role.parse().map_err(|()| invalid(format!("role: needs one of {}", roles())))?;

    if !kind.is_oidc() && role > Role::Submitter {
        return Err(Refused::Invalid(Hinted::new(
            "role: a Unix user is at most a submitter, because any task that runs as that user can use the user's permissions",
            format!(
                "make an {role} with `windlass token create`, or with a rule for `oidc-group:NAME`"
            ),
        )));
    }
    if !kind.is_oidc() && (*map_user || !run_as.is_empty()) {
        return Err(invalid(
            "the tasks of a Unix user always run as that user; `run_as` and `map_user` are for single sign-on",
        ));
    }
    if *allow_exec && role == Role::Viewer {
        return Err(invalid("allow_exec: needs at least the role submitter"));
    }
    if *map_user && !run_as.is_empty() {
        return Err(invalid("`run_as` and `map_user` exclude each other"));
    }
    if run_as == NODE_USER {
        return Err(invalid(format!("run_as: `{NODE_USER}` is for tokens; name a user")));
    }

    let users = if run_as.is_empty() { Vec::new() } else { vec![run_as.clone()] };
    check_names(owner, &users)?;
    let narrowing = narrowing(role, jobs, details, *allow_exec, &users)?;

    Ok(AccessRule {
        role: role.to_string(),
        narrowing: Some((&narrowing).into()),
        allow_exec: *allow_exec,
        owner: owner.clone(),
        run_as: run_as.clone(),
        maps_user: *map_user,
        ..AccessRule::default()
    })
}

/// A warning about the user that tasks run as by a rule for single sign-on.
fn about_users(kind: SubjectKind, rule: &AccessRule) -> Option<String> {
    let submits = rule.role.parse().is_ok_and(|role: Role| role >= Role::Submitter)
        && rule.narrowing.as_ref()?.jobs.is_empty();
    let text = match rule.run_as.as_str() {
        _ if !kind.is_oidc() || !submits || rule.maps_user => return None,
        "" => "the rule names no user for tasks, so it lets nobody submit any; `--run-as USER` or `--map-user` does".to_owned(),
        "root" => "anyone whom the rule allows has full control of the nodes: tasks run as root".to_owned(),
        user => format!("anyone whom the rule allows can act as the Unix user `{user}`, and reach the files and running tasks of all others who do"),
    };
    Some(text)
}
