//! The connection to the node under load: gRPC without TLS, as on the node's own machine.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use proto::api::windlass_client::WindlassClient;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};

/// A connection to the node, with the token in every call.
pub(crate) type Client = WindlassClient<InterceptedService<Channel, Authorization>>;

/// Selects the node.
#[derive(clap::Args, Debug)]
pub(crate) struct Target {
    /// Connect to the node at ADDR, which must serve without TLS
    #[arg(short = 'N', long, value_name = "ADDR", env = "WINDLASS_NODE")]
    #[arg(default_value = "127.0.0.1:7400")]
    pub(crate) node: SocketAddr,
    /// Read the token from FILE
    ///
    /// Default: the token in WINDLASS_TOKEN, or else the one that `windlass up` has saved.
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
}

impl Target {
    /// Connects to the node. Every call opens another connection.
    pub(crate) async fn connect(&self) -> Result<Client> {
        let endpoint = Endpoint::from_shared(format!("http://{}", self.node))?;
        let channel = endpoint.connect().await;
        let channel = channel.with_context(|| format!("no node answers at {}", self.node))?;
        let bearer = format!("Bearer {}", self.token()?);
        let bearer =
            MetadataValue::<Ascii>::try_from(bearer).context("the token cannot be sent")?;
        Ok(WindlassClient::with_interceptor(channel, Authorization(bearer)))
    }

    /// The token for the node, found as `windlass` finds it.
    pub(crate) fn token(&self) -> Result<String> {
        if let Some(path) = &self.token_file {
            return read(path);
        }
        if let Ok(token) = std::env::var("WINDLASS_TOKEN")
            && !token.is_empty()
        {
            return Ok(token);
        }
        let state = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from);
        let home = std::env::var_os("HOME").map(PathBuf::from);
        let state = state.filter(|path| path.is_absolute());
        let state = state.or_else(|| home.map(|home| home.join(".local/state")));
        let state = state.context("no token: neither HOME nor WINDLASS_TOKEN is set")?;
        read(&saved_token(&state, self.node))
    }
}

/// Where a node saves its token for clients of the same user while it serves.
fn saved_token(state: &Path, node: SocketAddr) -> PathBuf {
    let name = node.to_string().replace(':', "_");
    state.join("windlass/nodes").join(format!("{name}.token"))
}

fn read(path: &Path) -> Result<String> {
    let token = std::fs::read_to_string(path);
    let token = token.with_context(|| format!("reading the token in `{}`", path.display()))?;
    Ok(token.trim().to_owned())
}

/// Adds the token to every call.
#[derive(Clone)]
pub(crate) struct Authorization(MetadataValue<Ascii>);

impl Interceptor for Authorization {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        request.metadata_mut().insert("authorization", self.0.clone());
        Ok(request)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_saved_token_is_named_after_the_address() {
        let path = |node: &str| saved_token(Path::new("/s"), node.parse().unwrap());
        assert_eq!(path("127.0.0.1:7400"), Path::new("/s/windlass/nodes/127.0.0.1_7400.token"));
    }

    #[test]
    fn a_token_file_is_read_without_its_newline() {
        let path = std::env::temp_dir().join(format!("load-token-{}", std::process::id()));
        std::fs::write(&path, "secret\n").unwrap();
        let node = "127.0.0.1:1".parse().unwrap();
        let target = Target { node, token_file: Some(path.clone()) };
        assert_eq!(target.token().unwrap(), "secret");
        std::fs::remove_file(path).unwrap();
    }
}
