//! Registers imported jobs with what only a cluster can give them: uploads, a node and a pause.

use client::Client;
use import::{Entry, ImportedJob, Note, Verdict};
use model::JobDefinition;
use model::job::limits::REASON_BYTES_MAX;
use proto::api::{
    AppliedJob, GetJobRequest, JobSummary, PauseScheduleRequest, UploadRequest,
    upload_request::Part,
};
use tonic::Code;

use super::report::Report;
use crate::failure::Failure;
use crate::register::{Registration, Source, name_taken};
use crate::transfer;
use crate::user;

/// The reasons of the versions that an import makes. Nothing else that is stored tells them from others.
const REASON: &str = "import";
const REASON_BEFORE_PAUSE: &str = "import, until it is paused";
/// For a crontab, its origin follows: the source is a hash, from which its file cannot be found again.
const REASON_BEFORE_ORIGIN: &str = "import of ";

/// Registers the jobs of an import.
pub(super) async fn all(
    client: &mut Client,
    report: &mut Report,
) -> Result<Vec<AppliedJob>, Failure> {
    let registration = prepare(client, report).await?;
    if report.import.jobs.iter().any(|job| job.is_paused) {
        pause(client, report).await?;
    }
    let mut applied = send(client, report, &registration).await?;
    for (applied, job) in applied.iter_mut().zip(&report.import.jobs) {
        if job.is_paused {
            applied.next_ms = 0;
        }
    }
    Ok(applied)
}

/// Completes the jobs with their uploads and their nodes, and checks what they would replace.
pub(super) async fn prepare(
    client: &mut Client,
    report: &mut Report,
) -> Result<Registration, Failure> {
    for job in &mut report.import.jobs {
        upload(client, job).await?;
    }
    if report.import.jobs.iter().any(|job| job.needs_node) {
        pin(client, report).await?;
    }
    check_replaced(client, report).await?;
    Ok(registration(report, false))
}

/// Fails if a job would change one that was written or edited by hand, or that runs as another user.
async fn check_replaced(client: &Client, report: &Report) -> Result<(), Failure> {
    let decode = |job: proto::job::Definition| JobDefinition::try_from(job).ok();
    let planned = send(client, report, &registration(report, true)).await?;
    for AppliedJob { job: id, before, after, .. } in planned.into_iter().filter(|job| job.changed) {
        let Some((before, after)) = before.and_then(decode).zip(after.and_then(decode)) else {
            continue;
        };
        if !is_imported(client, &id).await? {
            return Err(name_taken(&id, "was written or edited by hand"));
        }

        let old_user = before.job.run_as;
        let new_user = after.job.run_as;
        if old_user == new_user {
            continue;
        }
        if !old_user.is_empty() {
            return Err(name_taken(&id, &format!("runs as `{old_user}`")));
        }
        // The imports of 0.3.0 named no user for the importer's own jobs.
        if new_user != users::User::own().name {
            return Err(name_taken(&id, "runs as the node's own user"));
        }
    }
    Ok(())
}

/// Whether a job differs from the one that is registered with this source, if only in the value of a secret.
pub(super) async fn would_change(
    client: &mut Client,
    job: &ImportedJob,
    source: &str,
) -> Result<bool, Failure> {
    let mut job = job.clone();
    upload(client, &mut job).await?;
    let plan = Registration {
        definitions: vec![job.definition],
        dry_run: true,
        reason: REASON.to_owned(),
        source: Source::named(Some(source.to_owned())),
        ..Registration::default()
    };
    match plan.send(client).await {
        Ok(planned) => Ok(planned.iter().any(|job| job.changed)),
        Err(status) => Err(plan.failure(client, &status, |_, fault| fault.to_string())),
    }
}

/// Whether an import has made the current version of a job.
pub(super) async fn is_imported(client: &Client, id: &str) -> Result<bool, Failure> {
    let answer = client.jobs().get_job(GetJobRequest { job: id.to_owned() }).await;
    let answer = answer.map_err(|status| client.failure(&format!("look for `{id}`"), &status))?;
    let current = answer.into_inner().versions.into_iter().next().unwrap_or_default();
    let reason = current.because.unwrap_or_default().reason;
    Ok(reason == REASON
        || reason == REASON_BEFORE_PAUSE
        || reason.starts_with(REASON_BEFORE_ORIGIN))
}

/// The origin of the crontab whose import has made the current version of a job.
pub(super) fn origin(job: &JobSummary) -> Option<&str> {
    job.version.as_ref()?.because.as_ref()?.reason.strip_prefix(REASON_BEFORE_ORIGIN)
}

/// Fails if the cluster would refuse a job, or if the node to which it is pinned cannot run it now.
pub(super) async fn check_node(client: &Client, report: &Report) -> Result<(), Failure> {
    let planned = send(client, report, &registration(report, true)).await?;
    for (job, planned) in report.import.jobs.iter().zip(planned) {
        if planned.tasks.iter().any(|task| task.names.is_empty()) {
            let id = job.definition.id();
            let node = nodes(&job.definition).concat();
            let message = format!("the node `{node}` cannot run `{id}` now; nothing is registered");
            let hint = "it must be a worker that is ready in `windlass node ls`; `--on NODE` names another";
            return Err(Failure::new(message).hint(hint));
        }
    }
    Ok(())
}

fn registration(report: &Report, dry_run: bool) -> Registration {
    let definitions = report.import.jobs.iter().map(|job| job.definition.clone()).collect();
    let source = Source::named(report.source.clone());
    let reason = report.origin.as_ref().map(|origin| format!("{REASON_BEFORE_ORIGIN}{origin}"));
    let reason = reason.filter(|reason| reason.len() <= REASON_BYTES_MAX);
    Registration {
        definitions,
        dry_run,
        reason: reason.unwrap_or_else(|| REASON.to_owned()),
        source,
        ..Registration::default()
    }
}

async fn send(
    client: &Client,
    report: &Report,
    jobs: &Registration,
) -> Result<Vec<AppliedJob>, Failure> {
    jobs.send(client).await.map_err(|status| report.failure(client, jobs, &status))
}

async fn upload(client: &mut Client, job: &mut ImportedJob) -> Result<(), Failure> {
    let tasks = &mut job.definition.job.tasks;
    if let Some(bytes) = job.stdin.clone().filter(|bytes| !bytes.is_empty()) {
        tasks[0].process.stdin = Some(upload_input(client, bytes).await?);
    }
    if !job.files.is_empty() {
        let entries = job.files.iter().map(|(path, entry)| match entry {
            Entry::Directory => (path.as_str(), None),
            Entry::File { bytes, is_executable } => {
                (path.as_str(), Some((&bytes[..], *is_executable)))
            }
        });
        let what = "upload the files of a job".to_owned();
        let tree = Some(transfer::upload_entries(client, what, entries).await?);
        for upload in tasks.iter_mut().flat_map(|task| &mut task.files.uploads) {
            upload.tree = tree;
        }
    }
    Ok(())
}

/// Uploads what a job reads from standard input, and returns its hash.
async fn upload_input(client: &Client, bytes: Vec<u8>) -> Result<[u8; 32], Failure> {
    let parts = [Part::Kind(proto::job::items::Kind::File as i32), Part::Data(bytes)];
    let parts = tokio_stream::iter(parts.map(|part| UploadRequest { part: Some(part) }));
    let answer = client.rpc.clone().upload(parts).await;
    let answer = answer.map_err(|status| client.failure("upload the input of a job", &status))?;
    let hash = answer.into_inner().blob.try_into();
    hash.map_err(|_| Failure::new("the node returned no name for an upload"))
}

/// Gives a node to each job that needs one. Its data is where it has run so far, and where the
/// other jobs with the same volume run; otherwise any node that suits all its tasks will do.
async fn pin(client: &Client, report: &mut Report) -> Result<(), Failure> {
    let planned = send(client, report, &registration(report, true)).await?;
    let import::Import { jobs, notes, .. } = &mut report.import;
    let to_pin: Vec<_> = (0..jobs.len()).filter(|at| jobs[*at].needs_node).collect();

    // A job that is registered already keeps its node.
    for &at in &to_pin {
        let before = planned[at].before.clone().and_then(|job| JobDefinition::try_from(job).ok());
        if let Some([node]) = before.as_ref().map(nodes) {
            set_node(&mut jobs[at], node);
        }
    }

    for at in to_pin {
        let with_same_volume = jobs.iter().filter(|other| share_volume(&jobs[at], other));
        let related = std::iter::once(&jobs[at]).chain(with_same_volume);
        let known = related.filter_map(|job| nodes(&job.definition).first()).next();

        let tasks = &planned[at].tasks;
        let suits = |name: &&String| tasks.iter().all(|task| task.names.contains(name));
        let first = || tasks.first()?.names.iter().filter(suits).min();
        let id = jobs[at].definition.id();
        let node = known.or_else(first).cloned().ok_or_else(|| {
            Failure::new(format!("`{id}` needs one node for its data, but none can run it now"))
                .hint("name one with `--on NODE`; nothing is registered")
        })?;

        set_node(&mut jobs[at], &node);
        notes.push(Note {
            file: 0,
            line: jobs[at].line,
            subject: "job".into(),
            verdict: Verdict::Warning,
            text: format!("`{id}` is pinned to `{node}`"),
            flag: None,
        });
    }

    notes.sort_by_key(|note| (note.file, note.line));
    Ok(())
}

/// The names among the jobs that are registered for another node, or that were when this one imported them.
pub(super) async fn taken_names(
    client: &Client,
    found: &import::Import,
    node: &str,
) -> Result<Vec<String>, Failure> {
    let mut taken = Vec::new();
    for job in &found.jobs {
        let name = &job.definition.job.name;
        let is_elsewhere = pinned_node(client, name).await?.is_some_and(|other| other != node);
        let own = pinned_node(client, &import::name_on_node(name, node)).await?;
        if is_elsewhere || own.is_some_and(|own| own == node) {
            taken.push(name.clone());
        }
    }
    Ok(taken)
}

/// The only node of a registered job.
async fn pinned_node(client: &Client, job: &str) -> Result<Option<String>, Failure> {
    let definition = match client.jobs().get_job(GetJobRequest { job: job.to_owned() }).await {
        Ok(answer) => answer.into_inner().definition,
        // A name that is invalid is refused when the job is registered.
        Err(status) if matches!(status.code(), Code::NotFound | Code::InvalidArgument) => None,
        Err(status) => return Err(client.failure(&format!("look for `{job}`"), &status)),
    };
    let definition = definition.and_then(|job| JobDefinition::try_from(job).ok());
    Ok(match definition.as_ref().map(nodes) {
        Some([node]) => Some(node.clone()),
        _ => None,
    })
}

pub(super) fn nodes(definition: &JobDefinition) -> &[String] {
    definition.job.tasks.first().map_or(&[], |task| &task.nodes.names)
}

fn set_node(job: &mut ImportedJob, node: &str) {
    for task in &mut job.definition.job.tasks {
        task.nodes.names = vec![node.to_owned()];
    }
}

fn share_volume(one: &ImportedJob, other: &ImportedJob) -> bool {
    fn named(job: &ImportedJob) -> impl Iterator<Item = &String> {
        let volumes = job.definition.job.tasks.iter().flat_map(|task| &task.container.volumes);
        volumes.filter(|it| !it.is_path() && it.part().is_none()).map(|volume| &volume.source)
    }
    named(one).any(|name| named(other).any(|its| its == name))
}

/// Pauses the jobs that shall be, before they are registered as they are meant. Only a registered job
/// can be paused, so a new one first gets a version whose ticks are all excluded.
async fn pause(client: &Client, report: &Report) -> Result<(), Failure> {
    let planned = send(client, report, &registration(report, true)).await?;
    for (job, planned) in report.import.jobs.iter().zip(planned).filter(|(job, _)| job.is_paused) {
        let id = job.definition.id().to_string();
        let failed = |status| client.failure(&format!("pause `{id}`"), &status);
        if planned.changed {
            let mut held = job.definition.clone();
            for schedule in &mut held.schedules {
                schedule.exclude = vec!["* * * * *".to_owned()];
            }
            let reason = REASON_BEFORE_PAUSE.to_owned();
            let first = Registration { definitions: vec![held], reason, ..Registration::default() };
            first.send(client).await.map_err(failed)?;
        }
        let reason = "it was suspended when it was imported".to_owned();
        let request = PauseScheduleRequest { schedule: id.clone(), reason, actor: user::actor() };
        client.jobs().pause_schedule(request).await.map_err(failed)?;
    }
    Ok(())
}

/// The domains that may receive mail; none if the cluster has no mail server.
pub(super) async fn mail_domains(client: &Client) -> Result<Vec<String>, Failure> {
    match client.jobs().get_alert_settings(proto::api::GetAlertSettingsRequest {}).await {
        Ok(settings) => Ok(settings.into_inner().mail_server.unwrap_or_default().domains),
        Err(status) => Err(client.failure("ask for the mail server", &status)),
    }
}
