//! Identifies this machine and this boot.
//!
//! ```text
//!  start     the boot id
//!  hardware  the UUID of the hardware, which only root can read
//!  serial    the serial number of the hardware, likewise
//!  tag       the asset tag, which in some clouds is the instance id
//!  system    the machine id of the installed system
//!  network   the permanent addresses of the network cards
//! ```
//!
//! None of these is reliable alone. A virtual machine is cloned with its UUID and its system, and
//! some boards share one UUID. So any difference means another machine, and a match requires that
//! two values agree which are not cloned together.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// Values that can show that the machine is the same: one each of the hardware, the system and the
/// network.
const IDENTIFIERS: [&str; 3] = ["hardware", "system", "network"];
/// How many of them have to agree.
const MATCHES_MIN: usize = 2;
/// Values that can only show that the machine is another one. They may be empty, or the same on all
/// machines of a vendor.
const WEAK_IDENTIFIERS: [&str; 2] = ["serial", "tag"];
/// Network cards that are considered.
const CARDS_MAX: usize = 64;

/// The fingerprint of this machine: a line for each value, the boot id first.
pub(super) fn current() -> String {
    fingerprint(Path::new("/"), &runner::containment::boot_id())
}

/// The fingerprint of the machine whose files are below `root`.
fn fingerprint(root: &Path, start: &str) -> String {
    let read =
        |path: &str| fs::read_to_string(root.join(path)).unwrap_or_default().trim().to_owned();
    let [hardware, serial, tag] = ["product_uuid", "product_serial", "board_asset_tag"]
        .map(|name| read(&format!("sys/class/dmi/id/{name}")));
    // In a container without systemd the machine id is that of the image, which is not unique.
    let has_systemd = root.join("run/systemd/system").exists();
    let system = if has_systemd { read("etc/machine-id") } else { String::new() };
    let network = network_cards(&root.join("sys/class/net")).join(" ");
    format!(
        "start {start}\nhardware {hardware}\nsystem {system}\nserial {serial}\ntag {tag}\nnetwork {network}\n"
    )
}

/// The permanent addresses of the network cards. Interfaces without a device are skipped: the
/// network of a container differs each time.
fn network_cards(interfaces: &Path) -> Vec<String> {
    let address = |entry: fs::DirEntry| {
        let read = |name| fs::read_to_string(entry.path().join(name)).ok();
        let is_permanent =
            read("addr_assign_type")?.trim() == "0" && entry.path().join("device").exists();
        if !is_permanent {
            return None;
        }
        Some(read("address")?.trim().to_owned())
    };

    let entries = fs::read_dir(interfaces).into_iter().flatten().flatten();
    let addresses: BTreeSet<String> = entries.filter_map(address).collect();
    addresses.into_iter().filter(|address| !address.is_empty()).take(CARDS_MAX).collect()
}

/// Whether the directory may have been used on another machine before. An empty fingerprint means
/// that it was never used.
pub(super) fn may_differ(previous: &str, current: &str) -> bool {
    // A missing value proves nothing.
    let is_same = |name: &str| {
        let previous = identifier(previous, name)?;
        let current = identifier(current, name)?;
        // One common card is enough, since cards are added and removed.
        let has = |card| previous.split(' ').any(|one| one == card);
        Some(previous == current || name == "network" && current.split(' ').any(has))
    };
    if previous.is_empty() || is_same("start") == Some(true) {
        return false;
    }
    let agree = IDENTIFIERS.into_iter().filter(|name| is_same(name) == Some(true)).count();
    agree < MATCHES_MIN
        || IDENTIFIERS.into_iter().chain(WEAK_IDENTIFIERS).any(|name| is_same(name) == Some(false))
}

/// Whether nothing but the boot id tells two machines apart, however little is known of them.
pub(super) fn looks_alike(previous: &str, current: &str) -> bool {
    let mut names = IDENTIFIERS.into_iter().chain(WEAK_IDENTIFIERS);
    names.all(|name| identifier(previous, name) == identifier(current, name))
}

fn identifier<'a>(fingerprint: &'a str, name: &str) -> Option<&'a str> {
    let mut lines = fingerprint.lines().filter_map(|line| line.split_once(' '));
    lines.find(|(found, value)| *found == name && !value.is_empty()).map(|(_, value)| value)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: &str = "start 1\nhardware a\nsystem b\nserial c\nnetwork 02:01 02:02\n";

    #[test]
    fn a_match_requires_two_independent_values() {
        for same in [
            "",
            HERE,
            "start 1\n",
            // As written by versions that did not record network cards.
            "start 2\nhardware a\nsystem b\n",
            "start 2\nsystem b\nnetwork 02:02 02:03\n",
            "start 2\nhardware a\nnetwork 02:01\ntag d\n",
        ] {
            assert!(!may_differ(same, HERE), "{same}");
        }
        for other in [
            "start 2\n",
            "start ",
            "start 2\nhardware a\n",
            "start 2\nhardware a\nserial c\n",
            "start 2\nhardware x\nsystem b\nnetwork 02:01\n",
            "start 2\nhardware a\nsystem b\nserial x\n",
            // A clone of this machine.
            "start 2\nhardware a\nsystem b\nserial c\nnetwork 02:07\n",
        ] {
            assert!(may_differ(other, HERE), "{other}");
        }
        let nothing = "start \nhardware \nsystem \n";
        assert!(may_differ(nothing, nothing), "empty values do not match");
    }

    #[test]
    fn only_permanent_addresses_of_network_cards_count() {
        let root = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        write("sys/class/dmi/id/product_uuid", "a\n");
        write("etc/machine-id", "of the image\n");
        for (card, address, assigned, has_device) in [
            ("eth1", "02:02", "0", true),
            ("eth0", "02:01", "0", true),
            ("drawn", "02:03", "1", true),
            ("veth", "02:04", "0", false),
        ] {
            write(&format!("sys/class/net/{card}/address"), &format!("{address}\n"));
            write(&format!("sys/class/net/{card}/addr_assign_type"), &format!("{assigned}\n"));
            if has_device {
                write(&format!("sys/class/net/{card}/device/vendor"), "");
            }
        }
        let fingerprint = fingerprint(root.path(), "1");
        assert_eq!(
            fingerprint,
            "start 1\nhardware a\nsystem \nserial \ntag \nnetwork 02:01 02:02\n"
        );
    }
}
