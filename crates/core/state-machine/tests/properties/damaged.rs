//! Reading a truncated or corrupted snapshot yields an error or a consistent state, never a panic.

use model::{JobSpec, TaskSpec, level};
use proto::record::{self, Batch, Command, Header, command::Kind};
use state_machine::State;
use state_machine::snapshot::{Reader, SnapshotError, encode};

fn state() -> State {
    let mut state = State::new();
    let mut apply = |kind| {
        let incarnation = state.cluster().map_or(0, |cluster| cluster.incarnation.into());
        let header =
            Some(Header { level: level::HIGHEST, incarnation, time_ms: 5, ..Default::default() });
        let batch = Batch { header, commands: vec![Command { kind: Some(kind) }] };
        state.apply(state.applied() + 1, (0, 0), &batch);
    };
    apply(Kind::CreateCluster(record::CreateCluster { cluster_id: vec![1; 16], incarnation: 1 }));
    apply(Kind::RegisterNode(record::RegisterNode {
        node_id: vec![2; 16],
        capacity: Some(model::Resources { cpu_milli: 4_000, memory_bytes: 0 }.into()),
        supervisor_id: vec![3; 16],
        ..Default::default()
    }));
    for last in [1, 9] {
        let mut task = TaskSpec::new(vec!["true".into()]);
        task.array = Some(model::ArraySpec { first: 1, last, step: 1, parallel_max: 0 });
        task.total_timeout_ms = 60_000;
        let job = proto::encode_job(&JobSpec { tasks: vec![task], ..JobSpec::default() });
        let idempotency_key = format!("key {last}");
        let submit = record::SubmitJob { job, idempotency_key, ..Default::default() };
        apply(Kind::SubmitJob(submit));
    }
    let token = record::Token {
        id: "a".into(),
        name: "ci".into(),
        role: "viewer".into(),
        run_as: vec!["bob".into()],
        hash: vec![7; 32],
        ..Default::default()
    };
    let token = Some(token);
    apply(Kind::CreateToken(record::CreateToken { token, lasts_ms: 9, ..Default::default() }));
    let ordinals = vec![record::Range { first: 2, last: 4 }];
    let picks = vec![record::Pick { run: 2, task: 0, ordinals, prefetched: false, borrows: false }];
    apply(Kind::Place(record::Place { node_id: vec![2; 16], epoch: 1, picks }));
    let (node_id, control) = (vec![4; 16], true);
    let member = record::Member { node_id, name: "spare".into(), control, ..Default::default() };
    apply(Kind::SetMember(record::SetMember { member: Some(member) }));
    for node in [2, 4] {
        apply(Kind::DrainNode(record::DrainNode {
            node_id: vec![node; 16],
            wait_ms: Some(60_000),
            because: Some(proto::job::Because { actor: "user:ann".into(), reason: "disk".into() }),
            ..Default::default()
        }));
    }
    state
}

fn read(bytes: &[u8]) -> Result<State, SnapshotError> {
    let mut reader = Reader::new();
    reader.push(bytes)?;
    reader.finish()
}

#[test]
fn truncation_is_detected_at_every_byte() {
    let bytes: Vec<u8> = encode(&state()).flatten().collect();
    let read_whole = read(&bytes).unwrap();
    assert_eq!(format!("{read_whole:?}"), format!("{:?}", state()));
    for length in 0..bytes.len() {
        assert!(read(&bytes[..length]).is_err(), "cut at {length}");
    }
    let twice: Vec<u8> = bytes.iter().chain(&bytes).copied().collect();
    assert!(read(&twice).is_err());
}

#[test]
fn a_flipped_bit_yields_an_error_or_a_consistent_state() {
    let bytes: Vec<u8> = encode(&state()).flatten().collect();
    for at in 0..bytes.len() {
        for bit in 0..8 {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1 << bit;
            if let Ok(state) = read(&flipped) {
                assert_eq!(state.check_invariants(), Vec::<String>::new(), "{at} bit {bit}");
            }
        }
    }
}

#[test]
fn a_snapshot_with_a_newer_level_is_refused() {
    let header = record::SnapshotHeader { level: level::HIGHEST + 1, ..Default::default() };
    let kind = Some(record::snapshot_item::Kind::Header(header));
    let bytes = prost::Message::encode_length_delimited_to_vec(&record::SnapshotItem { kind });
    assert_eq!(read(&bytes).unwrap_err(), SnapshotError::TooNew { level: level::HIGHEST + 1 });
}
