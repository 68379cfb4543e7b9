//! Finds what will make registered jobs fail, before their next run does.

use model::FindingKind;
use model::words::shell_line;
use node_base::secrets::Secrets;
use proto::api::Finding;
use state_machine::State;

use super::evidence::Evidence;
use super::findings::{Findings, some_of};

pub(super) fn check(evidence: &Evidence, found: &mut Findings) {
    for (node, jobs) in query::stranded::orphaned_jobs(&evidence.view.state) {
        let Some(first) = jobs.first() else { continue };
        let subject = match jobs.len() {
            1 => format!("job {first} is"),
            _ => format!("jobs {} are", some_of(jobs.iter().map(ToString::to_string).collect())),
        };
        let summary = format!("{subject} pinned to node {node}, which is not in the cluster");
        let finding = Finding::new(FindingKind::JobsOrphaned, summary).with_repair(
            "join a worker with that name, apply each job with another node, or remove it with `job rm`",
            &shell_line(["windlass", "job", "show", first.as_str()]),
        );
        found.add_about(&node, finding);
    }

    let unreadable = &evidence.unreadable_secrets;
    if !unreadable.is_empty() {
        let name = evidence.name(evidence.this_node);
        let count = match unreadable.len() {
            1 => "1 secret".to_owned(),
            count => format!("{count} secrets"),
        };
        let summary = format!("no key in `secrets.key` of node {name} opens {count}");
        let finding = Finding::of_node(FindingKind::SecretsUnreadable, &name, summary)
            .quoting(&some_of(unreadable.clone()))
            .with_repair(
                "add the keys from your backup on each control node; if they are lost, set those secrets again",
                "cat BACKUP/secrets.key >> DATA_DIR/secrets.key",
            );
        found.add(finding);
    }
}

/// The named secrets, and those inside registered jobs, that these keys do not open.
pub(super) fn unreadable_secrets(state: &State, keys: &Secrets) -> Vec<String> {
    let mut unreadable = Vec::new();
    for secret in state.secrets().iter() {
        let sealed = proto::job::Secret {
            key: secret.key,
            value: secret.value.clone(),
            from: secret.name.clone(),
            ..proto::job::Secret::default()
        };
        if keys.unseal(&sealed).is_err() {
            unreadable.push(secret.name.clone());
        }
    }

    for (id, job) in state.jobs().iter().filter(|(_, job)| job.current().has_own_secrets) {
        let tasks = job.current().definition().job.tasks;
        for secret in tasks.iter().flat_map(|task| &task.secrets) {
            if keys.unseal(&secret.into()).is_err() {
                unreadable.push(format!("{} of job {id}", secret.name));
            }
        }
    }
    unreadable.sort();
    unreadable.dedup();
    unreadable
}
