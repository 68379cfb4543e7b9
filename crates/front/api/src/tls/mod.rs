//! TLS for the listener: its certificate, and the handshakes.
//!
//! Tokens and output must not cross a network in plain text. This module does not know where
//! certificates come from: the caller supplies one, and replaces it in time
//! ([`SharedCertificate::replace`]).
//!
//! It must never ask clients for a certificate: the token alone identifies the caller.

mod certificate;
mod handshake;
mod purpose;
mod shared_certificate;

#[cfg(test)]
pub(crate) use certificate::tests::of;
pub use certificate::{Certificate, CertificateError};
pub(crate) use handshake::{OptionalTls, Stream, tcp};
pub use shared_certificate::SharedCertificate;
