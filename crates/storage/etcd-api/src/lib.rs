//! The part of etcd's v3 API that Windlass calls as a client and serves to `etcdctl`.
//!
//! The `.proto` files have etcd's package names, service names and field numbers, and leave out the calls that
//! Windlass has no use for. This crate must never know what Windlass stores in a key.

use std::fmt;

#[allow(missing_docs, clippy::all, clippy::too_many_lines, unreachable_pub)]
mod generated {
    pub mod etcdserverpb {
        tonic::include_proto!("etcdserverpb");
    }
    pub mod mvccpb {
        tonic::include_proto!("mvccpb");
    }
}

/// The services, with their requests and responses.
pub use generated::etcdserverpb;
/// Keys with their values, and changes to them.
pub use generated::mvccpb;

impl fmt::Debug for etcdserverpb::AuthenticateRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AuthenticateRequest").field("name", &self.name).finish_non_exhaustive()
    }
}

impl fmt::Debug for etcdserverpb::AuthenticateResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AuthenticateResponse").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::etcdserverpb::{AuthenticateRequest, AuthenticateResponse};

    #[test]
    fn passwords_and_tokens_are_never_printed() {
        let request = AuthenticateRequest { name: "ada".into(), password: "hidden".into() };
        let response = AuthenticateResponse { header: None, token: "hidden".into() };
        let printed = format!("{request:?} {response:?}");
        assert!(printed.contains("ada") && !printed.contains("hidden"), "{printed}");
    }
}
