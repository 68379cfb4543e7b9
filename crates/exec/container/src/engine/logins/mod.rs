//! Who asks for an image, and with which login: the secret of the job, or what the task's user has stored with
//! `docker login` or `podman login`.
//!
//! It must never use the login of one user for the task of another.

mod as_user;
mod stored;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE;
use serde_json::json;
use sha2::{Digest, Sha256};

use super::image_records::Grant;
use super::pull_failure::{Failure, FailureKind};
use super::reference::Reference;
pub use as_user::TaskUser;

/// The task that asks for an image.
#[derive(Clone, Default)]
pub struct Requester {
    /// `USER:PASSWORD`, from the secret of its job.
    pub secret: Option<String>,
    /// Whom it runs as; `None` if it cannot run on this node.
    pub user: Option<TaskUser>,
}

/// What a registry is told.
#[derive(Clone, PartialEq, Eq)]
#[cfg_attr(test, derive(Debug))]
pub(super) enum Login {
    Anonymous,
    /// Nothing, so that Podman uses the logins of the user who runs it.
    OfEngine,
    Password {
        user: String,
        password: String,
    },
    /// A refresh token of OAuth 2.
    Token(String),
}

impl Requester {
    /// A text that is equal for requests of this image that have the same login. It does not reveal the secret.
    pub fn key(&self, image: &str) -> String {
        let uid = self.user.as_ref().map(|user| user.account.uid);
        hash(&format!("{image} {uid:?}"), self.secret.as_deref().unwrap_or_default())
    }

    /// The grants that let it use the image with this id.
    pub(super) fn grants(&self, id: &str) -> Vec<Grant> {
        let own = [self.grant_of_secret(id), self.grant_of_user()];
        own.into_iter().flatten().chain([Grant::Everybody]).collect()
    }

    /// What is proven once the registry has accepted `login` for the image with this id.
    pub(super) fn grant(&self, login: &Login, id: &str) -> Option<Grant> {
        if *login == Login::Anonymous {
            return Some(Grant::Everybody);
        }
        self.grant_of_secret(id).or_else(|| self.grant_of_user())
    }

    fn grant_of_secret(&self, id: &str) -> Option<Grant> {
        self.secret.as_ref().map(|secret| Grant::Secret(hash(id, secret)))
    }

    fn grant_of_user(&self) -> Option<Grant> {
        let account = &self.user.as_ref()?.account;
        Some(Grant::User { uid: account.uid, name: account.name.clone() })
    }

    /// Makes a request to the registry of `name`, and returns its result with the login that was accepted.
    pub(super) fn with_login<T>(
        &self,
        name: &Reference,
        is_podman: bool,
        request: impl Fn(&Login) -> Result<T, Failure>,
    ) -> Result<(T, Login), Failure> {
        let ask = |login: Login| request(&login).map(|answer| (answer, login));
        if let Some(secret) = &self.secret {
            let invalid =
                || Failure::new(FailureKind::Denied, "the registry's secret is not USER:PASSWORD");
            return ask(Login::parse(secret).ok_or_else(invalid)?);
        }
        let Some(user) = &self.user else { return ask(Login::Anonymous) };

        let failure = match stored::find(user, name, is_podman) {
            Ok(None) if is_podman && !user.is_other => return ask(Login::OfEngine),
            Ok(None) => return ask(Login::Anonymous),
            Ok(Some(login)) => match ask(login) {
                Err(failure) if failure.kind == FailureKind::Denied => {
                    let (user, registry) = (&user.account.name, &name.registry);
                    let message = format!("with the login of `{user}` at {registry}, {failure}");
                    Failure::new(failure.kind, message)
                }
                result => return result,
            },
            Err(failure) => failure,
        };

        // A login that has expired, or a helper that fails, must not keep a public image away.
        match ask(Login::Anonymous) {
            Err(anonymous) if anonymous.kind == FailureKind::Denied => Err(failure),
            result => result,
        }
    }
}

impl Login {
    fn parse(text: &str) -> Option<Login> {
        let (user, password) = text.trim_end_matches(['\r', '\n']).split_once(':')?;
        Some(Login::Password { user: user.to_owned(), password: password.to_owned() })
    }

    /// The header for the engine, with its CRLF; empty if none is needed.
    pub(super) fn header(&self, registry: &str, is_podman: bool) -> String {
        let mut fields = match self {
            Login::Password { user, password } if !user.is_empty() => {
                json!({ "username": user, "password": password })
            }
            Login::Token(token) => json!({ "identitytoken": token, "username": "<token>" }),
            Login::OfEngine => return String::new(),
            // Without a user, Podman would use the logins of root. Without a password, it asks for an anonymous token.
            _ if is_podman => json!({ "username": "anonymous", "password": "" }),
            _ => return String::new(),
        };
        fields["serveraddress"] = stored::server_address(registry).into();
        format!("X-Registry-Auth: {}\r\n", BASE64_URL_SAFE.encode(fields.to_string()))
    }
}

fn hash(salt: &str, secret: &str) -> String {
    hex::encode(Sha256::digest(format!("{salt}\n{secret}")))
}
