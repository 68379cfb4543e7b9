//! What a caller has shown to get in, so that it can be checked again during a stream, or behind a browser's login.

use std::fmt;
use std::str::FromStr;

use model::NodeId;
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
    /// A Unix user whom a node has seen at its socket.
    User {
        /// Her name.
        name: String,
        /// That node, if it is a worker.
        through: Option<NodeId>,
    },
    /// The login by single sign-on with this id.
    SignOn(String),
}

impl Credential {
    /// Its kind, as `whoami` says it.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Credential::DataDirectory => "data-directory",
            Credential::Token(_) => "token",
            Credential::Task => "task",
            Credential::User { .. } => "socket",
            Credential::SignOn(_) => "single-sign-on",
        }
    }
}

/// The form in a browser's login: one word. The first text of a token has the form of released versions.
impl fmt::Display for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Credential::DataDirectory => Ok(()),
            Credential::Token(TokenText { id, generation: 0 }) => f.write_str(id),
            Credential::Token(TokenText { id, generation }) => write!(f, "token:{id}:{generation}"),
            Credential::Task => f.write_str("task:"),
            Credential::SignOn(id) => write!(f, "sso:{id}"),
            Credential::User { name, through } => {
                write!(
                    f,
                    "user:{}:{}",
                    through.map(|node| node.to_string()).unwrap_or_default(),
                    hex::encode(name)
                )
            }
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
            ["sso", id] => Credential::SignOn(id.to_owned()),
            ["user", through, name] => Credential::User {
                name: String::from_utf8(hex::decode(name).map_err(drop)?).map_err(drop)?,
                through: (!through.is_empty())
                    .then(|| through.parse())
                    .transpose()
                    .map_err(drop)?,
            },
            _ => return Err(()),
        })
    }
}
