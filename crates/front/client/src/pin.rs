//! The certificate of a local node, published next to the copy of its token (see `token`).
//!
//! With it `windlass ps` needs no extra flags on the node's own machine, whatever names the certificate is for. Only
//! the owner can write to the directory, so a certificate found there can be trusted.

use std::fs;
use std::path::{Path, PathBuf};

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use super::token::published_path;

/// The file for the node at `addr`; `None` if the user has no state directory.
pub fn path(addr: &str) -> Option<PathBuf> {
    published_path(addr).map(|path| path.with_extension("crt"))
}

/// Whether this file lists the certificate. Ask only after the node has presented it: before, the node may not have
/// issued it yet.
pub(crate) fn is_published(path: &Path, certificate: &CertificateDer<'_>) -> bool {
    let text = super::home::access(path, |path| fs::read(path)).unwrap_or_default();
    let mut published = CertificateDer::pem_slice_iter(&text);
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
