//! Lets a run last until the processes that its line has put into the background have ended.
//!
//! Cron leaves them alone. A task ends with its main process, so they would be stopped at once, and the run would
//! succeed without their work.

use super::shell::{self, base_name};

/// Runs its arguments with a pipe that all their descendants inherit, and reads that pipe to its end.
/// A `wait` after the line would miss those of subshells, and those that `exit` or `exec` leave behind.
const WAIT_FOR_ALL: &str = r#"exec 8>&1; code=$("$@" 7>&1 >&8 8>&-; echo $?); exit "$code""#;

/// The command of the task for a line, which `shell` always gets unchanged.
pub(super) fn command(shell: String, line: String) -> Vec<String> {
    // Dash reads `&>` as `&` and `>`.
    let may_be_dash = matches!(base_name(&shell), "sh" | "dash");
    let commands = shell::parse(&line).commands;
    let has_background =
        commands.iter().any(|it| it.operator == "&" || may_be_dash && it.redirects_both);

    let mut words = Vec::new();
    if has_background {
        words.extend(["/bin/sh", "-c", WAIT_FOR_ALL, "sh"].map(str::to_owned));
    }
    words.extend([shell, "-c".to_owned(), line]);
    words
}
