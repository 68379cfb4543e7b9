//! Connections to one endpoint, with or without TLS.

use std::fmt::Display;
use std::io;
use std::path::Path;
use std::sync::Arc;

use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use tokio::net::TcpStream;
use tokio_util::either::Either;
use tonic::transport::{Channel, Endpoint};

use crate::config::Connection;
use crate::error::Error;

/// A channel that connects when it is first used.
pub(super) fn channel(connection: &Arc<Connection>, endpoint: &str) -> Channel {
    let scheme = if uses_tls(connection) { "https" } else { "http" };
    let target = Endpoint::from_shared(format!("{scheme}://{endpoint}"));
    let connection = connection.clone();
    let endpoint = endpoint.to_owned();
    let connector = tower::service_fn(move |_: http::Uri| {
        let connection = connection.clone();
        let endpoint = endpoint.clone();
        async move {
            let stream = TcpStream::connect(&endpoint).await?;
            stream.set_nodelay(true)?;
            let Some(tls) = tls(&connection).map_err(io::Error::other)? else {
                return io::Result::Ok(TokioIo::new(Either::Left(stream)));
            };
            let stream = tls_client::connect(tls, host_port::host(&endpoint), stream).await?;
            Ok(TokioIo::new(Either::Right(stream)))
        }
    });
    target.expect("the address was parsed").connect_with_connector_lazy(connector)
}

/// Reads the files for TLS, if it is used.
pub(super) fn tls(connection: &Connection) -> Result<Option<Arc<ClientConfig>>, Error> {
    if !uses_tls(connection) {
        return Ok(None);
    }
    let certificates = |path| tls_client::read(path).map_err(|fault| unusable(path, fault));
    let authorities =
        connection.ca.as_deref().map_or_else(|| Ok(tls_client::of_system()), certificates)?;
    let builder = tls_client::builder().with_root_certificates(tls_client::roots(authorities));
    let mut config = match &connection.certificate {
        Some((chain, path)) => {
            let chain = certificates(chain)?;
            let key = PrivateKeyDer::from_pem_file(path).map_err(|error| unusable(path, error))?;
            builder.with_client_auth_cert(chain, key).map_err(|error| unusable(path, error))?
        }
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Some(Arc::new(config)))
}

fn uses_tls(connection: &Connection) -> bool {
    connection.address.tls || connection.ca.is_some() || connection.certificate.is_some()
}

fn unusable(path: &Path, fault: impl Display) -> Error {
    Error::Tls { path: path.to_owned(), fault: fault.to_string() }
}
