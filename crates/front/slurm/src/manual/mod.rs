//! What becomes of each flag and variable in Slurm's manual pages that has no field of its own here.
//!
//! A flag is written as on those pages: `-K,--kill-command[=]` may have a value, and `--power=` has one. These tables are all
//! that is needed to accept or refuse it, and to list it in the reference.

mod jobs;
mod queries;

use std::ffi::OsString;

use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches};
use client::failure::Failure;

/// The values with which a variable does not set its flag.
const OFF: [&str; 5] = ["0", "no", "off", "f", "false"];

/// The rest of one manual page.
pub(crate) struct Page {
    /// The flags that are accepted without effect, where that is harmless.
    harmless: &'static [&'static str],
    /// The flags that are refused, and what to do instead.
    pub(crate) refused: &'static [&'static [(&'static str, &'static str)]],
    /// What the names of its variables begin with, and each of them as `NAME:flag`, with `=` if the flag takes its value.
    variables: (&'static str, &'static [&'static str]),
}

/// The page of a command.
pub(crate) fn of(command: &str) -> &'static Page {
    match command {
        "sbatch" => &jobs::SBATCH,
        "salloc" => &jobs::SALLOC,
        "srun" => &jobs::SRUN,
        "squeue" => &queries::SQUEUE,
        "sacct" => &queries::SACCT,
        "scancel" => &queries::SCANCEL,
        "scontrol" => &queries::SCONTROL,
        "sinfo" => &queries::SINFO,
        "seff" => &queries::SEFF,
        "sshare" => &queries::SSHARE,
        _ => &queries::SACCTMGR,
    }
}

impl Page {
    pub(crate) fn harmless(&self) -> impl Iterator<Item = &'static str> {
        self.harmless.iter().flat_map(|flags| flags.split_whitespace())
    }

    fn refused(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let groups = self.refused.iter().flat_map(|groups| groups.iter());
        groups.flat_map(|(flags, why)| flags.split_whitespace().map(move |flag| (flag, *why)))
    }

    /// Its flags, for the parser. They are known to it, so that their values and prefixes are read as in Slurm.
    pub(crate) fn args(&self) -> impl Iterator<Item = Arg> {
        self.harmless().chain(self.refused().map(|(flag, _)| flag)).map(arg)
    }

    /// Refuses the first flag that was given and is not supported.
    pub(crate) fn check(&self, matches: &ArgMatches) -> Result<(), Failure> {
        match self
            .refused()
            .find(|(flag, _)| matches.value_source(long(flag)) == Some(ValueSource::CommandLine))
        {
            Some((flag, why)) => {
                Err(Failure::new(format!("--{} is not supported", long(flag))).hint(why))
            }
            None => Ok(()),
        }
    }

    /// Each variable with its flag. Of two for one flag, the later one counts.
    pub(crate) fn variables(&self) -> impl Iterator<Item = (String, &'static str)> {
        let (prefix, lists) = self.variables;
        let all = ["/SLURM_CLUSTERS:clusters="]
            .iter()
            .chain(lists)
            .flat_map(|list| list.split_whitespace())
            .filter_map(|one| one.split_once(':'));
        all.map(move |(name, flag)| {
            (name.strip_prefix('/').map_or_else(|| format!("{prefix}_{name}"), str::to_owned), flag)
        })
    }

    /// The flags that the variables of this process stand for, except those that do not `count` with their value.
    pub(crate) fn flags_of_variables(&self, counts: impl Fn(&str, &str) -> bool) -> Vec<OsString> {
        let flag = |(name, flag): (String, &str)| {
            let value = std::env::var(&name).ok().filter(|value| counts(&name, value))?;
            if flag.ends_with('=') {
                Some(format!("--{flag}{value}").into())
            } else {
                let is_off = OFF.iter().any(|off| off.eq_ignore_ascii_case(&value));
                (!is_off).then(|| format!("--{flag}").into())
            }
        };
        self.variables().filter_map(flag).collect()
    }
}

fn long(flag: &'static str) -> &'static str {
    flag.rsplit_once("--").map_or(flag, |(_, long)| long).trim_end_matches(['[', '=', ']'])
}

fn arg(flag: &'static str) -> Arg {
    let short = flag.split_once(',').and_then(|(short, _)| short.chars().nth(1));
    let arg = Arg::new(long(flag)).long(long(flag)).short(short).hide(true);
    match flag.chars().last() {
        Some('=') => arg,
        Some(']') => arg.num_args(0..=1).require_equals(true).default_missing_value(""),
        _ => arg.action(ArgAction::Count),
    }
}
