//! Refuses input that is piped into `run` without `--stdin`, since no task would get it.
//!
//! It is not passed on by itself. That would take it from the later commands of a script, and store it in the cluster.

use client::stdin;

use crate::failure::Failure;

const PATHS: [&str; 3] = ["/dev/stdin", "/dev/fd/0", "/proc/self/fd/0"];
const FOR_COMMAND: &str = "`--stdin` passes it on, `--each-line -` runs one element per line, and `< /dev/null` leaves it out";
const FOR_JOB: &str = "a job takes its input from files or parameters; `< /dev/null` leaves it out";

/// Whether a flag reads it by its path, as `--secret-file KEY=/dev/stdin` does.
pub(super) fn is_named_as_file() -> bool {
    let mut flags = std::env::args_os().take_while(|word| word != "--");
    flags.any(|word| PATHS.iter().any(|path| word.to_string_lossy().ends_with(path)))
}

/// Standard input that `run` has not been told to read.
#[derive(Clone, Copy)]
pub(super) struct UnreadInput {
    pub(super) is_for_command: bool,
}

impl UnreadInput {
    /// Fails before anything is submitted if there is input, or if a pipeline may still send some.
    pub(super) fn refuse(self) -> Result<(), Failure> {
        let is_coming = stdin::awaits_data() && stdin::stays_silent() && stdin::awaits_data();
        if is_coming || stdin::has_unclaimed_data() {
            return Err(self.failure("the task would not get your standard input"));
        }
        Ok(())
    }

    /// Fails if input has arrived since, from a writer that is no part of a pipeline.
    pub(super) fn refuse_late(self) -> Result<(), Failure> {
        if stdin::has_unclaimed_data() {
            return Err(self.failure("the run was submitted without your standard input"));
        }
        Ok(())
    }

    fn failure(self, message: &str) -> Failure {
        Failure::usage(message).hint(if self.is_for_command { FOR_COMMAND } else { FOR_JOB })
    }
}
