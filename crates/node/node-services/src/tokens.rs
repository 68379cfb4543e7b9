//! API tokens: create, list, revoke and authenticate.
//!
//! The text of a token is `wl_ID_SECRET`. The id is used for the lookup; the secret has 256 random
//! bits. The text is returned once and never stored: the cluster only stores its hash.

use std::hint::black_box;

use model::job::limits::NAME_BYTES_MAX;
use model::{Cause, Missing, Refused, Role, level};
use proto::api;
use proto::record::command::Kind;
use proto::record::{self};
use sha2::{Digest, Sha256};
use state_machine::{Answer, Token};
use system::now_ms;

use super::token_uses::TokenUses;
use node_base::random::random_bytes;
use node_base::secrets::Secrets;
use node_base::task_token;
use node_base::task_token::TaskCaller;
use node_cluster::commit::{Committer, check_lengths, unexpected};
use node_cluster::read::StateReader;

/// The prefix of every token.
const PREFIX: &str = "wl_";
/// Length of an id and of a secret in bytes.
const ID_BYTES: usize = 5;
const SECRET_BYTES: usize = 32;
/// Maximum length of a token. Longer values are rejected without a lookup.
const TEXT_BYTES_MAX: usize = 256;
/// Maximum number of users in a token.
const RUN_AS_MAX: usize = 100;

/// The properties of a new token.
#[derive(Clone, Debug, Default)]
pub struct NewToken {
    /// A unique name.
    pub name: String,
    /// The role of its holder.
    pub role: Role,
    /// The owner of runs submitted with it; the token's name if empty.
    pub owner: String,
    /// The users a job may run as; only the node's own user if empty.
    pub run_as: Vec<String>,
    /// Whether it may run commands inside of tasks.
    pub allow_exec: bool,
    /// Lifetime in milliseconds; 0 for no expiry.
    pub lasts_ms: u64,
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
        let NewToken { name, role, owner, run_as, allow_exec, lasts_ms } = new;
        if allow_exec {
            self.committer.require_level(level::EXEC).await?;
        }
        let owner = if owner.is_empty() { name.clone() } else { owner };
        let id = hex::encode(random_bytes::<ID_BYTES>()?);
        let text = format!("{PREFIX}{id}_{}", hex::encode(random_bytes::<SECRET_BYTES>()?));
        let token = record::Token {
            id: id.clone(),
            name,
            role: role.to_string(),
            owner,
            run_as,
            allow_exec,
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
        let view = self.state.view().await?;
        let revoked =
            || Refused::NotFound(Missing::Token, format!("token `{id}` was revoked at once"));
        let token = view.state.tokens().get(&id).ok_or_else(revoked)?;
        Ok((text, self.status(token)))
    }

    /// All tokens, sorted by name.
    pub async fn list(&self) -> Result<Vec<api::Token>, Refused> {
        let view = self.state.view().await?;
        let mut tokens: Vec<_> = view.state.tokens().iter().map(|one| self.status(one)).collect();
        tokens.sort_by(|a, b| a.name.cmp(&b.name));
        self.token_uses.retain(|id| view.state.tokens().get(id).is_some());
        Ok(tokens)
    }

    /// Revokes a token by id or name. It is no longer accepted once this returns.
    pub async fn revoke(&self, token: &str, because: Cause) -> Result<api::Token, Refused> {
        check_lengths(&because)?;
        let view = self.state.view().await?;
        let tokens = view.state.tokens();
        let named = || tokens.iter().find(|one| one.name == token);
        let found = tokens.get(token).or_else(named).cloned();
        let found = found.ok_or_else(|| Refused::no_such(Missing::Token, token))?;
        let (id, because) = (found.id.to_string(), Some(because.into()));
        let revoke = record::RevokeToken { id, because, from: self.committer.source() };
        match self.committer.commit(Kind::RevokeToken(revoke)).await? {
            Answer::TokenRevoked => {}
            other => return Err(unexpected(other)),
        }
        // Requests are authenticated against the view, so wait until it includes the revocation.
        self.state.view().await?;
        Ok(self.status(&found))
    }

    /// Authenticates a token; `None` if it is not valid.
    pub fn authenticate(&self, text: &[u8]) -> Option<api::Token> {
        let id = id_of(text)?;
        let hash = self.state.applied_view().state.tokens().get(id)?.hash;
        constant_time_eq(&Sha256::digest(text), &hash).then(|| self.find(id))?
    }

    /// The token with this id, which counts as its use; `None` if it is no longer valid.
    pub fn find(&self, id: &str) -> Option<api::Token> {
        let view = self.state.applied_view();
        let token = view.state.tokens().get(id)?;
        self.token_uses.record(&token.id, now_ms());
        Some(self.status(token))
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
        (is_issued && self.is_current(caller.parent)).then_some(caller)
    }

    /// Whether the token of this attempt is still valid.
    pub fn is_current(&self, parent: model::Parent) -> bool {
        task_token::is_current(&self.state.applied_view().state, parent)
    }

    /// Whether the token with this id is still valid.
    pub fn is_valid(&self, id: &str) -> bool {
        self.state.applied_view().state.tokens().get(id).is_some()
    }

    fn status(&self, token: &Token) -> api::Token {
        api::Token {
            id: token.id.to_string(),
            name: token.name.clone(),
            role: token.role.to_string(),
            owner: token.owner.clone(),
            run_as: token.run_as.clone(),
            allow_exec: token.allow_exec,
            created_ms: token.created_ms,
            expires_ms: token.expires_ms,
            creator: token.creator.clone(),
            used_ms: self.token_uses.of(&token.id),
        }
    }
}

fn check(new: &NewToken, because: &Cause) -> Result<(), Refused> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.@".contains(c);
    let fits = |text: &str| text.len() <= NAME_BYTES_MAX && text.chars().all(is_allowed);
    let letters = "letters from a to z and A to Z, digits, `-`, `_`, `.` and `@`";
    let fault = |what: String| Err(Refused::Invalid(what));
    if new.name.is_empty() || !fits(&new.name) {
        return fault(format!("name: takes 1 to {NAME_BYTES_MAX} {letters}"));
    }
    if !fits(&new.owner) {
        return fault(format!("owner: takes at most {NAME_BYTES_MAX} {letters}"));
    }
    if new.run_as.len() > RUN_AS_MAX || new.run_as.iter().any(|user| user.is_empty() || !fits(user))
    {
        return fault(format!("run_as: takes at most {RUN_AS_MAX} names of users"));
    }
    check_lengths(because)
}

fn id_of(text: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(text).ok().filter(|text| text.len() <= TEXT_BYTES_MAX)?;
    let (id, _) = text.strip_prefix(PREFIX)?.split_once('_')?;
    Some(id)
}

/// Compares without an early exit, so that the time taken does not depend on the contents.
fn constant_time_eq(a: &[u8], b: &[u8]) -> bool {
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
}
