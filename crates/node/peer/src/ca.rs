//! The cluster's certificate authority.
//!
//! It is created together with the cluster. Its key is stored on all control nodes, and only there, so that
//! any of them can admit nodes and renew certificates.

use std::fmt;
use std::time::Duration;

use model::ClusterId;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyUsagePurpose, SanType, SerialNumber, date_time_ymd,
};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use sha2::{Digest, Sha256};

use crate::clock::{NOW_S_MIN, check_time};
use crate::identity::{Identity, Serial, uri};
use crate::random::random;
use crate::{Error, NodeKey, PublicKey};

/// The default lifetime of a node's certificate.
pub const LIFE: Duration = Duration::from_secs(30 * 24 * 3600);
/// The maximum lifetime of a certificate, except for the authority's own.
pub const LIFE_MAX: Duration = Duration::from_secs(366 * 24 * 3600);
/// For how long after its expiry a worker's certificate is replaced without a join token, by default and at most.
pub const GRACE: Duration = Duration::from_secs(365 * 24 * 3600);
/// Certificates are valid from this long before they are issued, to allow for clocks that are behind.
pub const BACKDATED: Duration = Duration::from_secs(3600);
/// 20 years, because replacing the authority means creating a new cluster.
const AUTHORITY_LIFE: Duration = Duration::from_secs(20 * 365 * 24 * 3600);

/// Issues certificates for nodes, and for API servers (see `server`).
pub struct Authority {
    cluster: ClusterId,
    key: NodeKey,
    certificate: CertificateDer<'static>,
}

impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Authority({})", self.cluster)
    }
}

impl Authority {
    /// Creates the authority of a new cluster. `now_s` is in seconds since 1970.
    pub fn create(cluster: ClusterId, now_s: u64) -> Result<Authority, Error> {
        let key = NodeKey::generate()?;
        let certificate = self_signed(cluster, &key, now_s)?;
        Ok(Authority { cluster, key, certificate })
    }

    /// Restores an authority from its certificate and key.
    pub fn from_parts(
        cluster: ClusterId,
        certificate: CertificateDer<'static>,
        key: &PrivateKeyDer<'_>,
    ) -> Result<Authority, Error> {
        let key = NodeKey::from_der(key)?;
        let unfit = |why| Error::Unfit { why };
        let read = webpki::EndEntityCert::try_from(&certificate);
        let read = read.map_err(|_| unfit("the authority's certificate cannot be read"))?;
        let spki = rcgen::PublicKeyData::subject_public_key_info(&key.public());
        if read.subject_public_key_info().as_ref() != spki {
            return Err(unfit("the authority's key does not belong to its certificate"));
        }
        Ok(Authority { cluster, key, certificate })
    }

    /// Issues a certificate which says that the holder of the key is this node. It is valid for `life` from
    /// now.
    ///
    /// The caller must check that the requester holds the key and may be this node. `now_s` is in seconds
    /// since 1970.
    pub fn certify(
        &self,
        identity: &Identity,
        key: &PublicKey,
        life: Duration,
        now_s: u64,
    ) -> Result<CertificateDer<'static>, Error> {
        if identity.cluster != self.cluster {
            return Err(Error::Unfit { why: "the node belongs to another cluster" });
        }
        if !(identity.roles.control || identity.roles.worker) {
            return Err(Error::Unfit { why: "the node has no role" });
        }
        let (from_s, until_s) = times(life, now_s)?;
        let mut params = CertificateParams::default();
        params.distinguished_name = name(&format!("Windlass node {}", identity.node));
        let uri = uri(identity, from_s, until_s);
        params.subject_alt_names = vec![SanType::URI(uri.try_into()?)];
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        self.sign(params, key, life, now_s)
    }

    /// Signs a certificate whose names and purposes are already set.
    pub(crate) fn sign(
        &self,
        mut params: CertificateParams,
        key: &PublicKey,
        life: Duration,
        now_s: u64,
    ) -> Result<CertificateDer<'static>, Error> {
        let (from_s, until_s) = times(life, now_s)?;
        let at = |seconds| date_time_ymd(1970, 1, 1) + Duration::from_secs(seconds);
        params.not_before = at(from_s);
        params.not_after = at(until_s);
        params.serial_number = Some(SerialNumber::from_slice(&random_serial()?.0));
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.use_authority_key_identifier_extension = true;
        let issuer = Issuer::new(self::params(self.cluster), self.key.pair());
        Ok(params.signed_by(key, &issuer)?.der().clone())
    }

    /// Signs another certificate for the same name and key, which is valid now. Whatever the authority has
    /// issued verifies against both.
    pub(crate) fn sign_again(&self, now_s: u64) -> Result<CertificateDer<'static>, Error> {
        self_signed(self.cluster, &self.key, now_s)
    }

    /// The cluster it issues certificates for.
    pub fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// Its first certificate, which is public and by which join tokens name it.
    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }

    /// Its private key. Use it only to store it, and to send it in sealed form to other control nodes.
    pub fn key(&self) -> PrivateKeyDer<'static> {
        self.key.to_der()
    }
}

/// The hash by which a join token identifies an authority.
pub fn fingerprint(certificate: &CertificateDer<'_>) -> [u8; 32] {
    Sha256::digest(certificate).into()
}

/// The same as hexadecimal digits, for people to compare.
pub fn fingerprint_text(certificate: &CertificateDer<'_>) -> String {
    hex::encode(fingerprint(certificate))
}

/// Whether an authority's certificate is valid now, and for as long as any certificate that it issues now.
pub(crate) fn is_in_date(certificate: &CertificateDer<'_>, now_s: u64) -> bool {
    let Ok(read) = webpki::EndEntityCert::try_from(certificate) else { return false };
    [now_s, now_s + LIFE_MAX.as_secs()].into_iter().all(|at_s| {
        let at = UnixTime::since_unix_epoch(Duration::from_secs(at_s));
        // The verifier checks the dates before everything else, which fails here.
        let usage = webpki::KeyUsage::server_auth();
        let error = read.verify_for_usage(&[], &[], &[], at, usage, None, None).err();
        !matches!(
            error,
            Some(webpki::Error::CertExpired { .. } | webpki::Error::CertNotValidYet { .. })
        )
    })
}

/// Signs an authority's certificate. Its validity begins at a fixed time in the past, because `now_s` may be
/// ahead.
fn self_signed(
    cluster: ClusterId,
    key: &NodeKey,
    now_s: u64,
) -> Result<CertificateDer<'static>, Error> {
    check_time(now_s)?;
    // A closure, because the library does not export the type of the result.
    let at = |seconds| date_time_ymd(1970, 1, 1) + Duration::from_secs(seconds);
    let mut params = params(cluster);
    params.not_before = at(NOW_S_MIN - BACKDATED.as_secs());
    params.not_after = at(now_s + AUTHORITY_LIFE.as_secs());
    params.serial_number = Some(SerialNumber::from_slice(&random_serial()?.0));
    Ok(params.self_signed(key.pair())?.der().clone())
}

/// The start and end of a certificate's validity.
fn times(life: Duration, now_s: u64) -> Result<(u64, u64), Error> {
    check_time(now_s)?;
    if life > LIFE_MAX || life < Duration::from_secs(1) {
        return Err(Error::Unfit { why: "its lifetime must be between a second and 366 days" });
    }
    // Short lifetimes are backdated less, so that this does not double them.
    let backdated = BACKDATED.min(life / 4).as_secs();
    Ok((now_s.saturating_sub(backdated), now_s + life.as_secs()))
}

fn params(cluster: ClusterId) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = name(&format!("Windlass cluster {cluster}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params
}

fn name(text: &str) -> DistinguishedName {
    let mut name = DistinguishedName::new();
    name.push(DnType::CommonName, text);
    name
}

fn random_serial() -> Result<Serial, Error> {
    let mut serial = random::<16>()?;
    // Make it positive without a leading zero, so that it has 16 bytes in every encoding.
    serial[0] = serial[0] & 0x7f | 0x40;
    Ok(Serial(serial))
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::UnixTime;
    use uuid::Uuid;

    use super::*;
    use crate::identity::{CertificateInfo, Roles};
    use model::NodeId;

    const NOW_S: u64 = 4_000_000_000;

    fn identity() -> Identity {
        let cluster = ClusterId(Uuid::from_u128(1));
        let node = NodeId(Uuid::from_u128(2));
        Identity { cluster, incarnation: 4, node, roles: Roles::BOTH }
    }

    fn authority() -> Authority {
        Authority::create(identity().cluster, NOW_S).unwrap()
    }

    /// Verifies a certificate as TLS does, both for a client and for a server.
    fn verify(
        certificate: &CertificateDer<'_>,
        authority: &Authority,
        at_s: u64,
    ) -> Result<(), webpki::Error> {
        let anchor = webpki::anchor_from_trusted_cert(authority.certificate()).unwrap();
        let anchors = [anchor];
        let end = webpki::EndEntityCert::try_from(certificate)?;
        for usage in [webpki::KeyUsage::client_auth(), webpki::KeyUsage::server_auth()] {
            let at = UnixTime::since_unix_epoch(Duration::from_secs(at_s));
            let algorithms = &[webpki::ring::ECDSA_P256_SHA256];
            end.verify_for_usage(algorithms, &anchors, &[], at, usage, None, None)?;
        }
        Ok(())
    }

    #[test]
    fn certificates_verify_only_against_their_authority() {
        let stranger = authority();
        let authority = authority();
        let key = NodeKey::generate().unwrap();
        let made = authority.certify(&identity(), &key.public(), LIFE, NOW_S).unwrap();
        let read = CertificateInfo::read(&made).unwrap();
        assert_eq!(read.identity, identity());
        assert_eq!((read.from_s, read.until_s), (NOW_S - 3600, NOW_S + LIFE.as_secs()));
        assert_eq!(verify(&made, &authority, NOW_S), Ok(()));
        assert!(verify(&made, &stranger, NOW_S).is_err());
        let again = authority.certify(&identity(), &key.public(), LIFE, NOW_S).unwrap();
        assert_ne!(CertificateInfo::read(&again).unwrap().serial, read.serial);
    }

    #[test]
    fn certificates_expire_and_are_renewed_at_two_thirds() {
        let authority = authority();
        let key = NodeKey::generate().unwrap().public();
        let life = Duration::from_secs(60);
        let made = authority.certify(&identity(), &key, life, NOW_S).unwrap();
        let read = CertificateInfo::read(&made).unwrap();
        assert_eq!((read.from_s, read.until_s), (NOW_S - 15, NOW_S + 60));
        assert_eq!(read.renew_at_s(), NOW_S - 15 + 50);
        assert_eq!(verify(&made, &authority, read.from_s), Ok(()));
        assert_eq!(verify(&made, &authority, read.until_s), Ok(()));
        assert!(verify(&made, &authority, read.from_s - 1).is_err());
        assert!(verify(&made, &authority, read.until_s + 1).is_err());
    }

    #[test]
    fn invalid_requests_are_refused() {
        let authority = authority();
        let key = NodeKey::generate().unwrap().public();
        let refused = |identity: Identity, life| {
            matches!(authority.certify(&identity, &key, life, NOW_S), Err(Error::Unfit { .. }))
        };
        assert!(refused(Identity { cluster: ClusterId(Uuid::nil()), ..identity() }, LIFE));
        let none = Roles { control: false, worker: false };
        assert!(refused(Identity { roles: none, ..identity() }, LIFE));
        assert!(refused(identity(), LIFE_MAX * 2) && refused(identity(), Duration::ZERO));
    }

    #[test]
    fn a_clock_that_is_certainly_wrong_issues_nothing() {
        let early_s = NOW_S_MIN - 1;
        let key = NodeKey::generate().unwrap().public();
        let created = Authority::create(identity().cluster, early_s);
        assert!(matches!(created, Err(Error::ClockIsWrong)));
        let certified = authority().certify(&identity(), &key, LIFE, early_s);
        assert!(matches!(certified, Err(Error::ClockIsWrong)));
        let names = ["alpha.example".try_into().unwrap()];
        let for_server = authority().certify_server(&names, &key, LIFE, early_s);
        assert!(matches!(for_server, Err(Error::ClockIsWrong)));
    }

    #[test]
    fn an_authority_from_the_future_is_valid_now() {
        assert!(is_in_date(authority().certificate(), NOW_S_MIN));
        assert!(!is_in_date(authority().certificate(), NOW_S_MIN - 2 * BACKDATED.as_secs()));
    }

    #[test]
    fn authority_is_restored_from_matching_parts_only() {
        let other = authority();
        let authority = authority();
        let parts = |certificate: &Authority, key: &Authority| {
            let certificate = certificate.certificate().clone();
            Authority::from_parts(identity().cluster, certificate, &key.key())
        };
        let again = parts(&authority, &authority).unwrap();
        let key = NodeKey::generate().unwrap().public();
        let made = again.certify(&identity(), &key, LIFE, NOW_S).unwrap();
        assert_eq!(verify(&made, &authority, NOW_S), Ok(()));
        assert!(parts(&authority, &other).is_err());
    }

    #[test]
    fn node_certificate_cannot_sign() {
        let authority = authority();
        let key = NodeKey::generate().unwrap();
        let node = authority.certify(&identity(), &key.public(), LIFE, NOW_S).unwrap();
        let made_up = Authority { cluster: identity().cluster, key, certificate: node.clone() };
        let below =
            made_up.certify(&identity(), &NodeKey::generate().unwrap().public(), LIFE, NOW_S);
        let below = below.unwrap();
        let anchors = [webpki::anchor_from_trusted_cert(authority.certificate()).unwrap()];
        let end = webpki::EndEntityCert::try_from(&below).unwrap();
        let at = UnixTime::since_unix_epoch(Duration::from_secs(NOW_S));
        let usage = webpki::KeyUsage::client_auth();
        let algorithms = &[webpki::ring::ECDSA_P256_SHA256];
        let between = [node];
        let verified = end.verify_for_usage(algorithms, &anchors, &between, at, usage, None, None);
        assert!(verified.is_err());
    }
}
