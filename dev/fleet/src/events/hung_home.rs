//! The file server of a shared home stops answering one machine, and comes back.
//!
//! The elements that need the home have to succeed elsewhere without a retry, while the machine takes other work.

use std::time::Duration;

use testkit::Rng;

use super::{Event, any_machine};
use crate::doctor;
use crate::fleet::{Fleet, at_once};
use crate::machine::Machine;

pub(super) const EVENT: Event = Event {
    name: "hung-home",
    targets: any_machine,
    keeps_tasks: true,
    in_short_round: None,
    inject,
};

const TIMEOUT: Duration = Duration::from_secs(120);

/// Mounts a FUSE file system whose server never reads a request. It fails instead once that process has ended.
const HANG: &str = "mknod /dev/hung-home c 10 229
    exec 9<>/dev/hung-home
    mount -i -t fuse -o fd=9,rootmode=40000,user_id=0,group_id=0,allow_other none /srv/home
    setsid sleep 600 </dev/null >/dev/null 2>&1 &
    echo $! >/run/hung-home.pid";
const REPAIR: &str =
    "umount --lazy --no-canonicalize /srv/home; kill $(cat /run/hung-home.pid); rm /dev/hung-home";

fn inject(fleet: &Fleet, broken: &Machine, _: &mut Rng) {
    let client = &fleet.controls()[0];
    let name = broken.name;
    let on_all = |script: &str| {
        broken.run(script);
        at_once(fleet.all_but(broken), |machine| {
            machine.run(script);
        });
    };
    on_all("mkdir -p /srv/home/ann");

    broken.run(HANG);
    let array = client.run("windlass run -d --array 1-100 --cwd /srv/home/ann -- sleep 0.2");
    let pinned = client.run(&format!("windlass run -d --on {name} --cwd /srv/home/ann -- true"));
    doctor::until_found(client, &["node_degraded"], Some(broken));
    fleet.until_succeeded(array.trim(), TIMEOUT);
    client.run(&format!("timeout 60 windlass run --on {name} --cwd / -- true"));

    broken.run(REPAIR);
    fleet.until_succeeded(pinned.trim(), TIMEOUT);
    on_all("rm -r /srv/home");
}
