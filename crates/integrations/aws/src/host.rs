//! What `reqsign` needs of this machine to find credentials and to sign: files, programs, HTTP and hashes.

use std::net::IpAddr;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use bytes::Bytes;
use reqsign_core::crypto::CryptoProvider;
use reqsign_core::{
    CommandExecute, CommandOutput, Context, Env, Error, FileRead, HttpSend, Result,
};
use ring::{digest, hmac};
use rustix::process::{Pid, Signal, kill_process_group};
use system::blocking::blocking;

const TIMEOUT: Duration = Duration::from_secs(10);
const ANSWER_BYTES_MAX: usize = 1 << 20;

#[derive(Clone, Copy, Debug)]
struct Host {
    uses_role: bool,
}

pub(crate) fn context(environment: impl Env, uses_role: bool) -> Context {
    let host = Host { uses_role };
    Context::new()
        .with_env(environment)
        .with_file_read(host)
        .with_http_send(host)
        .with_command_execute(host)
        .with_crypto(host)
}

/// A profile can name the metadata service as the source of its role, whatever the chain leaves out.
fn metadata_service(address: IpAddr) -> Option<&'static str> {
    let is_one = match address.to_canonical() {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => address.segments()[..2] == [0xfd00, 0xec2],
    };
    is_one.then_some("a metadata service, and use of this machine's role was not enabled")
}

fn failed(cause: impl ToString) -> Error {
    Error::unexpected(cause.to_string())
}

impl FileRead for Host {
    async fn file_read(&self, path: &str) -> Result<Vec<u8>> {
        let path = path.to_owned();
        Ok(blocking(move || std::fs::read(path)).await.map_err(failed)??)
    }
}

impl HttpSend for Host {
    async fn http_send(&self, request: http::Request<Bytes>) -> Result<http::Response<Bytes>> {
        let mut client = http_client::Client::new(TIMEOUT, ANSWER_BYTES_MAX);
        if !self.uses_role {
            client.forbids = metadata_service;
        }
        Ok(client.send(request.map(Vec::from)).await.map_err(failed)?.map(Bytes::from))
    }
}

/// For the `credential_process` of a profile.
impl CommandExecute for Host {
    async fn command_execute(&self, program: &str, arguments: &[&str]) -> Result<CommandOutput> {
        let mut command = Command::new(program);
        command.args(arguments).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let child = command.process_group(0).spawn()?;
        let group = Pid::from_child(&child);
        // Always on another thread, or the timeout could not pass on a runtime that has one.
        let waiting = tokio::task::spawn_blocking(move || child.wait_with_output());
        let ended = tokio::time::timeout(TIMEOUT, waiting).await;
        let Ok(ended) = ended else {
            // Its thread ends with it.
            let _ = kill_process_group(group, Signal::KILL);
            return Err(failed(format!("`{program}` was killed after {} s", TIMEOUT.as_secs())));
        };
        let ended = ended.map_err(failed)??;
        let status = ended.status.code().unwrap_or(-1);
        Ok(CommandOutput { status, stdout: ended.stdout, stderr: ended.stderr })
    }
}

impl CryptoProvider for Host {
    fn sha1(&self, input: &[u8]) -> Result<[u8; 20]> {
        array(digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, input))
    }

    fn sha256(&self, input: &[u8]) -> Result<[u8; 32]> {
        array(digest::digest(&digest::SHA256, input))
    }

    fn hmac_sha1(&self, key: &[u8], input: &[u8]) -> Result<[u8; 20]> {
        array(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, key), input))
    }

    fn hmac_sha256(&self, key: &[u8], input: &[u8]) -> Result<[u8; 32]> {
        array(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), input))
    }
}

fn array<const LENGTH: usize>(hash: impl AsRef<[u8]>) -> Result<[u8; LENGTH]> {
    hash.as_ref().try_into().map_err(failed)
}
