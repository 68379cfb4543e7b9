//! What the clients of TLS share: those of services, of etcd and of a node's API.
//!
//! Nodes among themselves trust only their own authority, and are in `peer`. This crate must never offer a way to
//! leave a certificate unchecked.

use std::io;
use std::path::Path;
use std::sync::{Arc, LazyLock};

use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// Read when they are first needed.
static OF_SYSTEM: LazyLock<Arc<ClientConfig>> = LazyLock::new(|| config(roots(of_system())));

/// Certificate authorities; by default those of the system.
#[derive(Clone, Default)]
pub struct Authorities(Option<Arc<ClientConfig>>);

impl Authorities {
    /// Only those in this text; `None` if it is damaged or has none.
    pub fn from_pem(pem: &str) -> Option<Authorities> {
        Self::only(CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>().ok()?)
    }

    /// Only these; `None` if none of them can be used.
    pub fn only(certificates: Vec<CertificateDer<'static>>) -> Option<Authorities> {
        let roots = roots(certificates);
        (!roots.is_empty()).then(|| Authorities(Some(config(roots))))
    }

    /// Speaks TLS on a connection, if one of the authorities vouches for `host`.
    pub async fn secure(&self, host: &str, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        connect(self.config(), host, stream).await
    }

    /// The configuration of a client that trusts them.
    pub fn config(&self) -> Arc<ClientConfig> {
        self.0.clone().unwrap_or_else(|| OF_SYSTEM.clone())
    }
}

/// Speaks TLS on a connection to `host`, which is a name or an address without brackets.
pub async fn connect<S: AsyncRead + AsyncWrite + Unpin>(
    config: Arc<ClientConfig>,
    host: &str,
    stream: S,
) -> io::Result<TlsStream<S>> {
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    TlsConnector::from(config).connect(name, stream).await
}

/// The authorities of the system, as they are now.
pub fn of_system() -> Vec<CertificateDer<'static>> {
    rustls_native_certs::load_native_certs().certs
}

/// The certificates in a file, at least one, or what is wrong with it.
pub fn read(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    match CertificateDer::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>) {
        Ok(all) if all.is_empty() => Err("there is no certificate in it".to_owned()),
        Ok(all) => Ok(all),
        Err(pem::Error::Io(error)) => Err(error.to_string()),
        Err(error) => Err(error.to_string()),
    }
}

/// Those of the certificates that can be authorities.
pub fn roots(certificates: impl IntoIterator<Item = CertificateDer<'static>>) -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates);
    roots
}

/// The cryptography of all connections, also of those that a node accepts.
#[expect(
    deprecated,
    reason = "`ring` has no post-quantum key exchange, but `aws-lc-rs` builds a large C library"
)]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// The start of every configuration: the cryptography, and the versions of the protocol.
pub fn builder() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    let builder = ClientConfig::builder_with_provider(provider());
    builder.with_safe_default_protocol_versions().expect("ring supports them")
}

fn config(roots: RootCertStore) -> Arc<ClientConfig> {
    Arc::new(builder().with_root_certificates(roots).with_no_client_auth())
}
