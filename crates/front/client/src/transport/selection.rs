//! Chooses between plain text and TLS.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustls::pki_types::ServerName;

use super::local_peer::NodeUsers;
use crate::addr::{Address, Scheme};
use crate::failure::Failure;
use crate::target::Target;
use crate::{home, pin, token};

/// The transport of a connection.
#[derive(Clone, Debug)]
pub(crate) enum Transport {
    /// Plain text. If it is known who may run the node, the port must belong to one of them.
    Plain { users: Option<NodeUsers> },
    /// The node's Unix socket, which must belong to one of these users.
    Socket { users: NodeUsers },
    /// TLS, expecting a certificate for this name.
    Tls { name: ServerName<'static>, ca: Option<PathBuf> },
}

impl Transport {
    /// Chooses the transport for an address, and the token that will be sent there.
    pub(crate) fn for_address(
        address: &Address,
        target: &Target,
        token: Option<&str>,
    ) -> Result<Transport, Failure> {
        let ca = target.ca.clone().filter(|path| !path.is_empty());
        if !uses_tls(address, ca.is_some())? {
            return Ok(Transport::Plain { users: node_users(address, target, token) });
        }
        let host = address.host();
        let name = ServerName::try_from(host.to_owned());
        let name =
            name.map_err(|_| Failure::usage(format!("`{host}` is not a valid host name")))?;
        Ok(Transport::Tls { name, ca })
    }

    /// The URL scheme.
    pub(crate) fn scheme(&self) -> &'static str {
        match self {
            Transport::Plain { .. } | Transport::Socket { .. } => "http",
            Transport::Tls { .. } => "https",
        }
    }
}

/// Who may get this token without TLS. It is `None` for a token that somebody has handed out for a node of which
/// nothing else is known here, since any user may run that node.
fn node_users(address: &Address, target: &Target, text: Option<&str>) -> Option<NodeUsers> {
    let in_data_dir = target.token_file.clone().filter(|path| token::is_in_data_dir(path));
    let published = || home::access(&token::published_path(&address.text)?, Path::metadata).ok();
    let file = in_data_dir.and_then(|path| path.metadata().ok()).or_else(published);
    let of_token = file.map(|file| file.uid());
    if of_token.is_none() && !text.is_some_and(token::is_login) {
        return None;
    }
    Some(NodeUsers { named: target.socket_owner.clone(), of_token })
}

fn uses_tls(address: &Address, with_ca: bool) -> Result<bool, Failure> {
    let text = &address.text;
    match address.scheme {
        Some(Scheme::Https) => Ok(true),
        Some(Scheme::Http) if !address.is_loopback() => Err(Failure::usage(format!(
            "refusing to connect to `http://{text}`: the token would be sent unencrypted"
        ))
        .hint(format!(
            "nodes accept connections from other machines only over TLS: use `https://{text}`"
        ))),
        Some(Scheme::Http) => Ok(false),
        // A local node publishes its token, and its certificate only if it uses TLS.
        None if pin::path(text).is_some_and(|path| home::exists(&path)) => Ok(true),
        None if token::published_path(text).is_some_and(|path| home::exists(&path)) => Ok(false),
        None => Ok(with_ca || !address.is_loopback()),
    }
}
