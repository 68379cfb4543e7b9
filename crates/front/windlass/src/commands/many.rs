//! What the commands that change many runs share. Like `kill`, they go on after an id that is refused, and then fail.

use client::Client;
use proto::api::{RefusedId, RunOwner};
use tonic::{Response, Status};

use super::other_owners;
use crate::failure::{Failure, exit};
use crate::show::out;

/// A verb and the ids that it is applied to.
pub(super) struct Change {
    verb: &'static str,
    ids: Vec<String>,
}

impl Change {
    /// Checks the ids. `verb` completes "cannot …".
    pub(super) fn new(verb: &'static str, ids: Vec<String>) -> Result<Change, Failure> {
        let most = proto::CHANGED_IDS_MAX;
        if ids.len() > most {
            let message = format!("cannot {verb} {} ids: at most {most} are allowed", ids.len());
            return Err(Failure::usage(message).hint(format!("split them with `xargs -n {most}`")));
        }
        for id in &ids {
            client::check_id(id)?;
        }
        Ok(Change { verb, ids })
    }

    /// The fields `ids` and `keep_going` of a request. The refusal of a single id fails the call.
    pub(super) fn ids(&self) -> (Vec<String>, bool) {
        (self.ids.clone(), self.is_list())
    }

    /// The fields `id` and `ids` of a request.
    pub(super) fn id_or_ids(&self) -> (String, Vec<String>) {
        client::many::id_or_ids(&self.ids)
    }

    pub(super) fn is_list(&self) -> bool {
        self.ids.len() > 1
    }

    /// The response, unless the call has failed as a whole.
    pub(super) fn answer<T>(
        &self,
        client: &Client,
        answer: Result<Response<T>, Status>,
    ) -> Result<T, Failure> {
        let what = format!("{} `{}`", self.verb, client::many::listed(&self.ids));
        answer.map(Response::into_inner).map_err(|status| client.failure(&what, &status))
    }

    /// Prints whose runs were changed and which ids were refused. Returns the exit code.
    pub(super) fn report(&self, others: &[RunOwner], refused: &[RefusedId]) -> u8 {
        other_owners::note(others);
        for one in refused {
            out::failure(&client::many::failure(&format!("{} `{}`", self.verb, one.id), one));
        }
        if refused.is_empty() { 0 } else { exit::FAILED }
    }
}

/// Writes the lines all at once.
pub(super) fn print(lines: impl Iterator<Item = String>) -> Result<(), Failure> {
    out::data(lines.map(|line| line + "\n").collect::<String>())
}
