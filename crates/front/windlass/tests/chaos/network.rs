//! Machines as network namespaces behind one switch, which can drop packets between them.
//!
//! The switch is a bridge in its own namespace, so the network of the host is not touched. Namespaces are not named:
//! they are kept by an open file, and disappear with their last process. The switch drops packets silently, like a
//! broken cable.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, AsRawFd};
use std::process::{Command, Stdio};
use std::sync::Mutex;

use rustix::thread::{LinkNameSpaceType, UnshareFlags, move_into_link_name_space, unshare_unsafe};

/// Drops packets on cut connections between the ports of the bridge.
const SWITCH: &str = "
    table bridge wires {
        set cut { type ipv4_addr . ipv4_addr; }
        chain forward {
            type filter hook forward priority 0
            ip saddr . ip daddr @cut drop
        }
    }
";
/// A home router: connections from inside are translated, those from outside are dropped.
const ROUTER: &str = "
    table ip nat {
        chain out {
            type nat hook postrouting priority 100
            oifname outside masquerade
        }
    }
    table ip filter {
        chain forward {
            type filter hook forward priority 0; policy drop
            iifname inside accept
            ct state established,related accept
        }
        chain input {
            type filter hook input priority 0; policy drop
        }
    }
";

/// A switch and the machines connected to it.
pub(crate) struct Network {
    switch: Namespace,
    cut: Mutex<BTreeSet<Wire>>,
}

/// The direction from one address to another.
pub(crate) type Wire = (Ipv4Addr, Ipv4Addr);

/// The network namespace of a machine.
pub(crate) struct Host {
    /// The address seen by others.
    pub(crate) addr: Ipv4Addr,
    inside: Namespace,
    /// Kept as long as the machine behind it.
    _router: Option<Namespace>,
}

impl Network {
    pub(crate) fn new() -> Network {
        testkit::needs::root();
        testkit::needs::programs(&["ip", "nft"]);
        let switch = Namespace::new();
        switch.ip("link add switch type bridge");
        switch.ip("link set switch up");
        switch.nft(SWITCH);
        Network { switch, cut: Mutex::default() }
    }

    /// A machine that others can connect to; `number` determines its address.
    pub(crate) fn host(&self, number: u8) -> Host {
        let (addr, inside) = (address(number), Namespace::new());
        self.connect(&inside, "eth0", number);
        Host { addr, inside, _router: None }
    }

    /// A machine behind a router: it can connect to others, but not the other way round. Others see the address of the
    /// router.
    pub(crate) fn host_behind_nat(&self, number: u8) -> Host {
        let (addr, router, inside) = (address(number), Namespace::new(), Namespace::new());
        self.connect(&router, "outside", number);
        let peer = inside.path();
        router.ip(&format!("link add inside type veth peer name eth0 netns {peer}"));
        router.ip("addr add 198.51.100.1/24 dev inside");
        router.ip("link set inside up");
        router.within(|| std::fs::write("/proc/sys/net/ipv4/ip_forward", "1").unwrap());
        router.nft(ROUTER);
        inside.ip("addr add 198.51.100.2/24 dev eth0");
        inside.ip("link set eth0 up");
        inside.ip("route add default via 198.51.100.1");
        Host { addr, inside, _router: Some(router) }
    }

    fn connect(&self, namespace: &Namespace, name: &str, number: u8) {
        let (addr, peer) = (address(number), namespace.path());
        self.switch.ip(&format!("link add port{number} type veth peer name {name} netns {peer}"));
        self.switch.ip(&format!("link set port{number} master switch"));
        self.switch.ip(&format!("link set port{number} up"));
        namespace.ip(&format!("addr add {addr}/24 dev {name}"));
        namespace.ip(&format!("link set {name} up"));
    }

    /// Cuts exactly these connections from now on.
    pub(crate) fn cut(&self, wires: BTreeSet<Wire>) {
        let mut cut = self.cut.lock().unwrap();
        if *cut == wires {
            return;
        }
        let elements: Vec<String> = wires.iter().map(|(a, b)| format!("{a} . {b}")).collect();
        let mut rules = "flush set bridge wires cut\n".to_owned();
        if !elements.is_empty() {
            rules += &format!("add element bridge wires cut {{ {} }}\n", elements.join(", "));
        }
        self.switch.nft(&rules);
        *cut = wires;
    }
}

impl Host {
    /// Runs something on the machine, including any process it starts.
    pub(crate) fn within<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        self.inside.within(work)
    }

    /// Runs `ip` on the machine.
    pub(crate) fn ip(&self, words: &str) {
        self.inside.ip(words);
    }

    /// Drops all that is sent to a port, or stops that. The machine's own connections to others still work.
    pub(crate) fn block_port(&self, port: u16, is_blocked: bool) {
        let chain =
            format!("chain input {{ type filter hook input priority 0; tcp dport {port} drop; }};");
        self.inside.nft(&if is_blocked {
            format!("table ip firewall {{ {chain} }}\n")
        } else {
            "delete table ip firewall\n".to_owned()
        });
    }
}

/// From the address range for documentation.
fn address(number: u8) -> Ipv4Addr {
    Ipv4Addr::new(192, 0, 2, number)
}

struct Namespace(File);

impl Namespace {
    fn new() -> Namespace {
        let made = std::thread::spawn(|| {
            // SAFETY: this only changes the network namespace of a thread that is about to end.
            unsafe { unshare_unsafe(UnshareFlags::NEWNET) }?;
            File::open("/proc/thread-self/ns/net")
        });
        let file = made.join().unwrap().expect("root can create network namespaces");
        let namespace = Namespace(file);
        namespace.ip("link set lo up");
        namespace
    }

    /// Runs in a thread of its own, because threads belong to namespaces.
    fn within<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        std::thread::scope(|scope| {
            let there = scope.spawn(|| {
                let kind = Some(LinkNameSpaceType::Network);
                move_into_link_name_space(self.0.as_fd(), kind).unwrap();
                work()
            });
            there.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    /// The path for other processes.
    fn path(&self) -> String {
        format!("/proc/{}/fd/{}", std::process::id(), self.0.as_raw_fd())
    }

    fn ip(&self, words: &str) {
        let run = || Command::new("ip").args(words.split(' ')).output().unwrap();
        let done = self.within(run);
        assert!(done.status.success(), "ip {words}: {}", String::from_utf8_lossy(&done.stderr));
    }

    fn nft(&self, rules: &str) {
        let done = self.within(|| {
            let mut nft = testkit::needs::command("nft");
            nft.args(["-f", "-"]).stdin(Stdio::piped()).stderr(Stdio::piped());
            let mut nft = nft.spawn().unwrap();
            nft.stdin.take().unwrap().write_all(rules.as_bytes()).unwrap();
            nft.wait_with_output().unwrap()
        });
        assert!(done.status.success(), "nft: {}\n{rules}", String::from_utf8_lossy(&done.stderr));
    }
}
