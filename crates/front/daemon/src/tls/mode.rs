//! Whether the API uses TLS, and where its certificate comes from.

use std::path::{Path, PathBuf};
use std::time::Duration;

use client::failure::Failure;
use model::Roles;
use peer::Clock;
use rustls::pki_types::ServerName;

use super::certificate_files::CertificateFiles;

/// The TLS mode, determined before the node starts.
#[derive(Clone, Debug)]
pub enum TlsMode {
    /// No TLS, the default on loopback.
    Plain,
    /// A certificate from files.
    CertificateFiles {
        /// The chain.
        certificate: PathBuf,
        /// Its key.
        key: PathBuf,
    },
    /// A certificate issued by the node.
    IssuedCertificate {
        /// Names beside those of the machine.
        extra_names: Vec<ServerName<'static>>,
        /// How long it is valid.
        life: Duration,
    },
}

impl TlsMode {
    /// Reads the files once, so that errors are reported immediately.
    pub fn from_files(certificate: &Path, key: &Path) -> Result<TlsMode, Failure> {
        CertificateFiles::read(certificate, key, &Clock::wall())?;
        Ok(TlsMode::CertificateFiles { certificate: certificate.to_owned(), key: key.to_owned() })
    }

    /// Rejects a mode that a node with these roles cannot provide. With `None` the roles are only known to the data
    /// directory.
    pub fn check(&self, roles: Option<Roles>) -> Result<(), Failure> {
        match self {
            TlsMode::IssuedCertificate { .. } if roles.is_some_and(|roles| !roles.control) => {
                Err(no_authority())
            }
            _ => Ok(()),
        }
    }
}

/// The error on a node without the key of the cluster's authority.
pub(super) fn no_authority() -> Failure {
    Failure::new("cannot issue a certificate for the API: only control nodes have the key of the cluster's authority")
        .hint("give one with `--api-cert FILE --api-key FILE`, or listen on loopback")
}
