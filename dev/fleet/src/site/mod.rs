//! The place where the machines stand: their directory, their switch, their name service and the true time.
//!
//! A site has namespaces of its own for processes, mounts and the network, so its machines reach nothing but each
//! other, and nothing of them outlives its first process. All its state is in files, because the commands for a fleet
//! that is kept are separate processes.
//!
//! ```text
//!  system     a link to the Debian system that lies below the files of each machine
//!  clock      the true time, which may be weeks ahead of that of the host
//!  shared/    what all machines see under the same path: `hosts`, the packages, the logs of tasks
//!  machines/  a directory for each machine
//! ```

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::clock::{self, Clock};
use crate::shell;

/// From the address range for documentation. The default route of each machine leads here, and no further.
pub(crate) const GATEWAY: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 254);

/// A site that is open, or was.
#[derive(Clone)]
pub(crate) struct Site {
    dir: PathBuf,
}

/// How long a site stays open if nobody closes it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Lifetime {
    /// Until the pipe to its process is dropped, at the latest with this program.
    Program,
    /// Beyond the end of this program.
    Kept,
}

impl Site {
    /// Opens a new site whose machines are made from the files in `system`. Also returns the process that holds it.
    pub(crate) fn open(system: &Path, lifetime: Lifetime) -> (Site, Child) {
        // `/tmp` may be in memory, and each machine has its own.
        let dir = tempfile::Builder::new().prefix("windlass-fleet-").tempdir_in("/var/tmp");
        let site = Site::at(dir.unwrap().keep());
        fs::create_dir(site.shared()).unwrap();
        fs::create_dir(site.path("machines")).unwrap();
        std::os::unix::fs::symlink(system, site.path("system")).unwrap();
        site.clock().set(0);
        clock::build_library(&site.path("clock.so"));

        let mut command = shell::command("setsid");
        command.args(["bash", "-c", include_str!("lifetime.sh"), "site", include_str!("open.sh")]);
        command.env("DIR", &site.dir).env("ALL_CGROUPS", site.cgroup("*"));
        command.env("CGROUP", site.cgroup("site")).env("GATEWAY", GATEWAY.to_string());
        command.env("LIFETIME", format!("{lifetime:?}"));
        // A reader of this program's output would wait for the end of a site that is kept.
        command.stderr(File::create(site.path("console")).unwrap());
        let console = File::open(site.path("console")).unwrap();
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let said = BufReader::new(process.stdout.take().unwrap()).lines().next();
        let errors = std::io::read_to_string(console).unwrap();
        assert!(said.is_some(), "the site cannot be opened: {errors}");
        (site, process)
    }

    /// The site in this directory.
    pub(crate) fn at(dir: PathBuf) -> Site {
        Site { dir }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// The directory that all machines see under the same path.
    pub(crate) fn shared(&self) -> PathBuf {
        self.path("shared")
    }

    /// The true time.
    pub(crate) fn clock(&self) -> Clock {
        Clock(self.path("clock"))
    }

    /// The cgroup of a machine, or of the site itself. It is at the top, where it gets all controllers of cgroup v2.
    pub(crate) fn cgroup(&self, name: &str) -> PathBuf {
        let top = Path::new("/sys/fs/cgroup");
        let is_beside_v1 = !top.join("cgroup.procs").exists();
        let top = if is_beside_v1 { top.join("unified") } else { top.to_owned() };
        top.join(format!("{}.{name}", self.dir.file_name().unwrap().display()))
    }

    /// A command that runs a script in the namespaces of the site.
    pub(crate) fn command(&self, script: &str) -> Command {
        let mut command = shell::command("nsenter");
        command.args(["--target", &self.first_process(), "--pid", "--mount", "--net"]);
        command.args(["bash", "-ec", script]);
        command
    }

    /// The file of a machine's network namespace.
    pub(crate) fn network_of(&self, machine: &str) -> PathBuf {
        PathBuf::from(format!("/proc/{}/root/run/netns/{machine}", self.first_process()))
    }

    fn first_process(&self) -> String {
        first_process_in(&self.cgroup("site")).expect("the fleet is running")
    }

    /// Kills all machines, and deletes their files.
    pub(crate) fn close(&self) {
        let cgroup = self.cgroup("site");
        if !cgroup.exists() {
            // The host has been rebooted, so nobody else cleans up.
            return fs::remove_dir_all(&self.dir).unwrap();
        }
        fs::write(cgroup.join("cgroup.kill"), "1").unwrap();
        testkit::until("the files of the fleet are deleted", || !self.dir.exists());
    }
}

/// The id of the process in a cgroup that is the first of its own namespace.
pub(crate) fn first_process_in(cgroup: &Path) -> Option<String> {
    let is_first = |pid: &&str| {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
        status.lines().any(|line| line.starts_with("NSpid:") && line.ends_with("\t1"))
    };
    let all = fs::read_to_string(cgroup.join("cgroup.procs")).ok()?;
    all.lines().find(is_first).map(str::to_owned)
}
