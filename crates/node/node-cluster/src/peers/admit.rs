//! Creates join tokens, and admits nodes that present one.
//!
//! Any control node can do this: each has the cluster's authority, and the use of a token is
//! committed before a certificate is issued.

use std::time::Duration;

use model::{Cause, Hinted, NodeId, Refused, Roles};
use peer::service::{JoiningNode, Refused as ServiceRefusal};
use peer::token::{Admission, AdmissionRequest, StoredToken, TokenId};
use peer::{Identity, JoinToken, call_back, journal_number};
use proto::peer::Joined;
use proto::record::command::Kind;
use proto::record::{self};
use proto::released_texts::TEMPORARILY_UNAVAILABLE;
use query::View;
use state_machine::Answer;

use crate::commit::{Committer, unexpected};
use crate::identity::NodeIdentity;
use crate::peer_listener::PeerListener;
use crate::read::StateReader;
use crate::store::{JournalStore, check_newcomer};

/// Options of a new join token.
#[derive(Clone, Copy, Debug)]
pub struct NewJoinToken {
    /// The roles that nodes with this token may take.
    pub roles: Roles,
    /// How long the token is valid.
    pub life: Duration,
    /// How many nodes it admits.
    pub uses_max: u32,
}

/// Admits nodes to the cluster, and certifies them.
#[derive(Clone, Copy)]
pub struct Joins<'a> {
    pub state: &'a StateReader,
    pub committer: &'a Committer,
    pub this_node: &'a NodeIdentity,
    pub peer_listener: &'a PeerListener,
    pub certificate_life: Duration,
    pub certificate_grace: Duration,
    pub store: Option<&'a dyn JournalStore>,
}

impl Joins<'_> {
    /// Creates a join token, and opens the listener for the nodes that will use it. The token's
    /// secret is returned only here.
    pub async fn create_token(
        &self,
        new: NewJoinToken,
        because: Cause,
    ) -> Result<(JoinToken, String), Refused> {
        let (token, stored, address) = self.make_token(new).await?;
        let create = record::CreateJoinToken {
            token: Some(stored),
            because: Some(because.into()),
            from: self.committer.source(),
        };
        match self.committer.commit(Kind::CreateJoinToken(create)).await? {
            Answer::JoinTokenCreated => Ok((token, address)),
            other => Err(unexpected(other)),
        }
    }

    /// Makes a join token, which is valid once its record is committed, and opens the listener.
    /// Returns both, and the address of the listener.
    pub async fn make_token(
        &self,
        new: NewJoinToken,
    ) -> Result<(JoinToken, record::JoinToken, String), Refused> {
        let this_node = self.this_node;
        if this_node.is_rehearsal {
            return Err(Refused::conflict("no node can join the rehearsal of a restore"));
        }
        let authority = this_node.authority.as_ref().ok_or_else(|| {
            Refused::Failed(Hinted::new(
                "this node does not have the key of the cluster's authority",
                "ask another control node",
            ))
        })?;

        let now_s = this_node.credentials.clock().now_s();
        let NewJoinToken { roles, life, uses_max } = new;
        let made = StoredToken::make(
            this_node.cluster(),
            authority.certificate(),
            roles,
            life,
            uses_max,
            now_s,
        );
        let (token, stored) = made.map_err(|error| Refused::invalid(error.to_string()))?;

        let opened = self.peer_listener.open(None).await;
        opened.map_err(|error| {
            Refused::Invalid(Hinted::new(
                format!("cannot listen for peers: {error}"),
                "start the node with another `--peer ADDR`",
            ))
        })?;
        let address = self.peer_listener.address().borrow().clone();
        Ok((token, as_record(&stored), address))
    }

    /// Admits a node that has proved possession of its key, or refuses it.
    pub(crate) async fn admit(&self, newcomer: JoiningNode) -> Result<Joined, ServiceRefusal> {
        let view = self.state.view().await.map_err(|refused| not_now(&refused))?;
        let now_s = self.this_node.credentials.clock().now_s();
        check(&view, &newcomer, now_s)?;
        check_announced(&view, self.this_node.node())?;
        if newcomer.roles.control {
            let prefix = self.store.map(JournalStore::prefix);
            check_newcomer(prefix.as_deref(), newcomer.etcd_prefix.as_deref())
                .map_err(|why| ServiceRefusal::Forbidden(why.into()))?;
        }

        let call_back_failure = call_back_failure(&newcomer).await.unwrap_or_default();
        if newcomer.roles.control && !call_back_failure.is_empty() {
            return Err(ServiceRefusal::Forbidden(call_back_failure));
        }

        // Before the commit, so that a node which cannot issue certificates does not use up the token.
        let joined = Joined { call_back_failure, ..self.certify(&view, &newcomer, now_s)? };
        self.commit_admission(newcomer).await?;
        Ok(joined)
    }

    /// Records the new member, and the use of its token.
    async fn commit_admission(&self, newcomer: JoiningNode) -> Result<(), ServiceRefusal> {
        let JoiningNode { token, node, ref name, roles, ref key, ref address, .. } = newcomer;
        let member = record::Member {
            node_id: node.to_bytes(),
            name: name.clone(),
            control: roles.control,
            worker: roles.worker,
            address: address.clone(),
            ..record::Member::default()
        };
        let admit = record::AdmitNode {
            token_id: token.0.to_vec(),
            key_hash: key.hash().to_vec(),
            member: Some(member),
        };

        match self.committer.commit(Kind::AdmitNode(admit)).await {
            Ok(Answer::Admitted) => Ok(()),
            Ok(other) => Err(ServiceRefusal::Unavailable(unexpected(other).to_string())),
            Err(Refused::Unavailable(why)) => {
                Err(ServiceRefusal::Unavailable(format!("{TEMPORARILY_UNAVAILABLE}{why}")))
            }
            Err(Refused::OutcomeUnknown) => Err(ServiceRefusal::Unavailable(format!(
                "{TEMPORARILY_UNAVAILABLE}the leader has changed"
            ))),
            Err(refused) => Err(ServiceRefusal::Forbidden(refused.to_string())),
        }
    }

    fn certify(
        &self,
        view: &View,
        newcomer: &JoiningNode,
        now_s: u64,
    ) -> Result<Joined, ServiceRefusal> {
        let this_node = self.this_node;
        let failed = |error: &dyn std::error::Error| ServiceRefusal::Unavailable(error.to_string());
        let authority = this_node.authority.as_ref();
        let authority = authority.ok_or_else(|| {
            ServiceRefusal::Unavailable("this node cannot issue certificates".to_owned())
        })?;

        let cluster = this_node.cluster();
        let incarnation = this_node.incarnation();
        let identity =
            Identity { cluster, incarnation, node: newcomer.node, roles: newcomer.roles };
        let life = self.certificate_life;
        let certificate = authority.certify(&identity, &newcomer.key, life, now_s);
        let certificate = certificate.map_err(|error| failed(&error))?;
        let sealed_key = if newcomer.roles.control {
            peer::seal::seal(authority, &newcomer.secret, &newcomer.key)
        } else {
            Ok(Vec::new())
        };

        let members = view.state.members().iter();
        let members = members.filter(|(_, member)| member.roles.control).map(|(node, member)| {
            proto::peer::Member { node_id: node.to_bytes(), address: member.address.clone() }
        });
        Ok(Joined {
            certificate: certificate.to_vec(),
            incarnation: incarnation.into(),
            sealed_key: sealed_key.map_err(|error| failed(&error))?,
            members: members.collect(),
            call_back_failure: String::new(),
        })
    }
}

/// Why this node cannot call the newcomer, if that has asked to be called.
async fn call_back_failure(newcomer: &JoiningNode) -> Option<String> {
    let address = Some(&newcomer.call_back_address).filter(|address| !address.is_empty())?;
    let why = call_back::check(address, newcomer.node).await.err()?;
    let message = format!("the cluster cannot call this node back at `{address}`: {why}");
    let hint = "open that port in the firewall, name a reachable address with `--advertise HOST:PORT`, or join with `--roles worker` and without `--peer`";
    Some(Hinted::new(message, hint).into())
}

/// A newcomer learns the addresses of the control nodes from the state. The first token opens the
/// listener, so a script can join before that address is committed, and would then know of no node.
fn check_announced(view: &View, own: NodeId) -> Result<(), ServiceRefusal> {
    if view.state.members().get(own).is_some_and(|member| member.address.is_empty()) {
        let why = format!("{TEMPORARILY_UNAVAILABLE}the node has not announced its address yet");
        return Err(ServiceRefusal::Unavailable(why));
    }
    Ok(())
}

/// Checks early what the state machine checks again when the command is committed.
fn check(view: &View, newcomer: &JoiningNode, now_s: u64) -> Result<(), ServiceRefusal> {
    let members = view.state.members();
    let stored = members.join_token(newcomer.token.0).map(|token| as_stored(newcomer.token, token));
    let unknown = || ServiceRefusal::Forbidden(peer::token::Refused::Unknown.to_string());
    let stored = stored.ok_or_else(unknown)?;
    let JoiningNode { ref secret, node, roles, key, .. } = *newcomer;
    let asked = AdmissionRequest { secret, node, roles, key };
    let admission = stored.admit(&asked, members.get(node).is_some(), now_s);
    let admission = admission.map_err(|refused| ServiceRefusal::Forbidden(refused.to_string()))?;
    let number = journal_number(node);
    let alike = |(other, _): &(NodeId, &std::sync::Arc<state_machine::Member>)| {
        *other != node && journal_number(*other) == number
    };
    if admission == Admission::First && members.iter().any(|member| alike(&member)) {
        return Err(ServiceRefusal::Forbidden(
            Hinted::new(
                "another node has the same number in the journal",
                "remove the data directory and join again, which assigns another number",
            )
            .into(),
        ));
    }
    Ok(())
}

fn as_record(stored: &StoredToken) -> record::JoinToken {
    record::JoinToken {
        id: stored.id.0.to_vec(),
        secret_hash: stored.secret_hash.to_vec(),
        control: stored.roles.control,
        worker: stored.roles.worker,
        expires_ms: stored.expires_s.saturating_mul(1000),
        uses_max: stored.uses_max,
        used_by: Vec::new(),
    }
}

pub(super) fn as_stored(id: TokenId, token: &state_machine::JoinToken) -> StoredToken {
    StoredToken {
        id,
        secret_hash: token.secret_hash,
        roles: token.roles,
        expires_s: token.expires_ms / 1000,
        uses_max: token.uses_max,
        used_by: token.used_by.clone(),
    }
}

fn not_now(refused: &Refused) -> ServiceRefusal {
    ServiceRefusal::Unavailable(format!("{TEMPORARILY_UNAVAILABLE}{refused}"))
}
