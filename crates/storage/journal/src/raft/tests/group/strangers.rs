//! Messages for another member, or with a false sender, are refused with a reason.

use super::*;
use crate::raft::wire::{Envelope, Message, PreVote, Refusal, Reply};

const PRE_VOTE: Message = Message::PreVote(PreVote { last: None, membership: None });

fn envelope(group: &Group) -> Envelope {
    let cluster = Cluster { id: 77, incarnation: 3 };
    let from = group.journal(2).member();
    Envelope { cluster, from, to: group.journal(1).member().number() }
}

async fn refusal(group: &Group, from: u64, message: &Message, envelope: Envelope) -> Refusal {
    let answer = group.journal(1).receive(from, message.encode(envelope)).await;
    match Reply::decode(answer) {
        Some(Reply::Refused(refusal)) => refusal,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn misaddressed_messages_are_refused() {
    let group = Group::of(3).await;
    let good = envelope(&group);
    let answer = group.journal(1).receive(2, PRE_VOTE.encode(good)).await;
    assert!(matches!(Reply::decode(answer), Some(Reply::Opinion(_))));

    let cluster = Cluster { id: 78, ..good.cluster };
    let refused = refusal(&group, 2, &PRE_VOTE, Envelope { cluster, ..good }).await;
    assert_eq!(refused, Refusal::OtherCluster);
    for incarnation in [2, 4] {
        let cluster = Cluster { incarnation, ..good.cluster };
        let refused = refusal(&group, 2, &PRE_VOTE, Envelope { cluster, ..good }).await;
        assert_eq!(refused, Refusal::Incarnation { known: 3 });
    }
    let known = group.journal(1).member().number();
    let refused = refusal(&group, 2, &PRE_VOTE, Envelope { to: known + 1, ..good }).await;
    assert_eq!(refused, Refusal::OtherMember { known });
    assert_eq!(
        refusal(&group, 3, &PRE_VOTE, good).await,
        Refusal::WrongSender,
        "the certificate is that of node 3"
    );
}

/// With its certificate, a node cannot pose as another leader or candidate.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn false_senders_are_refused() {
    let group = Group::of(3).await;
    let (_, leader) = group.leader().await;
    let third = group.journal(3).member().number();
    let vote = openraft::Vote::new(leader.term + 5, third);
    let request = openraft::raft::VoteRequest::new(vote, None);
    let refused = refusal(&group, 2, &Message::Vote(request), envelope(&group)).await;
    assert_eq!(refused, Refusal::WrongSender);
    let append = openraft::raft::AppendEntriesRequest {
        vote: openraft::Vote::new_committed(leader.term + 5, third),
        prev_log_id: None,
        entries: Vec::new(),
        leader_commit: None,
    };
    let refused = refusal(&group, 2, &Message::Append(append), envelope(&group)).await;
    assert_eq!(refused, Refusal::WrongSender);
    assert_eq!(group.leader().await.1, leader);
}

/// Truncated or extended messages are refused.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn malformed_messages_are_refused() {
    let group = Group::of(1).await;
    let journal = group.journal(1);
    let message = PRE_VOTE.encode(Envelope {
        cluster: Cluster { id: 77, incarnation: 3 },
        from: Member { node: 2, life: 0 },
        to: 1,
    });
    let refused = |answer| matches!(Reply::decode(answer), Some(Reply::Refused(_)));
    for len in 0..message.len() {
        assert!(refused(journal.receive(2, message.slice(..len)).await), "{len} bytes");
    }
    let longer: Bytes = message.iter().copied().chain([0]).collect();
    assert!(refused(journal.receive(2, longer).await));
    assert!(!refused(journal.receive(2, message).await));
    assert!(matches!(*journal.leadership().borrow(), Leadership::Leader(_)));
}
