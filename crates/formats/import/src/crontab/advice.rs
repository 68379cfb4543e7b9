//! Advice on commands that work around cron, or that do not do what they seem to.
//!
//! It must never change a command.

use super::shell::{self, Command, base_name};

/// The advice on a command that this shell runs.
pub(super) fn on(text: &str, shell: &str) -> Vec<String> {
    let commands = shell::parse(text).commands;
    let mut advice: Vec<String> = Vec::new();
    let mut add = |applies: bool, text: &str| advice.extend(applies.then(|| text.to_owned()));
    let any = |is: &dyn Fn(&Command) -> bool| commands.iter().any(is);
    add(
        any(&|command| {
            runs(command, "flock") && command.words.iter().any(|word| is_nonblocking(word))
        }),
        "`flock -n` prevents overlap on one machine; `overlap: skip` does so on all, and records the skipped ticks",
    );
    add(
        commands.windows(2).any(|pair| locks_one_command(&pair[0]) && pair[0].operator == "&&"),
        "`flock` holds its lock only up to the `&&`; what follows runs without it",
    );
    add(
        any(&|command| runs(command, "timeout")),
        "`timeout` is a time limit; the job's own `timeout` also shows it as the reason for the end",
    );
    add(
        any(&|command| command.outputs.iter().any(|file| file == "/dev/null")),
        "output is discarded; without `> /dev/null` Windlass keeps it, and mails nothing",
    );
    let is_relative = |file: &&String| !file.starts_with(['/', '~', '$']);
    if let Some(file) = commands.iter().flat_map(|command| &command.outputs).find(is_relative) {
        let base = if any(&|command| runs(command, "cd")) {
            "the directory of the `cd` before it; the job itself starts in the home directory"
        } else {
            "the home directory, where the job starts"
        };
        add(true, &format!("`{file}` is relative to {base}"));
    }
    let is_posix_shell = matches!(base_name(shell), "sh" | "dash");
    add(
        is_posix_shell
            && ["$RANDOM", "${RANDOM", "(RANDOM", "( RANDOM"]
                .iter()
                .any(|word| text.contains(word)),
        "`RANDOM` needs bash, and is empty or 0 where `/bin/sh` is dash; `H` in a schedule spreads jobs",
    );
    add(
        is_posix_shell && any(&|command| command.redirects_both),
        "`&>` needs bash; where `/bin/sh` is dash, it puts the command in the background",
    );
    add(
        any(&|command| command.operator == "&") && !any(&|command| runs(command, "wait")),
        "`&` puts the command in the background, so the job ends at once, and Windlass then stops what is left of it; remove the `&`",
    );
    advice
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
