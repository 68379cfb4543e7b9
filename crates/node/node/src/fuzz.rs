//! Fuzzing entry points: decoding arbitrary bytes as a cluster snapshot must neither panic nor
//! allocate without bound. Also produces valid snapshots as seeds.

use files::lists::Fault;
use model::level;
use state_machine::State;

use node_cluster::snapshot::{Head, Sources, check, write};

/// Decodes the bytes as a cluster snapshot.
pub fn cluster_snapshot(bytes: &[u8]) {
    // Errors are expected here; only panics and excessive allocation count.
    let _ = check(bytes);
}

/// A snapshot of this state, without the item lists it refers to.
pub fn cluster_snapshot_of(state: &State) -> Vec<u8> {
    let Some(cluster) = state.cluster() else { return Vec::new() };
    let head = Head {
        cluster_id: cluster.id.0,
        incarnation: cluster.incarnation,
        index: state.applied(),
        taken_ms: state.time_ms(),
        version: "0.1.0".to_owned(),
        level: level::HIGHEST,
        journal: None,
    };
    let mut bytes = Vec::new();
    let sources = Sources {
        unsuccessful: &|_, _| None,
        history: &mut std::iter::empty(),
        lists: &|_| Err(Fault::Missing),
        chunks: None,
    };
    let written = write(&head, state, sources, &mut |piece| {
        bytes.extend(piece);
        Ok(())
    });
    written.expect("writing to a vector cannot fail");
    bytes
}
