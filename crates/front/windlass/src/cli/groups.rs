//! Arranges the help by what people want to do: the commands, and the flags of `run`.
//!
//! This is done only when help is shown, so that no other command pays for it.

use std::fmt::Write;

use clap::Command;

/// For each heading, the commands that `-h` describes, and those that it only names.
const COMMANDS: [(&str, &str, &str); 8] = [
    ("Start and stop", "up join down", ""),
    (
        "Run work",
        "run wait cancel rerun approve",
        "hold release priority timeout signal requeue move rsh",
    ),
    (
        "See what happens",
        "ps status logs why results top ui",
        "graph tasks artifact keep exec port-forward history events",
    ),
    (
        "Registered jobs and schedules",
        "apply plan job schedule secret",
        "trigger alert import lock",
    ),
    ("Machines", "node doctor", "pool cluster"),
    ("Sharing a cluster", "", "login logout whoami share quota usage simulate"),
    ("Administration", "", "access token audit purge config"),
    ("This program", "", "help version completions slurm"),
];

/// The heading that clap lists first, together with `--help`.
const OPTIONS: &str = "Options";

/// The flags of `run` under each heading. Whether `-h` shows a flag is said where it is defined.
const RUN_FLAGS: [(&str, &str); 12] = [
    (
        OPTIONS,
        "file only param name title label after not-before hold idempotency-key detach terminal raw keep-order json dry-run",
    ),
    (
        "Many at once",
        "array matrix each-file each-line each-row separator skip-lines each-item fields null replace each-node absent-wait \
         allow-absent reboots parallel max-failed",
    ),
    (
        "Variables and files",
        "env env-all secret secret-env secret-env-all secret-file cwd upload get get-optional discard-changes stdin merge-output output error append",
    ),
    (
        "Containers",
        "image rootfs pull registry-secret volume container-user network no-init entrypoint",
    ),
    (
        "Resources and nodes",
        "cpus gpus memory reserve lock priority preemptible constraint prefer on allow-drained placement when-full",
    ),
    (
        "Timeouts and retries",
        "timeout grace warn warn-to pending-timeout start-timeout total-timeout retries retry-backoff \
         retry-on no-retry-on poll success-codes on-lost outlast losses-max at-most-once",
    ),
    (
        "Schedules and alerts",
        "cron every at from until zone seconds overlap catch-up on-failure on-success",
    ),
    ("Several machines", "gang share-nodes first-only"),
    ("Limits", "memory-max cpus-max pids-max io-max enforce on-oom"),
    ("Checkpoints", "checkpoint checkpoint-every"),
    ("The process", "run-as umask nice ulimit port wait-for-background children"),
    ("History", "keep keep-failed"),
];

/// clap has one heading for all commands, so they are listed in the place of `before-help`.
const TEMPLATE: &str =
    "{about-with-newline}\n{usage-heading} {usage}\n\n{before-help}{options}{after-help}";

/// The command line, with the groups in its help.
pub(crate) fn with_groups(root: Command) -> Command {
    let short = commands(&root, false);
    let long = commands(&root, true);
    let header = root.get_styles().get_header();
    let options = format!("{header}Every command:{header:#}\n{{options}}");
    root.help_template(TEMPLATE.replace("{options}", &options))
        .before_help(short)
        .before_long_help(long)
        .mut_subcommands(|one| if one.get_name() == "run" { run_flags(one) } else { one })
}

fn commands(root: &Command, describes_all: bool) -> String {
    let header = root.get_styles().get_header();
    let literal = root.get_styles().get_literal();
    let width = root.get_subcommands().map(|one| one.get_name().len()).max().unwrap_or(0);
    let find = |names: &'static str| names.split(' ').filter_map(|name| root.find_subcommand(name));

    let mut text = String::new();
    for (heading, common, others) in COMMANDS {
        let _ = writeln!(text, "{header}{heading}:{header:#}");
        let mut described = Vec::from_iter(find(common));
        if describes_all {
            described.extend(find(others));
        }

        for one in described {
            let name = one.get_name();
            let about = one.get_about().cloned().unwrap_or_default();
            let _ = write!(text, "  {literal}{name:width$}{literal:#}  {about}");
            text.extend(one.get_visible_aliases().map(|alias| format!(" [alias: {alias}]")));
            text.push('\n');
        }

        if !describes_all && !others.is_empty() {
            let names = find(others).map(|one| format!("{literal}{}{literal:#}", one.get_name()));
            let also = if common.is_empty() { "" } else { "also: " };
            let _ = writeln!(text, "  {also}{}", Vec::from_iter(names).join(", "));
        }
        text.push('\n');
    }

    text.trim_end().to_owned()
}

/// Headings appear in the order of their first flags, and `mut_arg` moves a flag to the end.
fn run_flags(mut run: Command) -> Command {
    let flags = RUN_FLAGS
        .iter()
        .flat_map(|(heading, flags)| flags.split(' ').map(move |long| (*heading, long)));
    for (position, (heading, long)) in flags.enumerate() {
        let found = run.get_arguments().find(|arg| arg.get_long() == Some(long));
        let Some(id) = found.map(|arg| arg.get_id().clone()) else { continue };
        let heading = (heading != OPTIONS).then_some(heading);
        run = run.mut_arg(id, |arg| arg.help_heading(heading).display_order(position));
    }
    run
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn every_command_is_in_one_group() {
        let listed = COMMANDS.iter().flat_map(|(_, common, others)| [common, others]);
        let listed = Vec::from_iter(listed.flat_map(|names| names.split_whitespace()));
        for command in Cli::command().get_subcommands().filter(|one| !one.is_hide_set()) {
            let name = command.get_name();
            let count = listed.iter().filter(|one| **one == name).count();
            assert_eq!(count, 1, "list `{name}` once in `COMMANDS`, in {}", file!());
        }
    }

    #[test]
    fn every_flag_of_run_is_in_one_group() {
        let listed = Vec::from_iter(RUN_FLAGS.iter().flat_map(|(_, flags)| flags.split(' ')));
        let root = Cli::command();
        let flags = root.find_subcommand("run").unwrap().get_arguments();
        for long in flags.filter(|arg| !arg.is_hide_set()).filter_map(|arg| arg.get_long()) {
            let count = listed.iter().filter(|one| **one == long).count();
            assert_eq!(count, 1, "list `{long}` once in `RUN_FLAGS`, in {}", file!());
        }
    }
}
