//! Logs people in at a provider of OpenID Connect: with a code and PKCE in browsers, and by the device flow elsewhere.
//!
//! It keeps nothing about a login, so that any node can go on with one. It must never take an identity from a token
//! that it has not verified, nor take a provider that is unreachable for one that refuses.

mod credentials;
mod identity;
mod provider;
mod tokens;

pub use identity::Identity;
pub use provider::{Provider, Settings};
pub use tokens::{CodeFlow, DeviceFlow, Tokens};

/// Why a step of a login has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The person has not confirmed the code of a device yet.
    #[error("the login has not been confirmed yet")]
    Pending {
        /// The provider wants to be asked less often.
        is_too_early: bool,
    },
    /// Trying again does not help.
    #[error("the provider {0}")]
    Refused(String),
    /// A refresh token is refused in the way of Dex, which keeps only that of a person's latest login.
    #[error("the provider {0}")]
    Superseded(String),
    /// Trying again may help.
    #[error("the provider {0}")]
    Away(String),
}

/// An error with all its causes, on one short line.
fn chain(error: &(dyn std::error::Error + 'static)) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    short(&causes.map(ToString::to_string).collect::<Vec<_>>().join(": "))
}

fn short(text: &str) -> String {
    text.chars().filter(|c| !c.is_control()).take(400).collect()
}
