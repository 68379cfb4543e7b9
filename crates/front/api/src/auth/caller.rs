//! The authenticated caller of a request, and what it is allowed to do.
//!
//! Every call in [`crate::calls`] gets its caller and names the role that it requires. The token
//! determines the owner of a run and the author of a change. What a request claims about them
//! counts only with the data directory's token: its holder is a user of this machine, who says
//! which one.

use std::sync::Arc;

use http::Extensions;
use model::job::limits::{NAME_BYTES_MAX, REASON_BYTES_MAX};
use model::role::NODE_USER;
use model::{Actor, Cause, Hinted, JobSpec, Narrowing, Observer, Parent, Role};
use node_services::traces::SpanRef;
use node_services::{Handle, Refused, TaskCaller, TokenText};
use proto::record::Person;

use super::credential::Credential;
use crate::account::Account;

/// The module for `--log`.
const LOG_TARGET: &str = "api::caller";

/// The caller of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Caller {
    /// The token's name, for messages.
    pub name: String,
    /// The role of the token.
    pub role: Role,
    /// The token's id; `None` for the data directory's own.
    pub token: Option<String>,
    /// The owner of the runs submitted with this token.
    pub owner: String,
    /// Who the holder of the data directory's token says they are. It decides which runs names select.
    pub claimed_owner: Option<String>,
    /// The users that jobs submitted with this token may run as; if empty, only the node's own
    /// user.
    pub run_as: Vec<String>,
    /// Whether the token may run commands inside of tasks.
    pub allow_exec: bool,
    /// The address the call came from.
    pub address: String,
    /// The span of the caller's own trace, if it sent one.
    pub span: Option<SpanRef>,
    /// The attempt, if the token is that of a task. It may submit and cancel children, and has the role
    /// of a viewer otherwise.
    pub task: Option<Parent>,
    /// Whether that attempt is a member of a gang. It may then only start commands in the members.
    pub is_member: bool,
    /// Whether that attempt is a job of `sbatch` or `srun`. It may then change all runs of its owner,
    /// and start commands in its own members. What it submits is no child.
    pub is_slurm_job: bool,
    /// The namespace in which its bare names are read: that of its run for a task, and empty for the default one.
    pub namespace: String,
    /// The login, if the request has one instead of the token itself.
    pub login: Option<Login>,
    /// What the rights hang on.
    pub credential: Credential,
    /// What it may not do although its role allows it.
    pub narrowing: Narrowing,
    /// Who it is, if a rule has admitted her. `token` is then her id, and `name` her name as an author.
    pub person: Option<Arc<Person>>,
    /// Whether this call waits for the end of the run that it submits.
    pub awaits_run: bool,
    /// Whether a refusal of this call is in the log already. One call may have 100,000 ids.
    pub is_refusal_logged: bool,
}

/// The login of a browser.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    /// Whom it acts as, if it came from the data directory's token.
    pub user: String,
    /// When it expires, Unix milliseconds.
    pub expires_ms: u64,
}

impl Caller {
    /// The caller that holds the data directory's token: a user of this machine, with all rights.
    pub(crate) fn from_data_directory() -> Caller {
        let name = "the data directory's token".to_owned();
        Caller { name, role: Role::Admin, allow_exec: true, ..Caller::default() }
    }

    /// The holder of a text of a token that was created in the cluster, if that works.
    pub(crate) fn from_text(handle: &Handle, text: TokenText) -> Option<Caller> {
        let token = handle.tokens().find(&text)?;
        handle.tokens().record_use(&token);
        Some(Caller {
            name: token.name.clone(),
            role: token.role,
            token: Some(text.id.clone()),
            owner: token.owner.clone(),
            run_as: token.run_as.clone(),
            allow_exec: token.allow_exec,
            narrowing: token.narrowing.clone(),
            credential: Credential::Token(text),
            ..Caller::default()
        })
    }

    /// The user behind the data directory's token, if a request names none.
    fn user(&self) -> &str {
        self.login.as_ref().map_or("api", |login| &login.user)
    }

    /// A task that has presented its token.
    pub(crate) fn from_task(
        TaskCaller { parent, owner, run_as, is_for_gang, is_for_slurm, narrowing, namespace }: TaskCaller,
    ) -> Caller {
        let name = format!("run:{}", parent.attempt.element.run);
        Caller {
            token: Some(name.clone()),
            name,
            role: Role::Viewer,
            owner,
            run_as: if run_as.is_empty() { Vec::new() } else { vec![run_as] },
            task: Some(parent),
            is_member: is_for_gang,
            is_slurm_job: is_for_slurm,
            namespace,
            narrowing,
            credential: Credential::Task,
            ..Caller::default()
        }
    }

    /// The users that its own commands may run as, with a name for the node's own. Empty for the data
    /// directory's token, which allows all.
    pub(crate) fn users(&self) -> Vec<String> {
        let has_token = self.token.is_some() && self.person.is_none();
        let submits_commands =
            self.task.is_some() || (self.role >= Role::Submitter && !self.narrowing.is_only_jobs);
        if has_token && submits_commands && self.run_as.is_empty() {
            return vec![NODE_USER.to_owned()];
        }
        self.run_as.clone()
    }

    /// On whose account its requests are counted.
    pub(crate) fn account(&self) -> Account {
        match &self.token {
            None => Account::DataDirectory,
            Some(id) if self.owner.is_empty() => Account::Token(id.as_str().into()),
            Some(_) => Account::Owner(self.owner.as_str().into()),
        }
    }

    /// Who looks at runs and jobs in this call.
    pub(crate) fn observer(&self) -> Observer {
        let owner = self.resolve_owner(self.claimed_owner.as_deref().unwrap_or_default());
        let narrowing = self.narrowing.clone();
        let actor = match &self.person {
            Some(person) if person.owner != owner => Some(self.name.clone()),
            None if self.token.is_some() && self.task.is_none() => {
                Some(format!("token:{}", self.name))
            }
            _ => None,
        };

        let run = self.task.as_ref().map(|parent| parent.attempt.element.run);
        Observer { owner, actor, run, narrowing }
    }

    /// The caller of a request that names its actor, which counts only with the data directory's token.
    pub(crate) fn acting_as(&self, actor: &str) -> Caller {
        let mut caller = self.clone();
        if let Some(user) = actor.strip_prefix("user:") {
            caller.claimed_owner = Some(user.to_owned());
        }
        caller
    }

    /// The refusal of anything else, for a caller who is narrowed to some jobs.
    pub(crate) fn only_its_jobs(&self) -> Refused {
        let jobs: Vec<_> = self.narrowing.jobs.iter().map(|job| format!("`{job}`")).collect();
        Refused::Forbidden(Hinted::new(
            format!(
                "{} may only start {}, and follow and cancel those runs",
                self.who(),
                jobs.join(", ")
            ),
            "ask an admin for more, with `windlass token create` or `windlass access allow`",
        ))
    }

    /// The caller in a message.
    pub(crate) fn who(&self) -> String {
        match self.credential {
            Credential::DataDirectory => self.name.clone(),
            Credential::Token(_) => format!("the token `{}`", self.name),
            Credential::Task => format!("a task of `{}`", self.name),
            Credential::User { .. } | Credential::SignOn(_) => format!("`{}`", self.name),
        }
    }

    /// What gives the caller its rights, in a message.
    fn rights_name(&self) -> String {
        let what = if self.person.is_some() { "the rule for" } else { "the token" };
        format!("{what} `{}`", self.name)
    }

    /// The narrowing that a job gets which this caller submits or changes with its own rights.
    pub(crate) fn narrow(&self, job: &mut JobSpec) {
        let is_own_details = self.narrowing.is_own_details || job.narrowing.is_own_details;
        let person = self.narrowing.person.clone();
        job.narrowing = Narrowing { is_own_details, person, ..Narrowing::default() }.into();
    }

    /// Denies callers that are neither submitters nor tasks.
    pub(crate) fn require_submitter_or_task(&self, what: &str) -> Result<(), Refused> {
        if self.task.is_some() && !self.is_member {
            Ok(())
        } else {
            self.require_role(Role::Submitter, what)
        }
    }

    /// The attempt that becomes the parent of the runs this caller submits.
    pub(crate) fn parent(&self) -> Option<Parent> {
        if self.is_slurm_job { None } else { self.task }
    }

    /// Denies callers that are neither submitters nor jobs of Slurm's commands.
    pub(crate) fn require_submitter_or_slurm_job(&self, what: &str) -> Result<(), Refused> {
        if self.is_slurm_job { Ok(()) } else { self.require_role(Role::Submitter, what) }
    }

    /// The caller that authentication has attached to a request.
    pub(crate) fn from_extensions(extensions: &Extensions) -> Result<Caller, Refused> {
        let forbidden = || Refused::forbidden("the call is not authenticated");
        extensions.get::<Caller>().cloned().ok_or_else(forbidden)
    }

    /// Denies callers whose role is lower than `what` requires.
    pub(crate) fn require_role(&self, role: Role, what: &str) -> Result<(), Refused> {
        if self.is_member {
            return Err(Refused::forbidden(format!(
                "a member of a gang may start commands in the others, but not {what}"
            )));
        }
        if self.role >= role {
            return Ok(());
        }

        if self.task.is_some() {
            let who = if self.is_slurm_job {
                "a job may submit and change the runs of its owner"
            } else {
                "a task may submit and cancel children"
            };
            return Err(Refused::forbidden(format!("{who}, but not {what}")));
        }

        let Caller { name, role: has, address, .. } = self;
        if !self.is_refusal_logged {
            tracing::warn!(target: LOG_TARGET, token = name, role = %has, address, needed = %role, what, "a call was refused for its role");
        }

        if self.person.is_some() {
            let how = match self.credential {
                Credential::User { .. } if role > Role::Submitter => {
                    "a token from `windlass token create`, since a Unix user is at most a submitter"
                }
                _ => "that role, which `windlass access allow` gives",
            };
            return Err(Refused::Forbidden(Hinted::new(
                format!("`{name}` has the role {has}, but the role {role} is required to {what}"),
                format!("ask an admin for {how}"),
            )));
        }
        Err(Refused::Forbidden(Hinted::new(
            format!(
                "the token `{name}` has the role {has}, but the role {role} is required to {what}"
            ),
            "ask an admin of the cluster for a token with that role",
        )))
    }

    /// Whether the caller may change every run, or only those of its owner.
    pub(crate) fn may_change_all(&self) -> bool {
        self.role >= Role::Operator
    }

    /// Whether the caller may change what belongs to this owner.
    pub(crate) fn may_change(&self, owner: &str) -> bool {
        let may_submit =
            (self.role >= Role::Submitter || self.task.is_some()) && !self.narrowing.is_only_jobs;
        self.may_change_all() || (may_submit && self.owner == owner)
    }

    /// Denies changing another owner's run, unless the caller may change all runs.
    pub(crate) fn require_owner(&self, owner: &str, what: &str) -> Result<(), Refused> {
        if self.owner == owner { Ok(()) } else { self.require_role(Role::Operator, what) }
    }

    /// Denies a name that another owner has taken for a `kind` of thing, unless the caller may change
    /// everything. `remedy` says how to have one's own, which is more often meant than a higher role.
    pub(crate) fn require_own_name(
        &self,
        kind: &str,
        name: &str,
        owner: &str,
        remedy: impl FnOnce(&str) -> String,
    ) -> Result<(), Refused> {
        if self.owner == owner || self.may_change_all() {
            return Ok(());
        }
        Err(Refused::Forbidden(Hinted::new(
            format!("the name `{name}` is taken by a {kind} of another user, `{owner}`"),
            remedy(&other_name(name, &self.owner)),
        )))
    }

    /// Denies setting or using a secret of another owner, unless the caller may change everything.
    pub(crate) fn require_own_secret(&self, name: &str, owner: &str) -> Result<(), Refused> {
        let is_variable = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        let variable = if is_variable { name } else { "VARIABLE" };
        self.require_own_name("secret", name, owner, |other| {
            format!(
                "give yours another name, as in `windlass secret set {other}`; tasks get it with `--secret {variable}={other}`"
            )
        })
    }

    /// Denies changing a run in any other way than by canceling it, unless it is the caller's own work.
    pub(crate) fn require_run_of(&self, job: &JobSpec, what: &str) -> Result<(), Refused> {
        self.require_owner(&job.owner, what)?;
        if job.narrowing.is_only_jobs && !self.may_change_all() {
            return Err(Refused::Forbidden(Hinted::new(
                format!(
                    "the run was started with the right to start `{}` as it is, so its owner can only follow and cancel it",
                    job.name
                ),
                "start the job again, or ask an operator",
            )));
        }
        Ok(())
    }

    /// The author recorded for a change: `user:NAME` of this machine, or `token:NAME`.
    pub(crate) fn resolve_actor(&self, claimed: &str) -> Result<String, Refused> {
        match (&self.token, claimed) {
            _ if self.task.is_some() || self.person.is_some() => Ok(self.name.clone()),
            (Some(_), _) => Ok(format!("token:{}", self.name)),
            (None, "") => Ok(format!("user:{}", self.user())),
            (None, long) if long.len() > NAME_BYTES_MAX => {
                Err(Refused::invalid(format!("actor: must be at most {NAME_BYTES_MAX} bytes")))
            }
            (None, user) if user.starts_with("user:") => Ok(user.to_owned()),
            (None, other) => Err(Refused::invalid(format!("actor: `{other}` is not `user:NAME`"))),
        }
    }

    /// The author and the reason of a change, as the audit records them.
    pub(crate) fn cause(&self, claimed: &str, reason: String) -> Result<Cause, Refused> {
        if reason.len() > REASON_BYTES_MAX {
            let why = format!("reason: must be at most {REASON_BYTES_MAX} bytes");
            return Err(Refused::invalid(why));
        }
        Ok(Cause { actor: Actor::parse(self.resolve_actor(claimed)?), reason })
    }

    /// The owner of a run that this caller submits.
    pub(crate) fn resolve_owner(&self, claimed: &str) -> String {
        match (&self.token, claimed) {
            (Some(_), _) => self.owner.clone(),
            (None, "") => self.user().to_owned(),
            (None, user) => user.to_owned(),
        }
    }

    /// The owner of what this caller creates as this actor.
    pub(crate) fn owner_acting_as(&self, actor: &str) -> String {
        self.resolve_owner(actor.strip_prefix("user:").unwrap_or_default())
    }

    /// Denies starting a job that was accepted earlier, and maybe from somebody with more rights, if
    /// the caller could not have given it its user or its named secrets.
    pub(crate) fn require_rights_of(&self, job: &JobSpec, what: &str) -> Result<(), Refused> {
        self.require_run_as(&job.run_as, what)?;
        self.require_rights_to_drained_nodes(job)?;
        match job.used_secrets().find(|secret| secret.owner != self.owner) {
            Some(secret) => self.require_role(
                Role::Operator,
                &format!("start {what} with the secret `{}` of another user", secret.name),
            ),
            None => Ok(()),
        }
    }

    /// Denies a job that may run on a drained node to those who could not resume the node.
    pub(crate) fn require_rights_to_drained_nodes(&self, job: &JobSpec) -> Result<(), Refused> {
        if !job.allows_drained() {
            return Ok(());
        }
        self.require_role(Role::Operator, "run a job on a drained node")
    }

    /// Denies starting `what` again if it runs as a user that the token does not allow.
    pub(crate) fn require_run_as(&self, run_as: &str, what: &str) -> Result<(), Refused> {
        // Empty means the node's own user. A token that lists users does not allow it.
        if self.resolve_run_as(run_as)? == run_as {
            Ok(())
        } else {
            Err(Refused::Forbidden(Hinted::new(
                format!(
                    "{what} runs as the node's own user, which {} does not allow",
                    self.rights_name()
                ),
                format!(
                    "give the job one of your users with `run_as`, or ask an admin for a token with `--run-as {NODE_USER}`"
                ),
            )))
        }
    }

    /// The user that a job runs as; a user that the token does not list is denied.
    pub(crate) fn resolve_run_as(&self, wanted: &str) -> Result<String, Refused> {
        match (&self.token, wanted, self.run_as.first()) {
            (.., None) if self.person.is_some() => Err(Refused::Forbidden(Hinted::new(
                format!("{} has no user that tasks could run as", self.who()),
                "ask an admin for a rule with `--run-as USER`, or for `--map-user` and a Unix user of exactly your name; an address maps only within `--user-domain`, and the claim `email` only if the provider has verified it",
            ))),
            (None, ..) | (Some(_), "", None) => Ok(wanted.to_owned()),
            (Some(_), "", Some(first)) => Ok(first.clone()),
            (Some(_), user, _) if self.run_as.iter().any(|own| own == user) => Ok(user.to_owned()),
            (Some(_), user, _) => {
                let name = &self.name;
                tracing::warn!(target: LOG_TARGET, token = name, user, "a job was refused for the user it runs as");
                Err(Refused::Forbidden(Hinted::new(
                    format!("{} may not let jobs run as `{user}`", self.rights_name()),
                    match &self.run_as[..] {
                        [] => "leave the user out, for the node's own".to_owned(),
                        users => format!("it may as {}", users.join(", ")),
                    },
                )))
            }
        }
    }
}

/// A name that `owner` could use in place of one that is taken.
pub(crate) fn other_name(name: &str, owner: &str) -> String {
    // Owners such as `oidc:ann@example.org` have characters that names cannot have.
    let person = owner.rsplit(':').next().unwrap_or_default();
    let suffix: String = person.chars().take_while(char::is_ascii_alphanumeric).collect();
    format!("{name}-{}", if suffix.is_empty() { "2" } else { &suffix })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn caller(role: Role, run_as: &[&str]) -> Caller {
        let run_as = run_as.iter().map(|user| (*user).to_owned()).collect();
        let token = Some("id".to_owned());
        Caller { name: "ci".into(), role, token, owner: "ann".into(), run_as, ..Caller::default() }
    }

    #[test]
    fn a_role_includes_the_rights_of_lower_roles() {
        for (has, needed) in Role::ALL.iter().flat_map(|a| Role::ALL.map(|b| (*a, b))) {
            assert_eq!(caller(has, &[]).require_role(needed, "x").is_ok(), has >= needed);
        }
    }

    #[test]
    fn a_submitter_can_change_only_their_own_runs() {
        assert_eq!(caller(Role::Submitter, &[]).require_owner("ann", "cancel"), Ok(()));
        assert!(caller(Role::Submitter, &[]).require_owner("bob", "cancel").is_err());
        assert_eq!(caller(Role::Operator, &[]).require_owner("bob", "cancel"), Ok(()));
    }

    #[test]
    fn only_the_directory_token_can_claim_an_actor() {
        let of = |caller: Caller, claimed: &str| caller.resolve_actor(claimed).ok();
        let made = || caller(Role::Admin, &[]);
        assert_eq!(of(made(), "user:root").as_deref(), Some("token:ci"));
        assert_eq!(made().resolve_owner("root"), "ann");
        let own = Caller::from_data_directory;
        assert_eq!(of(own(), "user:bob").as_deref(), Some("user:bob"));
        assert_eq!(of(own(), "").as_deref(), Some("user:api"));
        // No claim may pose as a timeout or as another token.
        for claimed in ["timeout", "token:ci", "schedule"] {
            assert_eq!(of(own(), claimed), None);
        }
    }

    #[test]
    fn only_the_directory_token_can_claim_whose_runs_a_name_selects() {
        let owner = |caller: Caller| caller.observer().owner;
        assert_eq!(owner(caller(Role::Admin, &[]).acting_as("user:bob")), "ann");
        assert_eq!(owner(Caller::from_data_directory().acting_as("user:bob")), "bob");
        assert_eq!(owner(Caller::from_data_directory().acting_as("")), "api");
    }

    #[test]
    fn a_taken_name_leads_to_another_name_and_not_to_a_role() {
        let ann = Caller { owner: "oidc:ann@example.org".into(), ..caller(Role::Submitter, &[]) };
        let said = ann.require_own_secret("HF_TOKEN", "bob").unwrap_err().to_string();
        assert!(
            said.contains("--secret HF_TOKEN=HF_TOKEN-ann`") && !said.contains("role"),
            "{said}"
        );
        assert_eq!(ann.require_own_secret("HF_TOKEN", &ann.owner), Ok(()));
        assert_eq!(caller(Role::Operator, &[]).require_own_secret("HF_TOKEN", "bob"), Ok(()));
    }

    #[test]
    fn reason_and_actor_are_limited_in_length() {
        let cause =
            |actor, reason: usize| caller(Role::Admin, &[]).cause(actor, "x".repeat(reason));
        assert_eq!(cause("", REASON_BYTES_MAX).unwrap().actor.to_string(), "token:ci");
        assert!(cause("", REASON_BYTES_MAX + 1).is_err());
        let long = format!("user:{}", "x".repeat(NAME_BYTES_MAX));
        assert!(Caller::from_data_directory().resolve_actor(&long).is_err());
    }

    #[test]
    fn a_job_runs_only_as_users_that_the_token_lists() {
        let of = |run_as: &[&str], wanted: &str| {
            caller(Role::Submitter, run_as).resolve_run_as(wanted).ok()
        };
        assert_eq!(of(&[], "").as_deref(), Some(""));
        assert_eq!(of(&[], "root"), None);
        assert_eq!(of(&["bob", "eve"], "").as_deref(), Some("bob"));
        assert_eq!(of(&["bob", "eve"], "eve").as_deref(), Some("eve"));
        assert_eq!(of(&["bob"], "root"), None);
        assert_eq!(
            Caller::from_data_directory().resolve_run_as("root").ok().as_deref(),
            Some("root")
        );
    }
}
