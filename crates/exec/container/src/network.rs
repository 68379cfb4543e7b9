//! Takes this process into the network of a container.

use std::net::IpAddr;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;

use model::NotStarted;
use rustix::process::{Pid, PidfdFlags, geteuid, pidfd_open};
use rustix::thread::{ThreadNameSpaceType as Namespaces, move_into_thread_name_spaces};
use serde_json::Value;

use crate::engine::Engine;
use crate::launch::{Task, cannot};
use crate::{rootfs, state};

/// Where the ports of a container are.
#[derive(Clone, Copy, Debug)]
pub enum Network {
    /// On the loopback of its own network, which this process has entered.
    Entered,
    /// At this address, since its network cannot be entered.
    At(IpAddr),
    /// Among those of all others on the node.
    Shared {
        /// Its first process, if an engine has started that.
        first_pid: Option<i32>,
    },
}

pub(crate) fn enter(task: &Task) -> Result<Network, NotStarted> {
    if task.container.image.is_empty() {
        let first = (task.container.network == "none").then(|| task.first_process()).transpose()?;
        // That user may have changed the note.
        if task.launch.is_other_user {
            rootfs::become_user(&task.launch).map_err(cannot("become its user"))?;
        }
        let Some(first) = first else { return Ok(Network::Shared { first_pid: None }) };
        return enter_that_of(first).map(|()| Network::Entered);
    }
    let not_running = || NotStarted::Refused("its container does not run yet".to_owned());
    let request =
        format!("GET /containers/{}/json", task.dir.read(state::ID).ok_or_else(not_running)?);
    let found = Engine::new(&task.launch.engine).call(&request, &Value::Null);
    let found = found.map_err(|error| NotStarted::Refused(error.to_string()))?;
    let pid = found["State"]["Pid"].as_i64().and_then(|pid| Pid::from_raw(pid as i32));
    if found["HostConfig"]["NetworkMode"] == "host" {
        return Ok(Network::Shared { first_pid: pid.map(|pid| pid.as_raw_nonzero().get()) });
    }
    // A node that may only call an engine of root.
    enter_that_of(pid.ok_or_else(not_running)?).map(|()| Network::Entered).or_else(|why| {
        let mut networks = found["NetworkSettings"]["Networks"].as_object().into_iter().flatten();
        networks
            .find_map(|(_, own)| own["IPAddress"].as_str()?.parse().ok())
            .map(Network::At)
            .ok_or(why)
    })
}

fn enter_that_of(pid: Pid) -> Result<(), NotStarted> {
    let users = |process: String| {
        std::fs::metadata(format!("/proc/{process}/ns/user")).map(|it| it.ino()).ok()
    };
    let mut namespaces = Namespaces::NETWORK;
    let is_other = users(pid.as_raw_nonzero().to_string()) != users("self".to_owned());
    namespaces.set(Namespaces::USER, is_other && !geteuid().is_root());
    pidfd_open(pid, PidfdFlags::empty())
        .and_then(|process| move_into_thread_name_spaces(process.as_fd(), namespaces))
        .map_err(cannot("enter its network"))
}
