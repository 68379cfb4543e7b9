//! A machine with a real systemd on cgroup v2, and its own network, host name, users, `/tmp`, clock and data disk.
//!
//! It shares the kernel with the host, and must never change anything there, least of all the time.
//!
//! ```text
//!  upper/       its files, as far as they differ from the Debian system of the site
//!  disk         the image of the disk at `/var/lib/windlass`
//!  clock        its wall clock
//!  hardware-id  the UUID of its hardware
//!  address      the address of its network card
//!  is-on        exists while it has power
//!  console      what its boots have printed
//! ```

mod network;
mod node;

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use crate::clock::Clock;
use crate::polling;
use crate::shell;
use crate::site::{Site, first_process_in};

/// The capabilities that would let root on a machine change the host.
const WITHHELD: &str = "-sys_time,-sys_module,-sys_rawio,-wake_alarm,-mac_admin";
/// The image is sparse. A small disk would count as nearly full.
const DISK_BYTES: u64 = 16 << 30;
/// More than the service may take to stop, or to start without a majority.
const BOOT_TIMEOUT: Duration = Duration::from_secs(150);

/// A machine of a site. Its name is its first host name, and never changes.
pub(crate) struct Machine {
    pub(crate) name: &'static str,
    pub(crate) is_control: bool,
    pub(crate) site: Site,
}

impl Machine {
    /// Makes it a new machine with Debian and an empty data disk, which is off.
    pub(crate) fn create(&self) {
        self.create_hardware();
        let etc = self.path("upper/etc");
        fs::create_dir_all(&etc).unwrap();
        fs::write(etc.join("hostname"), self.name).unwrap();
        fs::write(etc.join("machine-id"), new_uuid().replace('-', "")).unwrap();
        std::os::unix::fs::symlink(self.site.shared().join("hosts"), etc.join("hosts")).unwrap();
        fs::copy(self.site.path("clock.so"), etc.join("clock.so")).unwrap();
        fs::write(etc.join("ld.so.preload"), "/etc/clock.so\n").unwrap();

        File::create(self.path("disk")).unwrap().set_len(DISK_BYTES).unwrap();
        let mut format = shell::command("mkfs.ext4");
        format.args(["-q", "-E", "lazy_itable_init,lazy_journal_init"]).arg(self.path("disk"));
        shell::succeed(&mut format);
        self.connect();
    }

    /// Makes it a copy of a running machine, as a hypervisor does: only the hardware id and the address differ.
    pub(crate) fn create_as_copy_of(&self, original: &Machine) {
        self.create_hardware();
        let copy = |part| {
            let mut cp = shell::command("cp");
            cp.args(["--archive", "--sparse=always"]).args([original.path(part), self.path(part)]);
            shell::run(&mut cp)
        };
        copy("upper").unwrap();

        original.run("fsfreeze --freeze /var/lib/windlass");
        let copied = copy("disk");
        original.run("fsfreeze --unfreeze /var/lib/windlass");
        copied.unwrap();
        self.connect();
    }

    fn create_hardware(&self) {
        for dir in ["work", "root"] {
            fs::create_dir_all(self.path(dir)).unwrap();
        }
        fs::write(self.path("hardware-id"), new_uuid()).unwrap();
        fs::copy(self.site.clock().0, self.clock().0).unwrap();
    }

    /// Switches it off, and deletes it.
    pub(crate) fn destroy(&self) {
        if self.is_on() {
            self.shut_down();
        }
        self.disconnect();
        fs::remove_dir_all(self.path("")).unwrap();
    }

    /// Switches it on, and waits until its systemd takes commands. Its services may still be starting.
    pub(crate) fn boot(&self) {
        File::create_new(self.path("is-on")).expect("the machine is off");
        let console = File::options().create(true).append(true).open(self.path("console")).unwrap();
        let mut power = self.site.command(r#"setsid --fork bash -c "$0" power "$1""#);
        power.args([include_str!("power.sh"), include_str!("boot.sh")]);
        power.env("NAME", self.name).env("DIR", self.path("")).env("WITHHELD", WITHHELD);
        power.env("SYSTEM", self.site.path("system")).env("SHARED", self.site.shared());
        power.env("CGROUP", self.site.cgroup(self.name));
        power.stdout(console.try_clone().unwrap()).stderr(console);
        shell::succeed(&mut power);
        self.until_booted("");
    }

    /// Reboots it as an operator does, and waits as [`Machine::boot`] does.
    pub(crate) fn reboot(&self) {
        let before = self.boot_id();
        self.ask_systemd_to("reboot");
        self.until_booted(&before);
    }

    /// Shuts it down as an operator does, and waits until it is off.
    pub(crate) fn shut_down(&self) {
        self.ask_systemd_to("poweroff");
        polling::within(BOOT_TIMEOUT, || {
            if self.is_on() { Err(format!("{} is on", self.name)) } else { Ok(()) }
        });
    }

    /// The command may be killed before it has ended, so only its effect counts.
    fn ask_systemd_to(&self, verb: &str) {
        let _ = self.try_run(&format!("systemctl {verb}"));
    }

    fn until_booted(&self, previous_boot_id: &str) {
        let is_up = format!(
            "[ $(cat /run/boot-id) != '{previous_boot_id}' ] && systemctl is-active basic.target"
        );
        polling::within(BOOT_TIMEOUT, || {
            let console = || fs::read_to_string(self.path("console")).unwrap();
            assert!(self.is_on(), "{} does not boot: {}", self.name, console());
            self.try_run(&is_up)
        });
    }

    pub(crate) fn exists(&self) -> bool {
        self.path("").exists()
    }

    fn is_on(&self) -> bool {
        self.path("is-on").exists()
    }

    /// An id that no other machine has, and that changes with each boot.
    pub(crate) fn boot_id(&self) -> String {
        self.run("cat /proc/sys/kernel/random/boot_id").trim().to_owned()
    }

    /// Sets its clock this far ahead of the true time.
    pub(crate) fn set_clock_error(&self, error_s: i64) {
        self.clock().set(self.site.clock().ahead_s() + error_s);
    }

    fn clock(&self) -> Clock {
        Clock(self.path("clock"))
    }

    /// Runs a script as root, which has to succeed, and returns its stdout.
    #[track_caller]
    pub(crate) fn run(&self, script: &str) -> String {
        match self.try_run(script) {
            Ok(stdout) => stdout,
            Err(failure) => panic!("{failure}"),
        }
    }

    /// Runs a script as root, which ends at its first failure. Returns its stdout, or what went wrong.
    pub(crate) fn try_run(&self, script: &str) -> Result<String, String> {
        let done = shell::run(self.command("bash")?.args(["-ec", script]));
        done.map_err(|failure| format!("`{script}` on {}: {failure}", self.name))
    }

    /// A command that runs a program as root in its home directory; an error if the machine is off.
    pub(crate) fn command(&self, program: &str) -> Result<Command, String> {
        let mut command = shell::command("nsenter");
        command.args(["--target", &self.systemd()?, "--all", "--root", "--wd", "--no-fork"]);
        // A shutdown stops all processes for a moment. `nsenter` would stop with its child, never reap it, and so keep
        // the machine from ending. `timeout` without a limit only forks and waits.
        command.args(["timeout", "--foreground", "0"]);
        command.args(["setpriv", "--bounding-set", WITHHELD, "env", "--chdir=/root", program]);
        Ok(command)
    }

    /// Moves this process into a cgroup of the machine, where a login would be.
    pub(crate) fn join_cgroup(&self) {
        let cgroup = self.site.cgroup(self.name).join("login");
        fs::create_dir_all(&cgroup).unwrap();
        fs::write(cgroup.join("cgroup.procs"), "0").unwrap();
    }

    /// The id of its first process. systemd makes this cgroup, so by then the files of the host are out of reach.
    fn systemd(&self) -> Result<String, String> {
        let cgroup = self.site.cgroup(self.name).join("init.scope");
        first_process_in(&cgroup).ok_or_else(|| format!("{} is not running", self.name))
    }

    fn path(&self, part: &str) -> PathBuf {
        self.site.path("machines").join(self.name).join(part)
    }
}

fn new_uuid() -> String {
    fs::read_to_string("/proc/sys/kernel/random/uuid").unwrap()
}
