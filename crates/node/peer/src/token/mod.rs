//! Join tokens: the texts with which machines join a cluster.
//!
//! A token names the cluster, the allowed roles and the time of expiry. It also contains the hash of the
//! authority's certificate, so that the machine can verify the cluster before it sends anything, and a
//! secret, of which the cluster stores only the hash ([`StoredToken`]). A checksum distinguishes a truncated
//! or mistyped token from one that the cluster refuses.
//!
//! The secret must never be printed, except by [`JoinToken::text`].

mod stored;

use std::fmt;
use std::hint::black_box;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model::{ClusterId, Hint};
use sha2::{Digest, Sha256};
use uuid::Uuid;

pub use stored::{Admission, AdmissionRequest, LIFE, LIFE_MAX, Refused, StoredToken, USES_MAX};

use crate::random::random;
use crate::{Error, Roles};

/// The prefix of join tokens; API tokens start with `wl_`.
const PREFIX: &str = "wlj_";
const VERSION: u8 = 1;
const SECRET_BYTES: usize = 24;
/// Version, roles, cluster, expiry, id, secret, fingerprint, checksum.
const BYTES: usize = 1 + 1 + 16 + 8 + 8 + SECRET_BYTES + 32 + 4;

/// The public id by which the cluster finds a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TokenId(pub [u8; 8]);

impl fmt::Display for TokenId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&hex::encode(self.0))
    }
}

/// A random secret of 192 bits.
#[derive(Clone)]
pub struct Secret([u8; SECRET_BYTES]);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

impl Secret {
    /// Generates a new secret.
    pub fn generate() -> Result<Secret, Error> {
        Ok(Secret(random()?))
    }

    /// Parses a received secret; `None` if its length is wrong.
    pub fn from_bytes(bytes: &[u8]) -> Option<Secret> {
        Some(Secret(bytes.try_into().ok()?))
    }

    /// The secret itself. Send it only to a server that has been verified.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The hash that the cluster stores. A random secret of this length needs neither a salt nor a slow hash.
    pub fn hash(&self) -> [u8; 32] {
        Sha256::digest(self.0).into()
    }
}

/// A join token as its user has it.
#[derive(Clone, Debug)]
pub struct JoinToken {
    /// The cluster that it is for.
    pub cluster: ClusterId,
    /// The roles that joining nodes may take.
    pub roles: Roles,
    /// When it expires, in seconds since 1970.
    pub expires_s: u64,
    /// The id by which the cluster finds it.
    pub id: TokenId,
    /// Its secret.
    pub secret: Secret,
    /// The hash of the authority's certificate.
    pub authority: [u8; 32],
}

/// Why a join token cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The text does not start like a join token.
    #[error(
        "this is not a join token: those begin with `{PREFIX}`{hint}",
        hint = Hint("`windlass cluster token` prints one")
    )]
    NotAToken,
    /// The text is truncated or mistyped.
    #[error(
        "the join token is incomplete or mistyped{hint}",
        hint = Hint("copy the whole token again")
    )]
    Mistyped,
    /// It has a newer format.
    #[error(
        "the join token has format {version}, which this version does not support{hint}",
        hint = Hint("install the cluster's version of windlass on this machine")
    )]
    Version {
        /// The version of its format.
        version: u8,
    },
    /// It is for another cluster than the node is in.
    #[error(
        "the join token is for cluster {found}, but this node is in {expected}{hint}",
        hint = Hint("use another data directory to join as a new node")
    )]
    Cluster {
        /// The cluster of this node.
        expected: ClusterId,
        /// The cluster of the token.
        found: ClusterId,
    },
    /// It has expired.
    #[error(
        "the join token expired {ago_s} s ago{hint}",
        hint = Hint("`windlass cluster token` on a node of the cluster prints a new one; if it is new, compare the clocks of the two machines")
    )]
    Expired {
        /// How long ago it expired, in seconds.
        ago_s: u64,
    },
    /// It does not allow the requested roles.
    #[error(
        "the join token is for nodes with {allowed}, but this node requests {requested}{hint}",
        hint = Hint(format!("ask for `--roles {allowed}`, or for another token"))
    )]
    Roles {
        /// The allowed roles.
        allowed: Roles,
        /// The requested roles.
        requested: Roles,
    },
}

impl JoinToken {
    /// The token as text, including the secret. Give it only to the user who requested it.
    pub fn text(&self) -> String {
        let mut bytes = Vec::with_capacity(BYTES);
        bytes.extend([VERSION, self.roles.to_byte()]);
        bytes.extend(self.cluster.to_bytes());
        bytes.extend(self.expires_s.to_be_bytes());
        bytes.extend(self.id.0);
        bytes.extend(self.secret.0);
        bytes.extend(self.authority);
        bytes.extend(crc32c::crc32c(&bytes).to_be_bytes());
        format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(bytes))
    }

    /// Parses a token. Surrounding white space is ignored.
    pub fn parse(text: &str) -> Result<JoinToken, Fault> {
        let text = text.trim().strip_prefix(PREFIX).ok_or(Fault::NotAToken)?;
        if text.len() > BYTES * 4 {
            return Err(Fault::Mistyped);
        }
        let bytes = URL_SAFE_NO_PAD.decode(text).map_err(|_| Fault::Mistyped)?;
        let (body, sum) = bytes.split_last_chunk().ok_or(Fault::Mistyped)?;
        if crc32c::crc32c(body) != u32::from_be_bytes(*sum) {
            return Err(Fault::Mistyped);
        }
        let (&version, body) = body.split_first().ok_or(Fault::Mistyped)?;
        if version != VERSION {
            return Err(Fault::Version { version });
        }
        fields(body).ok_or(Fault::Mistyped)
    }

    /// Checks whether the token can be used for a node with these roles, as far as that is possible without
    /// asking the cluster.
    ///
    /// `cluster` is the cluster that the node is already in, if any.
    pub fn check(&self, cluster: Option<ClusterId>, roles: Roles, now_s: u64) -> Result<(), Fault> {
        if let Some(expected) = cluster.filter(|cluster| *cluster != self.cluster) {
            return Err(Fault::Cluster { expected, found: self.cluster });
        }
        if now_s > self.expires_s {
            return Err(Fault::Expired { ago_s: now_s - self.expires_s });
        }
        if !roles.within(self.roles) {
            return Err(Fault::Roles { allowed: self.roles, requested: roles });
        }
        Ok(())
    }

    /// Whether the token names the authority with this certificate.
    pub fn names(&self, authority: &rustls::pki_types::CertificateDer<'_>) -> bool {
        equal(&crate::ca::fingerprint(authority), &self.authority)
    }
}

fn fields(body: &[u8]) -> Option<JoinToken> {
    let (&roles, rest) = body.split_first()?;
    let (cluster, rest) = rest.split_first_chunk()?;
    let (expires, rest) = rest.split_first_chunk()?;
    let (id, rest) = rest.split_first_chunk()?;
    let (secret, rest) = rest.split_first_chunk()?;
    Some(JoinToken {
        cluster: ClusterId(Uuid::from_bytes(*cluster)),
        roles: Roles::from_byte(roles)?,
        expires_s: u64::from_be_bytes(*expires),
        id: TokenId(*id),
        secret: Secret(*secret),
        authority: rest.try_into().ok()?,
    })
}

/// Compares in constant time.
fn equal(a: &[u8], b: &[u8]) -> bool {
    let different = a.iter().zip(b).fold(0, |different, (a, b)| black_box(different | (a ^ b)));
    a.len() == b.len() && different == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token() -> JoinToken {
        JoinToken {
            cluster: ClusterId(Uuid::from_u128(1)),
            roles: Roles::WORKER,
            expires_s: 1000,
            id: TokenId([3; 8]),
            secret: Secret::generate().unwrap(),
            authority: [9; 32],
        }
    }

    #[test]
    fn text_round_trips() {
        let token = token();
        let text = token.text();
        let read = JoinToken::parse(&format!("  {text}\n")).unwrap();
        assert_eq!(read.text(), text);
        assert_eq!((read.cluster, read.roles, read.expires_s), (token.cluster, token.roles, 1000));
        assert_eq!((read.id, read.authority), (token.id, token.authority));
        assert!(!format!("{read:?}").contains(&text[60..80]), "Debug hides the secret");
    }

    #[test]
    fn mistyped_characters_are_detected() {
        let text = token().text();
        for at in PREFIX.len()..text.len() {
            let mut chars: Vec<char> = text.chars().collect();
            chars[at] = if chars[at] == 'A' { 'B' } else { 'A' };
            let wrong: String = chars.into_iter().collect();
            assert_eq!(JoinToken::parse(&wrong).unwrap_err(), Fault::Mistyped, "at {at}");
            let cut = JoinToken::parse(&text[..at]).unwrap_err();
            assert_eq!(cut, Fault::Mistyped, "cut at {at}");
        }
        assert_eq!(JoinToken::parse("wl_12_ab").unwrap_err(), Fault::NotAToken);
        assert_eq!(JoinToken::parse("").unwrap_err(), Fault::NotAToken);
        let long = format!("{PREFIX}{}", "A".repeat(100_000));
        assert_eq!(JoinToken::parse(&long).unwrap_err(), Fault::Mistyped);
    }

    #[test]
    fn newer_versions_are_told_from_typos() {
        let mut body = vec![2, 1, 2, 3];
        body.extend(crc32c::crc32c(&body).to_be_bytes());
        let text = format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(body));
        assert_eq!(JoinToken::parse(&text).unwrap_err(), Fault::Version { version: 2 });
    }

    #[test]
    fn unsuitable_tokens_are_refused_offline() {
        let token = token();
        let other = ClusterId(Uuid::from_u128(2));
        assert_eq!(token.check(None, Roles::WORKER, 1000), Ok(()));
        assert_eq!(token.check(Some(token.cluster), Roles::WORKER, 0), Ok(()));
        let cluster = Fault::Cluster { expected: other, found: token.cluster };
        assert_eq!(token.check(Some(other), Roles::WORKER, 0), Err(cluster));
        assert_eq!(token.check(None, Roles::WORKER, 1007), Err(Fault::Expired { ago_s: 7 }));
        let roles = Fault::Roles { allowed: Roles::WORKER, requested: Roles::BOTH };
        assert_eq!(token.check(None, Roles::BOTH, 0), Err(roles));
    }
}
