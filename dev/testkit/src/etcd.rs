//! Real members of etcd on loopback, which tests kill, freeze, fill and restore.

use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use crate::command::text;
use crate::home::unique_addr;
use crate::polling::until;
use crate::processes::signal;

/// The path of `etcd` or `etcdctl`, which `cargo xtask test` unpacks below the target directory.
pub fn program(name: &str) -> PathBuf {
    crate::needs::fetched(&format!("etcd/usr/bin/{name}"))
}

/// A cluster of etcd. Its members are killed on drop, and a failed test prints the end of their logs.
pub struct Etcd {
    dir: TempDir,
    members: Vec<Member>,
    flags: Vec<String>,
    scheme: &'static str,
    ctl_flags: Vec<String>,
    proxy: Option<Child>,
}

struct Member {
    client: SocketAddr,
    peer: SocketAddr,
    process: Option<Child>,
}

impl Etcd {
    /// Starts this many members, and waits until they serve.
    pub fn start(members: usize) -> Etcd {
        Etcd::start_with(members, &[])
    }

    /// The same with more flags for each member.
    pub fn start_with(members: usize, flags: &[&str]) -> Etcd {
        Etcd::launch(unique_addr(), members, "http", flags, &[])
    }

    /// Starts one member that serves TLS. The flags name the certificates, for it and for `etcdctl`.
    pub fn start_tls(flags: &[&str], ctl_flags: &[&str]) -> Etcd {
        Etcd::launch(unique_addr(), 1, "https", flags, ctl_flags)
    }

    /// Starts one member at an address of the caller's network namespace.
    pub fn start_at(address: Ipv4Addr) -> Etcd {
        Etcd::launch(SocketAddr::from((address, 0)), 1, "http", &[], &[])
    }

    fn launch(
        host: SocketAddr,
        members: usize,
        scheme: &'static str,
        flags: &[&str],
        ctl_flags: &[&str],
    ) -> Etcd {
        let ports: Vec<_> = (0..2 * members).map(|_| TcpListener::bind(host).unwrap()).collect();
        let member = |pair: &[TcpListener]| Member {
            client: pair[0].local_addr().unwrap(),
            peer: pair[1].local_addr().unwrap(),
            process: None,
        };
        let owned = |flags: &[&str]| flags.iter().map(|flag| (*flag).to_owned()).collect();
        let mut etcd = Etcd {
            dir: tempfile::tempdir().unwrap(),
            members: ports.chunks(2).map(member).collect(),
            flags: owned(flags),
            scheme,
            ctl_flags: owned(ctl_flags),
            proxy: None,
        };
        drop(ports);
        (0..members).for_each(|member| etcd.restart(member));
        etcd.wait_healthy();
        etcd
    }

    /// `HOST:PORT` of each member.
    pub fn endpoints(&self) -> Vec<String> {
        self.members.iter().map(|member| member.client.to_string()).collect()
    }

    /// The address of a journal under this prefix.
    pub fn address(&self, prefix: &str) -> String {
        format!("etcd://{}/{prefix}", self.endpoints().join(","))
    }

    /// Kills a member, if it runs.
    pub fn kill(&mut self, member: usize) {
        if let Some(mut process) = self.members[member].process.take() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }

    /// Starts a member with the data that it has, and does not wait for it.
    pub fn restart(&mut self, member: usize) {
        self.kill(member);
        let Member { client, peer, .. } = self.members[member];
        let client = format!("{}://{client}", self.scheme);
        let log = File::options().create(true).append(true).open(self.log(member)).unwrap();
        let mut command = Command::new(program("etcd"));
        command.env_clear().args(self.identity(member)).args(&self.flags);
        command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &format!("http://{peer}")]);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        self.members[member].process = Some(command.spawn().unwrap());
    }

    /// Adds a learner as the last member, and does not wait for it.
    pub fn add_learner(&mut self) {
        let host = unique_addr();
        let ports = [(); 2].map(|()| TcpListener::bind(host).unwrap());
        let [client, peer] = ports.map(|port| port.local_addr().unwrap());
        let (number, url) = (self.members.len(), format!("--peer-urls=http://{peer}"));
        until("etcd takes it", || self.try_ctl(&["member", "add", "new", "--learner", &url]));
        self.flags.push("--initial-cluster-state=existing".to_owned());
        self.members.push(Member { client, peer, process: None });
        self.restart(number);
    }

    /// Starts etcd's gRPC proxy in front of all members, and returns its `HOST:PORT` once it serves.
    pub fn start_proxy(&mut self) -> String {
        let address = TcpListener::bind(unique_addr()).unwrap().local_addr().unwrap().to_string();
        let mut command = Command::new(program("etcd"));
        command.env_clear().args(["grpc-proxy", "start", "--listen-addr", &address]);
        command.args(["--endpoints", &self.endpoints().join(",")]).current_dir(self.dir.path());
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        self.proxy = Some(command.spawn().unwrap());
        until("the proxy serves", || {
            let mut etcdctl = Command::new(program("etcdctl"));
            run(etcdctl.env_clear().args(["--endpoints", &address, "get", "any"]))
        });
        address
    }

    /// Suspends a member. Its connections stay open.
    pub fn freeze(&self, member: usize) {
        signal(self.members[member].process.as_ref().unwrap().id().into(), Signal::STOP);
    }

    /// Lets a frozen member continue.
    pub fn thaw(&self, member: usize) {
        signal(self.members[member].process.as_ref().unwrap().id().into(), Signal::CONT);
    }

    /// Waits until every member that is not killed answers a read that needs a majority.
    pub fn wait_healthy(&self) {
        until("etcd serves", || self.try_ctl(&["endpoint", "health"]));
    }

    /// The member that leads etcd. None may be frozen.
    pub fn leader(&self) -> usize {
        until("etcd has a leader", || {
            let leads =
                |one: &&Value| one["Status"]["leader"] == one["Status"]["header"]["member_id"];
            let statuses = self.statuses().ok()?;
            let url = statuses.iter().find(leads)?["Endpoint"].as_str()?;
            self.endpoints().iter().position(|endpoint| url.ends_with(endpoint))
        })
    }

    /// Runs `etcdctl`, which must succeed, and returns what it prints.
    #[track_caller]
    pub fn ctl(&self, args: &[&str]) -> String {
        self.try_ctl(args).unwrap()
    }

    /// Discards all former revisions.
    pub fn compact(&self) {
        let revision = self.statuses().unwrap()[0]["Status"]["header"]["revision"].to_string();
        self.ctl(&["compact", "--physical", &revision]);
    }

    /// Does what an operator does when etcd has reached its quota.
    pub fn free_space(&self) {
        self.compact();
        self.ctl(&["defrag"]);
        self.ctl(&["alarm", "disarm"]);
    }

    /// Saves a backup of the first member, and returns its path.
    pub fn backup(&self) -> PathBuf {
        let file = self.dir.path().join("backup");
        let mut command = self.etcdctl(&self.members[..1]);
        run(command.args(["snapshot", "save"]).arg(&file)).unwrap();
        file
    }

    /// Starts all members again without any data, like containers without volumes.
    pub fn wipe(&mut self) {
        let all = 0..self.members.len();
        all.clone().for_each(|member| self.kill(member));
        for member in all {
            fs::remove_dir_all(self.data(member)).unwrap();
            self.restart(member);
        }
        self.wait_healthy();
    }

    /// Starts a member again as if its disk were not mounted.
    pub fn start_without_data(&mut self, member: usize) {
        self.kill(member);
        fs::rename(self.data(member), self.data(member).with_extension("away")).unwrap();
        self.restart(member);
        self.wait_healthy();
    }

    /// Starts it with the data that it had before that.
    pub fn give_data_back(&mut self, member: usize) {
        self.kill(member);
        fs::remove_dir_all(self.data(member)).unwrap();
        fs::rename(self.data(member).with_extension("away"), self.data(member)).unwrap();
        self.restart(member);
        self.wait_healthy();
    }

    /// Replaces all members by ones that start from a backup, under the same addresses.
    pub fn restore(&mut self, backup: &Path) {
        let all = 0..self.members.len();
        all.clone().for_each(|member| self.kill(member));
        for member in all {
            fs::remove_dir_all(self.data(member)).unwrap();
            let mut command = self.etcdctl(&self.members);
            run(command.args(["snapshot", "restore"]).arg(backup).args(self.identity(member)))
                .unwrap();
            self.restart(member);
        }
        self.wait_healthy();
    }

    fn statuses(&self) -> Result<Vec<Value>, String> {
        let printed = self.try_ctl(&["endpoint", "status", "--write-out", "json"])?;
        Ok(serde_json::from_str(&printed).unwrap())
    }

    /// Runs `etcdctl`, and returns what it prints or its error.
    pub fn try_ctl(&self, args: &[&str]) -> Result<String, String> {
        let running = self.members.iter().filter(|member| member.process.is_some());
        run(self.etcdctl(running).args(args))
    }

    fn etcdctl<'a>(&self, members: impl IntoIterator<Item = &'a Member>) -> Command {
        let url = |member: &Member| format!("{}://{}", self.scheme, member.client);
        let urls: Vec<_> = members.into_iter().map(url).collect();
        let mut command = Command::new(program("etcdctl"));
        command.env_clear().args(["--endpoints", &urls.join(",")]).args(&self.ctl_flags);
        command.args(["--dial-timeout=20s", "--command-timeout=20s"]);
        command
    }

    /// The flags that a start and a restore have in common.
    fn identity(&self, member: usize) -> [String; 4] {
        let named = |(at, member): (usize, &Member)| format!("m{at}=http://{}", member.peer);
        let all: Vec<_> = self.members.iter().enumerate().map(named).collect();
        [
            format!("--name=m{member}"),
            format!("--data-dir={}", self.data(member).display()),
            format!("--initial-cluster={}", all.join(",")),
            format!("--initial-advertise-peer-urls=http://{}", self.members[member].peer),
        ]
    }

    fn data(&self, member: usize) -> PathBuf {
        self.dir.path().join(format!("m{member}"))
    }

    fn log(&self, member: usize) -> PathBuf {
        self.data(member).with_extension("log")
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        if let Some(mut proxy) = self.proxy.take() {
            let _ = proxy.kill().and_then(|()| proxy.wait());
        }
        for member in 0..self.members.len() {
            self.kill(member);
            if std::thread::panicking() {
                let log = text(&fs::read(self.log(member)).unwrap_or_default());
                let lines: Vec<_> = log.lines().collect();
                let end = &lines[lines.len().saturating_sub(15)..];
                eprintln!("--- member {member} of etcd ---\n{}", end.join("\n"));
            }
        }
    }
}

fn run(command: &mut Command) -> Result<String, String> {
    let output = command.stdin(Stdio::null()).output().unwrap();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}
