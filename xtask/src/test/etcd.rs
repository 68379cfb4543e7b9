//! `etcd` and `etcdctl`, for the tests of the journal in etcd and of the keyspace.
//!
//! Debian's packages are unpacked below the target directory. Installing the server would start a service.

use anyhow::Result;

use super::debian;
use crate::workspace;

/// Fetches both programs, unless they are there.
pub(crate) fn fetch() -> Result<()> {
    let dir = workspace::target_directory()?.join("etcd");
    if dir.exists() {
        return Ok(());
    }
    debian::unpack(&["etcd-server", "etcd-client"], &dir)
}
