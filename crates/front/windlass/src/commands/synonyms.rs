//! A flag that users expect of commands that lack it. The words of other programs are in the crate `synonyms`.

use clap::builder::UnknownArgumentValueParser;

/// `--follow` on commands that print a snapshot, for a helpful error.
#[derive(clap::Args, Debug)]
pub(crate) struct UnsupportedFollow {
    /// What `logs` and `top` do
    #[arg(short, long, num_args = 0, default_missing_value = "", hide = true)]
    #[arg(value_parser = UnknownArgumentValueParser::suggest("`windlass logs -f ID` follows output, `windlass top` shows all as it changes"))]
    follow: Option<String>,
}
