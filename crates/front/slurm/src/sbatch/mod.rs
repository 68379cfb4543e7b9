//! `sbatch`: submits a script as a run.

mod login;
mod own_lines;
mod pbs;
mod script;

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use client::failure::Failure;
use model::job::output::OutputFiles;
use model::job::slurm::{INDICES_MAX, SCRIPT_BYTES_MAX};
use model::{Indices, OnLost};
pub use script::has_directives;

use crate::command::{
    CLUSTER, GetContext, parse, parse_with_matches, print, require_this_cluster, warn,
};
use crate::job::{self, JobFlags, Work};

#[derive(clap::Args, Debug)]
pub(crate) struct Flags {
    /// Run TEXT with `/bin/sh` instead of a script
    #[arg(long, value_name = "TEXT", conflicts_with = "script")]
    wrap: Option<OsString>,
    /// Run once for each index: `1,3,10-20:2%4`
    #[arg(short, long, value_name = "INDICES", value_parser = array)]
    array: Option<Indices>,
    /// Run it again if its node is lost (default)
    #[arg(long, overrides_with = "no_requeue")]
    requeue: bool,
    /// Never run it again
    #[arg(long)]
    no_requeue: bool,
    /// Print only the id
    #[arg(long)]
    parsable: bool,
    /// Print nothing
    #[arg(short = 'Q', long)]
    quiet: bool,
    /// Wait for its end, and exit with its code
    #[arg(short = 'W', long)]
    wait: bool,
    /// Print where it could run, and do not submit it
    #[arg(long)]
    test_only: bool,
    /// Do not read `#PBS` and `#BSUB` lines
    #[arg(long)]
    ignore_pbs: bool,
    /// Also pass on the variables of your login shell, unless you pass `--export=NONE`
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, require_equals = true, default_missing_value = "")]
    get_user_env: Option<String>,
    /// Only `yes`: a job that can never start is always canceled
    #[arg(long, value_name = "yes", value_parser = kill_on_invalid_dep)]
    kill_on_invalid_dep: Option<String>,
    /// Only `/dev/null`; for another file, write `exec < FILE` in the script
    #[arg(short, long, value_name = "FILE", value_parser = ["/dev/null", "none"])]
    input: Option<String>,
    #[command(flatten)]
    job: JobFlags,
    /// The script and its arguments (default: a script from standard input)
    #[arg(value_name = "SCRIPT", trailing_var_arg = true)]
    script: Vec<OsString>,
}

fn array(text: &str) -> Result<Indices, String> {
    let text = text.trim_matches(['[', ']']).replacen("]%", "%", 1);
    let indices =
        Indices::parse(text.trim_end_matches("%0")).map_err(|invalid| invalid.to_string())?;
    (indices.bounds().last < INDICES_MAX)
        .then_some(indices)
        .ok_or_else(|| "an index must be below 10,000,000".to_owned())
}

fn kill_on_invalid_dep(text: &str) -> Result<String, String> {
    if text.eq_ignore_ascii_case("yes") {
        return Ok(text.to_owned());
    }
    Err("a job that can never start is always canceled; leave the flag out, and `windlass rerun` starts it later".to_owned())
}

pub(crate) async fn execute(words: &[OsString], context: GetContext) -> Result<u8, Failure> {
    let given: Flags = parse("sbatch", words)?;
    let (script, directives) = match given.wrap {
        Some(_) => Default::default(),
        None => read(given.script.first().map(Path::new))?,
    };
    script::refuse_ignored_directive(&script)?;
    let given_flags = &words[..words.len() - given.script.len()];
    if mixes_kinds_of_memory(given_flags) || mixes_kinds_of_memory(&directives) {
        let warning =
            "--mem, --mem-per-cpu, and --mem-per-gpu are mutually exclusive; the last one counts";
        warn("sbatch", warning);
    }
    let all = all_words(words, directives, &script)?;
    let (mut flags, matches) = parse_with_matches::<Flags>("sbatch", &all)?;
    require_this_cluster(&matches)?;
    let exports_none =
        flags.job.export.as_ref().is_some_and(|list| list.eq_ignore_ascii_case("none"));
    if !exports_none && let Some(value) = &flags.get_user_env {
        flags.job.login_variables = login::variables(value).await?;
    }

    let (name, command) = match (flags.wrap, flags.script.first()) {
        (Some(text), _) => ("wrap".into(), vec!["/bin/sh".into(), "-c".into(), text]),
        (None, Some(path)) => (
            Path::new(path).file_name().unwrap_or(path).to_string_lossy().into_owned(),
            flags.script,
        ),
        (None, None) => ("sbatch".into(), vec!["sbatch".into()]),
    };

    let context = context()?;
    let mut client = context.connect().await?;
    let usual = if flags.array.is_some() { "slurm-%A_%a.out" } else { "slurm-%j.out" };
    let work = Work { origin: "sbatch", name, command: &command, script, array: flags.array };
    let mut job = job::new(&mut client, &context, &flags.job, work).await?;

    let task = &mut job.tasks[0];
    let file = |name: Option<String>| {
        name.filter(|name| !name.is_empty())
            .map(|name| if name == "none" { "/dev/null".to_owned() } else { name })
    };
    let stdout = file(flags.job.output).unwrap_or_else(|| usual.to_owned());
    let stderr = file(flags.job.error).filter(|name| *name != stdout).unwrap_or_default();
    task.process.merge_output = stderr.is_empty();
    task.process.output =
        OutputFiles { stdout, stderr, append: flags.job.open_mode.as_deref() == Some("append") };
    if flags.no_requeue {
        task.on_lost = OnLost::Fail;
        task.at_most_once = true;
    }

    if flags.test_only {
        eprintln!("sbatch: {}", job::trial::describe(&mut client, &context, &job).await?);
        return Ok(0);
    }

    let run = job::submit(&mut client, &job).await?;
    if !flags.quiet {
        let names_cluster =
            matches.get_one::<String>("clusters").is_some_and(|list| !list.is_empty());
        print(&confirmation(run, names_cluster.then_some(CLUSTER), flags.parsable))?;
    }
    if !flags.wait {
        return Ok(0);
    }
    Ok(client.end_of(run).await?.exit_code.try_into().unwrap_or(1))
}

/// The flags from all sources, weakest first: `#PBS`, `#SBATCH`, variables, the command line.
fn all_words(
    words: &[OsString],
    directives: Vec<OsString>,
    script: &[u8],
) -> Result<Vec<OsString>, Failure> {
    let is_for_lsf = directives.is_empty() && pbs::has_bsub_lines(script);
    let variables = crate::manual::of("sbatch").flags_of_variables(|_, _| true);
    let mut all: Vec<OsString> =
        directives.into_iter().chain(variables).chain(words.iter().cloned()).collect();

    let (flags, _) = parse_with_matches::<Flags>("sbatch", &all)?;
    if flags.ignore_pbs {
        return Ok(all);
    }

    let way_out = "write it with `#SBATCH`, and pass `--ignore-pbs`";
    if is_for_lsf {
        return Err(Failure::new("`#BSUB` lines are not supported").hint(way_out));
    }
    let of_pbs: Vec<OsString> = pbs::flags(script).into_iter().map(OsString::from).collect();
    if let Err(failure) = parse_with_matches::<Flags>("sbatch", &of_pbs) {
        let message = format!("a `#PBS` line cannot be used: {}", failure.message);
        return Err(Failure::new(message).hint(way_out));
    }
    all.splice(..0, of_pbs);
    Ok(all)
}

/// The line that reports a submitted job.
fn confirmation(run: u64, cluster: Option<&str>, is_parsable: bool) -> String {
    match cluster {
        None if is_parsable => format!("{run}\n"),
        Some(cluster) if is_parsable => format!("{run};{cluster}\n"),
        None => format!("Submitted batch job {run}\n"),
        Some(cluster) => format!("Submitted batch job {run} on cluster {cluster}\n"),
    }
}

/// A flag of the command line replaces another kind in the script, but one place should have only one kind.
fn mixes_kinds_of_memory(flags: &[OsString]) -> bool {
    let is_given = |name: &&str| {
        flags.iter().any(|flag| flag.to_string_lossy().split('=').next() == Some(name))
    };
    ["--mem", "--mem-per-cpu", "--mem-per-gpu"].into_iter().filter(is_given).count() > 1
}

/// The script and the flags in it. It is read now, since its writer may remove it at once.
fn read(path: Option<&Path>) -> Result<(Vec<u8>, Vec<OsString>), Failure> {
    let mut script = Vec::new();
    let most = SCRIPT_BYTES_MAX as u64 + 1;
    let read = match path {
        Some(path) => File::open(path).and_then(|file| file.take(most).read_to_end(&mut script)),
        None => io::stdin().take(most).read_to_end(&mut script),
    };
    read.map_err(|error| {
        Failure::new(format!(
            "Unable to open file {}: {error}",
            path.unwrap_or(Path::new("stdin")).display()
        ))
    })?;
    if script.len() > SCRIPT_BYTES_MAX {
        return Err(Failure::new("the script is larger than 4 MiB"));
    }
    let directives = script::directives(&script).map_err(Failure::new)?;
    let (own, _) = parse_with_matches::<Flags>("sbatch", &directives)?;
    let stray = own.script.first().cloned().or(own.wrap.map(|_| "--wrap".into()));
    match stray {
        Some(word) => Err(Failure::new(format!(
            "Invalid directive found in batch script: {}",
            word.display()
        ))),
        None => Ok((script, directives)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_of_an_array_may_follow_its_brackets() {
        for text in ["[0-3]%2", "[0-3%2]"] {
            assert_eq!(array(text).unwrap().bounds(), array("0-3%2").unwrap().bounds());
        }
        assert!(array("[0-3]2").is_err());
    }
}
