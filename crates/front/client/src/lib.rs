//! The client of a node's public API, for the command line and every other program that calls one.
//!
//! It finds the token, chooses between plain text and TLS, retries, switches to another node, and turns errors into
//! messages for users. It must never print, exit, or know more of a node than its API.

pub mod addr;
mod authorized_channel;
pub mod exec;
pub mod failure;
mod group;
mod handshake;
pub mod home;
pub mod many;
mod other_nodes;
pub mod pin;
mod resend;
pub mod retry;
mod run_end;
pub mod sigterm;
pub mod socket;
mod start_time;
pub mod stdin;
pub mod stdout;
mod target;
pub mod tcp_table;
pub mod terminal;
pub mod token;
mod transport;
mod umask;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use http::HeaderValue;
use model::job::Fault;
use model::selector::{Purpose, RunSelector, Selector};
use model::{JobId, Missing, RunId};
use proto::api::GetRunRequest;
use proto::api::access_client::AccessClient;
use proto::api::exec_client::ExecClient;
use proto::api::files_client::FilesClient;
use proto::api::jobs_client::JobsClient;
use proto::api::logins_client::LoginsClient;
use proto::api::pools_client::PoolsClient;
use proto::api::processors_client::ProcessorsClient;
use proto::api::sharing_client::SharingClient;
use proto::api::windlass_client::WindlassClient;
use tonic::transport::Endpoint;
use tonic::{Code, Status};
use tonic_types::{FieldViolation, StatusExt};

use addr::Address;
pub use authorized_channel::AuthorizedChannel;
use failure::{Failure, chain, exit};
pub use group::refuse_changed_group;
use other_nodes::{Discovery, OtherNodes};
pub use resend::Deferral;
pub use start_time::StartTime;
pub use target::{Notify, Target};
use transport::{Connector, NodeUsers, Transport, WatchedNode};
pub use umask::own_umask;

/// A node on this machine connects much faster.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Effectively off: the connection detects missing responses itself (`transport::response_timer`).
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(3600);
/// The largest response that is accepted.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

/// The main service of a node.
pub type Rpc = WindlassClient<AuthorizedChannel>;

/// A connection to a node.
#[derive(Clone)]
pub struct Client {
    /// The calls for runs, nodes and the cluster.
    pub rpc: Rpc,
    channel: AuthorizedChannel,
    /// Canonical, always with a port.
    pub addr: String,
    /// Where the note about a long outage goes; by default with the other notes.
    pub notify_of_outage: Notify,
    scheme: &'static str,
    target: Arc<Target>,
    other_nodes: OtherNodes,
    discovery: Option<Arc<Discovery>>,
}

impl Client {
    /// Connects eagerly, so that a node which is unreachable or too old is reported at once.
    pub async fn connect(target: &Target) -> Result<Client, Failure> {
        let mut client = Client::connect_to_any_version(target).await?;
        handshake::refuse_old_node(&mut client).await?;
        Ok(client)
    }

    /// The same for the commands that an upgrade from an old release needs.
    pub async fn connect_to_any_version(target: &Target) -> Result<Client, Failure> {
        Client::connect_with(target, target.find_token(), OtherNodes::default()).await
    }

    /// The same with a token that the target does not name, for calls to this node alone.
    pub async fn connect_as(target: &Target, token: String) -> Result<Client, Failure> {
        Client::connect_with(target, Ok(Some(token)), OtherNodes::default()).await
    }

    /// A client with a connection of its own to the same node.
    pub async fn connect_again(&self) -> Result<Client, Failure> {
        Client::connect_with(&self.target, self.token_for(&self.target), OtherNodes::default())
            .await
    }

    fn token_for(&self, target: &Target) -> Result<Option<String>, Failure> {
        self.channel.login().map_or_else(|| target.find_token(), |login| Ok(Some(login)))
    }

    async fn connect_with(
        target: &Target,
        token: Result<Option<String>, Failure>,
        other_nodes: OtherNodes,
    ) -> Result<Client, Failure> {
        let address = Address::parse(&target.node)?;
        let text = token.as_ref().ok().and_then(Option::as_deref);
        let transport = Transport::for_address(&address, target, text)?;
        let addr = address.text;
        let scheme = transport.scheme();
        let connect = async |transport: Transport| {
            let endpoint = endpoint(transport.scheme(), &addr, target)?;
            let watch = WatchedNode::new(&addr, other_nodes.clone(), target.notify);
            let connector = Connector { addr: addr.clone(), transport, watch };
            Ok::<_, Failure>(endpoint.connect_with_connector(connector).await)
        };

        // Without a token, try the node's Unix socket, which identifies the user.
        let mut at_socket = None;
        if matches!(token, Ok(None)) {
            let users = NodeUsers { named: target.socket_owner.clone(), of_token: None };
            match connect(Transport::Socket { users }).await? {
                Ok(channel) => at_socket = Some(channel),
                Err(error) => {
                    if let Some(refusal) = transport::connection_error(&error, &addr, None) {
                        return Err(refusal);
                    }
                }
            }
        }

        let channel = if let Some(channel) = at_socket {
            AuthorizedChannel::new(channel, None, target)
        } else {
            let channel = connect(transport)
                .await?
                .map_err(|error| unreachable(&addr, target.ca.as_deref(), &error))?;
            // Report a missing token only after connecting: without a node there is no token either.
            let token = token?.ok_or_else(|| target.no_token())?;
            let bearer = HeaderValue::try_from(format!("Bearer {token}")).map_err(|_| {
                Failure::new("the token contains characters that cannot be sent")
                    .hint("copy it again, as one line")
            })?;
            AuthorizedChannel::new(channel, Some(bearer), target)
        };

        let rpc =
            WindlassClient::new(channel.clone()).max_decoding_message_size(RESPONSE_BYTES_MAX);
        Ok(Client {
            rpc,
            channel,
            addr,
            notify_of_outage: target.notify,
            scheme,
            target: Arc::new(target.clone()),
            other_nodes,
            discovery: None,
        })
    }

    /// The calls for registered jobs, schedules, secrets and locks.
    pub fn jobs(&self) -> JobsClient<AuthorizedChannel> {
        JobsClient::new(self.channel.clone()).max_decoding_message_size(RESPONSE_BYTES_MAX)
    }

    /// The call for commands inside of tasks.
    pub fn exec(&self) -> ExecClient<AuthorizedChannel> {
        ExecClient::new(self.channel.clone())
    }

    /// The calls for the rules for access, and `whoami`.
    pub fn access(&self) -> AccessClient<AuthorizedChannel> {
        AccessClient::new(self.channel.clone())
    }

    /// The calls for logins.
    pub fn logins(&self) -> LoginsClient<AuthorizedChannel> {
        LoginsClient::new(self.channel.clone())
    }

    /// The node's address with its scheme.
    pub fn url(&self) -> String {
        format!("{}://{}", self.scheme, self.addr)
    }

    /// The calls for pools.
    pub fn pools(&self) -> PoolsClient<AuthorizedChannel> {
        PoolsClient::new(self.channel.clone())
    }

    /// The calls for shares, quotas and usage.
    pub fn sharing(&self) -> SharingClient<AuthorizedChannel> {
        // A page of history has all elements of its last run.
        SharingClient::new(self.channel.clone()).max_decoding_message_size(4 * RESPONSE_BYTES_MAX)
    }

    /// The calls for processors.
    pub fn processors(&self) -> ProcessorsClient<AuthorizedChannel> {
        ProcessorsClient::new(self.channel.clone())
    }

    /// The calls for files and artifacts.
    pub fn files(&self) -> FilesClient<AuthorizedChannel> {
        FilesClient::new(self.channel.clone()).max_decoding_message_size(RESPONSE_BYTES_MAX)
    }

    /// Call this before a wait that may take long: the client then learns the addresses of the other nodes in the
    /// background.
    pub fn discover_other_nodes(&mut self) {
        self.discovery =
            Some(Discovery::begin(self.rpc.clone(), self.addr.clone(), self.other_nodes.clone()));
    }

    /// Tells the user of something that is not a failure.
    fn note(&self, text: &str) {
        (self.target.notify)(text);
    }

    /// Connects to another node of the cluster, if one is known and accepts connections.
    async fn switch_node(&mut self) -> bool {
        for addr in self.other_nodes.except(&self.addr) {
            let target = Target { node: addr, ..(*self.target).clone() };
            let token = self.token_for(&target);
            let Ok(other) = Client::connect_with(&target, token, self.other_nodes.clone()).await
            else {
                continue;
            };
            *self = Client { notify_of_outage: self.notify_of_outage, ..other };
            self.discover_other_nodes();
            return true;
        }
        false
    }

    /// Resolves an id to one with a run number, so that `last` and names keep their meaning in later calls.
    pub async fn resolve_id(&mut self, id: &str, purpose: Purpose) -> Result<String, Failure> {
        let selector = check_id(id)?;
        if matches!(selector.run, RunSelector::Id(_)) {
            return Ok(id.to_owned());
        }

        let purpose = purpose.to_string();
        let request = GetRunRequest { id: id.to_owned(), limit: 1, purpose, ..Default::default() };
        let answer = self.rpc.get_run(request).await;
        let answer = answer.map_err(|status| self.failure(&format!("find `{id}`"), &status))?;
        let found = answer.into_inner().run.unwrap_or_default();
        let selector = selector.read_for(&JobId::new(&found.namespace, &found.name));
        Ok(Selector { run: RunSelector::Id(RunId(found.run)), ..selector }.to_string())
    }

    /// Turns an error status into a failure; `what` names the attempted action: `cancel 812`.
    pub fn failure(&self, what: &str, status: &Status) -> Failure {
        if is_disconnected(status) {
            return unreachable(&self.addr, self.target.ca.as_deref(), status);
        }
        match status.code() {
            Code::Unauthenticated if self.channel.login().is_some() => {
                Failure::new(format!("cannot {what}: your login has ended, or your rights have changed"))
                    .hint("run `windlass login` again, or `windlass logout` to continue without a login")
            }
            Code::Unauthenticated => Failure::new(format!(
                "cannot {what}: the node at {} does not accept the token: it is unknown there, expired or revoked",
                self.addr
            ))
            .hint("ask an admin for a new one from `windlass token create`"),
            Code::Unimplemented => Failure::new(format!(
                "cannot {what}: the node at {} does not support this call",
                self.addr
            ))
            .hint("it may have another version: see `windlass version`"),
            _ => Failure {
                faults: faults(status),
                missing: missing(status),
                ..Failure::new(format!("cannot {what}: {}", status.message()))
            },
        }
    }
}

fn endpoint(scheme: &str, addr: &str, target: &Target) -> Result<Endpoint, Failure> {
    let endpoint = Endpoint::from_shared(format!("{scheme}://{addr}"))
        .map_err(|error| Failure::usage(format!("`{}` is not an address: {error}", target.node)))?;
    Ok(endpoint
        .connect_timeout(CONNECT_TIMEOUT)
        .http2_keep_alive_interval(transport::PING_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
        .keep_alive_while_idle(true))
}

/// The fields that a node has refused, from the details of its status.
pub fn faults(status: &Status) -> Vec<Fault> {
    let violations = status.get_details_bad_request().map(|details| details.field_violations);
    let fault = |one: FieldViolation| Fault { field: one.field, problem: one.description };
    violations.into_iter().flatten().map(fault).collect()
}

/// Whether a node has refused a call because the task has not started, or has ended.
pub fn is_not_running(status: &Status) -> bool {
    let info = status.get_details_error_info();
    info.is_some_and(|info| info.metadata.contains_key("not_running"))
}

/// What a node has not found, from the details of its status.
fn missing(status: &Status) -> Option<Missing> {
    Missing::named(status.get_details_error_info()?.metadata.get("missing")?)
}

/// Validates an id locally, since an invalid one is a usage error.
pub fn check_id(id: &str) -> Result<Selector, Failure> {
    Selector::parse(id).map_err(|error| Failure::usage(error.to_string()))
}

/// Whether the connection failed, as opposed to an error returned by the node. Only then does a status have a source.
pub fn is_disconnected(status: &Status) -> bool {
    std::error::Error::source(status).is_some()
}

/// Whether retrying cannot help.
pub fn is_permanent(status: &Status) -> bool {
    transport::is_permanent(status)
}

/// Whether the node accepts connections but does not respond.
fn is_unresponsive(status: &Status) -> bool {
    transport::is_unresponsive(status)
}

fn unreachable(
    addr: &str,
    ca: Option<&Path>,
    error: &(dyn std::error::Error + 'static),
) -> Failure {
    let failure = connection_failure(addr, ca, error);
    // A node whose API uses TLS waits at its start for the clock, and cannot say so to a client.
    if system::now_ms() < system::CLOCK_MS_MIN {
        return failure.hint("this machine's clock shows a time before this version of Windlass was made; set it first, for example with `timedatectl set-ntp true`");
    }
    failure
}

fn connection_failure(
    addr: &str,
    ca: Option<&Path>,
    error: &(dyn std::error::Error + 'static),
) -> Failure {
    if let Some(failure) = transport::connection_error(error, addr, ca) {
        return failure;
    }
    let why = chain(error);
    let why = why.rsplit(": ").next().unwrap_or_default().to_owned();
    let why = why.split(" (os error").next().unwrap_or_default().to_lowercase();
    Failure {
        exit: exit::UNREACHABLE,
        ..Failure::new(format!("no node answers at {addr}: {why}"))
            .hint("start one with `windlass up`, or name another with `--node ADDR`")
    }
}
