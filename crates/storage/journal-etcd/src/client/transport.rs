//! Connections to one endpoint, with or without TLS.

use std::fmt::Display;
use std::io;
use std::path::Path;
use std::sync::Arc;

use hyper_util::rt::TokioIo;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_util::either::Either;
use tonic::transport::{Channel, Endpoint};

use crate::config::Connection;
use crate::error::Error;

/// A channel that connects when it is first used.
pub(super) fn channel(connection: &Arc<Connection>, endpoint: &str) -> Channel {
    let scheme = if uses_tls(connection) { "https" } else { "http" };
    let target = Endpoint::from_shared(format!("{scheme}://{endpoint}"));
    let (connection, endpoint) = (connection.clone(), endpoint.to_owned());
    let connector = tower::service_fn(move |_: http::Uri| {
        let (connection, endpoint) = (connection.clone(), endpoint.clone());
        async move {
            let stream = TcpStream::connect(&endpoint).await?;
            stream.set_nodelay(true)?;
            let Some(tls) = tls(&connection).map_err(io::Error::other)? else {
                return io::Result::Ok(TokioIo::new(Either::Left(stream)));
            };
            let name = ServerName::try_from(host_port::host(&endpoint).to_owned());
            let stream = tls.connect(name.map_err(io::Error::other)?, stream).await?;
            Ok(TokioIo::new(Either::Right(stream)))
        }
    });
    target.expect("the address was parsed").connect_with_connector_lazy(connector)
}

/// Reads the files for TLS, if it is used.
pub(super) fn tls(connection: &Connection) -> Result<Option<TlsConnector>, Error> {
    if !uses_tls(connection) {
        return Ok(None);
    }
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(match &connection.ca {
        Some(path) => certificates(path)?,
        None => rustls_native_certs::load_native_certs().certs,
    });
    let builder =
        ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    let builder = builder.with_safe_default_protocol_versions().expect("ring supports them");
    let builder = builder.with_root_certificates(roots);
    let mut config = match &connection.certificate {
        Some((chain, path)) => {
            let chain = certificates(chain)?;
            let key = PrivateKeyDer::from_pem_file(path).map_err(|error| unusable(path, error))?;
            builder.with_client_auth_cert(chain, key).map_err(|error| unusable(path, error))?
        }
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Some(Arc::new(config).into()))
}

fn uses_tls(connection: &Connection) -> bool {
    connection.address.tls || connection.ca.is_some() || connection.certificate.is_some()
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, Error> {
    let all = CertificateDer::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    match all.map_err(|error| unusable(path, error))? {
        all if all.is_empty() => Err(unusable(path, "it has no certificate in PEM format")),
        all => Ok(all),
    }
}

fn unusable(path: &Path, fault: impl Display) -> Error {
    Error::Tls { path: path.to_owned(), fault: fault.to_string() }
}
