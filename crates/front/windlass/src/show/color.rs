//! Colored output on terminals, unless disabled.
//!
//! Colors must not carry information that the text lacks.

use std::io::IsTerminal;
use std::sync::OnceLock;

/// The value of `--color`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum When {
    /// Only on a terminal.
    #[default]
    Auto,
    Always,
    Never,
}

/// The meaning of a color.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tone {
    Good,
    Bad,
    Busy,
    /// May need attention.
    Warning,
    Quiet,
    Normal,
}

static WHEN: OnceLock<When> = OnceLock::new();

/// Stores the value of `--color`; only the first call has an effect.
pub(crate) fn set(when: When) {
    let _ = WHEN.set(when);
}

/// Whether output to stdout is colored.
pub(crate) fn on_stdout() -> bool {
    decide(
        WHEN.get().copied().unwrap_or_default(),
        |name| std::env::var(name).unwrap_or_default(),
        std::io::stdout().is_terminal(),
    )
}

/// The flag takes precedence over `NO_COLOR`, then `CLICOLOR_FORCE`, then terminal detection.
fn decide(when: When, variable: impl Fn(&str) -> String, terminal: bool) -> bool {
    let force = variable("CLICOLOR_FORCE");
    match when {
        When::Always => true,
        When::Never => false,
        When::Auto if !variable("NO_COLOR").is_empty() => false,
        When::Auto if !force.is_empty() && force != "0" => true,
        When::Auto => terminal && variable("TERM") != "dumb",
    }
}

/// The tone for the state of a task, run or node.
pub(crate) fn of_state(state: &str) -> Tone {
    match state {
        "succeeded" | "ready" | "alive" | "sent" => Tone::Good,
        "failed" | "timed_out" | "lost" | "dead" | "upstream_failed" | "disconnected" => Tone::Bad,
        "refused" => Tone::Bad,
        "running" | "started" => Tone::Busy,
        "approval" | "retrying" => Tone::Warning,
        "stopping" | "unknown" | "silent" | "degraded" | "draining" | "drained" | "canceled" => {
            Tone::Warning
        }
        "queued" | "waiting" | "skipped" | "scheduled" | "held" | "blocked" => Tone::Quiet,
        _ => Tone::Normal,
    }
}

/// Adds the escape sequences of a tone.
pub(crate) fn paint(text: &str, tone: Tone) -> String {
    match tone {
        Tone::Good => format!("\x1b[32m{text}\x1b[0m"),
        Tone::Bad => format!("\x1b[31m{text}\x1b[0m"),
        Tone::Busy => format!("\x1b[36m{text}\x1b[0m"),
        Tone::Warning => format!("\x1b[33m{text}\x1b[0m"),
        Tone::Quiet => format!("\x1b[2m{text}\x1b[0m"),
        Tone::Normal => text.to_owned(),
    }
}

/// A state, colored if stdout is.
pub(crate) fn state(state: &str) -> String {
    if on_stdout() { paint(state, of_state(state)) } else { state.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flag_precedes_the_variables_and_the_terminal() {
        let check = |when, variables: &[(&str, &str)], terminal, expected| {
            let variable = |name: &str| {
                let found = variables.iter().find(|(other, _)| *other == name);
                found.map(|(_, value)| (*value).to_owned()).unwrap_or_default()
            };
            assert_eq!(decide(when, variable, terminal), expected, "{when:?} {variables:?}");
        };
        check(When::Auto, &[], true, true);
        check(When::Auto, &[], false, false);
        check(When::Auto, &[("TERM", "dumb")], true, false);
        check(When::Auto, &[("NO_COLOR", "1")], true, false);
        check(When::Auto, &[("NO_COLOR", "")], true, true);
        check(When::Auto, &[("CLICOLOR_FORCE", "1")], false, true);
        check(When::Auto, &[("CLICOLOR_FORCE", "0")], false, false);
        check(When::Auto, &[("CLICOLOR_FORCE", "1"), ("NO_COLOR", "1")], true, false);
        check(When::Always, &[("NO_COLOR", "1")], false, true);
        check(When::Never, &[("CLICOLOR_FORCE", "1")], true, false);
    }

    #[test]
    fn every_state_of_a_task_has_a_tone() {
        for state in model::TaskState::ALL {
            assert_ne!(of_state(&state.to_string()), Tone::Normal, "{state}");
        }
    }
}
