//! Opens the connection for a request, to an address that has been checked.
//!
//! The name is looked up once, so that a second lookup cannot give another address.

use std::future::ready;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use http::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use tokio::net::lookup_host;
use tokio::time::timeout;
use tower::ServiceExt as _;

use crate::{Client, Connection, Proxy, cause};

/// With less time for an address, one that is only far away would count as dead.
const ADDRESS_TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// Why there is no connection.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Refusal {
    /// What [`Client::forbids`] has said.
    #[error("its address is {0}")]
    Forbidden(&'static str),
    #[error("{0}")]
    Failed(String),
}

/// Connects to the host of a URL. Its addresses share the time.
pub(crate) async fn open(client: Client, url: Uri, time: Duration) -> Result<Connection, Refusal> {
    let host = host_port::host(url.host().unwrap_or_default());
    let port = url.port_u16().unwrap_or(if url.scheme_str() == Some("https") { 443 } else { 80 });
    let proxy = client.proxy.as_ref().filter(|proxy| proxy.is_for(host));
    if let Some(proxy) = proxy
        && !client.resolves_here
        && host.parse::<IpAddr>().is_err()
    {
        return proxy.tunnel(&format!("{host}:{port}"), time).await.map_err(Refusal::Failed);
    }

    let found = lookup_host((host, port)).await;
    let addresses = Vec::from_iter(found.map_err(|error| Refusal::Failed(error.to_string()))?);
    if let Some(what) = addresses.iter().find_map(|address| (client.forbids)(address.ip())) {
        return Err(Refusal::Forbidden(what));
    }

    let time_each = (time / addresses.len().max(1) as u32).max(ADDRESS_TIMEOUT_MIN);
    let is_proxied =
        |address: &SocketAddr| proxy.is_some_and(|proxy| proxy.is_for(&address.ip().to_string()));
    let connected = match proxy {
        Some(proxy) if addresses.iter().all(is_proxied) => {
            by_proxy(proxy, addresses, time_each).await
        }
        _ => directly(url, addresses, time_each).await,
    };
    connected.map_err(Refusal::Failed)
}

pub(crate) async fn directly(
    url: Uri,
    addresses: Vec<SocketAddr>,
    time_each: Duration,
) -> Result<Connection, String> {
    let time = time_each * addresses.len() as u32;
    let resolver = tower::service_fn(move |_| ready(io::Result::Ok(addresses.clone().into_iter())));
    let mut connector = HttpConnector::new_with_resolver(resolver);
    connector.enforce_http(false);
    connector.set_nodelay(true);
    // The connector divides it among the addresses of each family, and tries both families at once.
    connector.set_connect_timeout(Some(time));
    connector.oneshot(url).await.map_err(|error| cause(&error))
}

async fn by_proxy(
    proxy: &Proxy,
    addresses: Vec<SocketAddr>,
    time_each: Duration,
) -> Result<Connection, String> {
    let mut failure = "it has no address".to_owned();
    for address in addresses {
        match timeout(time_each, proxy.tunnel(&address.to_string(), time_each)).await {
            Ok(Ok(connection)) => return Ok(connection),
            Ok(Err(error)) => failure = error,
            Err(_) => failure = format!("the proxy does not reach {address} in time"),
        }
    }
    Err(failure)
}
