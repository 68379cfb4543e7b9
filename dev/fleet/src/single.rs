//! One machine by itself, for the tests of the package.

use std::path::{Path, PathBuf};
use std::process::Child;

use testkit::{PATIENCE, needs};

use crate::machine::Machine;
use crate::polling;
use crate::site::{Lifetime, Site};

/// A machine with Debian 12, on which nothing is installed yet. It is deleted on drop.
pub struct SingleMachine {
    machine: Machine,
    process: Child,
}

impl SingleMachine {
    /// Creates the machine and boots it.
    #[allow(clippy::new_without_default)]
    pub fn new() -> SingleMachine {
        needs::root();
        needs::programs(&["ip", "mkfs.ext4"]);
        let (site, process) = Site::open(&needs::fetched("debian-12"), Lifetime::Program);
        let machine = Machine { name: "alpha", is_control: true, site };
        let single = SingleMachine { machine, process };
        single.machine.create();
        single.boot();
        single
    }

    /// Copies a file to where the machine sees it, and returns that path.
    pub fn bring(&self, file: &Path) -> PathBuf {
        let copy = self.machine.site.shared().join(file.file_name().unwrap());
        std::fs::copy(file, &copy).unwrap();
        copy
    }

    /// Runs a script as root, which has to succeed, and returns its stdout.
    #[track_caller]
    pub fn run(&self, script: &str) -> String {
        self.machine.run(script)
    }

    /// Waits until a script succeeds.
    #[track_caller]
    pub fn until(&self, condition: &str) {
        polling::within(PATIENCE, || self.machine.try_run(condition));
    }

    /// Shuts it down as an operator does, and waits until its last process has exited.
    pub fn shut_down(&self) {
        self.machine.shut_down();
    }

    /// Switches it on. Its services may still be starting afterwards.
    pub fn boot(&self) {
        self.machine.boot();
    }
}

impl Drop for SingleMachine {
    fn drop(&mut self) {
        self.machine.site.close();
        let _ = self.process.wait();
    }
}
