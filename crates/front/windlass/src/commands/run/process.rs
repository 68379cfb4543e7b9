//! Flags of `run` for the process of a task.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use clap::builder::NonEmptyStringValueParser;
use model::job::output::OutputFiles;
use model::job::parse_umask;
use model::{ProcessOptions, RawWord, Ulimit};

#[derive(clap::Args, Debug)]
pub(super) struct ProcessArgs {
    /// Pass your standard input, or FILE, to the standard input of the task
    ///
    /// It is read to its end and stored before the job is submitted, and may have up to 4 MiB. Each element of an array
    /// and each retry gets all of it.
    #[arg(long, value_name = "FILE", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "-", hide_short_help = true)]
    stdin: Option<PathBuf>,
    /// Keep stdout and stderr in order by writing both to stdout
    #[arg(long, hide_short_help = true)]
    merge_output: bool,
    /// Also write the output to FILE on the node: `logs/%A-%a.txt`
    ///
    /// `%A` stands for the run, `%a` for the index, `%N` for the node, and `%%` for `%`. The task's user opens it, from
    /// the task's directory. Each attempt empties it first. Elements can share a file only as a log, with `--append`.
    #[arg(long, value_name = "FILE", value_parser = NonEmptyStringValueParser::new(), hide_short_help = true)]
    output: Option<String>,
    /// Write stderr to FILE instead of the `--output` file
    #[arg(long, value_name = "FILE", value_parser = NonEmptyStringValueParser::new(), hide_short_help = true)]
    error: Option<String>,
    /// Append to the `--output` and `--error` files instead of overwriting
    #[arg(long, hide_short_help = true)]
    append: bool,
    /// Replace TEXT in the command by the item or the index: `{}`
    ///
    /// This is what `xargs -I` does. An item never becomes part of a shell script: use "$WINDLASS_ITEM" there.
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    #[arg(hide_short_help = true)]
    replace: Option<String>,
    /// Give the task a free port, for `{port}` in its command
    ///
    /// It is also in WINDLASS_PORT. `windlass port-forward ID` makes it reachable from your machine.
    #[arg(long, hide_short_help = true)]
    port: bool,
    /// Wait for processes that the command leaves running
    ///
    /// If the command exits with 0, the task lasts until all of them have ended. Otherwise, and without this flag, they
    /// are ended after a few seconds. Not for containers.
    #[arg(long, hide_short_help = true)]
    wait_for_background: bool,
    /// Remove these permissions from new files: `027` (default: your umask)
    #[arg(long, value_name = "MASK", value_parser = parse_umask, hide_short_help = true)]
    umask: Option<u32>,
    /// Nice value from -20 to 19 (default: that of the node)
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(-20..=19))]
    #[arg(allow_negative_numbers = true, hide_short_help = true)]
    nice: Option<i32>,
    /// Set a resource limit: `nofile=4096` (can be repeated)
    ///
    /// `nofile=1024:4096` sets the soft and the hard limit, and `core=unlimited` removes both. Names and units are those
    /// of setrlimit(2).
    #[arg(long = "ulimit", value_name = "NAME=N", value_parser = Ulimit::parse)]
    #[arg(hide_short_help = true)]
    ulimits: Vec<Ulimit>,
}

impl ProcessArgs {
    /// The file for standard input; `-` is that of this command.
    pub(super) fn stdin(&self) -> Option<&Path> {
        self.stdin.as_deref()
    }

    /// The options for the process of this command. The file for standard input is added once it is uploaded.
    pub(super) fn options(&self, command: &[OsString]) -> ProcessOptions {
        ProcessOptions {
            stdin: None,
            merge_output: self.merge_output,
            umask: self.umask,
            nice: self.nice,
            ulimits: self.ulimits.clone(),
            replace: self.replace.clone().unwrap_or_default(),
            raw_words: raw_words(command),
            output: OutputFiles {
                stdout: self.output.clone().unwrap_or_default(),
                stderr: self.error.clone().unwrap_or_default(),
                append: self.append,
            },
            slurm: None,
            terminal: false,
            port: self.port,
            wait_for_background: self.wait_for_background,
            expected_files: Vec::new(),
        }
    }
}

/// The words that are not UTF-8.
fn raw_words(command: &[OsString]) -> Vec<RawWord> {
    let raw = (0..).zip(command).filter(|(_, word)| word.to_str().is_none());
    raw.map(|(position, word)| RawWord { position, bytes: word.as_bytes().to_vec() }).collect()
}
