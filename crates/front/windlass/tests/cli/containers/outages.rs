//! Bad moments of an engine and of its registry, for the test with random failures. Each is over when it returns.

use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::{Child, Stdio};
use std::time::Duration;

use rustix::process::Signal;

use super::engine::Engine;
use super::*;
use crate::node::unique_addr;

/// A registry without passwords that has the image `tool`.
pub(super) struct FlakyRegistry {
    settings: std::path::PathBuf,
    address: SocketAddr,
    server: Child,
}

impl FlakyRegistry {
    pub(super) fn start(engine: &Engine) -> FlakyRegistry {
        let address = TcpListener::bind(unique_addr()).unwrap().local_addr().unwrap();
        let settings = engine.dir.path().join("flaky.yaml");
        let storage = engine.dir.path().join("flaky");
        let text = format!(
            "version: 0.1\nstorage: {{filesystem: {{rootdirectory: {}}}}}\nhttp: {{addr: '{address}'}}\n",
            storage.display()
        );
        fs::write(&settings, text).unwrap();

        let registry = FlakyRegistry { server: serve(&settings, address), settings, address };
        engine.docker(&["tag", "tool", &registry.image()]);
        engine.docker(&["push", &registry.image()]);
        engine.docker(&["rmi", &registry.image()]);
        registry
    }

    pub(super) fn image(&self) -> String {
        format!("{}/tool:1", self.address)
    }

    /// Is gone for this time, at whose beginning `pull` is called.
    pub(super) fn fail(&mut self, time: Duration, pull: impl FnOnce()) {
        self.kill();
        pull();
        testkit::pause(time);
        self.server = serve(&self.settings, self.address);
    }

    fn kill(&mut self) {
        let _ = self.server.kill();
        let _ = self.server.wait();
    }
}

impl Drop for FlakyRegistry {
    fn drop(&mut self) {
        self.kill();
    }
}

fn serve(settings: &Path, address: SocketAddr) -> Child {
    let mut command = testkit::needs::command("docker-registry");
    command.arg("serve").arg(settings).stdout(Stdio::null()).stderr(Stdio::null());
    let server = command.spawn().unwrap();
    until(|| TcpStream::connect(address).ok());
    server
}

impl Engine {
    pub(super) fn stay_down(&mut self, time: Duration) {
        self.stop(Signal::TERM);
        testkit::pause(time);
        self.start_again();
    }

    pub(super) fn hang(&self, time: Duration) {
        self.signal(Signal::STOP);
        testkit::pause(time);
        self.signal(Signal::CONT);
    }

    /// It must have been started on a disk of its own.
    pub(super) fn fill_disk(&self, time: Duration) {
        let filler = self.dir.path().join("data/filler");
        let filled = io::copy(&mut io::repeat(1), &mut fs::File::create(&filler).unwrap());
        assert_eq!(filled.unwrap_err().kind(), io::ErrorKind::StorageFull);
        testkit::pause(time);
        fs::remove_file(filler).unwrap();
    }
}
