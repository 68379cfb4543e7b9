//! The TLS certificate of the API, and the thread that renews it.
//!
//! Certificate files are reloaded when they change. Without such files the node issues its own certificate from the
//! cluster's authority, and renews it in time or when the addresses of the machine change. One thread does this, since
//! both need blocking I/O. It ends with the node, and after an error the current certificate stays in use until it
//! expires.

mod certificate_files;
mod issued;
mod mode;
mod pins;

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::Duration;

use api::tls::{Certificate, SharedCertificate};
use node::Node;
use peer::Clock;
use rustls::pki_types::ServerName;

use certificate_files::CertificateFiles;
use client::failure::Failure;
use issued::IssuedCertificate;
pub use mode::TlsMode;
use mode::no_authority;
use pins::Pins;

/// The module for `--log`.
const LOG_TARGET: &str = concat!("windlass::", module_path!());

/// The source of certificates.
enum Source {
    CertificateFiles(CertificateFiles),
    IssuedCertificate(IssuedCertificate),
}

impl Source {
    /// Returns a new certificate if it is time for one. An error is to be logged.
    fn refresh(&mut self) -> Result<Option<Certificate>, String> {
        match self {
            Source::CertificateFiles(certificate_files) => certificate_files.refresh(),
            Source::IssuedCertificate(own) => own.refresh(),
        }
    }

    /// Tells `doctor` when a certificate expires, unless the node renews it by itself.
    fn note_expiry(&self, certificate: &Certificate, until_s: &AtomicU64) {
        if let Source::CertificateFiles(_) = self {
            until_s.store(certificate.expires_s().unwrap_or(0), Ordering::Relaxed);
        }
    }

    fn refresh_interval(&self) -> Duration {
        match self {
            Source::CertificateFiles(_) => certificate_files::REFRESH_INTERVAL,
            Source::IssuedCertificate(own) => own.refresh_interval(),
        }
    }
}

/// The current certificate and the thread that renews it.
pub(super) struct Tls {
    pub(super) certificate: SharedCertificate,
    /// Ends the thread on drop.
    _end: SyncSender<()>,
    _thread: JoinHandle<()>,
}

impl Tls {
    /// Loads or issues the first certificate and starts the thread; `None` if TLS is off. A certificate issued by the
    /// node is also valid for the `advertised` host. Local clients of the same user find it published for the addresses
    /// in `local`.
    pub(super) fn begin(
        mode: TlsMode,
        listen_ip: IpAddr,
        advertised: Option<String>,
        node: &Node,
        local: &[String],
    ) -> Result<Option<Tls>, Failure> {
        let clock = Clock::wall();
        let (source, first) = match mode {
            TlsMode::Plain => {
                Pins::clear(local);
                return Ok(None);
            }
            TlsMode::CertificateFiles { certificate, key } => {
                let (certificate_files, first) =
                    CertificateFiles::read(&certificate, &key, &clock)?;
                (Source::CertificateFiles(certificate_files), first)
            }
            TlsMode::IssuedCertificate { mut extra_names, life } => {
                let authority = node.authority().ok_or_else(no_authority)?;
                extra_names.extend(advertised.and_then(|host| ServerName::try_from(host).ok()));
                let (issued, first) =
                    IssuedCertificate::issue(authority, listen_ip, extra_names, life, clock)?;
                (Source::IssuedCertificate(issued), first)
            }
        };

        let until_s = node.api_certificate_until_s();
        source.note_expiry(&first, &until_s);
        let mut pins = Pins::at(local);
        pin(&mut pins, &first);
        let certificate = SharedCertificate::new(first);

        let (end, ended) = sync_channel(1);
        let renewer = CertificateRenewer {
            source,
            certificate: certificate.clone(),
            pins,
            until_s,
            last_warning: String::new(),
        };
        let thread = background::Essential
            .spawn_thread("certificate", move || renewer.run(|pause| ended.recv_timeout(pause)));
        let thread = thread.map_err(|error| Failure::new(format!("cannot start: {error}")))?;
        Ok(Some(Tls { certificate, _end: end, _thread: thread }))
    }
}

/// A service may have no home directory; its clients then have to configure the authority.
fn pin(pins: &mut Pins, certificate: &Certificate) {
    if let Err(error) = pins.publish(certificate.own()) {
        tracing::warn!(target: LOG_TARGET, %error, "cannot save the certificate for clients of this user");
    }
}

struct CertificateRenewer {
    source: Source,
    certificate: SharedCertificate,
    pins: Pins,
    until_s: Arc<AtomicU64>,
    /// The last error that was logged, to avoid repeating it.
    last_warning: String,
}

impl CertificateRenewer {
    fn run(mut self, mut pause: impl FnMut(Duration) -> Result<(), RecvTimeoutError>) {
        while pause(self.source.refresh_interval()) == Err(RecvTimeoutError::Timeout) {
            match self.source.refresh() {
                Ok(None) => {}
                Ok(Some(certificate)) => {
                    // Publish it before use, so that local clients always know the current certificate.
                    pin(&mut self.pins, &certificate);
                    self.source.note_expiry(&certificate, &self.until_s);
                    self.certificate.replace(certificate);
                    self.last_warning.clear();
                    tracing::info!(target: LOG_TARGET, "the API shows a new certificate");
                }
                Err(why) if why == self.last_warning => {}
                Err(why) => {
                    tracing::warn!(target: LOG_TARGET, why, "the API keeps its current certificate");
                    self.last_warning = why;
                }
            }
        }
    }
}
