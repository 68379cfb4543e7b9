//! What the cluster stores of a join token, and the decision whom to admit with it.
//!
//! This code is pure: the time is passed in, and decisions are returned as values, so that it can be part of
//! the replicated state.

use std::time::Duration;

use model::{ClusterId, Hint, NodeId};
use rustls::pki_types::CertificateDer;

use super::{JoinToken, Secret, TokenId, equal};
use crate::ca::fingerprint;
use crate::clock::check_time;
use crate::random::random;
use crate::{Error, PublicKey, Roles};

/// The default lifetime of a token.
pub const LIFE: Duration = Duration::from_secs(3600);
/// The maximum lifetime of a token.
pub const LIFE_MAX: Duration = Duration::from_secs(7 * 24 * 3600);
/// The maximum number of nodes that one token can admit.
pub const USES_MAX: u32 = 1000;

/// A join token as the cluster stores it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredToken {
    /// The public id of the token.
    pub id: TokenId,
    /// The SHA-256 of its secret.
    pub secret_hash: [u8; 32],
    /// The roles that joining nodes may take.
    pub roles: Roles,
    /// When it expires, in seconds since 1970.
    pub expires_s: u64,
    /// How many nodes it can admit.
    pub uses_max: u32,
    /// The nodes it has admitted, each with the hash of its key.
    pub used_by: Vec<(NodeId, [u8; 32])>,
}

/// A node's request to be admitted.
#[derive(Clone, Debug)]
pub struct AdmissionRequest<'a> {
    /// The secret from its token.
    pub secret: &'a Secret,
    /// The id that it has chosen.
    pub node: NodeId,
    /// The requested roles.
    pub roles: Roles,
    /// The public key to be certified. The node has proved that it holds the private key.
    pub key: PublicKey,
}

/// How a node is admitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// For the first time. Commit [`StoredToken::add_use`] before issuing the certificate.
    First,
    /// Repeated, because the answer was lost. This does not count as another use.
    Again,
}

/// Why a node is not admitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// The token does not exist or the secret is wrong; the answer does not reveal which.
    #[error(
        "the cluster does not know this join token{hint}",
        hint = Hint("`windlass cluster token` prints a new one")
    )]
    Unknown,
    /// The token has expired.
    #[error(
        "the join token has expired{hint}",
        hint = Hint("`windlass cluster token` prints a new one")
    )]
    Expired,
    /// The token has admitted as many nodes as it may.
    #[error(
        "the join token was used up: it was for {uses_max} node(s){hint}",
        hint = Hint("`windlass cluster token` prints a new one")
    )]
    UsedUp {
        /// How many nodes it was for.
        uses_max: u32,
    },
    /// The token does not allow the requested roles.
    #[error(
        "the join token is for nodes with {allowed}, not with {requested}{hint}",
        hint = Hint(format!("ask for `--roles {allowed}`, or for another token"))
    )]
    Roles {
        /// The allowed roles.
        allowed: Roles,
        /// The requested roles.
        requested: Roles,
    },
    /// There is a node with this id already, and nothing shows that it is the same one.
    #[error(
        "node {node} is a member already{hint}",
        hint = Hint("a copied data directory cannot be used for a new node: join with an empty one")
    )]
    Member {
        /// The id of the node.
        node: NodeId,
    },
}

impl StoredToken {
    /// Creates a token for `uses_max` nodes. Returns it together with what the cluster stores. `now_s` is in
    /// seconds since 1970.
    pub fn make(
        cluster: ClusterId,
        authority: &CertificateDer<'_>,
        roles: Roles,
        life: Duration,
        uses_max: u32,
        now_s: u64,
    ) -> Result<(JoinToken, StoredToken), Error> {
        check_time(now_s)?;
        if life > LIFE_MAX || life.as_secs() == 0 {
            return Err(Error::Unfit {
                why: "the lifetime of a join token must be between a second and 7 days",
            });
        }
        if !(1..=USES_MAX).contains(&uses_max) || !(roles.control || roles.worker) {
            return Err(Error::Unfit { why: "a join token is for 1 to 1,000 nodes with a role" });
        }
        let id = TokenId(random()?);
        let secret = Secret::generate()?;
        let expires_s = now_s + life.as_secs();
        let secret_hash = secret.hash();
        let authority = fingerprint(authority);
        let stored =
            StoredToken { id, secret_hash, roles, expires_s, uses_max, used_by: Vec::new() };
        Ok((JoinToken { cluster, roles, expires_s, id, secret, authority }, stored))
    }

    /// Decides whether the node may join. `is_member` says whether the cluster already has a node with this
    /// id.
    pub fn admit(
        &self,
        requested: &AdmissionRequest<'_>,
        is_member: bool,
        now_s: u64,
    ) -> Result<Admission, Refused> {
        self.check(requested, now_s)?;
        let node = requested.node;
        // The same node with the same key repeats its request, which no other node could do.
        if self.used_by.contains(&(node, requested.key.hash())) {
            return Ok(Admission::Again);
        }
        if is_member || self.used_by.iter().any(|(used, _)| *used == node) {
            return Err(Refused::Member { node });
        }
        if self.used_by.len() >= self.uses_max as usize {
            return Err(Refused::UsedUp { uses_max: self.uses_max });
        }
        Ok(Admission::First)
    }

    /// Decides whether a member that has proved its identity may get a new certificate with this token.
    pub fn readmit(&self, requested: &AdmissionRequest<'_>, now_s: u64) -> Result<(), Refused> {
        self.check(requested, now_s)?;
        let is_repeated = self.used_by.contains(&(requested.node, requested.key.hash()));
        if !is_repeated && self.used_by.len() >= self.uses_max as usize {
            return Err(Refused::UsedUp { uses_max: self.uses_max });
        }
        Ok(())
    }

    /// Records that the node was admitted.
    pub fn add_use(&mut self, node: NodeId, key: &PublicKey) {
        self.used_by.push((node, key.hash()));
    }

    fn check(&self, requested: &AdmissionRequest<'_>, now_s: u64) -> Result<(), Refused> {
        if !equal(&requested.secret.hash(), &self.secret_hash) {
            return Err(Refused::Unknown);
        }
        if now_s > self.expires_s {
            return Err(Refused::Expired);
        }
        if !requested.roles.within(self.roles) {
            return Err(Refused::Roles { allowed: self.roles, requested: requested.roles });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::NodeKey;

    const NOW_S: u64 = 4_000_000_000;

    fn make(roles: Roles, uses_max: u32) -> (JoinToken, StoredToken) {
        let authority = CertificateDer::from(vec![1, 2, 3]);
        let cluster = ClusterId(Uuid::from_u128(1));
        StoredToken::make(cluster, &authority, roles, LIFE, uses_max, NOW_S).unwrap()
    }

    fn node(number: u128) -> NodeId {
        NodeId(Uuid::from_u128(number))
    }

    fn requested(token: &JoinToken, number: u128, key: PublicKey) -> AdmissionRequest<'_> {
        AdmissionRequest { secret: &token.secret, node: node(number), roles: Roles::WORKER, key }
    }

    fn key() -> PublicKey {
        NodeKey::generate().unwrap().public()
    }

    #[test]
    fn token_admits_a_limited_number_of_nodes_once_each() {
        let (token, mut stored) = make(Roles::BOTH, 2);
        let first = key();
        for (number, key) in [(1, first), (2, key())] {
            let requested = requested(&token, number, key);
            assert_eq!(stored.admit(&requested, false, NOW_S), Ok(Admission::First));
            stored.add_use(requested.node, &key);
        }
        let third = stored.admit(&requested(&token, 3, key()), false, NOW_S);
        assert_eq!(third, Err(Refused::UsedUp { uses_max: 2 }));
        // The answer was lost. The node, which is a member by now, asks again without using up the token.
        let again = stored.admit(&requested(&token, 1, first), true, NOW_S);
        assert_eq!(again, Ok(Admission::Again));
    }

    #[test]
    fn existing_node_ids_are_refused() {
        let (token, mut stored) = make(Roles::BOTH, 5);
        let refused = Err(Refused::Member { node: node(1) });
        assert_eq!(stored.admit(&requested(&token, 1, key()), true, NOW_S), refused);
        stored.add_use(node(1), &key());
        assert_eq!(stored.admit(&requested(&token, 1, key()), false, NOW_S), refused);
    }

    #[test]
    fn secret_expiry_and_roles_are_checked() {
        let (token, stored) = make(Roles::WORKER, 1);
        let (other, _) = make(Roles::WORKER, 1);
        let wrong = stored.admit(&requested(&other, 1, key()), false, NOW_S);
        assert_eq!(wrong, Err(Refused::Unknown));
        let late = NOW_S + LIFE.as_secs() + 1;
        assert_eq!(stored.admit(&requested(&token, 1, key()), false, late), Err(Refused::Expired));
        let more = AdmissionRequest { roles: Roles::BOTH, ..requested(&token, 1, key()) };
        let refused = Refused::Roles { allowed: Roles::WORKER, requested: Roles::BOTH };
        assert_eq!(stored.admit(&more, false, NOW_S), Err(refused));
        assert!(token.names(&CertificateDer::from(vec![1, 2, 3])));
        assert!(!token.names(&CertificateDer::from(vec![1, 2, 4])));
    }

    #[test]
    fn limits_are_checked() {
        let make = |life, uses_max| {
            let authority = CertificateDer::from(vec![]);
            let cluster = ClusterId(Uuid::nil());
            StoredToken::make(cluster, &authority, Roles::BOTH, life, uses_max, NOW_S).is_err()
        };
        assert!(make(LIFE_MAX * 2, 1) && make(Duration::ZERO, 1));
        assert!(make(LIFE, 0) && make(LIFE, USES_MAX + 1));
    }
}
