//! Finds the node of this machine, to which the lines of its crontabs and its timers belong.
//!
//! Their programs and files are here. On another node they would fail, or succeed with the wrong files.

use std::fs;
use std::os::unix::fs::MetadataExt;

use client::Client;
use import::ImportedJob;
use proto::api::GetServerRequest;
use users::Key;

use crate::failure::Failure;
use crate::listener::listener;

/// A node whose process runs on this machine.
#[derive(Debug)]
pub(super) struct LocalNode {
    pub(super) name: String,
    uid: u32,
}

impl LocalNode {
    /// The node that the client calls, unless it is on another machine or in a container.
    pub(super) async fn find(client: &Client) -> Result<Option<LocalNode>, Failure> {
        let server = client.rpc.clone().get_server(GetServerRequest {}).await;
        let server = server.map_err(|status| client.failure("ask for the node's name", &status))?;
        let server = server.into_inner();
        if listener(&client.addr, server.pid).await.is_none() {
            return Ok(None);
        }
        let process = fs::metadata(format!("/proc/{}", server.pid)).ok();
        Ok(process.map(|process| LocalNode { name: server.node_name, uid: process.uid() }))
    }

    /// Fails if a job has a user as whom this node cannot start it.
    pub(super) fn check_users(&self, jobs: &[ImportedJob]) -> Result<(), Failure> {
        if self.uid == 0 {
            return Ok(());
        }
        let own = Key::Uid(self.uid).look_up().map_or_else(|_| self.uid.to_string(), |it| it.name);
        let mut users = jobs.iter().map(|job| &job.definition.job.run_as);
        let Some(other) = users.find(|user| **user != own) else { return Ok(()) };
        let name = &self.name;
        Err(Failure::new(format!(
            "the node `{name}` runs as `{own}`, so it cannot start jobs as `{other}`; nothing is registered"
        ))
        .hint(format!("run the node as root; or if the file names no user, give `--run-as {own}`")))
    }
}
