//! An append: the transactions that add some entries, of which the last moves the head.
//!
//! Each of them compares the lock and the former head. So one that is repeated or late writes the same again,
//! or nothing. Keys beyond the head mean nothing, and the next append overwrites them.

use std::collections::VecDeque;

use bytes::Bytes;
use etcd_api::etcdserverpb::{Compare, RequestOp};
use journal::{CommittedEntry, Index, LeaderId, ProposeError};
use tokio::sync::oneshot;

use crate::client::{Client, Failure};
use crate::format::{self, Head};
use crate::keys::{self, Keys, PIECE_BYTES};

/// By default etcd accepts 128.
const TXN_PUTS_MAX: usize = 100;

/// A record that waits to be appended.
pub(crate) struct Proposal {
    pub(crate) leader: LeaderId,
    pub(crate) record: Bytes,
    /// Dropped if the outcome is unknown.
    pub(crate) reply: oneshot::Sender<Result<Index, ProposeError>>,
}

pub(super) struct Append {
    pub(super) leader: LeaderId,
    /// It takes the lock, and so begins the leader's term.
    pub(super) begins_term: bool,
    /// The head after it.
    pub(super) head: Head,
    pub(super) entries: Vec<CommittedEntry>,
    pub(super) replies: Vec<oneshot::Sender<Result<Index, ProposeError>>>,
    conditions: Vec<Compare>,
    /// Those that have not succeeded yet, each with the size of its value.
    puts: VecDeque<(usize, RequestOp)>,
}

impl Append {
    /// Takes the lock if it is free, and writes the first entry of a new term.
    pub(super) fn of_term(keys: &Keys, head: Head, node: u64, lease: i64) -> Append {
        let leader = LeaderId { term: head.term + 1, node };
        let mut append = Append::new(keys, head, leader, true);
        append.add(keys, Bytes::new());
        append.put(keys.lock(), format::lock(leader), lease);
        append.put(keys.head(), format::encode(&append.head), 0);
        append
    }

    pub(super) fn of_proposals(
        keys: &Keys,
        head: Head,
        leader: LeaderId,
        proposals: Vec<Proposal>,
    ) -> Append {
        let mut append = Append::new(keys, head, leader, false);
        for proposal in proposals {
            append.add(keys, proposal.record);
            append.replies.push(proposal.reply);
        }
        append.put(keys.head(), format::encode(&append.head), 0);
        append
    }

    /// Sends what is left to send. Returns whether all conditions held.
    pub(super) async fn send(&mut self, client: &Client) -> Result<bool, Failure> {
        while !self.puts.is_empty() {
            let (count, bytes) = self.next_write(client.write_bytes_max());
            let puts = self.puts.iter().take(count).map(|(_, put)| put.clone()).collect();
            match client.write(self.conditions.clone(), puts).await {
                Ok(true) => drop(self.puts.drain(..count)),
                Err(Failure::TooLarge) => client.write_less_than(bytes)?,
                other => return other,
            }
        }
        Ok(true)
    }

    /// How many puts go into the next transaction, and the size of their values.
    fn next_write(&self, bytes_max: usize) -> (usize, usize) {
        let sums = self.puts.iter().take(TXN_PUTS_MAX).scan(0, |sum, (bytes, _)| {
            *sum += bytes;
            Some(*sum)
        });
        let fitting = (1..).zip(sums).take_while(|(_, sum)| *sum <= bytes_max);
        fitting.last().expect("no value is larger than a piece")
    }

    fn new(keys: &Keys, head: Head, leader: LeaderId, begins_term: bool) -> Append {
        let conditions = vec![
            keys::has(keys.lock(), (!begins_term).then(|| format::lock(leader))),
            keys::has(keys.head(), Some(format::encode(&head))),
        ];
        let (entries, replies, puts) = Default::default();
        Append { leader, begins_term, head, entries, replies, conditions, puts }
    }

    fn add(&mut self, keys: &Keys, record: Bytes) {
        let entry = self.head.append(self.leader, &record);
        if entry.inline.is_none() {
            for (number, piece) in record.chunks(PIECE_BYTES).enumerate() {
                self.put(keys.record_piece(entry.index, number), record.slice_ref(piece), 0);
            }
        }
        self.put(keys.entry(entry.index), entry.encode(), 0);
        self.entries.push(CommittedEntry { index: entry.index, leader: self.leader, record });
    }

    fn put(&mut self, key: Bytes, value: Bytes, lease: i64) {
        self.puts.push_back((value.len(), keys::put_leased(key, value, lease)));
    }
}
