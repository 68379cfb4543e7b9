//! The files with the certificates and keys of a node and, on control nodes, of the authority.
//!
//! ```text
//! DATA_DIR/peer/  authority.crt    of the cluster's authority: everybody may know it
//!                 authority.first  its first certificate, if that had to be replaced: join tokens name this one
//!                 authority.key    on control nodes alone
//!                 node.pem         the node's certificate and its key: one file, so that they never part
//!                 joining.key      the key of a join that was not answered yet
//!                 next.key         the same for a renewal
//!                 removed          empty; the node was told that it is removed, and has had no certificate since
//! ```
//!
//! All are PEM files that only their owner can read, and they are replaced atomically. A key that other users
//! can read is rejected.

use std::fs::{self, DirBuilder};
use std::io::{self};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use model::ClusterId;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::{Authority, CertificateInfo, Error, NodeKey, ca};

const AUTHORITY_CERTIFICATE: &str = "authority.crt";
const FIRST_CERTIFICATE: &str = "authority.first";
const AUTHORITY_KEY: &str = "authority.key";
const NODE_IDENTITY: &str = "node.pem";
const JOINING_KEY: &str = "joining.key";
const NEXT_KEY: &str = "next.key";
const REMOVED: &str = "removed";
/// The maximum size of a file, in bytes.
const FILE_BYTES_MAX: u64 = 64 << 10;

/// Reads and writes the files in one directory.
#[derive(Clone, Debug)]
pub struct IdentityFiles {
    dir: PathBuf,
}

/// A node's certificate and private key.
#[derive(Debug)]
pub struct OwnCertificate {
    /// The certificate.
    pub certificate: CertificateDer<'static>,
    /// The key it is for.
    pub key: NodeKey,
    /// The content of the certificate.
    pub certified: CertificateInfo,
}

impl OwnCertificate {
    /// Combines a certificate with its key, and checks that they match.
    pub fn new(
        certificate: CertificateDer<'static>,
        key: NodeKey,
    ) -> Result<OwnCertificate, Error> {
        let unfit = |why| Error::Unfit { why };
        let certified = CertificateInfo::read(&certificate);
        let certified =
            certified.ok_or_else(|| unfit("the certificate is not a node certificate"))?;
        let read = webpki::EndEntityCert::try_from(&certificate);
        let read = read.map_err(|_| unfit("the certificate cannot be read"))?;
        let spki = rcgen::PublicKeyData::subject_public_key_info(&key.public());
        if read.subject_public_key_info().as_ref() != spki {
            return Err(unfit("the certificate is for another key"));
        }
        Ok(OwnCertificate { certificate, key, certified })
    }
}

impl IdentityFiles {
    /// Opens `DATA_DIR/peer`, which is created if necessary.
    pub fn open(data_dir: &Path) -> Result<IdentityFiles, Error> {
        let dir = data_dir.join("peer");
        // On a frozen disk `mkdir` blocks even if the directory exists, and `doctor` only reads.
        if dir.is_dir() {
            return Ok(IdentityFiles { dir });
        }

        let created = DirBuilder::new().recursive(true).mode(0o700).create(&dir);
        match created {
            Ok(()) => Ok(IdentityFiles { dir }),
            Err(source) => Err(Error::File { what: "cannot create", path: dir, source }),
        }
    }

    /// Stores the authority's certificate and key, on a control node.
    pub fn save_authority(&self, authority: &Authority) -> Result<(), Error> {
        // Write the key first, because a certificate without a key is taken for that of a worker.
        self.write(AUTHORITY_KEY, &pem("PRIVATE KEY", authority.key().secret_der()))?;
        self.save_certificate(authority.certificate())
    }

    /// Stores the certificate of the trusted authority.
    pub fn save_certificate(&self, authority: &CertificateDer<'_>) -> Result<(), Error> {
        self.remove(FIRST_CERTIFICATE)?;
        self.write(AUTHORITY_CERTIFICATE, &certificate_pem(authority))
    }

    /// Replaces the authority's certificate if it is out of date, as when it was made under a wrong clock.
    /// Nodes ignore its dates, but most clients of the API do not.
    pub fn keep_authority_in_date(&self, authority: &Authority, now_s: u64) -> Result<(), Error> {
        let latest = self.latest_certificate()?;
        if latest.is_some_and(|latest| ca::is_in_date(&latest, now_s)) {
            return Ok(());
        }

        let renewed = authority.sign_again(now_s)?;
        self.write(FIRST_CERTIFICATE, &certificate_pem(authority.certificate()))?;
        self.write(AUTHORITY_CERTIFICATE, &certificate_pem(&renewed))?;
        tracing::warn!(
            "the certificate of the cluster's authority was out of date and is replaced; clients that reject the former one need the output of `windlass cluster ca`"
        );
        Ok(())
    }

    /// Stores the node's certificate and key.
    pub fn save_own(&self, own: &OwnCertificate) -> Result<(), Error> {
        let certificate = certificate_pem(&own.certificate);
        let key = own.key.to_der();
        self.write(NODE_IDENTITY, &(certificate + &pem("PRIVATE KEY", key.secret_der())))?;
        self.remove(REMOVED)
    }

    /// Records that the cluster has removed this node. A snapshot from before would not know that.
    pub fn note_removal(&self) -> Result<(), Error> {
        self.write(REMOVED, "")
    }

    /// Whether that was recorded.
    pub fn was_removed(&self) -> bool {
        self.dir.join(REMOVED).exists()
    }

    /// The key for joining the cluster. It is created on the first attempt and kept until the join succeeds,
    /// so that repeated attempts are recognized as the same node, even after a crash.
    pub fn joining_key(&self) -> Result<NodeKey, Error> {
        self.pending_key(JOINING_KEY)
    }

    /// Deletes the joining key, after the result of the join has been stored.
    pub fn remove_joining_key(&self) -> Result<(), Error> {
        self.remove(JOINING_KEY)
    }

    /// The key for the next certificate. The cluster records it before it answers, so it has to outlast a lost
    /// answer and a crash.
    pub(crate) fn next_key(&self) -> Result<NodeKey, Error> {
        self.pending_key(NEXT_KEY)
    }

    /// Deletes that key, after it has been stored with its certificate.
    pub(crate) fn remove_next_key(&self) -> Result<(), Error> {
        self.remove(NEXT_KEY)
    }

    /// The certificate by which nodes and join tokens know the authority; `None` if the node has not joined a
    /// cluster yet.
    pub fn certificate(&self) -> Result<Option<CertificateDer<'static>>, Error> {
        match self.read_certificate(FIRST_CERTIFICATE)? {
            Some(first) => Ok(Some(first)),
            None => self.latest_certificate(),
        }
    }

    /// The authority's certificate for clients of the API.
    pub fn latest_certificate(&self) -> Result<Option<CertificateDer<'static>>, Error> {
        self.read_certificate(AUTHORITY_CERTIFICATE)
    }

    /// The authority; `None` if this node does not have its key.
    pub fn authority(&self, cluster: ClusterId) -> Result<Option<Authority>, Error> {
        let (Some(certificate), Some(text)) = (self.certificate()?, self.read(AUTHORITY_KEY)?)
        else {
            return Ok(None);
        };
        let key = PrivateKeyDer::from_pem_slice(&text)
            .map_err(|error| self.damaged(AUTHORITY_KEY, error))?;
        let authority = Authority::from_parts(cluster, certificate, &key);
        authority.map(Some).map_err(|error| self.damaged(AUTHORITY_KEY, error))
    }

    /// The node's certificate and key; `None` if it has none yet.
    pub fn own(&self) -> Result<Option<OwnCertificate>, Error> {
        let Some(text) = self.read(NODE_IDENTITY)? else { return Ok(None) };
        let certificate = CertificateDer::from_pem_slice(&text);
        let certificate = certificate.map_err(|error| self.damaged(NODE_IDENTITY, error))?;
        let key = PrivateKeyDer::from_pem_slice(&text);
        let key = key.map_err(|error| self.damaged(NODE_IDENTITY, error))?;
        let own = NodeKey::from_der(&key).and_then(|key| OwnCertificate::new(certificate, key));
        own.map(Some).map_err(|error| self.damaged(NODE_IDENTITY, error))
    }

    fn pending_key(&self, name: &str) -> Result<NodeKey, Error> {
        if let Some(text) = self.read(name)? {
            let key = PrivateKeyDer::from_pem_slice(&text);
            return NodeKey::from_der(&key.map_err(|error| self.damaged(name, error))?);
        }
        let key = NodeKey::generate()?;
        self.write(name, &pem("PRIVATE KEY", key.to_der().secret_der()))?;
        Ok(key)
    }

    fn read_certificate(&self, name: &str) -> Result<Option<CertificateDer<'static>>, Error> {
        let Some(text) = self.read(name)? else { return Ok(None) };
        let read = CertificateDer::from_pem_slice(&text);
        read.map(Some).map_err(|error| self.damaged(name, error))
    }

    fn read(&self, name: &str) -> Result<Option<Vec<u8>>, Error> {
        let path = self.dir.join(name);
        let metadata = match fs::metadata(&path) {
            Ok(metadata) => metadata,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(Error::File { what: "cannot read", path, source }),
        };
        let is_public = [AUTHORITY_CERTIFICATE, FIRST_CERTIFICATE].contains(&name);
        if !is_public && metadata.permissions().mode() & 0o077 != 0 {
            return Err(Error::Exposed { path });
        }
        if metadata.len() > FILE_BYTES_MAX {
            return Err(self.damaged(name, "it is too large"));
        }
        let text = fs::read(&path);
        text.map(Some).map_err(|source| Error::File { what: "cannot read", path, source })
    }

    fn remove(&self, name: &str) -> Result<(), Error> {
        let path = self.dir.join(name);
        match fs::remove_file(&path) {
            Err(source) if source.kind() != io::ErrorKind::NotFound => {
                Err(Error::File { what: "cannot remove", path, source })
            }
            _ => Ok(()),
        }
    }

    fn write(&self, name: &str, text: &str) -> Result<(), Error> {
        let path = self.dir.join(name);
        let written = system::durable::write(&path, text.as_bytes());
        written.map_err(|source| Error::File { what: "cannot write", path, source })
    }

    fn damaged(&self, name: &str, why: impl ToString) -> Error {
        Error::Damaged { path: self.dir.join(name), why: why.to_string() }
    }
}

/// Whether a data directory has the key of an authority.
pub fn has_authority(data_dir: &Path) -> bool {
    data_dir.join("peer").join(AUTHORITY_KEY).exists()
}

/// Encodes a certificate as PEM.
pub fn certificate_pem(certificate: &CertificateDer<'_>) -> String {
    pem("CERTIFICATE", certificate)
}

fn pem(label: &str, der: &[u8]) -> String {
    let base64 = STANDARD.encode(der);
    let mut text = format!("-----BEGIN {label}-----\n");
    for line in base64.as_bytes().chunks(64) {
        text.extend(line.iter().map(|byte| char::from(*byte)));
        text.push('\n');
    }
    text + &format!("-----END {label}-----\n")
}

#[cfg(test)]
mod tests {
    use model::NodeId;
    use uuid::Uuid;

    use super::*;
    use crate::ca::LIFE;
    use crate::{Identity, Roles};

    const NOW_S: u64 = 4_000_000_000;

    fn identity() -> Identity {
        let cluster = ClusterId(Uuid::from_u128(1));
        let node = NodeId(Uuid::from_u128(2));
        Identity { cluster, incarnation: 4, node, roles: Roles::BOTH }
    }

    fn own(authority: &Authority) -> OwnCertificate {
        let key = NodeKey::generate().unwrap();
        let certificate = authority.certify(&identity(), &key.public(), LIFE, NOW_S);
        OwnCertificate::new(certificate.unwrap(), key).unwrap()
    }

    #[test]
    fn files_round_trip_and_are_private() {
        let dir = tempfile::tempdir().unwrap();
        let files = IdentityFiles::open(dir.path()).unwrap();
        let cluster = identity().cluster;
        assert!(files.authority(cluster).unwrap().is_none() && files.own().unwrap().is_none());
        let authority = Authority::create(cluster, NOW_S).unwrap();
        files.save_authority(&authority).unwrap();
        let first = own(&authority);
        files.save_own(&first).unwrap();
        for name in [AUTHORITY_KEY, NODE_IDENTITY, AUTHORITY_CERTIFICATE] {
            let mode = fs::metadata(files.dir.join(name)).unwrap().permissions().mode();
            assert_eq!(mode & 0o777, 0o600, "{name}");
        }
        let again = IdentityFiles::open(dir.path()).unwrap();
        assert_eq!(again.own().unwrap().unwrap().certified, first.certified);
        let read = again.authority(cluster).unwrap().unwrap();
        assert_eq!(read.certificate(), authority.certificate());
        // A renewal replaces the certificate and the key together.
        let renewed = own(&authority);
        files.save_own(&renewed).unwrap();
        let read = again.own().unwrap().unwrap();
        assert_eq!(read.key.public(), renewed.key.public());
        assert_eq!(read.certified, renewed.certified);
    }

    #[test]
    fn an_authority_that_is_out_of_date_is_signed_again_and_keeps_its_name_in_tokens() {
        let dir = tempfile::tempdir().unwrap();
        let files = IdentityFiles::open(dir.path()).unwrap();
        let cluster = identity().cluster;
        let authority = Authority::create(cluster, NOW_S).unwrap();
        files.save_authority(&authority).unwrap();
        let latest = || files.latest_certificate().unwrap().unwrap();
        files.keep_authority_in_date(&authority, NOW_S).unwrap();
        assert_eq!(latest(), *authority.certificate());

        let later_s = NOW_S + 57 * 365 * 24 * 3600;
        assert!(!ca::is_in_date(&latest(), later_s));
        files.keep_authority_in_date(&authority, later_s).unwrap();
        assert!(ca::is_in_date(&latest(), later_s));
        let trust = crate::Trust::new(cluster, identity().incarnation, latest());
        let usage = webpki::KeyUsage::server_auth();
        assert!(crate::verify::check(&trust, &own(&authority).certificate, usage, NOW_S).is_ok());
        let read = files.authority(cluster).unwrap().unwrap();
        assert_eq!(read.certificate(), authority.certificate());
    }

    #[test]
    fn worker_stores_no_authority_key() {
        let dir = tempfile::tempdir().unwrap();
        let files = IdentityFiles::open(dir.path()).unwrap();
        let authority = Authority::create(identity().cluster, NOW_S).unwrap();
        files.save_certificate(authority.certificate()).unwrap();
        assert_eq!(files.certificate().unwrap().as_ref(), Some(authority.certificate()));
        assert!(files.authority(identity().cluster).unwrap().is_none());
    }

    #[test]
    fn exposed_or_damaged_keys_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let files = IdentityFiles::open(dir.path()).unwrap();
        let authority = Authority::create(identity().cluster, NOW_S).unwrap();
        files.save_authority(&authority).unwrap();
        let path = files.dir.join(AUTHORITY_KEY);
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
        let error = files.authority(identity().cluster).unwrap_err();
        assert!(matches!(error, Error::Exposed { .. }), "{error}");
        assert!(error.to_string().contains("hint: chmod 600"), "{error}");
        files.write(AUTHORITY_KEY, "-----BEGIN").unwrap();
        let error = files.authority(identity().cluster).unwrap_err();
        assert!(matches!(error, Error::Damaged { .. }), "{error}");
        let other = Authority::create(identity().cluster, NOW_S).unwrap();
        files.save_own(&own(&authority)).unwrap();
        let text = fs::read_to_string(files.dir.join(NODE_IDENTITY)).unwrap();
        let (certificate, _) = text.split_once("-----BEGIN PRIVATE").unwrap();
        let mixed = format!("{certificate}{}", pem("PRIVATE KEY", other.key().secret_der()));
        files.write(NODE_IDENTITY, &mixed).unwrap();
        assert!(matches!(files.own(), Err(Error::Damaged { .. })));
    }
}
