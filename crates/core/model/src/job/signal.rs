//! Signals that do not end a task: on request, or as a warning before its timeout.

use crate::named_enum;

named_enum! {
    /// Which processes of an attempt get a signal.
    #[derive(Default)]
    SignalTarget {
        /// All of them.
        #[default]
        All = "all",
        /// Only the one that its command has started as.
        Main = "main",
        /// Only what `srun` has started in it.
        Steps = "steps",
    }
}

/// A signal some time before the timeout of a task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Warn {
    /// The signal number.
    pub signal: i32,
    /// How long before the timeout it is sent, in milliseconds.
    pub before_ms: u64,
    /// Who gets it.
    pub to: SignalTarget,
}

/// Parses a signal by its number or its name: `10`, `USR1`, `SIGUSR1` or `usr1`.
pub fn parse_signal(text: &str) -> Result<u8, crate::text::InvalidAmount> {
    let name = text.to_ascii_uppercase();
    let name = name.strip_prefix("SIG").unwrap_or(&name);
    let named =
        || (1..32).find(|number| crate::outcome::signal_name((*number).into())[3..] == *name);
    let number = text.parse().ok().filter(|number| (1..=64).contains(number));
    number.or_else(named).ok_or_else(|| crate::text::InvalidAmount {
        text: text.to_owned(),
        expected: "a signal such as `USR1`, or its number from 1 to 64",
    })
}
