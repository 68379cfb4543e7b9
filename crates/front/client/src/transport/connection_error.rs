//! Explains connection and TLS errors to users who are not TLS experts.

use std::error::Error as StdError;
use std::io;
use std::path::{Path, PathBuf};

use rustls::CertificateError;

use crate::failure::{Failure, exit};

/// Why client and node cannot talk to each other.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ConnectionError {
    /// The client did not use TLS.
    #[error("it speaks TLS")]
    SpeaksTls,
    /// The client used TLS.
    #[error("it does not use TLS")]
    SpeaksNoTls,
    /// The server is not a node.
    #[error("it does not speak gRPC")]
    OtherProtocol,
    /// The server accepts connections but does not respond.
    #[error("it does not answer")]
    Unresponsive,
    /// The certificate was issued by an unknown authority.
    #[error("its certificate was issued by an unknown authority")]
    UnknownAuthority,
    /// The certificate is valid for these names only.
    #[error("its certificate is for other names")]
    OtherName(Vec<String>),
    /// The certificate has expired.
    #[error("its certificate has expired")]
    Expired,
    /// The certificate is not valid yet.
    #[error("its certificate is not valid yet")]
    NotYetValid,
    /// The file given with `--ca` cannot be used.
    #[error("the file of the authority cannot be used: {why}")]
    Ca { path: PathBuf, why: String },
    /// This user listens at the socket, or one without a name.
    #[error("its socket belongs to another user")]
    SocketOwner(Option<String>),
    /// This user listens at the port, or an unknown one.
    #[error("its port belongs to another user")]
    PortOwner(Option<String>),
    /// Any other TLS error, in its own words.
    #[error("{0}")]
    Other(String),
}

/// Errors after which retrying is pointless.
const WRONG_PROTOCOL: [ConnectionError; 2] =
    [ConnectionError::SpeaksTls, ConnectionError::OtherProtocol];
/// Errors that the stream wrappers of this module return.
const STREAM_ERRORS: [ConnectionError; 3] =
    [ConnectionError::SpeaksTls, ConnectionError::OtherProtocol, ConnectionError::Unresponsive];

impl ConnectionError {
    fn of(error: &rustls::Error) -> ConnectionError {
        use CertificateError as Bad;
        match error {
            rustls::Error::InvalidMessage(_) => ConnectionError::SpeaksNoTls,
            rustls::Error::InvalidCertificate(bad) => match bad {
                Bad::UnknownIssuer => ConnectionError::UnknownAuthority,
                Bad::NotValidForName => ConnectionError::OtherName(Vec::new()),
                Bad::NotValidForNameContext { presented, .. } => ConnectionError::OtherName(
                    presented.iter().map(|name| bare_name(name)).collect(),
                ),
                Bad::Expired | Bad::ExpiredContext { .. } => ConnectionError::Expired,
                Bad::NotValidYet | Bad::NotValidYetContext { .. } => ConnectionError::NotYetValid,
                // Signed by another authority of the same name: the cluster was created anew.
                Bad::BadSignature => ConnectionError::UnknownAuthority,
                other => ConnectionError::Other(other.to_string()),
            },
            other => ConnectionError::Other(other.to_string()),
        }
    }

    fn failure(self, addr: &str, ca: Option<&Path>) -> Failure {
        let host = host_port::host(addr);
        let certificate = format!("the certificate of the node at {addr}");
        let (message, hint) = match self {
            ConnectionError::SpeaksTls => (
                format!("the node at {addr} requires TLS"),
                format!("use `--node https://{addr}`, and `--ca FILE` if the certificate is from the cluster's own authority"),
            ),
            ConnectionError::SpeaksNoTls => (
                format!("the node at {addr} does not use TLS"),
                format!("use `--node http://{addr}`; nodes allow this only on loopback"),
            ),
            ConnectionError::OtherProtocol => (
                format!("the server at {addr} does not support gRPC"),
                "is it a node? name another with `--node ADDR`".to_owned(),
            ),
            ConnectionError::Unresponsive => (
                format!("the node at {addr} accepts connections, but does not answer"),
                "it may be starting and waiting up to 20 s for other control nodes, or be stopped or overloaded; name another with `--node ADDR`".to_owned(),
            ),
            ConnectionError::UnknownAuthority => {
                let message = match ca {
                    Some(path) => format!("{certificate} was not issued by any authority in `{}`", path.display()),
                    None => format!("{certificate} is from an unknown authority"),
                };
                (message, "copy DATA_DIR/peer/authority.crt from one of its nodes, where `windlass cluster ca` prints it, and use it with `--ca FILE`".to_owned())
            }
            ConnectionError::OtherName(names) => {
                let names = if names.is_empty() {
                    "other names".to_owned()
                } else {
                    names.join(", ")
                };
                (
                    format!("{certificate} is valid for {names}, but not for `{host}`"),
                    format!("use one of these names, or start the node with `--api-name {host}`"),
                )
            }
            ConnectionError::Expired => (
                format!("{certificate} has expired"),
                "compare the clocks of the two machines; one that was given with `--api-cert` has to be replaced".to_owned(),
            ),
            ConnectionError::NotYetValid => (
                format!("{certificate} is not valid yet"),
                "compare the clocks of the two machines".to_owned(),
            ),
            ConnectionError::Ca { path, why } => (
                format!("cannot read the authority from `{}`: {why}", path.display()),
                "`windlass cluster ca` prints it on a node of the cluster".to_owned(),
            ),
            ConnectionError::SocketOwner(user) => {
                let user = user.unwrap_or_else(|| "?".to_owned());
                let hint = format!(
                    "ask an admin for a token from `windlass token create`; or, if `{user}` runs the node, for `windlass access allow`, and give `--socket-owner {user}`"
                );
                return Failure::new(format!("no token for the node at {addr}, and its socket belongs to `{user}`, not to root or you")).hint(hint);
            }
            ConnectionError::PortOwner(Some(user)) => (
                format!("no node of yours answers at {addr}: the port belongs to `{user}`, so your token is not sent"),
                format!("`ss -ltnp` shows the program; if it is a node that you trust, give `--socket-owner {user}`"),
            ),
            ConnectionError::PortOwner(None) => (
                format!("no node of yours answers at {addr}: the port belongs to an unknown user, so your token is not sent"),
                "`ss -ltnp` shows the program; start the node with `windlass up`".to_owned(),
            ),
            ConnectionError::Other(why) => (
                format!("cannot establish a secure connection to the node at {addr}: {why}"),
                "see the log of the node".to_owned(),
            ),
        };
        Failure { exit: exit::UNREACHABLE, ..Failure::new(message).hint(hint) }
    }
}

/// The failure for a connection or call that was caused by a [`ConnectionError`].
pub(crate) fn connection_error(
    error: &(dyn StdError + 'static),
    addr: &str,
    ca: Option<&Path>,
) -> Option<Failure> {
    find(error).map(|connection_error| connection_error.failure(addr, ca))
}

/// Whether retrying is pointless because the server is not the expected node.
pub(crate) fn is_permanent(error: &(dyn StdError + 'static)) -> bool {
    find(error).is_some_and(|connection_error| WRONG_PROTOCOL.contains(&connection_error))
}

/// Whether the node accepts connections but does not respond.
pub(crate) fn is_unresponsive(error: &(dyn StdError + 'static)) -> bool {
    find(error) == Some(ConnectionError::Unresponsive)
}

fn find(error: &(dyn StdError + 'static)) -> Option<ConnectionError> {
    let mut next = Some(error);
    while let Some(error) = next {
        let io = error.downcast_ref::<io::Error>();
        // `source` does not return the error that an `io::Error` wraps.
        let inner = io.and_then(io::Error::get_ref);
        if let Some(inner) = inner {
            if let Some(connection_error) = inner.downcast_ref::<ConnectionError>() {
                return Some(connection_error.clone());
            }
            if let Some(error) = inner.downcast_ref::<rustls::Error>() {
                return Some(ConnectionError::of(error));
            }
        }
        // HTTP/2 only preserves the message of an I/O error.
        let words = error.to_string();
        if let Some(connection_error) =
            STREAM_ERRORS.iter().find(|connection_error| connection_error.to_string() == words)
        {
            return Some(connection_error.clone());
        }
        next = error.source();
    }
    None
}

/// Converts `DnsName("alpha")` and `IpAddress(10.0.0.5)` to plain names.
fn bare_name(name: &str) -> String {
    let inner = name.split_once('(').and_then(|(_, rest)| rest.strip_suffix(')'));
    inner.unwrap_or(name).trim_matches('"').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The message for a TLS error, wrapped the way a client's connection returns it.
    fn text_of(error: rustls::Error) -> String {
        let error = io::Error::new(io::ErrorKind::InvalidData, error);
        connection_error(&error, "alpha:7400", None).unwrap().to_string()
    }

    #[test]
    fn every_error_has_a_message_and_a_hint() {
        let bad = |error: CertificateError| text_of(rustls::Error::InvalidCertificate(error));
        let texts = [
            bad(CertificateError::UnknownIssuer),
            bad(CertificateError::BadSignature),
            bad(CertificateError::NotValidForName),
            bad(CertificateError::Expired),
            bad(CertificateError::NotValidYet),
            bad(CertificateError::BadEncoding),
            text_of(rustls::InvalidMessage::InvalidContentType.into()),
            text_of(rustls::Error::DecryptError),
        ];
        for text in &texts {
            assert!(text.contains("alpha:7400") && text.contains("\nhint: "), "{text}");
        }
        assert!(texts[3].contains("has expired"), "{}", texts[3]);
        assert!(texts[4].contains("is not valid yet"), "{}", texts[4]);
        assert!(texts[6].contains("does not use TLS"), "{}", texts[6]);
    }

    #[test]
    fn names_are_shown_without_their_type() {
        for (name, shown) in
            [(r#"DnsName("alpha")"#, "alpha"), ("IpAddress(10.0.0.5)", "10.0.0.5"), ("x", "x")]
        {
            assert_eq!(bare_name(name), shown);
        }
    }

    #[test]
    fn other_errors_are_not_handled() {
        let refused = io::Error::from(io::ErrorKind::ConnectionRefused);
        assert!(
            connection_error(&refused, "alpha:7400", None).is_none() && !is_permanent(&refused)
        );
        let plain = io::Error::other(ConnectionError::SpeaksTls);
        assert!(is_permanent(&plain));
        // As returned through HTTP/2.
        let words = io::Error::other(ConnectionError::SpeaksTls.to_string());
        assert!(is_permanent(&words));
        let silent = io::Error::other(ConnectionError::Unresponsive.to_string());
        assert!(is_unresponsive(&silent) && !is_permanent(&silent) && !is_unresponsive(&words));
    }
}
