//! The protobuf messages of Windlass: journal records, the protocols between nodes and between
//! daemon and supervisor, and the public API.
//!
//! The `.proto` files in this crate define the formats; the code is generated from them at build
//! time. The conversions from and to `model` are here because all packages share them. This crate
//! must never make decisions: it only rejects messages that cannot be understood, with
//! [`InvalidField`].

mod codec;
mod convert;
mod count;
mod expired_wait;
mod finding;
pub mod foreign;
pub mod frame;
mod redacted;
pub mod released_texts;

pub use codec::{Decoder, decode_message};
pub use convert::resources::message as resources;
pub use convert::{
    ConditionFields, InvalidField, JobRequests, count_tasks, decode_definition, decode_job,
    decode_task, element_ranges, encode_definition, encode_head, encode_job, encoded_job_len,
    node_condition, public_definition, public_job, ranges, required, split_definition, split_job,
};

#[allow(missing_docs, clippy::all, clippy::too_many_lines, unreachable_pub)]
mod generated {
    /// Generated code refers to other packages by their path, so the modules have to mirror the
    /// packages.
    pub mod windlass {
        pub mod job {
            pub mod v1 {
                tonic::include_proto!("windlass.job.v1");
            }
        }
        pub mod peer {
            pub mod v1 {
                tonic::include_proto!("windlass.peer.v1");
            }
        }
        pub mod record {
            pub mod v1 {
                tonic::include_proto!("windlass.record.v1");
            }
        }
        pub mod session {
            pub mod v1 {
                tonic::include_proto!("windlass.session.v1");
            }
        }
        pub mod step {
            pub mod v1 {
                tonic::include_proto!("windlass.step.v1");
            }
        }
        pub mod supervisor {
            pub mod v1 {
                tonic::include_proto!("windlass.supervisor.v1");
            }
        }
        pub mod v1 {
            tonic::include_proto!("windlass.v1");
        }
    }
}

/// Job specifications and outcomes, shared by the other packages.
pub use generated::windlass::job::v1 as job;
/// The protocol between nodes.
pub use generated::windlass::peer::v1 as peer;
/// Journal records and snapshots.
pub use generated::windlass::record::v1 as record;
/// The protocol between worker part and control part.
pub use generated::windlass::session::v1 as session;
/// The protocol between `srun` and the processes that run its tasks.
pub use generated::windlass::step::v1 as step;
/// The protocol between daemon and supervisor.
pub use generated::windlass::supervisor::v1 as supervisor;
/// The public API.
pub use generated::windlass::v1 as api;

/// The version of the protocol between daemon and supervisor, raised when a message changes its
/// meaning.
pub const SUPERVISOR_VERSION: u32 = 2;
/// The most ids in one request that changes runs.
pub const CHANGED_IDS_MAX: usize = 100_000;
/// The descriptors of all packages, for gRPC reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/windlass.bin"));
