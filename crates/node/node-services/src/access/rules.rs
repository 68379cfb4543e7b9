//! Sets and removes rules.

use std::sync::Arc;

use model::{Cause, Hinted, Refused, Role, Subject, SubjectKind};
use proto::api::{ChangeRuleResponse, GetAccessResponse};
use proto::job::AccessRule;
use proto::record::Person;
use proto::record::change_access::Kind;
use state_machine::State;
use state_machine::access::is_shown_as;
use users::{Error, Key};

use super::{Access, Rights, Unadmitted, actor, is_named_by};

/// What becomes of the rules of a subject.
#[derive(Clone, Debug)]
pub enum RuleChange {
    /// It gets this one, whose subject is filled in.
    Set(Box<AccessRule>),
    /// They go.
    Remove,
}

impl Access<'_> {
    /// The rules.
    pub async fn get(&self) -> Result<GetAccessResponse, Refused> {
        let view = self.state.view().await?;
        Ok(GetAccessResponse {
            rules: view.state.access().rules().cloned().collect(),
            provider: view.state.access().provider().cloned(),
        })
    }

    /// Changes the rules of a subject.
    pub async fn change_rule(
        &self,
        subject: Subject,
        change: RuleChange,
        because: Cause,
        is_dry_run: bool,
    ) -> Result<ChangeRuleResponse, Refused> {
        let view = self.state.view().await?;
        let access = view.state.access();
        let mut answer = ChangeRuleResponse::default();

        let kind = match change {
            RuleChange::Remove => {
                answer.removed = access.rules_of(&subject.to_string()).cloned().collect();
                if answer.removed.is_empty() {
                    return Err(Refused::Conflict(Hinted::new(
                        format!("there is no rule for `{subject}`"),
                        "`windlass access ls` shows the rules; `windlass access deny` blocks a user whom a group's rule allows",
                    )));
                }
                self.check_lifting(&view.state, &subject, None).await?;
                Kind::RemoveRules(subject.to_string())
            }
            RuleChange::Set(rule) => {
                let (id, subject) = resolve(&view.state, subject)?;
                let denies_shown_name =
                    rule.is_denied && subject.kind == SubjectKind::OidcUser && id.is_empty();
                let denied_uid = if rule.is_denied {
                    self.uid_to_note(&view.state, &subject).await
                } else {
                    None
                };
                let created_ms = system::now_ms();
                let rule = AccessRule {
                    subject: subject.to_string(),
                    id,
                    denies_shown_name,
                    denied_uid,
                    created_ms,
                    creator: because.actor.to_string(),
                    ..*rule
                };
                self.check_lifting(&view.state, &subject, Some(&rule)).await?;
                answer.removed = access.replaced_by(&rule).cloned().collect();
                if let Some(mismatch) = self.mismatch_warning(&view.state, &subject, &rule).await {
                    refuse_missed_denial(&view.state, &subject, &rule, &mismatch)?;
                    answer.warnings.push(mismatch);
                }
                answer.warnings.extend(impersonators(&view.state, &subject, &rule));
                answer.rule = Some(rule.clone());
                Kind::SetRule(rule)
            }
        };

        answer.warnings.extend(new_owner(&view.state, &answer));
        answer.paused = self.change(kind, because, is_dry_run).await?;
        Ok(answer)
    }

    /// A warning if a rule may match nobody, or not the intended person.
    async fn mismatch_warning(
        &self,
        state: &State,
        Subject { kind, name }: &Subject,
        rule: &AccessRule,
    ) -> Option<String> {
        if !rule.run_as.is_empty()
            && self.directory.find(&Key::Name(rule.run_as.clone())).await.user
                == Err(Error::Unknown)
        {
            return Some(format!("this node knows no user `{}`", rule.run_as));
        }
        if kind.is_oidc() && state.access().provider().is_none() {
            return Some("there is no provider for single sign-on yet; `windlass access provider set` names one".to_owned());
        }

        match kind {
            SubjectKind::User => match self.directory.find(&Key::Name(name.clone())).await.user {
                Err(Error::Unknown) => Some(format!("this node knows no user `{name}`")),
                Ok(user) if user.name != *name => Some(format!(
                    "that user is spelled `{}`, so the rule matches nobody",
                    user.name
                )),
                _ => None,
            },
            SubjectKind::Group => {
                let group = name.clone();
                let is_missing =
                    tokio::task::spawn_blocking(move || users::lacks_group(&group)).await;
                is_missing.ok()?.then(|| format!("this node knows no group `{name}`"))
            }
            SubjectKind::OidcUser => person_warning(state, name, rule),
            _ => None,
        }
    }

    /// A warning if the tasks of a token would run as somebody whom a rule admits.
    pub async fn admitted_among(&self, users: &[String]) -> Option<String> {
        for key in users.iter().cloned().map(Key::Name) {
            let view = self.state.applied_view();
            // Without rules nobody is admitted.
            view.state.access().rules().next()?;
            let lookup = self.directory.find(&key).await;
            let Ok(user) = &lookup.user else { continue };
            if view.state.access().rights(&self.unix_person(&user.name, &lookup)).is_ok() {
                return Some(format!(
                    "anyone who has this token can act as `{}`, whom a rule allows: a task that runs as that user can call the node with that user's permissions",
                    user.name
                ));
            }
        }
        None
    }
}

/// The id of the one who has this name now, since somebody else could take it later.
fn resolve(state: &State, subject: Subject) -> Result<(String, Subject), Refused> {
    let name = subject.name.as_str();
    match subject.kind {
        SubjectKind::Node => {
            let found = state
                .members()
                .iter()
                .find(|(id, member)| member.name == name || id.to_string() == name);
            match found.ok_or_else(|| Refused::no_such(model::Missing::Node, name))? {
                (_, member) if member.roles.control => Err(Refused::invalid(format!(
                    "`{name}` is a control node, which always vouches for its users"
                ))),
                (id, member) => {
                    Ok((id.to_string(), Subject { name: member.name.clone(), ..subject }))
                }
            }
        }
        SubjectKind::OidcUser => {
            // A mail address means whoever has proved it, not somebody who calls herself that.
            let named =
                people_of_provider(state).find(|person| person.name == name && !name.contains('@'));
            Ok((named.map(|person| person.id.clone()).unwrap_or_default(), subject))
        }
        _ => Ok((String::new(), subject)),
    }
}

/// Refuses to deny a Unix user or group that this node does not find, because whoever was meant would keep
/// access. One that has a rule or has been admitted is no typo, and may just have left the directory.
fn refuse_missed_denial(
    state: &State,
    subject: &Subject,
    rule: &AccessRule,
    mismatch: &str,
) -> Result<(), Refused> {
    if !rule.is_denied || subject.kind.is_oidc() {
        return Ok(());
    }

    let access = state.access();
    let was_admitted = access.people().any(|person| is_named_by(person, &rule.subject));
    if was_admitted || access.rules_of(&rule.subject).next().is_some() {
        return Ok(());
    }
    Err(Refused::Conflict(Hinted::new(
        format!("denying `{subject}` would keep nobody out: {mismatch}"),
        "check the spelling with `getent passwd NAME` or `getent group NAME`",
    )))
}

/// Those who have logged in at the current provider.
fn people_of_provider(state: &State) -> impl Iterator<Item = &Arc<Person>> {
    let issuer = state.access().provider().map(|provider| &provider.issuer);
    state.access().people().filter(move |person| Some(&person.issuer) == issuer)
}

/// `oidc-user:SUBJECT` for the person who is shown under a name that the provider has not verified.
fn subject_behind_unverified_name(state: &State, subject: &str) -> Option<String> {
    let person = people_of_provider(state)
        .find(|person| is_shown_as(person, subject) && !is_named_by(person, subject))?;
    Some(format!("oidc-user:{}", person.aliases.first()?))
}

/// A warning if a rule for `oidc-user:NAME` matches nobody, or only one of several people with that name.
fn person_warning(state: &State, name: &str, rule: &AccessRule) -> Option<String> {
    let is_matched =
        |person: &Person| Rights::by(std::iter::once(rule), person) != Err(Unadmitted::NoRule);

    if !rule.id.is_empty() || rule.denies_shown_name {
        let namesakes: Vec<_> = people_of_provider(state)
            .filter(|person| person.name.split_once('+').is_some_and(|(first, _)| first == name))
            .filter(|person| !is_matched(person))
            .take(10)
            .map(|person| actor(person))
            .collect();
        if !namesakes.is_empty() {
            let others = namesakes.join("`, `");
            return Some(format!(
                "this matches only the first person who logged in as `{name}`, and not `{others}`"
            ));
        }
    }
    if people_of_provider(state).any(|person| is_matched(person)) {
        return None;
    }

    if let Some(sure) = subject_behind_unverified_name(state, &rule.subject) {
        return Some(format!(
            "this does not match `oidc:{name}`, because the provider has not verified that address; `{sure}` does"
        ));
    }
    if rule.denies_shown_name {
        return Some(format!(
            "this denies nobody who has logged in so far, only a newcomer known as `{name}`; somebody who was renamed keeps the name of her first login, which `windlass audit` shows"
        ));
    }
    Some(format!(
        "nobody known as `{name}` has logged in so far, so the rule applies to anyone who has that name as subject or verified mail address"
    ))
}

/// A warning if tokens can run commands as the user whom a rule admits.
fn impersonators(state: &State, subject: &Subject, rule: &AccessRule) -> Option<String> {
    if subject.kind != SubjectKind::User || rule.is_denied {
        return None;
    }

    let mut tokens = state.tokens().iter();
    let token = tokens
        .find(|token| token.role >= Role::Submitter && token.run_as.contains(&subject.name))?;
    Some(format!(
        "the token `{}` runs commands as `{}`, so anyone who has it can act as that user",
        token.name, subject.name
    ))
}

/// A warning if a change gives somebody another owner than her work has.
fn new_owner(
    state: &State,
    ChangeRuleResponse { rule, removed, .. }: &ChangeRuleResponse,
) -> Option<String> {
    let access = state.access();
    if rule.iter().chain(removed).all(|rule| rule.owner.is_empty() && !rule.maps_user) {
        return None;
    }
    let after: Vec<_> = access.rules().filter(|old| !removed.contains(old)).chain(rule).collect();
    access.people().find_map(|person| {
        let old = access.rights(person).ok()?.owner;
        let new = Rights::by(after.iter().copied(), person).ok()?.owner;
        (old != new).then(|| format!(
            "`{}` gets the owner `{new}`; existing runs, jobs and secrets stay with `{old}`, where only an operator can change them",
            actor(person)
        ))
    })
}
