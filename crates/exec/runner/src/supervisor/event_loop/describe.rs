//! Tells the daemon what a process needs to join a running attempt.

use model::Attempt;
use proto::job::Secret;
use proto::supervisor::{Credentials, Description, from_supervisor::Kind as Event};

use super::EventLoop;
use crate::supervisor::held::State;

impl EventLoop {
    pub(super) fn describe(&mut self, attempt: Attempt) {
        let key =
            if let Some(State::Running(key)) = self.held.get(&attempt) { Some(*key) } else { None };
        let running =
            key.and_then(|key| self.running.get(key)).filter(|running| running.main_exit.is_none());
        let description = running.map(|running| {
            // A process that comes too late must not find another attempt in the cgroup.
            running.tree_removed = true;
            running.tree.expect_guests();
            let template = &running.task.template;
            let dirs = running.tree.dir().into_iter().chain(running.group.dirs());
            let user = template.user().map(|user| Credentials {
                uid: user.uid,
                gid: user.gid,
                groups: user.groups.clone(),
            });
            Description {
                attempt: None,
                pid: running.main_pid.unsigned_abs(),
                cgroups: dirs.map(|dir| dir.to_string_lossy().into_owned()).collect(),
                environment: Some(Secret {
                    value: running.start.environment(template),
                    ..Secret::default()
                }),
                cwd: template.cwd().into_owned(),
                umask: template.umask(),
                nice: template.nice(),
                ulimits: template.ulimits(),
                user,
                port: running.task.port.as_ref().map_or(0, |port| port.number.into()),
                terminal: running
                    .task
                    .prologue
                    .as_ref()
                    .map(|order| order.terminal.clone())
                    .unwrap_or_default(),
                has_shim: running.container.is_some(),
            }
        });
        self.daemon.send(Event::Description(Description {
            attempt: Some(attempt.into()),
            ..description.unwrap_or_default()
        }));
    }
}
