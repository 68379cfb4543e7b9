//! What all commands share: how flags are read, the node, and how results and errors are printed.

use std::ffi::OsString;
use std::io::{self, IsTerminal, Write};

use calendar::Zone;
use clap::error::{ContextKind, ErrorKind};
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Args, Command};
use client::failure::Failure;
use client::retry::Retry;
use client::{Client, Target};
use model::Hint;
use proto::api::{RefusedId, RunOwner};
use task_variables::slurm::ALLOCATION;
use tonic::Status;

use crate::lines::Lines;
use crate::manual;

/// Clients choose their flags by this.
pub(crate) const VERSION: &str = "slurm 22.05.8";
/// The name that the cluster has in Slurm's variables.
pub(crate) const CLUSTER: &str = "windlass";
/// What `sbatch` and `srun` exit with after a flag that they cannot read.
const USAGE_EXIT: u8 = 255;

/// Who calls a command, and at which node.
#[derive(Debug)]
pub struct Context {
    /// The node.
    pub target: Target,
    /// The caller's login name.
    pub user: String,
    /// Finds the current directory, unless it is gone or its name is not UTF-8. This hangs if the directory does.
    pub directory: fn() -> Option<String>,
    /// The zone in which times are read and shown.
    pub zone: Zone,
}

/// Reads the settings, which most steps of `srun` can do without.
pub(crate) type GetContext = fn() -> Result<Context, Failure>;

impl Context {
    /// Connects to the node. Inside of a job, the job's token is used instead of a token file.
    pub(crate) async fn connect(&self) -> Result<Client, Failure> {
        let is_inside_job = std::env::var_os(ALLOCATION).is_some();
        let token_file = if is_inside_job { None } else { self.target.token_file.clone() };
        let mut client = Client::connect(&Target { token_file, ..self.target.clone() }).await?;
        // Slurm's commands print no other notes, but a wait of many minutes needs an explanation.
        client.notify_of_outage = |text| eprintln!("windlass: {text}");
        Ok(client)
    }

    pub(crate) fn actor(&self) -> String {
        format!("user:{}", self.user)
    }
}

/// Makes a call that may be repeated, until the cluster has answered it or has stayed unreachable for too long.
pub(crate) async fn call<T>(
    client: &mut Client,
    what: &str,
    mut call: impl AsyncFnMut(&mut Client) -> Result<T, Status>,
) -> Result<T, Failure> {
    let mut backoff = Retry::new();
    loop {
        match call(client).await {
            Ok(answer) => return Ok(answer),
            Err(status) => backoff.wait(client, what, &status).await?,
        }
    }
}

/// Warns only at a terminal. A program may read both streams as one, and expect only the job's number.
pub(crate) fn warn(command: &str, warning: &str) {
    if io::stderr().is_terminal() {
        warn_always(command, warning);
    }
}

/// Warns that something which the caller has asked for will not happen.
pub(crate) fn warn_always(command: &str, warning: &str) {
    eprintln!("{command}: warning: {}", warning.replace(char::is_control, "?"));
}

/// Says that a command has changed the jobs of other owners.
pub(crate) fn warn_of_owners(command: &str, runs: &[RunOwner]) {
    for RunOwner { run, owner } in runs {
        warn(command, &format!("job {run} belongs to `{owner}`"));
    }
}

/// Reports each id that was refused in a request for many, and returns the exit code. `what` names the action on an id.
pub(crate) fn report_refused(
    command: &str,
    refused: &[RefusedId],
    what: impl Fn(&str) -> String,
) -> u8 {
    let mut exit = 0;
    for one in refused {
        exit = report(command, &client::many::failure(&what(&one.id), one));
    }
    exit
}

/// Reads the command line, and the flags that variables stand for unless it has them too.
pub(crate) fn parse<A: Args>(name: &'static str, words: &[OsString]) -> Result<A, Failure> {
    let (_, given) = parse_with_matches::<A>(name, words)?;
    let command = parser::<A>(name);
    // A list would otherwise get the values of both.
    let is_given = |flag: &OsString| {
        let flag = flag.to_string_lossy();
        let long = flag.trim_start_matches('-').split('=').next();
        let arg = command.get_arguments().find(|arg| arg.get_long() == long);
        arg.is_some_and(|arg| {
            given.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine)
        })
    };

    let mut all = manual::of(name).flags_of_variables(|_, _| true);
    all.retain(|flag| !is_given(flag));
    all.extend_from_slice(words);
    let (flags, matches) = parse_with_matches(name, &all)?;
    require_this_cluster(&matches)?;
    Ok(flags)
}

/// Refuses a `--clusters` that names another cluster, whose jobs have nothing to do with those of the same ids here.
pub(crate) fn require_this_cluster(matches: &ArgMatches) -> Result<(), Failure> {
    let names = matches.get_one::<String>("clusters").map_or("", String::as_str).split(',');
    let is_known =
        |name: &str| ["", "all", CLUSTER].iter().any(|own| own.eq_ignore_ascii_case(name));
    for name in names {
        if !is_known(name) {
            return Err(Failure::new(format!("--clusters: there is no cluster `{name}`")).hint(format!(
                "this one is `{CLUSTER}`: name it, or leave out `-M` and unset `SLURM_CLUSTERS`; `WINDLASS_NODE` chooses another"
            )));
        }
    }
    Ok(())
}

/// A parser that reads flags as `getopt_long` does: by unique prefixes, with any word as a value,
/// and the last one counts.
pub(crate) fn parser<A: Args>(name: &'static str) -> Command {
    let takes_word = |arg: &Arg| {
        !arg.is_positional() && arg.get_action().takes_values() && !arg.is_require_equals_set()
    };
    let command = A::augment_args(Command::new(name))
        .args(manual::of(name).args())
        .mut_args(|arg| if takes_word(&arg) { arg.allow_hyphen_values(true) } else { arg });

    let short_help = command.get_arguments().all(|arg| arg.get_short() != Some('h')).then_some('h');
    let help = Arg::new("help")
        .short(short_help)
        .long("help")
        .alias("usage")
        .action(ArgAction::Help)
        .help("Print help");
    let clusters = Arg::new("clusters")
        .short('M')
        .long("clusters")
        .alias("cluster")
        .value_name("NAME")
        .help("Only this cluster, `windlass`, or `all`");
    let version = Arg::new("version")
        .short('V')
        .long("version")
        .action(ArgAction::Version)
        .help("Print the version of Slurm that this follows");

    command
        .args([clusters, help, version])
        .version(VERSION)
        .about(format!("Slurm's {name}, answered by Windlass; see `windlass help sbatch`"))
        .disable_help_flag(true)
        .disable_version_flag(true)
        .no_binary_name(true)
        .infer_long_args(true)
        .args_override_self(true)
}

/// Reads only these words, and tells which flags were given. It exits after `--help` and `--version`.
pub(crate) fn parse_with_matches<A: Args>(
    name: &'static str,
    words: &[OsString],
) -> Result<(A, ArgMatches), Failure> {
    let exit = if matches!(name, "sbatch" | "srun" | "salloc") { USAGE_EXIT } else { 1 };
    let parsed = parser::<A>(name)
        .try_get_matches_from(words)
        .and_then(|matches| Ok((A::from_arg_matches(&matches)?, matches)));
    let (flags, matches) = parsed.map_err(|error| {
        let hint = format!("`{name} --help` lists what Windlass supports");
        Failure { exit, ..Failure::new(message_or_exit(&error)).hint(hint) }
    })?;

    manual::of(name).check(&matches).map_err(|failure| Failure { exit, ..failure })?;
    Ok((flags, matches))
}

/// A parser error as one line. For `--help` and `--version`, prints the answer and exits instead.
fn message_or_exit(error: &clap::Error) -> String {
    match (error.kind(), error.get(ContextKind::InvalidArg)) {
        (ErrorKind::DisplayHelp, _) => error.exit(),
        (ErrorKind::DisplayVersion, _) => {
            std::process::exit(print(&format!("{VERSION}\n")).map_or(1, i32::from))
        }
        (ErrorKind::UnknownArgument, Some(flag)) => format!("unrecognized option '{flag}'"),
        _ => {
            let text = error.to_string();
            let first = text.split("\n\n").next().unwrap_or_default().trim_start_matches("error: ");
            first.split_whitespace().collect::<Vec<_>>().join(" ")
        }
    }
}

/// Prints what `show` writes, and with `seconds` again and again.
pub(crate) async fn iterate<E: From<Failure>>(
    seconds: Option<u32>,
    mut show: impl AsyncFnMut(&mut Lines) -> Result<(), E>,
) -> Result<u8, E> {
    loop {
        let mut lines = Lines::default();
        show(&mut lines).await?;
        if seconds.is_some() {
            lines.text.push('\n');
        }
        if !lines.finish()? {
            return Ok(0);
        }

        let Some(seconds) = seconds else { return Ok(0) };
        tokio::time::sleep(std::time::Duration::from_secs(seconds.max(1).into())).await;
    }
}

/// Writes to stdout, and returns the exit code of a success. A reader that has had enough is no failure.
pub(crate) fn print(text: &str) -> Result<u8, Failure> {
    match io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(failed("write")(error)),
        _ => Ok(0),
    }
}

/// Turns an error of the system into a failure to do `what`.
pub(crate) fn failed(what: &str) -> impl Fn(io::Error) -> Failure {
    move |error| Failure::new(format!("cannot {what}: {error}"))
}

/// Prints a failure, and returns its exit code.
pub(crate) fn report(name: &str, failure: &Failure) -> u8 {
    for line in failure.text().lines() {
        let level = if Hint::from_line(line).is_some() { "" } else { "error: " };
        let _ = writeln!(io::stderr(), "{name}: {level}{}", line.replace(char::is_control, "?"));
    }
    if failure.exit == USAGE_EXIT { USAGE_EXIT } else { 1 }
}

/// A command line for tests.
#[cfg(test)]
pub(crate) fn words(line: &str) -> Vec<OsString> {
    line.split_whitespace().map(OsString::from).collect()
}
