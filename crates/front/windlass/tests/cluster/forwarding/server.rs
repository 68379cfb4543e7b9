//! A receiver as a process on loopback, which can be stopped and started again at the same address.

use std::fs::{self, File};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;
use testkit::{Signal, until};

/// It is killed on drop, and a failed test prints its log.
pub(super) struct Server {
    pub(super) address: SocketAddr,
    pub(super) dir: TempDir,
    command: Command,
    process: Child,
}

impl Server {
    /// Starts the command that `make` returns for an address, in this directory, and waits until it listens.
    pub(super) fn start(dir: TempDir, make: impl FnOnce(SocketAddr) -> Command) -> Server {
        let address = TcpListener::bind(testkit::unique_addr()).unwrap().local_addr().unwrap();
        let (mut command, log) = (make(address), File::create(dir.path().join("log")).unwrap());
        command.current_dir(dir.path()).env("HOME", dir.path()).stdin(Stdio::null());
        let process = command.stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap();
        let server = Server { address, dir, command, process };
        server.wait_listening();
        server
    }

    pub(super) fn signal(&self, signal: Signal) {
        testkit::processes::signal(self.process.id().into(), signal);
    }

    pub(super) fn end(&mut self, signal: Signal) {
        self.signal(signal);
        until("the receiver has exited", || self.process.try_wait().unwrap().is_some());
    }

    pub(super) fn restart_after(&mut self, signal: Signal) {
        self.end(signal);
        self.process = self.command.spawn().unwrap();
        self.wait_listening();
    }

    /// One of its files; empty if it does not exist.
    pub(super) fn read(&self, name: &str) -> String {
        testkit::text(&fs::read(self.dir.path().join(name)).unwrap_or_default())
    }

    fn wait_listening(&self) {
        until("the receiver listens", || TcpStream::connect(self.address).is_ok());
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        if std::thread::panicking() {
            eprintln!("the log of the receiver:\n{}", self.read("log"));
        }
    }
}
