//! How a command fails: with a failure of the client library, and the exit codes that the command line adds.

pub(crate) use client::failure::{Failure, chain};

/// Exit codes of Windlass itself. `run` and `wait` also pass through the exit codes of tasks.
pub(crate) mod exit {
    pub(crate) use client::failure::exit::{FAILED, USAGE};

    /// Replaces 1 and 3 in `run` and `wait`, where these belong to the task.
    pub(crate) const WINDLASS_ERROR: u8 = 125;
    /// Any failure of `plan`, where 1 says that something would change.
    pub(crate) const NO_PLAN: u8 = 255;
    /// Interrupted by Ctrl-C, with the code a shell uses.
    pub(crate) const INTERRUPTED: u8 = 130;
}

/// The same failure for a command that passes through the lower exit codes of tasks.
pub(crate) fn for_task_command(failure: Failure) -> Failure {
    let exit = if failure.exit == exit::USAGE { exit::USAGE } else { exit::WINDLASS_ERROR };
    Failure { exit, ..failure }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn for_task_commands_only_usage_errors_keep_their_code() {
        assert_eq!(for_task_command(Failure::new("x")).exit, exit::WINDLASS_ERROR);
        assert_eq!(for_task_command(Failure::usage("x")).exit, exit::USAGE);
    }
}
