//! Attempts that wait for their directory. The daemon makes it, since the supervisor must never wait
//! for a disk or a network.

use std::sync::Arc;

use model::{Attempt, NotStarted};
use proto::job::Variable;
use proto::supervisor::{Stage, Staged, Start, from_supervisor::Kind as Event};

use super::EventLoop;
use super::messages::NewAttempt;
use crate::env;
use crate::supervisor::held::State;

impl EventLoop {
    /// Holds the attempts back, and asks for the directory of each.
    pub(super) fn stage(&mut self, start: Start, attempts: Vec<NewAttempt>) {
        let start = Arc::new(start);
        for (seq, attempt, item) in attempts {
            self.held.insert(attempt, State::Staging { start: start.clone(), seq, item });
            self.daemon.send(request(attempt, &start));
        }
    }

    /// Repeats the requests for a new daemon.
    pub(super) fn stage_again(&mut self) {
        for (attempt, state) in &self.held {
            if let State::Staging { start, .. } = state {
                self.daemon.send(request(*attempt, start));
            }
        }
    }

    /// Lets an attempt wait for resources like any other, or ends it if it has no directory.
    pub(super) fn staged(&mut self, staged: Staged) {
        let Some(attempt) = staged.attempt.map(Attempt::from) else { return };
        let Some(State::Staging { start, seq, item }) = self.held.get_mut(&attempt) else { return };
        let (mut start, attempts) = (Start::clone(start), vec![(*seq, attempt, item.take())]);
        if staged.dir.is_empty() {
            let why = if staged.is_transient { NotStarted::Transient } else { NotStarted::Refused };
            return self.never_started(attempt, why(staged.fault));
        }
        if let Some(spec) = start.spec.as_mut().filter(|spec| !spec.cwd.starts_with('/')) {
            spec.cwd = format!("{}/{}", staged.dir, spec.cwd).trim_end_matches('/').to_owned();
        }
        start.env.push(Variable { name: env::WORKDIR.to_owned(), value: staged.dir });
        self.enqueue(start, attempts);
    }
}

fn request(attempt: Attempt, start: &Start) -> Event {
    let files = start.spec.as_ref().and_then(|spec| spec.files.as_deref()).cloned();
    Event::Stage(Stage { attempt: Some(attempt.into()), files, run_as: start.run_as.clone() })
}
