//! The certificate of a local node, published next to the copy of its token (see `token`).
//!
//! With it `windlass ps` needs no extra flags on the node's own machine, whatever names the certificate is for. Only
//! the owner can write to the directory, so a certificate found there can be trusted.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use peer::files::certificate_pem;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use super::token::{make_private_dir, published_path, write_atomic};

/// The file for the node at `addr`; `None` if the user has no state directory.
pub(crate) fn path(addr: &str) -> Option<PathBuf> {
    published_path(addr).map(|path| path.with_extension("crt"))
}

/// Whether this file lists the certificate. Ask only after the node has presented it: before, the node may not have
/// issued it yet.
pub(crate) fn is_published(path: &Path, certificate: &CertificateDer<'_>) -> bool {
    let mut published = CertificateDer::pem_file_iter(path).into_iter().flatten();
    published.any(|published| published.is_ok_and(|published| published == *certificate))
}

/// Inside of a task, the certificate of its node or of that node's authority. The variable holds either the PEM text
/// or the name of its file.
pub(crate) fn of_task() -> Vec<CertificateDer<'static>> {
    let value = std::env::var("WINDLASS_NODE_CERT").unwrap_or_default();
    let text = if value.starts_with('/') {
        fs::read(value).unwrap_or_default()
    } else {
        value.into_bytes()
    };
    CertificateDer::pem_slice_iter(&text).filter_map(Result::ok).collect()
}

/// Certificates published for local clients of the same user; removed on drop.
pub(crate) struct Pins {
    paths: Vec<PathBuf>,
    /// The published certificates, newest first.
    certificates: Vec<CertificateDer<'static>>,
}

/// The current certificate and its predecessor, which a client may have received just before a renewal.
const PINS_MAX: usize = 2;

impl Pins {
    /// For a node that clients reach at these addresses.
    pub(crate) fn at(addrs: &[String]) -> Pins {
        let paths = addrs.iter().filter_map(|addr| path(addr)).collect();
        Pins { paths, certificates: Vec::new() }
    }

    /// Removes certificates that an earlier node published at these addresses, because this one does not use TLS.
    pub(crate) fn clear(addrs: &[String]) {
        drop(Pins::at(addrs));
    }

    /// Publishes a certificate in addition to the previous one. Call this before the listener presents it.
    pub(crate) fn publish(&mut self, certificate: &CertificateDer<'static>) -> io::Result<()> {
        self.certificates.insert(0, certificate.clone());
        self.certificates.truncate(PINS_MAX);
        let text: String = self.certificates.iter().map(certificate_pem).collect();
        for path in &self.paths {
            make_private_dir(path.parent().unwrap_or(Path::new("/")))?;
            write_atomic(path, text.as_bytes())?;
        }
        Ok(())
    }
}

impl Drop for Pins {
    fn drop(&mut self) {
        for path in &self.paths {
            // Errors are ignored: the file may be gone, and a stale one does no harm because no other node has this
            // key.
            let _ = fs::remove_file(path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_two_are_published_while_the_node_serves() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("nodes/127.0.0.1_7400.crt");
        let mut pins = Pins { paths: vec![path.clone()], certificates: Vec::new() };
        let certificate = |byte| CertificateDer::from(vec![byte; 100]);
        for byte in 1..=3 {
            pins.publish(&certificate(byte)).unwrap();
        }
        let read: Vec<_> = CertificateDer::pem_file_iter(&path).unwrap().collect();
        let read: Vec<_> = read.into_iter().map(Result::unwrap).collect();
        assert_eq!(read, [certificate(3), certificate(2)]);
        drop(pins);
        assert!(!path.exists());
    }
}
