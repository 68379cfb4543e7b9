//! Command names of similar programs. They are not executed, but answered with the name used here.

use std::ffi::OsString;

use clap::builder::UnknownArgumentValueParser;

use crate::failure::Failure;

/// Each name with its replacement.
const WORDS: [(&str, &str); 19] = [
    ("submit", "`windlass run -d -- COMMAND` submits a command and does not wait for it"),
    ("kill", "`windlass cancel ID` stops a run"),
    ("stop", "`windlass cancel ID` stops a run, `windlass down` the node"),
    ("delete", "`windlass cancel ID` stops a run, `windlass purge` deletes finished ones"),
    ("start", "`windlass up` starts a node, `windlass run -- COMMAND` a command"),
    ("list", "`windlass ps` lists runs, `windlass node ls` nodes"),
    ("ls", "`windlass ps` lists runs, `windlass node ls` nodes"),
    ("jobs", "`windlass ps` lists runs, `windlass job ls` registered jobs"),
    ("cron", "`windlass run --cron EXPR --name NAME -- COMMAND` registers a schedule"),
    (
        "crontab",
        "`windlass schedule ls` lists schedules, `windlass import crontab` takes over yours",
    ),
    ("validate", "`windlass plan FILE` checks a job file"),
    ("show", "`windlass status ID` shows a run"),
    ("tail", "`windlass logs -f ID` follows the output of a run"),
    ("attach", "`windlass logs -f ID` follows the output of a run"),
    ("qhold", "`windlass hold ID` keeps the waiting elements of a run from starting"),
    ("pause", "`windlass hold ID` keeps the waiting elements of a run from starting"),
    ("qrls", "`windlass release ID` lets a held run continue"),
    ("renice", "`windlass priority N ID` changes the priority of a run"),
    ("scontrol", "`windlass hold ID`, `release ID` and `priority N ID` change runs that wait"),
];

/// All names.
pub(crate) fn names() -> impl IntoIterator<Item = &'static str> {
    WORDS.map(|(name, _)| name)
}

/// `--follow` on commands that print a snapshot, for a helpful error.
#[derive(clap::Args, Debug)]
pub(crate) struct UnsupportedFollow {
    /// What `logs` and `top` do
    #[arg(short, long, num_args = 0, default_missing_value = "", hide = true)]
    #[arg(value_parser = UnknownArgumentValueParser::suggest("`windlass logs -f ID` follows output, `windlass top` shows all as it changes"))]
    follow: Option<String>,
}

/// Flags that users of other schedulers expect in `run`, for a helpful error.
#[derive(clap::Args, Debug, Default)]
pub(crate) struct UnsupportedRunFlags {
    /// Known from other schedulers, but not supported
    #[arg(long, value_name = "N", aliases = ["gpu", "gres"], hide = true)]
    #[arg(value_parser = UnknownArgumentValueParser::suggest("`--reserve gpu=1` reserves one"))]
    gpus: Option<String>,
    /// A flag of `logs`; `run` follows by default
    #[arg(short, long, num_args = 0, default_missing_value = "", hide = true)]
    #[arg(value_parser = UnknownArgumentValueParser::suggest("`run` follows by default, unless you use `--detach`; `windlass logs -f ID` follows later"))]
    follow: Option<String>,
}

#[derive(clap::Args, Debug)]
pub(crate) struct Args {
    /// Whatever follows
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, hide = true)]
    words: Vec<OsString>,
}

pub(crate) fn execute(_: &Args) -> Result<u8, Failure> {
    // clap reports the name of the command and not the alias that was used.
    let found = std::env::args_os().skip(1).find_map(|word| hint(&word));
    let (name, hint) = found.unwrap_or(WORDS[0]);
    Err(Failure::usage(format!("there is no command `{name}`")).hint(hint))
}

fn hint(word: &OsString) -> Option<(&'static str, &'static str)> {
    WORDS.into_iter().find(|(name, _)| word == name)
}
