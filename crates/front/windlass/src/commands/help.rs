//! `windlass help`: explains a command or a topic. Topics are pages of the documentation.

use clap::Command;
use clap_complete::{ArgValueCandidates, CompletionCandidate};

use crate::failure::Failure;
use crate::show::{out, page};

/// The width of help texts, also on wider terminals.
const WIDTH: usize = 80;

/// A page of the documentation.
struct Topic {
    name: &'static str,
    about: &'static str,
    page: &'static str,
}

/// The names of all topics.
#[cfg(test)]
pub(crate) fn topic_names() -> impl Iterator<Item = &'static str> {
    TOPICS.iter().map(|topic| topic.name)
}

macro_rules! topic {
    ($name:literal, $about:literal, $page:literal) => {
        Topic {
            name: $name,
            about: $about,
            page: include_str!(concat!("../../../../../docs/", $page)),
        }
    };
}

const TOPICS: &[Topic] = &[
    topic!("selectors", "how runs, elements and attempts are named", "reference/selectors.md"),
    topic!("states", "the states of a task, and what they mean", "concepts/states.md"),
    topic!("placement", "how the node for a task is chosen", "concepts/placement.md"),
    topic!("sharing", "backfill, fair share, quotas, preemption", "concepts/sharing.md"),
    topic!("gangs", "tasks on several machines at once", "guides/several-machines.md"),
    topic!("servers", "a command on each node, and alerts of the cluster", "guides/servers.md"),
    topic!("triggers", "webhooks, watches, and tasks that wait", "concepts/triggers.md"),
    topic!("sbatch", "Slurm's commands, and what differs", "reference/slurm.md"),
    topic!("what-if", "simulating other machines and policies", "guides/what-if.md"),
    topic!("limits", "limits of memory, CPUs and disks", "concepts/limits.md"),
    topic!("files", "files that travel with a job, and artifacts", "concepts/files.md"),
    topic!("checkpoints", "tasks that save their state, and move", "concepts/checkpoints.md"),
    topic!("containers", "images, and root file systems", "concepts/containers.md"),
    topic!("processors", "nodes that are HTTP services", "reference/processor.md"),
    topic!("cloud", "tasks on AWS ECS", "guides/cloud.md"),
    topic!("pools", "machines that start and end with the work", "guides/pools.md"),
    topic!("schedules", "cron expressions, overlap and outages", "concepts/schedules.md"),
    topic!("alerts", "mail, chat and webhooks when a run ends", "concepts/alerts.md"),
    topic!("sweeps", "one command for many values, and its results", "guides/sweeps.md"),
    topic!("graphs", "rules, results, children and `finally`", "concepts/dependencies.md"),
    topic!("job-file", "the fields of a job file", "reference/job-file.md"),
    topic!("importing", "how jobs of other schedulers are read", "reference/import.md"),
    topic!("output", "how a task's output is stored and shown", "reference/output.md"),
    topic!("environment", "the variables and limits of a task", "reference/environment.md"),
    topic!("tokens", "roles, and protection against attacks", "concepts/security.md"),
    topic!("configuration", "settings in files and variables", "reference/configuration.md"),
    topic!("rest", "the API for programs, with HTTP and JSON", "reference/rest.md"),
    topic!("exit-codes", "the exit codes of `windlass`", "reference/exit-codes.md"),
    topic!("json", "what `--json` prints", "reference/json.md"),
];

#[derive(clap::Args, Debug)]
pub(crate) struct Args {
    /// A command (`run`, `node ls`) or a topic (`selectors`)
    #[arg(value_name = "WORD", add = ArgValueCandidates::new(candidates))]
    words: Vec<String>,
}

/// `root` is the complete command line.
pub(crate) fn execute(args: &Args, mut root: Command) -> Result<u8, Failure> {
    root.build();
    if args.words.is_empty() {
        let help = root.render_long_help();
        out::data(format!("{help}\n{}", topics()))?;
        return Ok(0);
    }
    if let [word] = args.words.as_slice()
        && let Some(topic) = TOPICS.iter().find(|topic| topic.name == resolve_topic(word))
    {
        out::data(page::text(topic.page, WIDTH))?;
        return Ok(0);
    }
    let mut command = &mut root;
    for word in &args.words {
        command = command.find_subcommand_mut(word).ok_or_else(|| {
            Failure::usage(format!("`{}` is neither a command nor a topic", args.words.join(" ")))
                .hint("`windlass help` lists both")
        })?;
    }
    out::data(command.render_long_help().to_string())?;
    Ok(0)
}

/// Maps the placeholder `ID` of command help to its topic.
fn resolve_topic(word: &str) -> &str {
    match word {
        "id" | "ids" => "selectors",
        word => word,
    }
}

fn candidates() -> Vec<CompletionCandidate> {
    TOPICS.iter().map(|topic| CompletionCandidate::new(topic.name)).collect()
}

fn topics() -> String {
    let width = TOPICS.iter().map(|topic| topic.name.len()).max().unwrap_or(0);
    let lines = TOPICS.iter().map(|topic| format!("  {:<width$}  {}\n", topic.name, topic.about));
    format!("Topics, shown by `windlass help TOPIC`:\n{}", lines.collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_topic_fits_the_screen() {
        for topic in TOPICS {
            for line in page::text(topic.page, WIDTH).lines() {
                // Code and overlong words are not wrapped.
                let whole =
                    line.starts_with("  ") || line.split_whitespace().any(|word| word.len() > 40);
                assert!(whole || line.chars().count() <= WIDTH, "{}: {line}", topic.name);
            }
        }
    }
}
