//! Pauses the job of a timer that systemd has installed, but does not start.
//!
//! It must never pause a job that is registered: its timer was disabled so that nothing runs twice.

use std::path::Path;
use std::process::Command;

use client::{Client, Target};
use import::{Note, Verdict};
use proto::api::GetJobRequest;
use tonic::Code;

use super::report::Report;
use crate::failure::Failure;

/// Whether systemd has loaded the timer at `path` from `file`, and it is neither enabled nor active.
/// The two paths differ for an instance of a template.
pub(super) fn is_off(path: &Path, file: &Path, is_of_user: bool) -> bool {
    let whole = std::path::absolute(path).unwrap_or_default();
    if !whole.iter().any(|part| part == "systemd") {
        return false;
    }

    let manager = if is_of_user { "--user" } else { "--system" };
    let mut show = Command::new("systemctl");
    show.args([manager, "show", "--property=FragmentPath,UnitFileState,ActiveState", "--"]);
    let Ok(output) = show.arg(path.file_name().unwrap_or_default()).output() else { return false };
    let shown = String::from_utf8_lossy(&output.stdout);
    let property = |name: &str| {
        shown
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix('='))
            .unwrap_or_default()
    };

    let Ok(loaded) = Path::new(property("FragmentPath")).canonicalize() else { return false };
    let is_installed = file.canonicalize().is_ok_and(|file| file == loaded);
    let is_enabled = property("UnitFileState").starts_with("enabled");
    let is_stopped = matches!(property("ActiveState"), "inactive" | "failed");
    is_installed && !is_enabled && is_stopped
}

/// Has the job registered as paused, unless it is registered already. A dry run takes it for new.
pub(super) async fn pause_if_new(
    report: &mut Report,
    target: &Target,
    is_dry_run: bool,
) -> Result<(), Failure> {
    let Some(job) = report.import.jobs.first_mut() else { return Ok(()) };
    let id = job.definition.id().to_string();
    if !is_dry_run && is_registered(&id, target).await? {
        return Ok(());
    }

    job.is_paused = true;
    let text = format!(
        "is paused, since the timer is neither enabled nor active; `windlass schedule resume {id}` activates it"
    );
    let subject = "job".to_owned();
    let note = Note { file: 0, line: 0, subject, verdict: Verdict::Warning, text, flag: None };
    report.import.notes.push(note);
    report.import.notes.sort_by_key(|note| (note.file, note.line));
    Ok(())
}

async fn is_registered(id: &str, target: &Target) -> Result<bool, Failure> {
    let client = Client::connect(target).await?;
    let answer = client.jobs().get_job(GetJobRequest { job: id.to_owned() }).await;
    match answer {
        Ok(_) => Ok(true),
        Err(status) if status.code() == Code::NotFound => Ok(false),
        Err(status) => Err(client.failure(&format!("look for `{id}`"), &status)),
    }
}
