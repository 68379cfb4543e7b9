//! Credentials, signatures and single requests for the services of AWS, and for others that speak their protocols.
//!
//! Windlass needs a dozen calls, so their messages are written by hand, in the crates that use them; the SDK would
//! add 66 crates or more. This crate must never retry, show a key, or ask a metadata
//! service unless it was told to.

mod credentials;
mod error;
mod host;
mod service;

pub use credentials::{Credentials, Keys};
pub use error::Error;
pub use service::{Access, Service, encode, xml};

#[cfg(test)]
mod tests;
