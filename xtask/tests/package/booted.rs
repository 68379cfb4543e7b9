//! A temporary machine with a real systemd, on which services can be started, stopped and left running, and which can
//! be shut down.

use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use crate::engine::{poll, until};
use crate::machine::Machine;
use crate::shown;

/// Creates separate cgroups for the machine, so that its systemd does not touch others, and then mounts its file
/// systems.
const BOOT: &str = r#"
while IFS=: read -r _ names path; do
    case $names in
        '') top=/sys/fs/cgroup; [ -e $top/cgroup.procs ] || top=$top/unified ;;
        *) top=/sys/fs/cgroup/${names#name=} ;;
    esac
    # Those that it cannot have it does without.
    mkdir -p "$top$path/$NAME" && echo $$ > "$top$path/$NAME/cgroup.procs"
done < /proc/self/cgroup 2> /dev/null
exec unshare --cgroup --mount --propagation private /bin/bash -c '
    set -e
    mount -t overlay overlay -o lowerdir=/,upperdir=$DIR/upper,workdir=$DIR/work $DIR/root
    cd $DIR/root
    mount -t proc proc proc
    mount -t sysfs sysfs sys
    mount -t tmpfs tmpfs dev -o mode=755
    for name in null zero full random urandom tty; do touch dev/$name; mount --bind /dev/$name dev/$name; done
    ln -s /proc/self/fd dev/fd
    mount -t tmpfs tmpfs run
    mount -t tmpfs tmpfs tmp
    exec chroot . /usr/bin/env -i container=test PATH=/usr/sbin:/usr/bin:/sbin:/bin \
        /lib/systemd/systemd --unit=basic.target'"#;

/// A running machine. All its processes are killed on drop.
pub(crate) struct Booted<'a> {
    /// Keeps the files, which must not be used otherwise.
    _machine: &'a Machine,
    /// The parent of its first process.
    outside: Child,
    name: String,
}

impl<'a> Booted<'a> {
    /// Starts the machine and waits until it is up.
    pub(crate) fn new(machine: &'a Machine) -> Booted<'a> {
        machine.run("test -x /lib/systemd/systemd || apt-get install -y -qq systemd");
        // Tests run side by side, and two services in one cgroup would end each other's tasks.
        static BOOTS: AtomicU32 = AtomicU32::new(0);
        let number = BOOTS.fetch_add(1, Ordering::Relaxed);
        let name = format!("windlass-machine-{}-{number}-", std::process::id());
        let mut command = Command::new("unshare");
        command.args(["--pid", "--fork", "--kill-child", "--uts", "--ipc", "--net", "--mount"]);
        command.args(["--propagation", "private", "/bin/bash", "-c", BOOT]).env_clear();
        command.env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin").env("NAME", &name);
        command.env("DIR", machine.path("")).stdin(Stdio::null()).stdout(Stdio::null());
        let booted = Booted { _machine: machine, outside: command.spawn().unwrap(), name };
        until("the machine is up", || {
            // Before its files are mounted, a command would reach the systemd of the host.
            let up = "grep -qx test /run/systemd/container && systemctl is-system-running";
            let output = booted.command(up).output().unwrap();
            ["running\n", "degraded\n"].map(str::as_bytes).contains(&&*output.stdout).then_some(())
        });
        booted
    }

    /// Runs a script on the machine as root; returns its output.
    pub(crate) fn run(&self, script: &str) -> String {
        let output = self.command(script).output().unwrap();
        assert!(output.status.success(), "`{script}`: {}", shown(&output));
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Waits until a shell condition is true on the machine.
    pub(crate) fn until(&self, condition: &str) {
        until(condition, || {
            self.command(condition).output().unwrap().status.success().then_some(())
        });
    }

    fn command(&self, script: &str) -> Command {
        let pid = self.outside.id();
        let children = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"));
        let first = children.unwrap_or_default().trim().to_owned();
        let mut command = Command::new("nsenter");
        command.args(["--target", &first, "--all", "--root", "--wd", "/bin/bash", "-c", script]);
        command.env_clear().env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin").env("HOME", "/root");
        command
    }

    /// Shuts the machine down like a user; returns the time until its last process had exited.
    pub(crate) fn shut_down(mut self) -> Duration {
        let begin = Instant::now();
        self.run("systemctl poweroff");
        until("the machine is down", || self.outside.try_wait().unwrap());
        begin.elapsed()
    }
}

impl Drop for Booted<'_> {
    fn drop(&mut self) {
        let _ = self.outside.kill();
        let _ = self.outside.wait();
        // Its cgroups remain busy until the last process is completely gone.
        let own = format!("find /sys/fs/cgroup -depth -type d -path '*/{}*'", self.name);
        let remove = format!("{own} -exec rmdir {{}} + ; test -z \"$({own})\"");
        poll(|| {
            let mut command = Command::new("/bin/sh");
            let removed = command.args(["-c", &remove]).stderr(Stdio::null()).status();
            removed.is_ok_and(|status| status.success()).then_some(())
        });
    }
}
