//! `windlass whoami`: who the node takes the caller for, and what that allows.

use client::{Client, Target};
use proto::api::{WhoAmIRequest, WhoAmIResponse};

use crate::failure::Failure;
use crate::show::out;
use crate::show::table::printable;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass whoami
  windlass whoami --json";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let me = ask(&Client::connect(&target).await?).await?;
    if args.json {
        out::json(&json::WhoAmI::from(&me))?
    } else {
        lines(&me).into_iter().try_for_each(out::line)?
    }
    Ok(0)
}

/// Who the caller is.
pub(crate) async fn ask(client: &Client) -> Result<WhoAmIResponse, Failure> {
    let me = client.access().who_am_i(WhoAmIRequest { actor: user::actor() }).await;
    Ok(me.map_err(|status| client.failure("tell who you are", &status))?.into_inner())
}

/// The caller's owner if `--me` is given, and otherwise the empty text that means all.
pub(crate) async fn owner_if(me: bool, client: &Client) -> Result<String, Failure> {
    if me { Ok(ask(client).await?.owner) } else { Ok(String::new()) }
}

fn lines(me: &WhoAmIResponse) -> Vec<String> {
    let (known_by, runs_as) = match me.known_by.as_str() {
        "data-directory" => ("the token of the node's data directory", "any user"),
        "token" => ("a token", ""),
        "task" => ("the token of a task", ""),
        "socket" => ("the node's socket", ""),
        _ => ("single sign-on", "nobody, so you can submit no commands"),
    };
    let runs_as = if me.run_as.is_empty() { runs_as.to_owned() } else { me.run_as.join(", ") };
    let unless_only_jobs = |text: String| if me.only_jobs { String::new() } else { text };
    let facts = [
        ("known by", known_by.to_owned()),
        ("subject", me.subject.clone()),
        ("role", format!("{}{}", me.role, if me.allow_exec { ", with exec" } else { "" })),
        ("owner", me.owner.clone()),
        ("runs as", unless_only_jobs(runs_as)),
        ("details", unless_only_jobs(me.details.clone())),
        (if me.only_jobs { "only jobs" } else { "also jobs" }, me.jobs.join(", ")),
        ("groups", me.groups.join(", ")),
        ("rules", me.rules.join(", ")),
    ];
    let facts = facts.into_iter().filter(|(_, text)| !text.is_empty());
    [me.actor.clone()]
        .into_iter()
        .chain(facts.map(|(name, text)| format!("  {name:<11}{text}")))
        .map(|line| printable(&line))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subject_and_groups_are_shown_without_control_characters() {
        let me = WhoAmIResponse {
            subject: "u\n7".into(),
            groups: vec!["ops\u{1b}[2J".into()],
            ..WhoAmIResponse::default()
        };
        let text = lines(&me).concat();
        assert!(text.contains("subject    u 7") && text.contains("ops [2J"), "{text:?}");
    }
}
