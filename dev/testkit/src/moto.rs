//! moto on loopback: a stranger's idea of the APIs of AWS. It checks the wire format, and runs nothing.

use std::fs::{self, File};
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

use crate::command::text;
use crate::polling::until;

/// The region of the clients that [`Moto::boto`] makes.
pub const REGION: &str = "us-east-1";

/// A server, which is killed on drop.
pub struct Moto {
    /// Its endpoint, as `http://127.0.0.1:PORT`.
    pub url: String,
    process: Child,
    dir: TempDir,
}

/// The Python that `cargo xtask test` installs for it, with no way to find credentials.
fn python() -> Command {
    let mut python = Command::new(crate::needs::python("moto"));
    python.env_clear().env("AWS_EC2_METADATA_DISABLED", "true").stdin(Stdio::null());
    python
}

impl Moto {
    /// Starts it, and waits until it listens.
    pub fn start() -> Moto {
        let dir = tempfile::tempdir().unwrap();
        let log = File::create(dir.path().join("log")).unwrap();
        let mut server = python();
        server.args(["-m", "moto.server", "-H", "127.0.0.1", "-p", "0"]).env("HOME", dir.path());
        let process = server.stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap();
        let mut moto = Moto { url: String::new(), process, dir };
        moto.url = until("moto listens", || {
            let log = fs::read_to_string(moto.dir.path().join("log")).unwrap();
            let line = log.split_once("Running on ").and_then(|(_, rest)| rest.split_once('\n'));
            line.map(|(url, _)| url.trim().to_owned()).ok_or_else(|| log.clone())
        });
        moto
    }

    /// Runs Python in which `client("ec2")` is a client of boto3 for it, and returns what it prints.
    #[track_caller]
    pub fn boto(&self, script: &str) -> String {
        let client = format!(
            "import boto3\ndef client(name): return boto3.client(name, endpoint_url='{}', \
             region_name='{REGION}', aws_access_key_id='test', aws_secret_access_key='test')\n",
            self.url
        );
        let mut python = python();
        python.arg("-c").arg(client + script).env("HOME", self.dir.path());
        let output = python.output().unwrap();
        assert!(output.status.success(), "{}", text(&output.stderr));
        text(&output.stdout)
    }
}

impl Drop for Moto {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
