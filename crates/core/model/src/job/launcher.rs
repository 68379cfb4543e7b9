//! The words that start `sh` so that a pipe fails if any of its commands fails.
//!
//! Only the machine or the container of a task knows which of its shells can do that: the `sh` of
//! BusyBox can, while that of Debian 12 cannot, but has bash beside it. Stored jobs have these words,
//! so they must never change.

/// Stands before a command of `sh`. The options of bash keep the `echo` and the `set -e` of that `sh`.
pub const PIPEFAIL: [&str; 3] = [
    "/bin/sh",
    "-c",
    r#"(set -o pipefail) 2>/dev/null && exec "$0" -o pipefail "$@"; command -v bash >/dev/null && exec bash -O xpg_echo -O inherit_errexit -o pipefail "$@"; exec "$0" "$@""#,
];

/// The command without [`PIPEFAIL`] before it.
pub fn without_launcher(command: &[String]) -> &[String] {
    match command.split_at_checked(PIPEFAIL.len()) {
        Some((first, rest)) if first == PIPEFAIL && !rest.is_empty() => rest,
        _ => command,
    }
}
