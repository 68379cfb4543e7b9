//! Advice on commands that work around cron, or that do not do what they seem to.
//!
//! It must never change a command.

use super::shell::{self, Command, base_name};

/// Advice about a command line that `shell` runs.
pub(super) fn on(text: &str, shell: &str) -> Vec<String> {
    let commands = shell::parse(text).commands;
    let has_program = |program: &str| commands.iter().any(|command| runs(command, program));
    let mut advice: Vec<&str> = Vec::new();

    let skips_if_locked = |command: &Command| {
        runs(command, "flock") && command.words.iter().any(|word| is_nonblocking(word))
    };
    if commands.iter().any(skips_if_locked) {
        advice.push(
            "`flock -n` prevents overlap on one machine; `overlap: skip` does so on all, and records the skipped ticks",
        );
    }
    if commands.windows(2).any(|pair| locks_one_command(&pair[0]) && pair[0].operator == "&&") {
        advice.push("`flock` holds its lock only up to the `&&`; what follows runs without it");
    }
    if has_program("timeout") {
        advice.push(
            "`timeout` is a time limit; the job's own `timeout` also shows it as the reason for the end",
        );
    }

    let outputs = || commands.iter().flat_map(|command| &command.outputs);
    if outputs().any(|file| file == "/dev/null") {
        advice.push(
            "output is discarded; without `> /dev/null` Windlass keeps it, and mails it only to `MAILTO`",
        );
    }
    let relative_output = outputs().find(|file| !file.starts_with(['/', '~', '$'])).map(|file| {
        let base = if has_program("cd") {
            "the directory of the `cd` before it; the job itself starts in the home directory"
        } else {
            "the home directory, where the job starts"
        };
        format!("`{file}` is relative to {base}")
    });
    advice.extend(relative_output.as_deref());

    let is_posix_shell = matches!(base_name(shell), "sh" | "dash");
    let uses_random =
        ["$RANDOM", "${RANDOM", "(RANDOM", "( RANDOM"].iter().any(|word| text.contains(word));
    if is_posix_shell && uses_random {
        advice.push(
            "`RANDOM` needs bash, and is empty or 0 where `/bin/sh` is dash; `H` in a schedule spreads jobs",
        );
    }
    if is_posix_shell && commands.iter().any(|command| command.redirects_both) {
        advice.push(
            "`&>` needs bash; where `/bin/sh` is dash, it puts the command in the background",
        );
    }
    if commands.iter().any(|command| command.operator == "&") && !has_program("wait") {
        advice.push(
            "`&` puts the command in the background, so the run waits for it but never learns of its failure; remove the `&`",
        );
    }

    advice.into_iter().map(str::to_owned).collect()
}

/// Whether the command is this program, or has it among the wrappers before the real one.
fn runs(command: &Command, program: &str) -> bool {
    let is_wrapper = |word: &str| {
        ["flock", "timeout", "nice", "ionice", "chronic", "env", "sudo"].contains(&word)
    };
    let mut words = command.words.iter().map(|word| base_name(word));
    words.next().is_some_and(|first| {
        first == program || is_wrapper(first) && words.any(|word| word == program)
    })
}

fn is_nonblocking(word: &str) -> bool {
    ["-n", "-xn", "-nx", "-en", "--nb", "--nonblock"].contains(&word)
}

/// `flock FILE COMMAND`, as opposed to `flock 9`, whose lock lasts as long as the shell.
fn locks_one_command(command: &Command) -> bool {
    runs(command, "flock") && command.words.iter().filter(|word| !word.starts_with('-')).count() > 2
}
