//! Compiles the `.proto` files without `protoc`.

use std::path::PathBuf;

use prost_types::FileDescriptorSet;
use prost_types::field_descriptor_proto::Type;

/// These messages may contain secrets in plain text; their `Debug` is implemented by hand.
const REDACTED: &[&str] = &[
    "windlass.job.v1.Secret",
    "windlass.v1.SetSecretRequest",
    "windlass.v1.SubmitRequest",
    "windlass.v1.JobToRegister",
    "windlass.supervisor.v1.Start",
    "windlass.peer.v1.JoinRequest",
    "windlass.session.v1.OutputChunk",
];

/// All files but those of the protocols between nodes and of `srun`.
const FILES: [&str; 31] = [
    "windlass/job/v1/job.proto",
    "windlass/job/v1/definition.proto",
    "windlass/job/v1/failures.proto",
    "windlass/job/v1/extension.proto",
    "windlass/job/v1/pool.proto",
    "windlass/job/v1/quota.proto",
    "windlass/job/v1/rule.proto",
    "windlass/record/v1/access.proto",
    "windlass/record/v1/failures.proto",
    "windlass/record/v1/extensions.proto",
    "windlass/record/v1/jobs.proto",
    "windlass/record/v1/pools.proto",
    "windlass/record/v1/record.proto",
    "windlass/record/v1/sharing.proto",
    "windlass/record/v1/snapshot.proto",
    "windlass/record/v1/source.proto",
    "windlass/record/v1/time.proto",
    "windlass/record/v1/triggers.proto",
    "windlass/session/v1/session.proto",
    "windlass/supervisor/v1/supervisor.proto",
    "windlass/v1/windlass.proto",
    "windlass/v1/jobs.proto",
    "windlass/v1/access.proto",
    "windlass/v1/alerts.proto",
    "windlass/v1/files.proto",
    "windlass/v1/processors.proto",
    "windlass/v1/exec.proto",
    "windlass/v1/logins.proto",
    "windlass/v1/pools.proto",
    "windlass/v1/sharing.proto",
    "windlass/v1/slurm.proto",
];

/// The messages with a job that stays encoded, and its field.
const ENCODED_JOBS: [(&str, &str); 4] = [
    ("SubmitRequest", "job"),
    ("RerunRequest", "job"),
    ("TouchedRun", "job"),
    ("JobToRegister", "definition"),
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=proto");
    let descriptors = protox::compile(FILES, ["proto"])?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    let descriptors_path = out.join("windlass.bin");
    std::fs::write(&descriptors_path, prost::Message::encode_to_vec(&descriptors))?;
    println!("cargo::metadata=descriptors={}", descriptors_path.display());

    // The protocol between nodes is served on another listener, so it is not part of the
    // descriptors for reflection.
    let with_peers =
        FILES.into_iter().chain(["windlass/peer/v1/peer.proto", "windlass/step/v1/step.proto"]);
    let mut descriptors = protox::compile(with_peers, ["proto"])?;
    for (message, field) in ENCODED_JOBS {
        leave_encoded(&mut descriptors, message, field).ok_or("a message lacks its job")?;
    }

    let mut config = tonic_prost_build::Config::new();
    config.enable_type_names();
    generator().compile_fds_with_config(descriptors, config)?;
    Ok(())
}

/// The code generator, with the fields whose Rust types differ from the default.
fn generator() -> tonic_prost_build::Builder {
    tonic_prost_build::configure()
        .codec_path("crate::codec::Codec")
        // `api` generates a server of its own, which is a fraction of the size.
        .server_mod_attribute("windlass.v1", "#[cfg(false)]")
        .skip_debug(REDACTED.iter().copied())
        // They are part of the replicated state, and prost gives up on `Eq` at a list of messages.
        .message_attribute(".windlass.job.v1.Receiver", "#[derive(Eq)]")
        .message_attribute(".windlass.record.v1.Webhook", "#[derive(Eq)]")
        .message_attribute(".windlass.record.v1.EndedAlert", "#[derive(Eq)]")
        .bytes(".windlass.v1.SubmitRequest.job")
        .bytes(".windlass.v1.RerunRequest.job")
        .bytes(".windlass.record.v1.SubmitJob.job")
        .bytes(".windlass.record.v1.TouchedRun.job")
        .bytes(".windlass.record.v1.StageTasks.part")
        .boxed(".windlass.record.v1.Command.kind.set_pool")
        .boxed(".windlass.record.v1.SnapshotItem.kind.pool")
        .boxed(".windlass.record.v1.Command.kind.set_receiver")
        .boxed(".windlass.record.v1.Command.kind.set_mail_server")
        .boxed(".windlass.record.v1.Command.kind.test_alert")
        .boxed(".windlass.record.v1.SnapshotItem.kind.alerts")
        .boxed(".windlass.record.v1.Command.kind.set_quota")
        .boxed(".windlass.record.v1.SnapshotItem.kind.sharing")
        .boxed(".windlass.record.v1.Command.kind.change_triggers")
        .boxed(".windlass.record.v1.SnapshotItem.kind.triggers")
        .boxed(".windlass.record.v1.Command.kind.change_access")
        .boxed(".windlass.record.v1.SnapshotItem.kind.access")
        .boxed(".windlass.job.v1.Job.narrowing")
        .boxed(".windlass.job.v1.MailServer.oauth")
        .boxed(".windlass.job.v1.TaskGraph.approvers")
        .boxed(".windlass.record.v1.Token.narrowing")
        .boxed(".windlass.record.v1.Token.rotation")
        .boxed(".windlass.record.v1.Placed.outcome")
        .boxed(".windlass.job.v1.Task.retries")
        .boxed(".windlass.job.v1.Task.process")
        .boxed(".windlass.job.v1.Task.sweep")
        .boxed(".windlass.job.v1.Task.nodes")
        .boxed(".windlass.job.v1.Task.limits")
        .boxed(".windlass.job.v1.Task.files")
        .boxed(".windlass.job.v1.Task.container")
        .boxed(".windlass.job.v1.Container.pinned")
        .boxed(".windlass.job.v1.Task.checkpoint")
        .boxed(".windlass.job.v1.Results.checkpoint")
        .boxed(".windlass.supervisor.v1.Stage.checkpoint")
        .boxed(".windlass.supervisor.v1.Stage.container")
        .boxed(".windlass.job.v1.Results.artifacts")
        .boxed(".windlass.job.v1.Outcome.remote")
        .boxed(".windlass.job.v1.Processor.ecs")
        .bytes(".windlass.v1.Chunks.chunks")
        .bytes(".windlass.peer.v1.FilesRequest.values")
        .bytes(".windlass.peer.v1.FilesReply.values")
        .btree_map(".windlass.peer.v1.OwnerBytes.bytes")
        .btree_map(".windlass.record.v1.RerunTask.checkpoints")
        .btree_map(".windlass.record.v1.TaskResults.artifacts")
        .btree_map(".windlass.record.v1.TaskResults.attributes")
        .btree_map(".windlass.record.v1.TaskResults.results")
        .btree_map(".windlass.job.v1.Quota.counted")
        .btree_map(".windlass.record.v1.SetShares.weights")
        .btree_map(".windlass.v1.SetSharesRequest.weights")
}

/// In Rust, this field has the bytes of its message, which are the same on the wire. As a message, a
/// job of 100,000 tasks would take 100 MiB, and as much for each copy.
fn leave_encoded(descriptors: &mut FileDescriptorSet, name: &str, field: &str) -> Option<()> {
    let mut messages = descriptors.file.iter_mut().flat_map(|file| &mut file.message_type);
    let message = messages.find(|message| message.name() == name)?;
    let job = message.field.iter_mut().find(|known| known.name() == field)?;
    job.set_type(Type::Bytes);
    job.type_name = None;
    job.proto3_optional = Some(true);
    Some(())
}
