//! Tells the daemon what a process needs to join a running attempt.

use model::Attempt;
use proto::job::Secret;
use proto::supervisor::{Credentials, Description, from_supervisor::Kind as Event};

use super::EventLoop;
use crate::guests::GuestBook;
use crate::supervisor::held::State;
use crate::supervisor::running::RunningAttempt;

impl EventLoop {
    pub(super) fn describe(&mut self, attempt: Attempt) {
        let description = if let Some(&State::Running(key)) = self.held.get(&attempt)
            && let Some(running) = self.running.get(key)
            && running.main_exit.is_none()
            && !running.termination.is_killed()
        {
            // A process that comes too late must not find another attempt in the cgroup.
            running.tree_removed = true;
            running.tree.expect_guests();
            if let Some(measured) = &running.measured {
                measured.expect_guests();
            }
            if running.guests.is_none() {
                running.guests = GuestBook::new().ok();
            }
            description_of(running)
        } else {
            Description::default()
        };

        let description = Description { attempt: Some(attempt.into()), ..description };
        self.daemon.send(Event::Description(description));
    }
}

fn description_of(running: &RunningAttempt) -> Description {
    let template = &running.task.template;
    let dirs = running.tree.dir().into_iter().chain(running.group.dirs());
    let user = template.user().map(|user| Credentials {
        uid: user.uid,
        gid: user.gid,
        groups: user.groups.clone(),
    });
    let terminal = running.task.prologue.as_ref().map(|order| order.terminal.clone());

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
        terminal: terminal.unwrap_or_default(),
        has_shim: running.container.is_some(),
        guest_book: running.guests.as_ref().map(GuestBook::path).unwrap_or_default(),
    }
}
