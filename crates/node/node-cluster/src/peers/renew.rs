//! Renews the certificates of workers, also those that have expired, are not valid yet, or are from before a restore.
//!
//! The new key is committed before the certificate is sent, so that only the latest key of a node can bring it back.
//! A node that was removed is never readmitted, and one that is connected only if its certificate is from the future.

use std::time::Duration;

use model::text::duration_ms;
use model::{Hinted, NodeId, Refused};
use peer::returning::ReturningNode;
use peer::service::Refused as ServiceRefusal;
use peer::token::AdmissionRequest;
use peer::{CertificateDer, CertificateInfo, Identity, PublicKey, Refusal};
use proto::record::SetMemberKey;
use proto::record::command::Kind;
use proto::record::set_member_key::{AfterExpiry, FormerWorker};
use query::View;

use super::admit::{Joins, as_stored};

const REMOVED: Hinted = Hinted::constant(
    "the node was removed from the cluster",
    "to join as a new node, use `windlass join` with a new token and an empty data directory",
);
const CONNECTED: Hinted = Hinted::constant(
    "a node with this id is connected",
    "if this data directory is a copy, join as a new node: `windlass join` with a new token and an empty data directory",
);
const NOT_RESTORED: &str = "the restored cluster does not expect this node: it joined after the snapshot, was removed, or is back already";
const TOKEN_HINT: &str = "`windlass cluster token --roles worker` on a control node prints a token; `windlass join HOST --token TOKEN` with this data directory then keeps the node and its data";

impl Joins<'_> {
    /// Renews the certificate of a member that has presented a valid one.
    pub(crate) async fn renew(
        &self,
        known: Identity,
        key: &PublicKey,
    ) -> Result<CertificateDer<'static>, ServiceRefusal> {
        let view = self.state.view().await.map_err(unavailable)?;
        if view.state.members().get(known.node).is_none() {
            return Err(forbidden("the node is not a member of the cluster"));
        }
        let certificate = self.certify_member(known, key)?;
        self.commit_key(known.node, key, None).await?;
        Ok(certificate)
    }

    /// Renews the certificate of a worker that cannot connect with its own.
    pub(crate) async fn readmit(
        &self,
        returning: ReturningNode,
    ) -> Result<CertificateDer<'static>, ServiceRefusal> {
        let credentials = &self.this_node.credentials;
        let old = returning.certified(&credentials.trust()).map_err(|refusal| match refusal {
            Refusal::Revoked { .. } => forbidden(REMOVED),
            other => forbidden(other),
        })?;
        let identity = old.identity;
        if identity.roles.control {
            return Err(forbidden(Hinted::new(
                "a control node renews its certificate itself, with the authority's key",
                "copy `peer/authority.*` from the data directory of another control node",
            )));
        }

        let view = self.state.view().await.map_err(unavailable)?;
        if identity.incarnation < self.this_node.incarnation() {
            return self.take_back(&view, old, &returning).await;
        }
        let member = view.state.members().get(identity.node).ok_or_else(|| forbidden(REMOVED))?;
        let now_s = credentials.clock().now_s();
        let claim = Claim {
            recorded_key: member.key_hash,
            keys: [returning.old_key.hash(), returning.key.hash()],
            expired_s: now_s.saturating_sub(old.until_s),
        };
        // After a brief jump of the clocks, its own session may go on with its previous certificate.
        let is_own_session = now_s < old.from_s && claim.has_latest_key();
        if view.connections.contains_key(&identity.node) && !is_own_session {
            return Err(forbidden(CONNECTED));
        }
        let certificate = self.certify_member(identity, &returning.key)?;

        let after_expiry = match claim.why_token_is_needed(self.certificate_grace) {
            Some(why) => Some(use_token(&view, identity, &returning, now_s, &why)?),
            None => member.key_hash.map(|hash| AfterExpiry::OldKeyHash(hash.to_vec())),
        };
        self.commit_key(identity.node, &returning.key, after_expiry).await?;
        Ok(certificate)
    }

    /// Certifies a worker from before a restore or a recovery, if that would have trusted it.
    async fn take_back(
        &self,
        view: &View,
        old: CertificateInfo,
        returning: &ReturningNode,
    ) -> Result<CertificateDer<'static>, ServiceRefusal> {
        let members = view.state.members();
        let node = old.identity.node;
        if members.is_empty() {
            return Err(unavailable("the node has not announced itself yet"));
        }

        let next_key = returning.key.hash();
        let is_repeated = members.get(node).is_some_and(|known| known.key_hash == Some(next_key));
        if !is_repeated {
            let unknown = || forbidden(Hinted::new(NOT_RESTORED, TOKEN_HINT));
            let former = members.former_worker(node).ok_or_else(unknown)?;
            let now_s = self.this_node.credentials.clock().now_s();
            let claim = Claim {
                recorded_key: former.key_hash,
                keys: [returning.old_key.hash(), next_key],
                expired_s: now_s.saturating_sub(old.until_s),
            };
            if let Some(why) = claim.why_token_is_needed_after_restore(self.certificate_grace) {
                return Err(forbidden(Hinted::new(why, TOKEN_HINT)));
            }
        }

        let certificate = self.certify_member(old.identity, &returning.key)?;
        let former = AfterExpiry::FormerWorker(FormerWorker {});
        self.commit_key(node, &returning.key, Some(former)).await?;
        Ok(certificate)
    }

    fn certify_member(
        &self,
        known: Identity,
        key: &PublicKey,
    ) -> Result<CertificateDer<'static>, ServiceRefusal> {
        let this_node = self.this_node;
        let authority = this_node.authority.as_ref();
        let authority =
            authority.ok_or_else(|| unavailable("this node cannot issue certificates"))?;
        let identity = Identity { incarnation: this_node.incarnation(), ..known };
        let now_s = this_node.credentials.clock().now_s();
        authority.certify(&identity, key, self.certificate_life, now_s).map_err(unavailable)
    }

    async fn commit_key(
        &self,
        node: NodeId,
        key: &PublicKey,
        after_expiry: Option<AfterExpiry>,
    ) -> Result<(), ServiceRefusal> {
        let set =
            SetMemberKey { node_id: node.to_bytes(), key_hash: key.hash().to_vec(), after_expiry };
        match self.committer.commit(Kind::SetMemberKey(set)).await {
            Ok(_) => Ok(()),
            Err(Refused::Invalid(why)) => Err(forbidden(why)),
            Err(other) => Err(unavailable(other)),
        }
    }
}

/// What speaks for a member that asks to be readmitted.
struct Claim {
    recorded_key: Option<[u8; 32]>,
    /// The keys that it holds: that of its certificate, and the next one, which is recorded if an answer was lost.
    keys: [[u8; 32]; 2],
    /// How long ago its certificate has expired; 0 if it has not, as when it comes from the future.
    expired_s: u64,
}

impl Claim {
    fn has_latest_key(&self) -> bool {
        self.recorded_key.is_some_and(|recorded| self.keys.contains(&recorded))
    }

    /// A certificate that is still valid counts with any key: it may have been renewed after the snapshot.
    fn why_token_is_needed_after_restore(&self, grace: Duration) -> Option<String> {
        if self.expired_s == 0 {
            return None;
        }
        self.why_token_is_needed(grace)
    }

    fn why_token_is_needed(&self, grace: Duration) -> Option<String> {
        if self.expired_s > grace.as_secs() {
            let ago = duration_ms(self.expired_s.saturating_mul(1000));
            return Some(format!(
                "it expired {ago} ago, which is more than `--certificate-grace` allows"
            ));
        }
        match self.recorded_key {
            Some(_) if self.has_latest_key() => None,
            Some(_) => Some("the node has had a newer key since".to_owned()),
            None if self.expired_s == 0 => None,
            None => Some("it was issued by a version that did not record its key".to_owned()),
        }
    }
}

/// Checks the join token of a member that needs one for this reason.
fn use_token(
    view: &View,
    identity: Identity,
    returning: &ReturningNode,
    now_s: u64,
    why: &str,
) -> Result<AfterExpiry, ServiceRefusal> {
    let Some((id, secret)) = &returning.token else {
        return Err(forbidden(Hinted::new(why, TOKEN_HINT)));
    };
    let asked =
        AdmissionRequest { secret, node: identity.node, roles: identity.roles, key: returning.key };
    let admitted = match view.state.members().join_token(id.0) {
        Some(token) => as_stored(*id, token).readmit(&asked, now_s),
        None => Err(peer::token::Refused::Unknown),
    };
    admitted.map_err(|refused| forbidden(format!("{why}, and {refused}")))?;
    Ok(AfterExpiry::TokenId(id.0.to_vec()))
}

fn forbidden(why: impl std::fmt::Display) -> ServiceRefusal {
    ServiceRefusal::Forbidden(why.to_string())
}

fn unavailable(why: impl std::fmt::Display) -> ServiceRefusal {
    ServiceRefusal::Unavailable(why.to_string())
}

#[cfg(test)]
mod tests {
    use peer::ca::GRACE;

    use super::*;

    fn needs_token(recorded_key: Option<u8>, expired_s: u64, grace: Duration) -> bool {
        let recorded_key = recorded_key.map(|key| [key; 32]);
        let claim = Claim { recorded_key, keys: [[1; 32], [2; 32]], expired_s };
        claim.why_token_is_needed(grace).is_some()
    }

    #[test]
    fn the_latest_key_is_enough_for_a_year_unless_that_is_forbidden() {
        let year_s = 365 * 24 * 3600;
        assert!(!needs_token(Some(1), year_s, GRACE));
        assert!(!needs_token(Some(2), year_s, GRACE), "the last answer was lost");
        assert!(needs_token(Some(1), year_s + 1, GRACE));
        assert!(needs_token(Some(1), 1, Duration::ZERO));
        assert!(needs_token(Some(3), 1, GRACE));
        assert!(needs_token(None, 1, GRACE));
    }

    #[test]
    fn after_a_restore_an_unknown_key_is_enough_until_its_certificate_expires() {
        let needs_token = |recorded_key: u8, expired_s| {
            let recorded_key = Some([recorded_key; 32]);
            let claim = Claim { recorded_key, keys: [[1; 32], [2; 32]], expired_s };
            claim.why_token_is_needed_after_restore(GRACE).is_some()
        };
        assert!(!needs_token(3, 0));
        assert!(needs_token(3, 1));
        assert!(!needs_token(1, 1));
    }

    #[test]
    fn a_certificate_from_the_future_needs_no_token_unless_it_was_replaced() {
        assert!(!needs_token(Some(1), 0, Duration::ZERO));
        assert!(!needs_token(None, 0, Duration::ZERO));
        assert!(needs_token(Some(3), 0, GRACE));
    }
}
