//! Keeps a run from succeeding if its stdout is data, and not what a local command would have written.
//!
//! What a repeated attempt has printed is taken back where that is possible.

use std::collections::BTreeSet;

use client::Client;
use client::stdout::{AttemptKey, Differences, PrintedAttempts, STDOUT, Stdout};
use proto::api::OutputChunk;

use super::file_end::FileEnd;
use crate::failure::Failure;
use crate::show::out;
use crate::show::output::Output;

const MASKED_HINT: &str = "write data to a file and return it with `--get`, or use `secret set --no-mask`; for a log, add `2>&1`";

/// Watches the stdout of a run.
pub(super) struct DataCheck {
    stdout: Stdout,
    keeps_order: bool,
    /// JSON lines name their attempts, so repeated ones do no harm.
    is_json: bool,
    printed: PrintedAttempts,
    /// Whether the run has several elements.
    has_many: bool,
    /// The latest attempt of a single element that has written to the file, and its part of it.
    latest: Option<(AttemptKey, FileEnd)>,
    /// The attempts that were cut from the file.
    cut: BTreeSet<AttemptKey>,
}

impl DataCheck {
    pub(super) fn new(keeps_order: bool, is_json: bool) -> DataCheck {
        DataCheck {
            stdout: Stdout::current(),
            keeps_order,
            is_json,
            printed: PrintedAttempts::default(),
            has_many: false,
            latest: None,
            cut: BTreeSet::new(),
        }
    }

    /// Prepares stdout for a chunk, and returns whether that is to be printed.
    pub(super) async fn admit(
        &mut self,
        client: &mut Client,
        run: u64,
        chunk: &OutputChunk,
    ) -> bool {
        if self.stdout == Stdout::Log && !self.keeps_order {
            return true;
        }
        let attempt = (chunk.task, chunk.index, chunk.attempt);
        if chunk.stream == STDOUT && self.cut.contains(&attempt) {
            return false;
        }
        self.has_many |= chunk.many;
        self.printed.add(chunk);

        let is_verbatim = !self.has_many && !self.keeps_order && !self.is_json;
        if self.stdout != Stdout::File || !is_verbatim || chunk.stream != STDOUT {
            return true;
        }
        if self.latest.as_ref().is_none_or(|(latest, _)| *latest < attempt) {
            // Without an answer nothing is cut, and the check at the end fails.
            if self.latest.is_some()
                && let Ok(mut differences) = self.printed.differences(client, run).await
            {
                self.cut_latest(&mut differences);
            }
            self.latest = FileEnd::of_stdout().ok().map(|end| (attempt, end));
        }
        if let Some((latest, end)) = &mut self.latest
            && *latest == attempt
        {
            end.grow_to(chunk.offset + chunk.data.len() as u64);
        }
        true
    }

    /// Takes back what it can of an ended run, before `output` is finished. Fails if wrong data was delivered.
    pub(super) async fn finish(
        &mut self,
        client: &mut Client,
        run: u64,
        output: &mut Output,
    ) -> Result<(), Failure> {
        let must_know =
            self.stdout == Stdout::File || self.keeps_order || self.printed.is_doubtful();
        let mut differences = match self.printed.differences(client, run).await {
            Ok(differences) => differences,
            Err(failure) if must_know => return Err(failure),
            Err(_) => return Ok(()),
        };

        if self.keeps_order || self.is_json {
            output.set_aside(&std::mem::take(&mut differences.repeated));
        }
        self.cut_latest(&mut differences);

        if self.stdout == Stdout::Log {
            return Ok(());
        }
        require_none(run, &differences)
    }

    /// Removes the latest attempt from the file and from the differences, if it was repeated.
    fn cut_latest(&mut self, differences: &mut Differences) {
        let Some((attempt, end)) = self.latest.take() else { return };
        if !differences.repeated.contains(&attempt) || !end.cut() {
            return;
        }
        differences.repeated.retain(|other| *other != attempt);
        self.printed.remove(attempt);
        self.cut.insert(attempt);
        let (.., number) = attempt;
        out::note(format!(
            "attempt {number} was repeated, so its stdout is removed from the file; `windlass logs` has it"
        ));
    }
}

fn require_none(run: u64, differences: &Differences) -> Result<(), Failure> {
    if differences.is_masked {
        let message = format!("a secret was replaced by `***` in the stdout of run {run}");
        return Err(Failure::new(message).hint(MASKED_HINT));
    }
    if !differences.repeated.is_empty() {
        let message = format!("the stdout of run {run} includes attempts that were repeated");
        let hint = "`--keep-order` leaves those out; for a log, add `2>&1`";
        return Err(Failure::new(message).hint(hint));
    }
    Ok(())
}
