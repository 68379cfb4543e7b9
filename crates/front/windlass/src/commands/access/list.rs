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
    access.rules.iter().filter_map(old_denial_warning).for_each(out::note);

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

/// A warning about a denial of an address that was stored before denials matched the shown name.
fn old_denial_warning(rule: &proto::job::AccessRule) -> Option<String> {
    let subject = &rule.subject;
    let is_address =
        subject.starts_with("oidc-user:") && subject.contains('@') && rule.id.is_empty();
    if !is_address || !rule.is_denied || rule.denies_shown_name {
        return None;
    }
    Some(format!(
        "warning: the denial of `{subject}` is from before 0.3.0, and denies nobody unless the provider has verified that address; repeat `windlass access deny {subject}` once all control nodes are upgraded"
    ))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_old_denial_of_an_address_gets_a_warning() {
        let warns = |subject: &str, is_denied, denies_shown_name| {
            let subject = subject.to_owned();
            let rule = proto::job::AccessRule {
                subject,
                is_denied,
                denies_shown_name,
                ..Default::default()
            };
            old_denial_warning(&rule).is_some()
        };
        assert!(warns("oidc-user:ann@example.org", true, false));
        assert!(!warns("oidc-user:ann@example.org", true, true));
        assert!(!warns("oidc-user:ann@example.org", false, false));
        assert!(!warns("oidc-user:ann", true, false));
        assert!(!warns("user:ann@example.org", true, false));
    }
}
