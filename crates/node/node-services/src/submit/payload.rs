//! The payload hash that is stored with an idempotency key.
//!
//! A client that retries after an upgrade, or at a node of another version, must get the original
//! answer. A job therefore has the same encoding in every version that can express it: fields added
//! later must be omitted when they have their default value. Protobuf only omits zero, empty and
//! `None`.

use bytes::Bytes;
use model::JobSpec;
use proto::record::Rerun;
use sha2::{Digest, Sha256};

use node_base::secrets::Secrets;

/// What is hashed of a job with this encoding: all but the times and modes of its files, and the narrowing of its
/// submitter, which may have changed before a retry.
pub(super) fn of(spec: &JobSpec, encoded: &Bytes) -> Bytes {
    if spec.has_attributes() || spec.narrowing.get().is_some() {
        let hashed = JobSpec { narrowing: Default::default(), ..spec.without_attributes() };
        proto::encode_job(&hashed)
    } else {
        encoded.clone()
    }
}

/// The same for the job of a rerun. The runs that it waits for are left out, since a retry may find others.
pub(super) fn of_rerun(spec: &JobSpec, encoded: &Bytes) -> Bytes {
    if spec.graph.after.is_empty() {
        return of(spec, encoded);
    }
    let mut alone = spec.clone();
    alone.graph.after.clear();
    of(&alone, &proto::encode_job(&alone))
}

/// Hashes an encoded job, or a partial rerun of one. If the job has secrets in plain text, the hash has to
/// depend on `keys`: a hash without them would let an attacker verify guesses.
pub(super) fn hash(job: &[u8], rerun: Option<&Rerun>, keys: Option<&Secrets>) -> Vec<u8> {
    let rerun = rerun.map(prost::Message::encode_to_vec).unwrap_or_default();
    match keys {
        Some(keys) => keys.hash(&[job, &rerun].concat()),
        None => Sha256::new_with_prefix(job).chain_update(rerun).finalize().to_vec(),
    }
}

#[cfg(test)]
mod tests {
    use model::job::{
        ArraySpec, Conditions, FailureClass, Items, ItemsKind, Keep, MaxFailed, OnLost, Placement,
        Policy, Retention, Retries, Runner, Warn, WhenFull,
    };
    use model::{Resources, TaskSpec};

    use super::*;

    fn hash_of(spec: &JobSpec, rerun: Option<&Rerun>) -> String {
        hex::encode(hash(&proto::encode_job(spec), rerun, None))
    }

    #[test]
    fn the_hash_of_a_rerun_ignores_what_it_waits_for() {
        let hashed = |spec: &JobSpec| of_rerun(spec, &proto::encode_job(spec));
        let mut waiting = full();
        waiting.graph.after.push(model::After {
            run: model::RunId(1),
            rule: model::Rule::AllDone,
            or_start: false,
            awaited: model::Awaited::Run,
        });
        assert_eq!(hashed(&waiting), hashed(&full()));
    }

    /// A job with a non-default value in every field of the first release. Later fields have their
    /// default values and must not change the encoding.
    fn full() -> JobSpec {
        let text = str::to_owned;
        let pair = |key: &str, value: &str| (text(key), text(value));
        let conditions = |code: u8| Conditions {
            codes: vec![code],
            signals: vec![9],
            reasons: vec![FailureClass::Timeout],
        };
        let task = TaskSpec {
            name: text("crunch"),
            command: vec![text("./crunch"), text("--all")],
            env: vec![pair("A", "1"), pair("B", "two")],
            secrets: Vec::new(),
            cwd: text("/srv/data"),
            array: Some(ArraySpec { first: 1, last: 9, step: 2, parallel_max: 3 }),
            items: Some(Items { blob_sha256: [5; 32], kind: ItemsKind::Lines }),
            max_failed: Some(MaxFailed::Percent(5)),
            runner: Runner::Noop,
            resources: Resources { cpu_milli: 500, memory_bytes: 1 << 20 },
            priority: 70,
            placement: Placement {
                policy: Policy::Spread,
                headroom_percent: 25,
                when_full: WhenFull::Fail,
                ..Placement::default()
            },
            pending_timeout_ms: 1_000,
            start_timeout_ms: 2_000,
            timeout_ms: 3_000,
            total_timeout_ms: 4_000,
            warn: Some(Warn { signal: 10, before_ms: 500, ..Warn::default() }),
            grace_ms: 100,
            success_codes: vec![3, 4],
            retries: Retries {
                attempts: 2,
                base_ms: 10,
                factor_milli: 1_500,
                max_ms: 100,
                jitter_percent: 5,
                on: conditions(1),
                not_on: conditions(2),
            }
            .into(),
            losses_max: 7,
            on_lost: OnLost::Wait,
            at_most_once: true,
            ..TaskSpec::new(Vec::new())
        };
        let keep = |days| Keep { days, runs: 3 };
        JobSpec {
            namespace: text("default"),
            owner: text("ann"),
            run_as: text("nobody"),
            actor: text("user:ann"),
            origin: text("cli"),
            name: text("nightly"),
            labels: vec![pair("team", "a")],
            retention: Some(Retention { success: keep(1), failure: keep(2) }),
            tasks: vec![task, TaskSpec::new(vec![text("true")])],
            ..JobSpec::default()
        }
    }

    #[test]
    fn hashes_of_first_release_jobs_are_unchanged() {
        let plain = JobSpec {
            namespace: "default".to_owned(),
            owner: "ann".to_owned(),
            tasks: vec![TaskSpec::new(vec!["echo".to_owned(), "once".to_owned()])],
            ..JobSpec::default()
        };
        let rerun = Rerun { of: 12, tasks: Vec::new() };
        let hashes = [hash_of(&plain, None), hash_of(&full(), None), hash_of(&plain, Some(&rerun))];
        let made = [
            "664afada681d8e2db8e73532c04f126acd3ee11d451e946599d6ba0b4cdb6dd0",
            "ba95f5bbf817af1b5aafe79b6d81318833b8de982f721c18084c440ad958951c",
            "0857aa2b90318c6a8cfb8ddc6b5867bbef41092531d678df5ad3c0f4b6cd8bab",
        ];
        assert_eq!(hashes, made);
    }
}
