//! A TCP port for one attempt.
//!
//! The supervisor cannot hold the port itself, since the task could then not bind it. It holds an abstract socket of
//! that number instead, which keeps the tasks of all nodes on a machine apart, and is gone with its owner.

use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use model::job::sweep::Values;
use model::{NotStarted, ProcessOptions};
use proto::job::{Task, Variable};

/// Below the ports of gangs and of outgoing connections, and above those that browsers refuse.
const PORTS: Range<u16> = 12_000..20_000;

/// A port that no other attempt gets until this is dropped.
#[derive(Debug)]
pub(super) struct Port {
    pub(super) number: u16,
    _lock: UnixDatagram,
}

impl Port {
    /// Takes one at random, so that the next task does not get connections that were meant for the last.
    pub(super) fn take() -> Result<Port, NotStarted> {
        let count = PORTS.len();
        let from = uuid::Uuid::new_v4().as_u128() as usize % count;
        let free = PORTS.cycle().skip(from).take(count).find_map(Port::take_if_free);
        free.ok_or_else(|| NotStarted::Transient("its node has no free port".to_owned()))
    }

    fn take_if_free(number: u16) -> Option<Port> {
        let name = SocketAddr::from_abstract_name(format!("windlass-port-{number}")).ok()?;
        let lock = UnixDatagram::bind_addr(&name).ok()?;
        TcpListener::bind((Ipv4Addr::UNSPECIFIED, number)).ok()?;
        Some(Port { number, _lock: lock })
    }

    /// Puts it into the command and the variables of a task.
    pub(super) fn fill(&self, task: &mut Task) {
        let value = self.number.to_string();
        let values = Values(vec![(ProcessOptions::PORT, value.clone())]);
        for text in task.command.iter_mut().chain(task.env.iter_mut().map(|one| &mut one.value)) {
            if let Some(filled) = values.fill(text) {
                *text = filled;
            }
        }
        task.env.push(Variable { name: task_variables::PORT.to_owned(), value });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_that_a_task_or_a_program_has_is_not_given_again() {
        let port = Port::take().unwrap();
        assert!(Port::take_if_free(port.number).is_none());
        let (_server, number) =
            (TcpListener::bind((Ipv4Addr::LOCALHOST, port.number)).unwrap(), port.number);
        drop(port);
        assert!(Port::take_if_free(number).is_none());
    }
}
