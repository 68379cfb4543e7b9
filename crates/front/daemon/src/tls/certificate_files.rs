//! A certificate and key from files, which someone else renews.

use std::fs::{self, File, Metadata};
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use api::tls::{Certificate, CertificateError};
use client::failure::Failure;
use peer::Clock;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// The module for `--log`.
const LOG_TARGET: &str = concat!("windlass::", module_path!());

/// How often the files are checked for changes.
pub(super) const REFRESH_INTERVAL: Duration = Duration::from_secs(2);
/// The largest file that is read.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// From this time before expiry on, a certificate that has not been replaced is reported.
const EXPIRY_WARNING_S: u64 = 7 * 24 * 3600;

/// The files and their last valid content.
#[derive(Debug)]
pub(super) struct CertificateFiles {
    certificate: PathBuf,
    key: PathBuf,
    clock: Clock,
    seen: Option<[Stamp; 2]>,
    shown: Certificate,
}

/// Changes whenever a file is written or replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Stamp {
    inode: u64,
    bytes: u64,
    modified: (i64, i64),
}

impl CertificateFiles {
    /// Reads the files.
    pub(super) fn read(
        certificate: &Path,
        key: &Path,
        clock: &Clock,
    ) -> Result<(CertificateFiles, Certificate), Failure> {
        let seen = stamps(certificate, key);
        let first = read(certificate, key, clock)?;
        let files = CertificateFiles {
            certificate: certificate.to_owned(),
            key: key.to_owned(),
            clock: clock.clone(),
            seen,
            shown: first.clone(),
        };
        Ok((files, first))
    }

    /// Reloads the files if they have changed. If certificate and key do not match, they may be in the middle of a
    /// replacement, so they are read again next time.
    pub(super) fn refresh(&mut self) -> Result<Option<Certificate>, String> {
        let stamps = stamps(&self.certificate, &self.key);
        if stamps.is_some() && stamps == self.seen {
            return self.expiry_warning().map_or(Ok(None), Err);
        }
        let read = read(&self.certificate, &self.key, &self.clock);
        let read = read.map_err(|failure| failure.message)?;
        self.seen = stamps;
        self.shown = read.clone();
        Ok(Some(read))
    }

    fn expiry_warning(&self) -> Option<String> {
        let now_s = self.clock.now_s();
        let file = self.certificate.display();
        match (self.shown.check(now_s), self.shown.check(now_s + EXPIRY_WARNING_S)) {
            (Err(why), _) => Some(format!("`{file}`: {why}")),
            (Ok(()), Err(CertificateError::Expired)) => {
                Some(format!("`{file}`: the certificate expires within a week"))
            }
            _ => None,
        }
    }
}

fn stamps(certificate: &Path, key: &Path) -> Option<[Stamp; 2]> {
    let stamp = |path| {
        let meta = fs::metadata(path).ok()?;
        let modified = (meta.mtime(), meta.mtime_nsec());
        Some(Stamp { inode: meta.ino(), bytes: meta.len(), modified })
    };
    Some([stamp(certificate)?, stamp(key)?])
}

fn read(certificate: &Path, key: &Path, clock: &Clock) -> Result<Certificate, Failure> {
    let cannot = |what: &str, path: &Path, why: String| {
        Failure::new(format!("cannot use {what} `{}`: {why}", path.display()))
    };
    let (text, _) =
        bytes(certificate).map_err(|why| cannot("the certificate", certificate, why))?;
    let chain = CertificateDer::pem_slice_iter(&text).collect::<Result<Vec<_>, _>>();
    let chain = chain.map_err(|error| cannot("the certificate", certificate, error.to_string()))?;
    let (text, meta) = bytes(key).map_err(|why| cannot("the key", key, why))?;
    if is_exposed(&meta) {
        let path = key.display();
        return Err(cannot("the key", key, "other users of this machine can read it".to_owned())
            .hint(format!("`chmod 600 {path}`; and if somebody may have read it, replace it")));
    }
    let private = PrivateKeyDer::from_pem_slice(&text);
    let private = private.map_err(|error| {
        cannot("the key", key, error.to_string())
            .hint("the key must be in PEM format, without a passphrase")
    })?;
    let unusable = |why: CertificateError| cannot("the certificate", certificate, why.to_string());
    let read = Certificate::new(chain, private).map_err(unusable)?;
    read.check(clock.now_s()).map_err(unusable)?;
    for why in read.warnings() {
        tracing::warn!(target: LOG_TARGET, "the certificate `{}` may be rejected by clients: {why}", certificate.display());
    }
    Ok(read)
}

fn bytes(path: &Path) -> Result<(Vec<u8>, Metadata), String> {
    let read = || {
        let file = File::open(path)?;
        let meta = file.metadata()?;
        let mut bytes = Vec::new();
        file.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
        Ok((bytes, meta))
    };
    read().map_err(|error: std::io::Error| error.to_string())
}

/// Only the owner may read a key. If root owns it, its group may read it as well.
fn is_exposed(meta: &Metadata) -> bool {
    let allowed = if meta.uid() == 0 { 0o040 } else { 0 };
    meta.mode() & 0o077 & !allowed != 0
}
