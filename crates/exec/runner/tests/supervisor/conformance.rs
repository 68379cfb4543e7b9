//! The supervisor keeps the promises of every executor.

use std::os::unix::net::UnixStream;

use conformance::Executor;
use model::TaskSpec;

use super::support::*;

struct Supervisor(Node);

impl Executor for Supervisor {
    fn connect(&mut self) -> UnixStream {
        connect(self.0.dir.path())
    }

    fn endless_task(&self) -> Option<TaskSpec> {
        Some(task(&["sleep", "1000"]))
    }
}

impl Drop for Supervisor {
    /// The node checks that nothing is left. For that it needs a connection again, unless the
    /// supervisor was shut down.
    fn drop(&mut self) {
        let node = &mut self.0;
        let mut listens = false;
        wait_until("the supervisor listens or has exited", || {
            listens = runner::client::connect(node.dir.path()).is_ok();
            listens || node.supervisor.try_wait().unwrap().is_some()
        });
        if listens {
            node.reconnect(4000)
        } else {
            node.checks_leftovers = false;
        }
    }
}

#[test]
fn the_supervisor_is_an_executor() {
    conformance::check(|| Supervisor(Node::new()));
}
