//! A machine's network card, address and host name.
//!
//! All machines have the same `/etc/hosts`, which stands for a name service that follows each change at once.

use std::fs;
use std::net::Ipv4Addr;

use super::Machine;
use crate::shell;
use crate::site::GATEWAY;

impl Machine {
    /// Plugs it into the switch, and gives it an address.
    pub(super) fn connect(&self) {
        self.at_switch(
            "ip netns add $NAME
             ip link add name $NAME master switch type veth peer name eth0 netns $NAME
             ip -n $NAME link set lo up
             ip -n $NAME link set eth0 up",
        );
        self.take_new_address();
    }

    pub(super) fn disconnect(&self) {
        self.at_switch("ip link delete $NAME; ip netns delete $NAME");
    }

    /// Makes the switch drop its packets. Its link stays up, so it notices only the silence.
    pub(crate) fn cut_off(&self) {
        self.at_switch("ip link set $NAME nomaster");
    }

    /// Undoes [`Machine::cut_off`].
    pub(crate) fn reconnect(&self) {
        self.at_switch("ip link set $NAME master switch");
    }

    /// Keeps it from calling the peer listener of another machine, as a firewall does.
    pub(crate) fn block_calls_to(&self, other: &Machine) {
        self.change_rule("add", other);
    }

    /// Undoes [`Machine::block_calls_to`].
    pub(crate) fn allow_calls_to(&self, other: &Machine) {
        self.change_rule("delete", other);
    }

    fn change_rule(&self, verb: &str, other: &Machine) {
        let address = other.address();
        self.at_switch(&format!("ip -n $NAME rule {verb} to {address} dport 7401 prohibit"));
    }

    /// Replaces its address by one that no machine has had.
    pub(crate) fn take_new_address(&self) {
        let counter = self.site.path("last-address");
        let last = fs::read_to_string(&counter).map_or(0, |last| last.parse::<u8>().unwrap());
        let [a, b, c, gateway] = GATEWAY.octets();
        assert!(last + 1 < gateway, "the network has no address left");
        fs::write(counter, (last + 1).to_string()).unwrap();

        let address = Ipv4Addr::new(a, b, c, last + 1);
        self.at_switch(&format!(
            "ip -n $NAME -4 address flush dev eth0
             ip -n $NAME address add {address}/24 dev eth0
             ip -n $NAME route add default via {GATEWAY}"
        ));
        fs::write(self.path("address"), address.to_string()).unwrap();
        self.publish_name();
    }

    pub(crate) fn address(&self) -> String {
        fs::read_to_string(self.path("address")).unwrap()
    }

    /// Changes its host name, now and for later boots. The old one is no longer resolved.
    pub(crate) fn set_host_name(&self, host_name: &str) {
        self.run(&format!("echo {host_name} > /etc/hostname; hostname {host_name}"));
        self.publish_name();
    }

    pub(crate) fn host_name(&self) -> String {
        fs::read_to_string(self.path("upper/etc/hostname")).unwrap().trim().to_owned()
    }

    /// Writes its line of `/etc/hosts`. Of two machines with one host name, the older one comes first.
    fn publish_name(&self) {
        let hosts = self.site.shared().join("hosts");
        let before = fs::read_to_string(&hosts).unwrap_or("127.0.0.1 localhost\n".to_owned());
        let mark = format!("# {}", self.name);
        let own = format!("{} {} {mark}", self.address(), self.host_name());
        let mut lines: Vec<&str> = before.lines().collect();
        match lines.iter().position(|line| line.ends_with(&mark)) {
            Some(at) => lines[at] = &own,
            None => lines.push(&own),
        }

        let new = hosts.with_extension("new");
        fs::write(&new, lines.join("\n") + "\n").unwrap();
        fs::rename(new, hosts).unwrap();
    }

    fn at_switch(&self, script: &str) {
        shell::succeed(self.site.command(script).env("NAME", self.name));
    }
}
