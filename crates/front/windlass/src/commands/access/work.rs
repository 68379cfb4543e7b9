//! Shows what still acts for the people whom `access deny` keeps out.

use json::{RemainingWork, WorkItem};

use crate::failure::Failure;
use crate::show::out;

/// Prints a line for each item, and says how to end those that remain.
pub(super) fn show(work: &RemainingWork, end_work: bool, dry_run: bool) -> Result<(), Failure> {
    for item in &work.items {
        let is = if dry_run { "would be" } else { "is" };
        let outcome = if end_work && item.can_end {
            format!("{is} {}", if item.kind == "run" { "canceled" } else { "removed" })
        } else if item.state == "paused" {
            format!("{is} paused")
        } else {
            format!("is still {}", item.state)
        };
        out::line(format!("  {} {} {outcome} ({})", item.kind, item.id, details(item)))?;
    }
    if work.unlisted > 0 {
        out::line(format!("  and {} more", work.unlisted))?;
    }

    if !end_work && work.items.iter().any(|item| item.can_end) {
        out::note(
            "`--end-work` cancels the runs that they have started, and removes the jobs that they have applied and own; try it with `--dry-run`",
        );
    }
    let remedies = [
        ("run", "`windlass cancel ID` ends a run that was started under another identity"),
        (
            "job",
            "`windlass apply` takes over a job that stays, and `windlass job rm NAME` removes it",
        ),
        ("token", "tokens work until `windlass token revoke NAME`"),
        ("secret", "secrets stay until `windlass secret rm NAME`"),
    ];
    for (kind, remedy) in remedies {
        if work.items.iter().any(|item| item.kind == kind && !item.can_end) {
            out::note(remedy);
        }
    }
    Ok(())
}

/// Why an item is listed, and what starts it.
fn details(item: &WorkItem) -> String {
    let mut parts = vec![format!("owner {}", item.owner.escape_debug())];
    let relation = match (item.relation.as_str(), item.kind.as_str()) {
        ("author", "run") => Some("started by them"),
        ("author", "job") => Some("applied by them"),
        ("author", _) => Some("created by them"),
        ("user", _) => Some("runs as their user"),
        _ => None,
    };
    parts.extend(relation.map(str::to_owned));
    if !item.triggers.is_empty() {
        parts.push(format!("has a {}", item.triggers.join(" and a ")));
    }
    parts.join(", ")
}
