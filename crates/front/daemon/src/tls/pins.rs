//! Publishes the node's certificate for clients on its own machine, where [`client::pin`] finds it.

use std::path::{Path, PathBuf};
use std::{fs, io};

use client::pin::path;
use peer::files::certificate_pem;
use rustls::pki_types::CertificateDer;
use system::private_file::make_private_dir;

use crate::kept_file::KeptFile;

/// Certificates published for local clients of the same user; removed on drop.
pub(super) struct Pins {
    paths: Vec<PathBuf>,
    /// The published certificates, newest first.
    certificates: Vec<CertificateDer<'static>>,
    kept: Vec<KeptFile>,
}

/// The current certificate and its predecessor, which a client may have received just before a renewal.
const PINS_MAX: usize = 2;

impl Pins {
    /// For a node that clients reach at these addresses.
    pub(super) fn at(addrs: &[String]) -> Pins {
        let paths = addrs.iter().filter_map(|addr| path(addr)).collect();
        Pins { paths, certificates: Vec::new(), kept: Vec::new() }
    }

    /// Removes certificates that an earlier node published at these addresses, because this one does not use TLS.
    pub(super) fn clear(addrs: &[String]) {
        drop(Pins::at(addrs));
    }

    /// Publishes a certificate in addition to the previous one. Call this before the listener presents it.
    pub(super) fn publish(&mut self, certificate: &CertificateDer<'static>) -> io::Result<()> {
        self.certificates.insert(0, certificate.clone());
        self.certificates.truncate(PINS_MAX);
        let text: String = self.certificates.iter().map(certificate_pem).collect();
        self.kept.clear();
        for path in &self.paths {
            make_private_dir(path.parent().unwrap_or(Path::new("/")))?;
            self.kept.push(KeptFile::write(path, text.as_bytes())?);
        }
        Ok(())
    }
}

impl Drop for Pins {
    fn drop(&mut self) {
        self.kept.clear();
        for path in &self.paths {
            // Errors are ignored: the file may be gone, and a stale one does no harm because no other node has this
            // key.
            let _ = fs::remove_file(path);
        }
    }
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::pem::PemObject;

    use super::*;

    #[test]
    fn the_latest_two_are_published_while_the_node_serves() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("nodes/127.0.0.1_7400.crt");
        let mut pins =
            Pins { paths: vec![path.clone()], certificates: Vec::new(), kept: Vec::new() };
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
