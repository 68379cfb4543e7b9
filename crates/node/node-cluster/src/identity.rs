//! Determines who this node is: from its data directory, by joining a cluster, or by creating one.
//!
//! ```text
//!  up, empty directory     create: an id, a cluster, its authority
//!  join, empty directory   join: an id, a certificate of the cluster
//!  either, later           restart: load what is stored
//!  join, expired           join again: same id, new certificate; the journal is set aside
//!  the same, still known   restart: the certificate is renewed afterwards
//!  join, worker forgotten  join again: same id, certificate of the new incarnation
//! ```
//!
//! It must never create a cluster in a directory that has joined one, and never store part of an
//! identity.

use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use model::{ClusterId, NodeId, Roles};
use peer::files::{IdentityFiles, OwnCertificate};
use peer::{
    Authority, CertificateDer, Clock, Credentials, Dialer, Identity as Certificate, JoinError,
    JoinInfo, Joined, NodeKey, Trust, call_back,
};
use proto::released_texts;
use system::durable;
use tokio::sync::watch;
use uuid::Uuid;

use super::address;
use super::config::{ClusterConfig, Join};
use super::contacts::Contacts;
use super::heard::Gossip;
use node_base::data_dir::{DataDir, Identity};
use node_base::error::StartError;

/// This node's identity in the cluster, with its credentials and its connections to peers.
pub struct NodeIdentity {
    pub identity: Identity,
    pub roles: Roles,
    pub files: IdentityFiles,
    pub credentials: Arc<Credentials>,
    pub authority: Option<Arc<Authority>>,
    pub dialer: Arc<Dialer>,
    pub contacts: Arc<Contacts>,
    pub gossip: Gossip,
    /// When the certificate that the API has from files expires, in Unix seconds; 0 without one.
    pub api_certificate_until_s: Arc<AtomicU64>,
    /// What is wrong with the node, by its own worker part.
    pub condition: watch::Sender<model::NodeCondition>,
    /// A worker has got no answer to its join token, and has started as the one it was.
    pub has_untried_token: bool,
    /// The node rehearses a restore.
    pub is_rehearsal: bool,
}

/// The file for the settings that the node joined with. The node itself does not read it.
const SETTINGS: &str = "joined.yaml";
/// The file with the address that the node last joined at.
const JOINED_AT: &str = "peer/joined-at";
/// How often a join is attempted if the cluster does not answer, and the pause between attempts.
const JOIN_TRIES: u32 = 20;
const JOIN_RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// How long a node may try to join again if it could start with its former identity. The lease of
/// its tasks is running meanwhile.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(5);

impl NodeIdentity {
    /// Loads the identity, or joins or creates a cluster. If the node joins again because the cluster
    /// has forgotten it, `set_journal_aside` is called before the new identity is stored. At
    /// `socket`, the cluster calls a new node back.
    ///
    /// The node's certificate may be out of date.
    pub async fn open(
        data_dir: &DataDir,
        name: &str,
        config: &ClusterConfig,
        socket: Option<&TcpListener>,
        set_journal_aside: impl FnOnce() -> Result<(), StartError>,
    ) -> Result<NodeIdentity, StartError> {
        let files = IdentityFiles::open(&data_dir.path)?;
        let identity = data_dir.identity()?;
        match (identity, &config.join) {
            (None, Some(join)) => {
                let joining = joining(None, name, config, join).await;
                let joined = match socket {
                    Some(socket) => {
                        join_with_call_back(&files, join, &joining, config, socket).await?
                    }
                    None => request_join(&files, join, &joining).await?,
                };
                // Written before the identity, so that an identity is never without them.
                save_settings(data_dir, join)?;
                finish_join(data_dir, files, joined, config, &joining)
            }
            (Some(identity), Some(join)) => {
                join_again(data_dir, files, identity, name, config, join, set_journal_aside).await
            }
            (None, None) => create_cluster(data_dir, files, config),
            (Some(identity), None) => load(data_dir, files, identity, config),
        }
    }

    /// Enters the incarnation that the state has. Certificates from before a restore or recovery
    /// are not accepted any more. This node's own certificate is renewed automatically.
    pub fn set_incarnation(&self, incarnation: u16) {
        self.credentials.change_trust(|trust| trust.incarnation = incarnation);
    }

    /// The certificate of the cluster's authority, for clients of the API.
    pub fn authority_for_clients(&self) -> CertificateDer<'static> {
        let latest = self.files.latest_certificate().ok().flatten();
        // The first one has the same key, and differs only in its dates.
        latest.unwrap_or_else(|| self.credentials.trust().authority)
    }

    /// Records that the cluster has other members, so that this node never creates it again.
    pub(crate) fn mark_joined(&self, data_dir: &Path) -> Result<(), StartError> {
        if self.identity.joined {
            return Ok(());
        }
        let joined = Identity { joined: true, ..self.identity };
        node_base::data_dir::write_identity(data_dir, &joined)
    }
}

/// Joins again with a stored identity, if that is necessary, and loads it otherwise.
async fn join_again(
    data_dir: &DataDir,
    files: IdentityFiles,
    identity: Identity,
    name: &str,
    config: &ClusterConfig,
    join: &Join,
    set_journal_aside: impl FnOnce() -> Result<(), StartError>,
) -> Result<NodeIdentity, StartError> {
    let roles = config.requested_roles().unwrap_or(Roles::BOTH);
    join.token.check(Some(identity.cluster()), roles, 0)?;

    let stored = files.own()?.map(|own| own.certified);
    let has_expired = stored.is_none_or(|stored| stored.until_s <= Clock::wall().now_s());
    let is_control = !has_expired && stored.is_some_and(|stored| stored.identity.roles.control);
    if is_control && files.certificate()?.is_some_and(|authority| !join.token.names(&authority)) {
        return Err(StartError::OtherAuthority);
    }

    save_settings(data_dir, join)?;
    let joining = joining(Some(identity), name, config, join).await;
    let request = || request_join(&files, join, &joining);
    let usable =
        stored.map(|stored| stored.identity).filter(|stored| !has_expired || !stored.roles.control);
    let Some(certificate) = usable else {
        // A control node can renew its own certificate, unless the cluster has forgotten it.
        let joined = match files.authority(identity.cluster())? {
            None => request().await?,
            Some(_) => match tokio::time::timeout(REJOIN_TIMEOUT, request()).await {
                Ok(Ok(joined)) => joined,
                _ => return load(data_dir, files, identity, config),
            },
        };
        set_journal_aside()?;
        return finish_join(data_dir, files, joined, config, &joining);
    };

    // After a restore or recovery the cluster has forgotten its nodes, which the directory cannot
    // know. This applies to workers only: a control node has a journal, which is never set aside
    // without being asked for.
    let mut has_untried_token = false;
    if !certificate.roles.control {
        match tokio::time::timeout(REJOIN_TIMEOUT, request()).await {
            Ok(Ok(joined)) if has_expired || joined.trust.incarnation > certificate.incarnation => {
                return finish_join(data_dir, files, joined, config, &joining);
            }
            Ok(Err(why)) => tracing::info!(%why, "the node starts as the one it was"),
            answer => {
                has_untried_token = answer.is_err();
                tracing::info!("the node starts as the one it was");
            }
        }
    }
    Ok(NodeIdentity { has_untried_token, ..load(data_dir, files, identity, config)? })
}

/// Creates a cluster with this node as its first member.
fn create_cluster(
    data_dir: &DataDir,
    files: IdentityFiles,
    config: &ClusterConfig,
) -> Result<NodeIdentity, StartError> {
    if config.roles.is_some_and(|roles| !roles.control) {
        return Err(StartError::Roles {
            why: "the first node of a cluster has the role `control`".to_owned(),
            hint: "leave out `--roles`, or join a cluster with `windlass join`",
        });
    }
    let identity = Identity { node_id: Uuid::new_v4(), cluster_id: Uuid::new_v4(), joined: false };
    // The certificates are written first, so that an identity is never without them.
    let roles = config.roles.unwrap_or(Roles::BOTH);
    certify_first(&files, &identity, roles, config)?;
    data_dir.write_identity(&identity)?;
    load(data_dir, files, identity, config)
}

/// Creates the cluster's authority and the certificate of its first node.
fn certify_first(
    files: &IdentityFiles,
    identity: &Identity,
    roles: Roles,
    config: &ClusterConfig,
) -> Result<(), StartError> {
    let now_s = Clock::wall().now_s();
    let authority = Authority::create(identity.cluster(), now_s)?;
    files.save_authority(&authority)?;
    certify(files, &authority, certificate_of(identity, 1, roles), config.certificate_life)
}

fn certificate_of(identity: &Identity, incarnation: u16, roles: Roles) -> Certificate {
    Certificate { cluster: identity.cluster(), incarnation, node: identity.node(), roles }
}

/// Issues this node's own certificate, with a new key.
fn certify(
    files: &IdentityFiles,
    authority: &Authority,
    certificate: Certificate,
    life: Duration,
) -> Result<(), StartError> {
    let key = NodeKey::generate()?;
    let now_s = Clock::wall().now_s();
    let issued = authority.certify(&certificate, &key.public(), life, now_s)?;
    files.save_own(&OwnCertificate::new(issued, key)?)?;
    Ok(())
}

/// Loads the stored identity.
fn load(
    data_dir: &DataDir,
    files: IdentityFiles,
    identity: Identity,
    config: &ClusterConfig,
) -> Result<NodeIdentity, StartError> {
    let authority = files.authority(identity.cluster())?;
    let own = match (files.own()?, &authority) {
        (Some(own), _) => own,
        // The directory comes from a version without certificates.
        (None, None) if !identity.joined => {
            let roles = config.roles.unwrap_or(Roles::BOTH);
            certify_first(&files, &identity, roles, config)?;
            return load(data_dir, files, identity, config);
        }
        (None, Some(authority)) => {
            let roles = config.roles.unwrap_or(Roles::BOTH);
            certify(
                &files,
                authority,
                certificate_of(&identity, 1, roles),
                config.certificate_life,
            )?;
            return load(data_dir, files, identity, config);
        }
        (None, None) => return Err(StartError::NoCertificate),
    };

    let certificate = files.certificate()?.ok_or(StartError::NoCertificate)?;
    let Certificate { cluster, incarnation, node, roles } = own.certified.identity;
    if node != identity.node() || cluster != identity.cluster() {
        return Err(StartError::ForeignCertificate);
    }
    if config.roles.is_some_and(|wanted| wanted != roles) {
        return Err(StartError::Roles {
            why: format!("this node is in its cluster as `{roles}`"),
            hint: "leave out `--roles`; for other roles remove the node and join again, with an empty data directory",
        });
    }

    let trust = Trust::new(cluster, incarnation, certificate);
    let credentials = Credentials::new(trust, &own, Clock::wall())?;
    let dialer = Dialer::new(credentials.clone());
    let contacts = Contacts::open(&data_dir.path, node, dialer.clone());
    let is_rehearsal = node_base::data_dir::is_rehearsal(&data_dir.path);
    let contacts = if is_rehearsal {
        // A control node of the live cluster would stop on meeting the higher incarnation.
        contacts.set(std::iter::empty());
        contacts
    } else {
        contacts.with_seeds(seeds(data_dir, config))
    };
    let authority = authority.map(Arc::new);
    let contacts = Arc::new(contacts);
    let gossip = Gossip::new(credentials.clone());
    Ok(NodeIdentity {
        identity,
        roles,
        files,
        credentials,
        authority,
        dialer,
        contacts,
        gossip,
        api_certificate_until_s: Arc::default(),
        condition: watch::Sender::default(),
        has_untried_token: false,
        is_rehearsal,
    })
}

/// The addresses that the operator has given: in the settings, and to the last `join`.
fn seeds(data_dir: &DataDir, config: &ClusterConfig) -> Vec<String> {
    let joined_at = std::fs::read_to_string(data_dir.path.join(JOINED_AT)).ok();
    let joined_at = joined_at.filter(|address| !config.seeds.contains(address));
    config.seeds.iter().cloned().chain(joined_at).collect()
}

/// What the node sends to join, with its stored id or a new one.
async fn joining(
    known: Option<Identity>,
    name: &str,
    config: &ClusterConfig,
    join: &Join,
) -> JoinInfo {
    let node = known.map_or_else(|| NodeId(Uuid::new_v4()), |identity| identity.node());
    let roles = config.roles.unwrap_or(join.token.roles);
    let address = if roles.control {
        address::when_joining(config, &join.address).await
    } else {
        String::new()
    };
    JoinInfo {
        node,
        name: name.to_owned(),
        roles,
        address,
        etcd_prefix: join.etcd_prefix.clone(),
        call_back_address: String::new(),
    }
}

/// Stores the cluster's answer and loads the new identity.
fn finish_join(
    data_dir: &DataDir,
    files: IdentityFiles,
    joined: Joined,
    config: &ClusterConfig,
    joining: &JoinInfo,
) -> Result<NodeIdentity, StartError> {
    joined.save(&files)?;
    files.remove_joining_key()?;
    let identity =
        Identity { node_id: joining.node.0, cluster_id: joined.trust.cluster.0, joined: true };
    data_dir.write_identity(&identity)?;
    let own = load(data_dir, files, identity, config)?;
    own.contacts.set(joined.members.into_iter());
    Ok(own)
}

fn save_settings(data_dir: &DataDir, join: &Join) -> Result<(), StartError> {
    for (file, text) in [(SETTINGS, &join.settings), (JOINED_AT, &join.address)] {
        let path = data_dir.path.join(file);
        let kept = durable::write(&path, text.as_bytes());
        kept.map_err(|source| StartError::DataDir { path, what: "cannot write it", source })?;
    }
    Ok(())
}

/// Joins, and has the cluster check that it can call this node at its socket.
async fn join_with_call_back(
    files: &IdentityFiles,
    join: &Join,
    joining: &JoinInfo,
    config: &ClusterConfig,
    socket: &TcpListener,
) -> Result<Joined, StartError> {
    let call_back_address = address::when_joining(config, &join.address).await;
    let joining = JoinInfo { call_back_address, ..joining.clone() };
    let joined = tokio::select! {
        joined = request_join(files, join, &joining) => joined?,
        Err(source) = call_back::answer(socket, joining.node) => {
            return Err(StartError::Peer { address: config.peer, source });
        }
    };
    if !joined.call_back_failure.is_empty() {
        tracing::warn!("{}", joined.call_back_failure);
    }
    Ok(joined)
}

/// Sends the join request until a node answers. All attempts, including those after a restart, use
/// the same key, so a lost answer does no harm.
async fn request_join(
    files: &IdentityFiles,
    join: &Join,
    joining: &JoinInfo,
) -> Result<Joined, StartError> {
    let der = files.joining_key()?.to_der();
    let mut tries = 1;
    loop {
        let key = NodeKey::from_der(&der)?;
        match peer::join(&join.address, &join.token, joining, key, &Clock::wall()).await {
            Err(JoinError::Unreachable { address, why }) if tries < JOIN_TRIES => {
                tracing::info!(address, why, "nobody answers the join yet");
                tries += 1;
                tokio::time::sleep(JOIN_RETRY_INTERVAL).await;
            }
            Err(JoinError::Refused { why, .. })
                if released_texts::is_temporary_join_refusal(&why) && tries < JOIN_TRIES =>
            {
                tries += 1;
                tokio::time::sleep(JOIN_RETRY_INTERVAL).await;
            }
            answer => return Ok(answer?),
        }
    }
}

impl NodeIdentity {
    pub fn cluster(&self) -> ClusterId {
        self.identity.cluster()
    }

    pub fn node(&self) -> NodeId {
        self.identity.node()
    }

    pub fn incarnation(&self) -> u16 {
        self.credentials.trust().incarnation
    }
}
