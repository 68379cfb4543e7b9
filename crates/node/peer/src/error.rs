//! The errors of this crate.

use std::io;
use std::path::PathBuf;

use model::Hint;

/// Why an identity could not be created, read or stored.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file could not be read or written.
    #[error("{what} `{path}`")]
    File {
        /// The attempted operation.
        what: &'static str,
        /// On which file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A private key can be read by other users.
    #[error(
        "the key `{path}` can be read by other users of this machine{hint}",
        hint = Hint(format!("chmod 600 {}; and if somebody may have read it, replace it", path.display()))
    )]
    Exposed {
        /// The file.
        path: PathBuf,
    },
    /// The content of a file is invalid.
    #[error(
        "`{path}` cannot be used: {why}{hint}",
        hint = Hint("restore it from a backup, or join the cluster again")
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        why: String,
    },
    /// The certificate library returned an error.
    #[error("the certificate cannot be made")]
    Certificate(#[from] rcgen::Error),
    /// A certificate or token was requested with an invalid value.
    #[error("the certificate cannot be made: {why}")]
    Unfit {
        /// What is wrong with it.
        why: &'static str,
    },
    /// The clock shows a time before this program was written.
    #[error(
        "the clock of this machine is wrong: it shows a time before this version of windlass was made{hint}",
        hint = Hint("set the clock, for example with `timedatectl set-ntp true`")
    )]
    ClockIsWrong,
    /// The node's certificate is out of date, and the cluster refuses to issue another one.
    #[error("the node's certificate is out of date, and the cluster does not renew it: {why}")]
    NotRenewed {
        /// The cluster's reason, with a hint.
        why: String,
    },
    /// Sealed data could not be opened.
    #[error(
        "the authority's key cannot be decrypted: it was encrypted for another node or with another token, or it was modified"
    )]
    Sealed,
    /// The operating system provided no random bytes.
    #[error("cannot get random bytes from the operating system")]
    NoRandomness,
}
