//! What a caller has shown to get in, so that it can be checked again during a stream, or behind a browser's login.

use std::fmt;
use std::str::FromStr;

use node_services::TokenText;

/// What a caller's rights hang on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Credential {
    /// The token of this node's data directory.
    #[default]
    DataDirectory,
    /// A token of the cluster.
    Token(TokenText),
    /// The token of an attempt.
    Task,
}

/// The form in a browser's login: one word. The first text of a token has the form of released versions.
impl fmt::Display for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Credential::DataDirectory => Ok(()),
            Credential::Token(TokenText { id, generation: 0 }) => f.write_str(id),
            Credential::Token(TokenText { id, generation }) => write!(f, "token:{id}:{generation}"),
            Credential::Task => f.write_str("task:"),
        }
    }
}

impl FromStr for Credential {
    type Err = ();

    fn from_str(text: &str) -> Result<Credential, ()> {
        let token =
            |id: &str, generation| Credential::Token(TokenText { id: id.to_owned(), generation });
        Ok(match text.splitn(3, ':').collect::<Vec<_>>()[..] {
            [""] => Credential::DataDirectory,
            [id] => token(id, 0),
            ["token", id, generation] => token(id, generation.parse().map_err(drop)?),
            _ => return Err(()),
        })
    }
}
