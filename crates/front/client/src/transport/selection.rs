//! Chooses between plain text and TLS.

use std::path::PathBuf;

use rustls::pki_types::ServerName;

use crate::addr::{Address, Scheme};
use crate::failure::Failure;
use crate::target::Target;
use crate::{pin, token};

/// The transport of a connection.
#[derive(Clone, Debug)]
pub(crate) enum Transport {
    /// Plain text.
    Plain,
    /// The node's Unix socket, which this user may own besides root and the caller.
    Socket { owner: Option<String> },
    /// TLS, expecting a certificate for this name.
    Tls { name: ServerName<'static>, ca: Option<PathBuf> },
}

impl Transport {
    /// Chooses the transport for an address.
    pub(crate) fn for_address(address: &Address, target: &Target) -> Result<Transport, Failure> {
        let ca = target.ca.clone().filter(|path| !path.as_os_str().is_empty());
        if !uses_tls(address, ca.is_some())? {
            return Ok(Transport::Plain);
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
            Transport::Plain | Transport::Socket { .. } => "http",
            Transport::Tls { .. } => "https",
        }
    }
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
        None if pin::path(text).is_some_and(|path| path.exists()) => Ok(true),
        None if token::published_path(text).is_some_and(|path| path.exists()) => Ok(false),
        None => Ok(with_ca || !address.is_loopback()),
    }
}
