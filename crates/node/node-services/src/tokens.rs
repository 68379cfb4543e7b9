//! API tokens: create, list, rotate, revoke and authenticate.
//!
//! The text of a token is `wl_ID_SECRET`. The id is used for the lookup; the secret has 256 random
//! bits. The text is returned once and never stored: the cluster only stores its hash.

use std::collections::BTreeMap;
use std::hint::black_box;
use std::sync::Arc;

use model::job::limits::NAME_BYTES_MAX;
use model::role::NODE_USER;
use model::{Cause, Details, Hinted, JobId, Missing, Narrowing, Refused, Role};
use node_base::random::random_bytes;
use node_base::secrets::Secrets;
use node_base::task_token;
use node_base::task_token::TaskCaller;
use node_cluster::commit::{Committer, check_lengths, unexpected};
use node_cluster::read::StateReader;
use proto::api;
use proto::record::command::Kind;
use proto::record::{self};
use sha2::{Digest, Sha256};
use state_machine::{Answer, State, Token};
use system::now_ms;

use super::token_uses::TokenUses;

/// The prefix of every token.
const PREFIX: &str = "wl_";
/// Length of an id and of a secret in bytes.
const ID_BYTES: usize = 5;
const SECRET_BYTES: usize = 32;
/// Maximum length of a token. Longer values are rejected without a lookup.
const TEXT_BYTES_MAX: usize = 256;
/// Maximum number of users in a token.
const RUN_AS_MAX: usize = 100;

/// How long the old text of a token works after a rotation, unless the caller says otherwise, and at most.
const OVERLAP_MS: (u64, u64) = (24 * 3_600_000, 90 * 24 * 3_600_000);
const LASTS_MS_MAX: u64 = 36_525 * 24 * 3_600_000;
/// The most jobs that a list names for one token.
const SCHEDULED_JOBS_MAX: usize = 20;
/// The most schedules that are named as paused.
pub(crate) const PAUSED_MAX: usize = 1_000;

/// One text of a token: its id, and how many texts it has had before.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenText {
    /// The id of the token.
    pub id: String,
    /// The number of the text, from 0.
    pub generation: u32,
}

/// The properties of a new token.
#[derive(Clone, Debug, Default)]
pub struct NewToken {
    /// A unique name.
    pub name: String,
    /// The role of its holder.
    pub role: Role,
    /// The owner of runs submitted with it; the token's name if empty.
    pub owner: String,
    /// The users a job may run as, or only [`NODE_USER`].
    pub run_as: Vec<String>,
    /// Whether it may run commands inside of tasks.
    pub allow_exec: bool,
    /// Lifetime in milliseconds; 0 for no expiry.
    pub lasts_ms: u64,
    /// What it may not do although its role allows it.
    pub narrowing: Narrowing,
}

/// Manages and checks API tokens.
#[derive(Clone, Copy)]
pub struct Tokens<'a> {
    pub(crate) state: &'a StateReader,
    pub(crate) committer: &'a Committer,
    pub(crate) secrets: &'a Secrets,
    pub(crate) token_uses: &'a TokenUses,
}

impl Tokens<'_> {
    /// Creates a token. Its text is returned only here and cannot be recovered.
    pub async fn create(
        &self,
        new: NewToken,
        because: Cause,
    ) -> Result<(String, api::Token), Refused> {
        check(&new, &because)?;
        let NewToken { name, role, owner, run_as, allow_exec, lasts_ms, narrowing } = new;
        let narrowing = narrowing.hides_any().then(|| Box::new((&narrowing).into()));

        let owner = if owner.is_empty() { name.clone() } else { owner };
        // Like a job, a stored token has no name for the node's user.
        let run_as = if run_as == [NODE_USER] { Vec::new() } else { run_as };
        let id = hex::encode(random_bytes::<ID_BYTES>()?);
        let text = self.new_text(&id)?;
        let token = record::Token {
            id: id.clone(),
            name,
            role: role.to_string(),
            owner,
            run_as,
            allow_exec,
            narrowing,
            hash: Sha256::digest(&text).to_vec(),
            ..record::Token::default()
        };

        let create = record::CreateToken {
            token: Some(token),
            lasts_ms,
            because: Some(because.into()),
            from: self.committer.source(),
        };
        match self.committer.commit(Kind::CreateToken(create)).await? {
            Answer::TokenCreated { .. } => {}
            other => return Err(unexpected(other)),
        }
        Ok((text, self.status(&*self.named(&id).await?)))
    }

    /// Gives a token a new text, which is returned only here.
    pub async fn rotate(
        &self,
        id: &str,
        overlap_ms: Option<u64>,
        lasts_ms: Option<u64>,
        because: Cause,
    ) -> Result<(String, api::Token), Refused> {
        check_lengths(&because)?;
        let overlap_ms = overlap_ms.unwrap_or(OVERLAP_MS.0);
        if lasts_ms > Some(LASTS_MS_MAX) {
            return Err(Refused::invalid(
                "lasts_ms: must be at most 100 years, or 0 for no expiry",
            ));
        }
        if overlap_ms > OVERLAP_MS.1 {
            return Err(Refused::invalid("overlap: must be at most 90 days"));
        }
        let text = self.new_text(id)?;

        let rotate = record::RotateToken {
            id: id.to_owned(),
            hash: Sha256::digest(&text).to_vec(),
            overlap_ms,
            lasts_ms,
            because: Some(because.into()),
            from: self.committer.source(),
        };
        self.committer.commit_done(Kind::RotateToken(rotate)).await?;
        Ok((text, self.status(&*self.named(id).await?)))
    }

    fn new_text(&self, id: &str) -> Result<String, Refused> {
        Ok(format!("{PREFIX}{id}_{}", self.random_text()?))
    }

    /// The token with this id or name.
    pub async fn named(&self, token: &str) -> Result<Arc<Token>, Refused> {
        let view = self.state.view().await?;
        let tokens = view.state.tokens();
        let found = tokens.get(token).or_else(|| tokens.iter().find(|one| one.name == token));
        found.cloned().ok_or_else(|| Refused::no_such(Missing::Token, token))
    }

    /// All tokens, sorted by name.
    pub async fn list(&self) -> Result<Vec<api::Token>, Refused> {
        let view = self.state.view().await?;
        let mut jobs = system::blocking::in_place(|| scheduled_jobs(&view.state));
        let with_jobs = |one: &Arc<Token>| api::Token {
            scheduled_jobs: jobs.remove(&*one.id).unwrap_or_default(),
            ..self.status(one)
        };
        let mut tokens: Vec<_> = view.state.tokens().iter().map(with_jobs).collect();
        tokens.sort_by(|a, b| a.name.cmp(&b.name));
        self.token_uses.retain(|id| view.state.tokens().get(id).is_some());
        Ok(tokens)
    }

    /// Revokes a token by id or name. It is no longer accepted once this returns. Without a cause this only tells what
    /// would be paused.
    pub async fn revoke(
        &self,
        token: &str,
        because: Option<Cause>,
    ) -> Result<api::RevokeTokenResponse, Refused> {
        because.iter().try_for_each(check_lengths)?;
        let found = self.named(token).await?;
        let is_dry_run = because.is_none();
        let revoke = Kind::RevokeToken(record::RevokeToken {
            id: found.id.to_string(),
            because: because.map(Into::into),
            from: self.committer.source(),
        });
        let mut paused =
            system::blocking::in_place(|| self.state.applied_view().state.paused_by(&revoke));
        paused.truncate(PAUSED_MAX);
        let chained = system::blocking::in_place(|| self.chained_jobs_of(&found));
        if !is_dry_run {
            match self.committer.commit(revoke).await? {
                Answer::TokenRevoked => {}
                other => return Err(unexpected(other)),
            }
            // Requests are authenticated against the view, so wait until it includes the revocation.
            self.state.view().await?;
        }
        Ok(api::RevokeTokenResponse { token: Some(self.status(&found)), paused, chained })
    }

    /// The jobs that alerts start with the rights of this token.
    fn chained_jobs_of(&self, token: &Token) -> Vec<String> {
        let view = self.state.applied_view();
        let is_author = |id: &&JobId| {
            view.state.jobs().get(id).is_some_and(|job| *job.current().token == *token.id)
        };
        let started = query::chains::all_started(&view);
        started.iter().filter(is_author).take(PAUSED_MAX).map(ToString::to_string).collect()
    }

    /// Which text of which token this is, if it is one that works.
    pub fn authenticate(&self, text: &[u8]) -> Option<TokenText> {
        let id = id_of(text)?;
        let view = self.state.applied_view();
        let given = Sha256::digest(text);
        let current = view.state.tokens().get(id)?.generation();

        let matches = |generation: &u32| {
            let hash = view.state.token_hash(id, *generation, now_ms());
            hash.is_some_and(|hash| constant_time_eq(&given, hash))
        };
        let generation = (current.saturating_sub(1)..=current).rev().find(matches)?;
        Some(TokenText { id: id.to_owned(), generation })
    }

    /// The token of this text; `None` if the text no longer works.
    pub fn find(&self, TokenText { id, generation }: &TokenText) -> Option<Arc<Token>> {
        let view = self.state.applied_view();
        view.state.token_hash(id, *generation, now_ms())?;
        view.state.tokens().get(id).cloned()
    }

    /// Notes that this node has accepted the token.
    pub fn record_use(&self, token: &Token) {
        self.token_uses.record(&token.id, now_ms());
    }

    /// A MAC that only the control nodes of this cluster can make.
    pub fn mac(&self, payload: &[u8]) -> Vec<u8> {
        self.secrets.hash(payload)
    }

    /// A text that nobody can guess.
    pub fn random_text(&self) -> Result<String, Refused> {
        Ok(hex::encode(random_bytes::<SECRET_BYTES>()?))
    }

    /// Authenticates the token of a task; `None` if it is not one, or no longer valid.
    pub fn authenticate_task(&self, text: &[u8]) -> Option<TaskCaller> {
        let (caller, issued) = task_token::read(self.secrets, text)?;
        let is_issued = constant_time_eq(&Sha256::digest(text), &Sha256::digest(issued));
        (is_issued && self.is_current(caller.parent, &caller.narrowing)).then_some(caller)
    }

    /// Whether the token of this attempt is still valid. That of a person's task ends with her admission.
    pub fn is_current(&self, parent: model::Parent, Narrowing { person, .. }: &Narrowing) -> bool {
        let state = &self.state.applied_view().state;
        let may_submit = |rights: state_machine::access::Rights| {
            rights.role >= Role::Submitter || !rights.narrowing.jobs.is_empty()
        };
        task_token::is_current(state, parent)
            && (person.is_empty() || state.access().rights_by_id(person).is_some_and(may_submit))
    }

    fn status(&self, token: &Token) -> api::Token {
        let time_ms = self.state.applied_view().state.time_at(now_ms());
        api::Token {
            id: token.id.to_string(),
            name: token.name.clone(),
            role: token.role.to_string(),
            owner: token.owner.clone(),
            run_as: token.users(),
            allow_exec: token.allow_exec,
            created_ms: token.created_ms,
            expires_ms: token.expires_ms,
            creator: token.creator.clone(),
            used_ms: self.token_uses.of(&token.id),
            jobs: token.narrowing.jobs.iter().map(ToString::to_string).collect(),
            details: Details::of(token.narrowing.is_own_details).to_string(),
            old_text_until_ms: (token.rotation.as_ref())
                .map(|old| old.old_until_ms)
                .filter(|at_ms| *at_ms > time_ms)
                .unwrap_or(0),
            scheduled_jobs: Vec::new(),
        }
    }
}

/// The first jobs with a schedule that runs, by the id of the token that they were applied with.
fn scheduled_jobs(state: &State) -> BTreeMap<&str, Vec<String>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for (id, job) in state.jobs().iter().filter(|(_, job)| job.has_ticks_to_come()) {
        let jobs = all.entry(&*job.current().token).or_default();
        if jobs.len() < SCHEDULED_JOBS_MAX {
            jobs.push(id.to_string());
        }
    }
    all
}

const LETTERS: &str = "letters from a to z and A to Z, digits, `-`, `_`, `.` and `@`";

fn fits(name: &str) -> bool {
    name.len() <= NAME_BYTES_MAX
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.@".contains(c))
}

fn check(new: &NewToken, because: &Cause) -> Result<(), Refused> {
    if new.name.is_empty() || !fits(&new.name) {
        return Err(Refused::invalid(format!("name: takes 1 to {NAME_BYTES_MAX} {LETTERS}")));
    }
    check_names(&new.owner, &new.run_as)?;
    check_users(new)?;
    check_lengths(because)
}

/// Refuses a token that can submit commands, unless its creator has said as whom they run.
fn check_users(new: &NewToken) -> Result<(), Refused> {
    let submits_commands = new.role >= Role::Submitter && !new.narrowing.is_only_jobs;
    if submits_commands && new.run_as.is_empty() {
        return Err(Refused::Invalid(Hinted::new(
            format!("run_as: a token with the role {} needs a user for its tasks", new.role),
            format!(
                "name one, as in `--run-as nobody`, if the nodes run as root; `--run-as {NODE_USER}` is each node's own user, who can read its admin token"
            ),
        )));
    }
    if new.run_as.len() > 1 && new.run_as.iter().any(|user| user == NODE_USER) {
        return Err(Refused::invalid(format!(
            "run_as: `{NODE_USER}` cannot be combined with other users"
        )));
    }
    Ok(())
}

/// The first of a token's users who can read all files of a node: root, or the user of a node.
pub fn privileged_user(users: &[String]) -> Option<&str> {
    let own = users::Key::own().in_files().map(|user| user.name);
    let is_privileged =
        |user: &&str| ["root", NODE_USER].contains(user) || own.as_deref() == Some(*user);
    users.iter().map(String::as_str).find(is_privileged)
}

/// Checks the owner and the users of a token or a rule.
pub fn check_names(owner: &str, run_as: &[String]) -> Result<(), Refused> {
    if !fits(owner) {
        return Err(Refused::invalid(format!("owner: takes at most {NAME_BYTES_MAX} {LETTERS}")));
    }
    if run_as.len() > RUN_AS_MAX || run_as.iter().any(|user| user.is_empty() || !fits(user)) {
        return Err(Refused::invalid(format!("run_as: takes at most {RUN_AS_MAX} names of users")));
    }
    Ok(())
}

fn id_of(text: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(text).ok().filter(|text| text.len() <= TEXT_BYTES_MAX)?;
    let (id, _) = text.strip_prefix(PREFIX)?.split_once('_')?;
    Some(id)
}

/// Compares without an early exit, so that the time taken does not depend on the contents.
pub(crate) fn constant_time_eq(a: &[u8], b: &[u8]) -> bool {
    let different = a.iter().zip(b).fold(0, |different, (a, b)| black_box(different | (a ^ b)));
    a.len() == b.len() && different == 0
}

#[cfg(test)]
mod tests {
    use model::Actor;

    use super::*;

    #[test]
    fn a_token_contains_its_id() {
        assert_eq!(id_of(b"wl_12ab_secret"), Some("12ab"));
        for none in [&b"wl_12ab"[..], b"12ab_secret", b"", b"wl_\xff_x", &[b'a'; 300]] {
            assert_eq!(id_of(none), None);
        }
    }

    #[test]
    fn constant_time_eq_compares_content_and_length() {
        assert!(constant_time_eq(b"abc", b"abc"));
        assert!(
            !constant_time_eq(b"abc", b"abd")
                && !constant_time_eq(b"ab", b"abc")
                && !constant_time_eq(b"abc", b"")
        );
    }

    #[test]
    fn invalid_tokens_are_refused() {
        let because = Cause::new(Actor::parse("user:ann"), "");
        let new = |name: &str| NewToken { name: name.to_owned(), ..NewToken::default() };
        assert!(check(&new("ci@host-1.x_y"), &because).is_ok());
        for bad in ["", "a b", "a\nb", &"a".repeat(1000)] {
            assert!(check(&new(bad), &because).is_err(), "{bad}");
        }
        let many = NewToken { run_as: vec!["bob".into(); RUN_AS_MAX + 1], ..new("ci") };
        assert!(check(&many, &because).is_err());
    }

    #[test]
    fn a_token_that_submits_commands_needs_a_user() {
        let is_valid = |role, users: &[&str], is_only_jobs| {
            let run_as = users.iter().map(|user| (*user).to_owned()).collect();
            let narrowing = Narrowing { is_only_jobs, ..Narrowing::default() };
            check_users(&NewToken { role, run_as, narrowing, ..NewToken::default() }).is_ok()
        };
        for role in [Role::Submitter, Role::Operator, Role::Admin] {
            assert!(!is_valid(role, &[], false), "{role}");
            assert!(is_valid(role, &["bob"], false) && is_valid(role, &[NODE_USER], false));
            assert!(!is_valid(role, &["bob", NODE_USER], false));
        }
        assert!(is_valid(Role::Viewer, &[], false) && is_valid(Role::Submitter, &[], true));
    }

    #[test]
    fn root_and_the_user_of_the_node_are_privileged() {
        let own = users::Key::own().in_files().map(|user| user.name);
        for user in ["root", NODE_USER].into_iter().chain(own.as_deref()) {
            assert_eq!(privileged_user(&["ci-bot".into(), user.into()]), Some(user));
        }
        assert_eq!(privileged_user(&["ci-bot".into()]), None);
    }
}
