//! Which servers are trusted.

use std::io;
use std::sync::{Arc, LazyLock};

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// Read for the first `https` URL.
static OF_SYSTEM: LazyLock<Arc<ClientConfig>> =
    LazyLock::new(|| config(roots(rustls_native_certs::load_native_certs().certs)));

/// Certificate authorities; by default those of the system.
#[derive(Clone, Default)]
pub struct Authorities(Option<Arc<ClientConfig>>);

impl Authorities {
    /// Only those in this text; `None` if it is damaged or has none.
    pub fn from_pem(pem: &str) -> Option<Authorities> {
        Self::only(CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>().ok()?)
    }

    pub(crate) fn only(certificates: Vec<CertificateDer<'static>>) -> Option<Authorities> {
        let roots = roots(certificates);
        (!roots.is_empty()).then(|| Authorities(Some(config(roots))))
    }

    /// Speaks TLS on a connection, if one of the authorities vouches for `host`.
    pub async fn secure(&self, host: &str, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let config = self.0.clone().unwrap_or_else(|| OF_SYSTEM.clone());
        TlsConnector::from(config).connect(name, stream).await
    }
}

fn roots(certificates: Vec<CertificateDer<'static>>) -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates);
    roots
}

fn config(roots: RootCertStore) -> Arc<ClientConfig> {
    let builder =
        ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    let builder = builder.with_safe_default_protocol_versions().expect("ring supports them");
    Arc::new(builder.with_root_certificates(roots).with_no_client_auth())
}
