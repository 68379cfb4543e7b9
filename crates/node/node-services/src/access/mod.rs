//! The rules for access, and the people whom they admit.

mod job_users;
mod logins;
mod provider;
mod renewals;
mod reused_names;
mod rules;
mod unix;
mod work;

use std::sync::Arc;

use model::{Cause, Hinted, NodeId, Refused};
use node_base::known_uids::KnownUids;
use node_base::secrets::Secrets;
use node_cluster::commit::{Committer, check_lengths};
use node_cluster::read::StateReader;
use proto::record::command::Kind;
use proto::record::{ChangeAccess, Person, change_access};
use query::HistoryReader;
pub use state_machine::access::{Rights, Unadmitted, actor, is_named_by, user_id};
use users::Directory;

use crate::tokens::PAUSED_MAX;
pub use provider::ProviderCache;
pub use rules::RuleChange;
pub use unix::name_of;

/// Changes the rules, and admits people.
#[derive(Clone, Copy)]
pub struct Access<'a> {
    pub(crate) state: &'a StateReader,
    pub(crate) committer: &'a Committer,
    pub(crate) directory: &'a Directory,
    pub(crate) known_uids: &'a KnownUids,
    pub(crate) history: &'a HistoryReader,
    pub(crate) node: NodeId,
    pub(crate) secrets: &'a Secrets,
    pub(crate) provider: &'a ProviderCache,
}

/// Somebody whom a rule admits.
#[derive(Clone, Debug)]
pub struct Admitted {
    pub person: Arc<Person>,
    pub rights: Rights,
}

impl Access<'_> {
    /// The person with this id, by what was last heard about her.
    pub fn admitted(&self, id: &str) -> Result<Admitted, Refused> {
        let view = self.state.applied_view();
        let unknown = || Refused::forbidden(format!("`{id}` is not known here"));
        let person = view.state.access().person(id).ok_or_else(unknown)?.clone();
        let rights = view.state.access().rights(&person).map_err(|why| refusal(&person, &why))?;
        Ok(Admitted { person, rights })
    }

    /// Records what was heard about somebody, if it is news. Of those who never got in, nothing is kept.
    async fn record(&self, person: Person) -> Result<(), Refused> {
        let view = self.state.applied_view();
        let is_same = |known: &Person| {
            (&known.groups, &known.user, known.is_system, &known.aliases)
                == (&person.groups, &person.user, person.is_system, &person.aliases)
        };
        match view.state.access().person(&person.id) {
            Some(known) if is_same(known) || known.seen_ms > person.seen_ms => return Ok(()),
            Some(_) => {}
            None => {
                _ = view.state.access().rights(&person).map_err(|why| refusal(&person, &why))?
            }
        }
        let because = Cause::new(
            model::Actor::parse(actor(&person)),
            "the user's account or groups have changed",
        );
        self.commit(change_access::Kind::SetPerson(person), because).await
    }

    /// Commits a change unless this is a dry run, and returns the schedules that it pauses.
    async fn change(
        &self,
        kind: change_access::Kind,
        because: Cause,
        is_dry_run: bool,
    ) -> Result<Vec<String>, Refused> {
        check_lengths(&because)?;
        let view = self.state.view().await?;
        let command = self.command(kind.clone(), because.clone());
        let mut paused = system::blocking::in_place(|| view.state.paused_by(&command));
        paused.truncate(PAUSED_MAX);
        if !is_dry_run {
            self.commit(kind, because).await?;
        }
        Ok(paused)
    }

    /// Returns once this node checks callers by the change.
    async fn commit(&self, kind: change_access::Kind, because: Cause) -> Result<(), Refused> {
        self.committer.commit_done(self.command(kind, because)).await?;
        self.state.view().await.map(drop)
    }

    fn command(&self, kind: change_access::Kind, because: Cause) -> Kind {
        Kind::ChangeAccess(Box::new(ChangeAccess {
            because: Some(because.into()),
            from: self.committer.source(),
            kind: Some(kind),
        }))
    }
}

/// Tells somebody who is kept out what to ask for.
fn refusal(person: &Person, why: &Unadmitted) -> Refused {
    let subject = match person.aliases.last() {
        Some(alias) => format!("oidc-user:{alias}"),
        None => user_id(&person.name),
    };
    let allow =
        model::words::shell_line(["windlass", "access", "allow", &subject, "--role", "submitter"]);
    let hint = match why {
        Unadmitted::NoRule if !person.issuer.is_empty() => {
            let groups = match &person.groups[..] {
                [] => "the provider names no group of yours".to_owned(),
                all => format!("your groups there are {}", all[..all.len().min(20)].join(", ")),
            };
            format!("ask an admin for `{allow}`, or for a rule for `oidc-group:NAME`; {groups}")
        }
        Unadmitted::OtherProvider => "log in again".to_owned(),
        Unadmitted::NoRule => {
            format!(
                "ask an admin for `{allow}`, or for a token from `windlass token create`; with single sign-on, run `windlass login`"
            )
        }
        Unadmitted::Denied(_) => {
            "ask an admin, who can remove the rule with `windlass access rm`".to_owned()
        }
        Unadmitted::Left => "ask an admin of this machine".to_owned(),
    };
    Refused::Forbidden(Hinted::new(format!("`{}` {why}", actor(person)), hint))
}
