//! Warns of a misspelled owner. An unknown name is not refused, because a quota may be set before its owner's first run.

use client::Client;
use proto::api::GetUsageRequest;

use crate::show::out;

/// Warns of a name that looks like a misspelled owner with recent runs.
pub(crate) async fn warn_of_mistake(client: &Client, owner: Option<&String>) {
    let Some(owner) = owner else { return };

    // If the node cannot answer, the change itself reports why.
    let Ok(usage) = client.sharing().get_usage(GetUsageRequest::default()).await else { return };
    let known: Vec<String> = usage.into_inner().rows.into_iter().map(|row| row.name).collect();
    if !known.contains(owner)
        && let Some(other) = document::closest(owner, &known)
    {
        out::note(format!("warning: `{owner}` has run nothing recently; did you mean `{other}`?"));
    }
}
