//! `windlass access`: the rules by which people get in without a token.

mod list;
mod provider;
mod work;

use client::{Client, Target};
use model::{Details, JobId, Role, Subject};
use proto::api::ChangeRuleRequest;

use super::token::{details, note_paused, role};
use crate::failure::Failure;
use crate::show::out;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass access allow group:lab --role submitter
  windlass access allow user:eve --role submitter --job restart-app
  windlass access allow oidc-group:ops --role operator --map-user
  windlass access allow node:login1
  windlass access deny user:bob --reason 'has left the lab'
  windlass access deny user:bob --end-work --dry-run
  windlass access rm group:lab --dry-run

A subject is `user:NAME` or `group:NAME` for Unix users on the machines of the
cluster, `oidc-user:NAME` or `oidc-group:NAME` for single sign-on, or
`node:NAME` for a worker whose users count like those of a control node.
A person has the rights of all matching rules, unless one of them denies access.";

#[derive(clap::Args, Debug)]
#[command(args_conflicts_with_subcommands = true, after_long_help = EXAMPLES)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    list: list::Args,
}

#[derive(clap::Subcommand, Debug)]
enum Command {
    /// List the rules (the default)
    Ls(list::Args),
    /// Grant access to people, or trust a worker's users
    Allow(AllowArgs),
    /// Deny access, overriding all other rules
    ///
    /// It lists the runs, jobs, tokens and secrets that the subject still has.
    Deny(DenyArgs),
    /// Remove the rules of a subject
    Rm(ChangeArgs),
    /// Set or remove the provider for single sign-on
    #[command(subcommand)]
    Provider(provider::Command),
}

#[derive(clap::Args, Debug)]
struct ChangeArgs {
    /// `user:NAME`, `group:NAME`, `oidc-user:NAME`, `oidc-group:NAME` or `node:NAME`
    subject: Subject,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Only show what would change, and which schedules would pause
    #[arg(long)]
    dry_run: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(clap::Args, Debug)]
struct DenyArgs {
    /// Also cancel the subject's runs and remove the subject's jobs
    ///
    /// Jobs of another owner stay paused, and tokens stay valid. Try it with `--dry-run` first.
    #[arg(long)]
    end_work: bool,
    #[command(flatten)]
    change: ChangeArgs,
}

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
struct AllowArgs {
    /// Role: `viewer`, `submitter`, `operator` or `admin`
    ///
    /// A Unix user is at most a submitter.
    #[arg(long, value_name = "ROLE", value_parser = role)]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::roles))]
    role: Option<Role>,
    /// Allow starting JOB as it is, and following and canceling those runs (can be repeated)
    ///
    /// The rule then allows nothing else. A subject can have one such rule beside one without jobs.
    #[arg(long = "job", value_name = "JOB")]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::jobs))]
    jobs: Vec<JobId>,
    /// Visible commands, variables and output: `own` (default for submitters) or `all`
    #[arg(long, value_name = "WHOSE", value_parser = details)]
    details: Option<Details>,
    /// Allow running commands in the subject's tasks, with `windlass exec`
    #[arg(long)]
    allow_exec: bool,
    /// Share the runs, jobs and secrets of this owner (default: one owner per person)
    #[arg(long, value_name = "NAME", default_value = "", hide_default_value = true)]
    owner: String,
    /// With single sign-on, run the subject's tasks as USER
    #[arg(long, value_name = "USER", default_value = "", hide_default_value = true)]
    run_as: String,
    /// With single sign-on, map each person to the Unix user in the user claim
    #[arg(long)]
    map_user: bool,
    #[command(flatten)]
    change: ChangeArgs,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let client = Client::connect(&target).await?;
    let only = |effect: &str| ChangeRuleRequest {
        effect: effect.to_owned(),
        ..ChangeRuleRequest::default()
    };
    match args.command.unwrap_or(Command::Ls(args.list)) {
        Command::Ls(args) => list::execute(&client, &args).await,
        Command::Provider(command) => provider::execute(&client, command).await,
        Command::Deny(args) => {
            let request = ChangeRuleRequest { end_work: args.end_work, ..only("deny") };
            change(&client, args.change, request).await
        }
        Command::Rm(args) => change(&client, args, only("remove")).await,
        Command::Allow(args) => {
            let request = ChangeRuleRequest {
                role: args.role.map(|role| role.to_string()).unwrap_or_default(),
                jobs: args.jobs.iter().map(JobId::to_string).collect(),
                details: args.details.map(|details| details.to_string()).unwrap_or_default(),
                allow_exec: args.allow_exec,
                owner: args.owner,
                run_as: args.run_as,
                map_user: args.map_user,
                ..only("allow")
            };
            change(&client, args.change, request).await
        }
    }
}

async fn change(
    client: &Client,
    args: ChangeArgs,
    request: ChangeRuleRequest,
) -> Result<u8, Failure> {
    let ChangeArgs { subject, reason, dry_run, json } = args;
    let what = format!("{} `{subject}`", request.effect);
    let end_work = request.end_work;
    let request = ChangeRuleRequest {
        subject: subject.to_string(),
        reason,
        dry_run,
        actor: user::actor(),
        ..request
    };
    let answer = client.access().change_rule(request).await;
    let answer = answer.map_err(|status| client.failure(&what, &status))?;
    let changed = json::ChangedRule::from(answer.get_ref());

    for warning in &changed.warnings {
        out::note(format!("warning: {warning}"));
    }
    if end_work && changed.work.is_none() {
        let done = if dry_run { "" } else { "the rule is set, but " };
        return Err(Failure::new(format!("{done}the node is too old for `--end-work`"))
            .hint("upgrade it, or use `windlass cancel` and `windlass job rm`"));
    }
    if json {
        return out::json(&changed).map(|()| 0);
    }

    let is = if dry_run { "would be" } else { "is" };
    let new = changed.rule.as_ref().map(list::describe);
    for old in changed.removed.iter().map(list::describe).filter(|old| Some(old) != new.as_ref()) {
        out::line(format!("{subject} {is} no longer {old}"))?;
    }
    if let Some(new) = new {
        out::line(format!("{subject} {is} {new}"))?;
    }
    // With `--end-work` most of those schedules are gone, and the list shows the others.
    if !end_work {
        note_paused(&changed.paused, dry_run);
    }
    if let Some(work) = &changed.work {
        work::show(work, end_work, dry_run)?;
    }
    Ok(0)
}
