//! What `up` and `join` print when the node is ready, and after Ctrl-C.

use client::addr;
use daemon::ready::{Ready, local_address};

use crate::show::out;

/// Says where the node is, and what to try next.
pub(super) fn banner(ready: &Ready) -> String {
    let name = &ready.node_name;
    let dir = ready.data_dir.display();
    let api = ready.api;
    let local_address = local_address(api);
    let node =
        if local_address == addr::DEFAULT { String::new() } else { format!("-N {local_address} ") };
    let tls = if ready.tls { "https://" } else { "" };
    // The published token is only valid in the cluster if the node has the control role.
    let (works, next) = if ready.controls {
        ("", format!("\nnext: windlass run {node}-- echo hello\n"))
    } else {
        (", and works for its cluster", String::new())
    };
    let keys = ready.keyspace.as_ref().map(|url| format!("  keys  {url}\n")).unwrap_or_default();
    format!("node {name} is ready{works}\n  api   {tls}{api}\n{keys}  data  {dir}\n{next}")
}

/// Printed after Ctrl-C, because users may not expect tasks to outlive the node.
pub(super) fn note_surviving_tasks(tasks: u64) {
    let (tasks, them) = match tasks {
        0 => return,
        1 => ("1 task continues".to_owned(), "it"),
        n => (format!("{n} tasks continue"), "them"),
    };
    out::note(format!(
        "{tasks} without the node; `windlass up` on the same directory takes {them} over, and `windlass down` then stops {them}"
    ));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ready(api: &str) -> Ready {
        Ready {
            api: api.parse().unwrap(),
            tls: false,
            keyspace: None,
            peer: String::new(),
            cluster: "c".to_owned(),
            roles: "control,worker".to_owned(),
            controls: true,
            data_dir: "/data".into(),
            node_id: "n".into(),
            node_name: "alpha".into(),
            supervisor_pid: 7,
        }
    }

    #[test]
    fn the_next_command_can_be_pasted() {
        assert!(banner(&ready(addr::DEFAULT)).ends_with("next: windlass run -- echo hello\n"));
        let other = banner(&ready("127.0.0.1:9"));
        assert!(other.ends_with("next: windlass run -N 127.0.0.1:9 -- echo hello\n"));
        let beyond = banner(&Ready { tls: true, ..ready("0.0.0.0:7400") });
        assert!(beyond.contains("api   https://0.0.0.0:7400\n"), "{beyond}");
        assert!(beyond.ends_with("next: windlass run -- echo hello\n"), "{beyond}");
    }
}
