//! `windlass access ls`, and a rule in words.

use client::Client;
use json::AccessRule;
use proto::api::GetAccessRequest;

use crate::failure::Failure;
use crate::show::out;
use crate::show::table::{Align, Table};

#[derive(clap::Args, Debug)]
#[group(skip)]
pub(super) struct Args {
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) async fn execute(client: &Client, args: &Args) -> Result<u8, Failure> {
    let access = client.access().get_access(GetAccessRequest {}).await;
    let access = access.map_err(|status| client.failure("list the rules", &status))?.into_inner();

    let access = json::Access::from(&access);
    if args.json {
        return out::json(&access).map(|()| 0);
    }
    let mut table =
        Table::new(&[("SUBJECT", Align::Left), ("BY", Align::Left), ("RULE", Align::Left)]);
    for rule in &access.rules {
        table.row(vec![
            rule.subject.clone(),
            rule.created_by.clone().unwrap_or_default(),
            describe(rule),
        ]);
    }
    out::data(table.without_truncation().render())?;
    if let Some(json::Provider { issuer, client_id, .. }) = &access.provider {
        out::note(format!("people log in at {issuer}, where Windlass is the client `{client_id}`"));
    }
    if access.rules.is_empty() {
        out::note(
            "there are no rules, so access requires a token; `windlass access allow group:NAME --role submitter` makes one",
        );
    }
    Ok(0)
}

/// Describes a rule in words that complete the sentence "`SUBJECT` is".
pub(super) fn describe(rule: &AccessRule) -> String {
    let first = match &rule.role {
        _ if rule.effect == "deny" => "denied".to_owned(),
        None => "allowed to vouch for its users".to_owned(),
        Some(_) if !rule.jobs.is_empty() => format!("allowed to start {}", rule.jobs.join(" and ")),
        Some(role) => format!("allowed as {role}"),
    };

    let mut parts = vec![first];
    if rule.jobs.is_empty()
        && let Some(whose) = &rule.details
    {
        parts.push(format!("sees {whose} details"));
    }
    if rule.allow_exec {
        parts.push("may exec".to_owned());
    }
    if let Some(owner) = &rule.owner {
        parts.push(format!("shares the owner {owner}"));
    }
    if let Some(user) = &rule.run_as {
        parts.push(format!("runs as {user}"));
    }
    if rule.map_user {
        parts.push("maps to Unix users".to_owned());
    }
    parts.join(", ")
}
