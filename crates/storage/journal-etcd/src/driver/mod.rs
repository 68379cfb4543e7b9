//! The one task that moves the head: it looks at etcd, takes the lock, and appends.
//!
//! ```text
//!              the lock is free, and all entries are applied
//!   Follower ◄──► Candidate ───────────────────────────────► Leader
//!                     ▲     resigned, lock lost, or etcd       │
//!                     └──── silent for the lock's lifetime ────┘
//! ```
//!
//! A write that fails may have been stored. So an append is repeated until a look shows its head, or its term
//! has ended; a term never offers two different records for one index.

mod append;
mod background;
mod look;

use std::sync::Arc;
use std::time::Duration;

use append::Append;
pub(crate) use append::Proposal;
use bytes::Bytes;
use journal::{Leadership, Outage, ProposeError};
pub(crate) use look::Look;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use crate::error::Error;
use crate::format::{self, Head};
use crate::keys;
use crate::seen::SeenFile;
use crate::shared::Shared;

/// How often etcd is looked at without a reason, and how soon a failed request is repeated.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);
/// How many proposals can wait, and go into one append.
pub(crate) const PROPOSALS_MAX: usize = 64;

pub(crate) struct Driver {
    shared: Arc<Shared>,
    proposals: mpsc::Receiver<Proposal>,
    /// Not known to be stored yet.
    append: Option<Append>,
    next_look: Instant,
}

impl Driver {
    pub(crate) fn new(shared: Arc<Shared>, proposals: mpsc::Receiver<Proposal>) -> Driver {
        Driver { shared, proposals, append: None, next_look: Instant::now() }
    }

    /// Runs until the journal is dead, or has lost entries.
    pub(crate) async fn run(self, file: SeenFile) {
        let shared = self.shared.clone();
        let error = tokio::select! {
            biased;
            _ = shared.dead() => return,
            error = self.drive() => error,
            () = background::renew_lease(&shared) => return,
            () = background::doubt_leader(&shared) => return,
            () = background::watch_leader(&shared) => return,
            () = background::note_head(&shared, &file) => return,
        };
        // The node has more than etcd now, so it stays up for those who want to read or save that.
        let Error::Restored(outage) = error else { return shared.kill(&error.to_string()) };
        shared.known().is_ahead = true;
        report(&shared, Some(outage));
        shared.set_leadership(Leadership::Follower { leader: None });
        let head = shared.known().head;
        if let Err(error) = file.write(head).await {
            tracing::warn!(%error, "the last entry that this node has seen could not be recorded");
        }
    }

    /// Returns the error that ends it.
    async fn drive(mut self) -> Error {
        loop {
            let stepped = self.step().await;
            self.shared.known().is_ahead |= matches!(stepped, Err(Error::Disputed(_)));
            match stepped {
                Ok(()) => {
                    self.shared.known().is_ahead = false;
                    report(&self.shared, None);
                    self.wait().await;
                }
                Err(
                    Error::Unavailable(outage) | Error::Refused(outage) | Error::Disputed(outage),
                ) => {
                    report(&self.shared, Some(outage));
                    sleep(LOOK_INTERVAL).await;
                    self.next_look = Instant::now();
                }
                Err(error) => return error,
            }
        }
    }

    async fn step(&mut self) -> Result<(), Error> {
        if self.next_look <= Instant::now() {
            let look = self.look().await?;
            self.next_look = Instant::now() + LOOK_INTERVAL;
            self.contend(&look).await?;
        }
        let Some(append) = &mut self.append else { return Ok(()) };
        let sent = Instant::now();
        if append.send(&self.shared.client).await? {
            self.shared.config.sync_observer.observe(sent.elapsed());
            self.shared.known().append_took = sent.elapsed();
            self.commit(sent);
        } else {
            self.next_look = Instant::now();
        }
        Ok(())
    }

    /// Waits for a reason to look, or for proposals.
    async fn wait(&mut self) {
        if self.next_look <= Instant::now() {
            return;
        }

        let mut proposals = Vec::new();
        tokio::select! {
            biased;
            () = self.shared.wake.notified() => self.next_look = Instant::now(),
            1.. = self.proposals.recv_many(&mut proposals, PROPOSALS_MAX) => {}
            () = sleep_until(self.next_look) => {}
        }

        let leading = self.shared.leading();
        let current = self.shared.leadership.borrow().leader();
        for late in proposals.extract_if(.., |proposal| Some(proposal.leader) != leading) {
            let _ =
                late.reply.send(Err(ProposeError::NotLeader { requested: late.leader, current }));
        }
        if let Some(leader) = leading
            && !proposals.is_empty()
        {
            let keys = &self.shared.client.keys;
            let head = self.shared.known().head;
            self.append = Some(Append::of_proposals(keys, head, leader, proposals));
        }
    }

    /// Reads what has changed in etcd, and publishes it.
    async fn look(&mut self) -> Result<Look, Error> {
        let shared = self.shared.clone();
        let seen = shared.known().head;
        let (look, head) = look_after(&shared, &seen).await?;
        if self.append.as_ref().is_some_and(|append| append.head == head) {
            self.commit(look.sent);
        } else {
            shared.advance(head, look.entries_after(&seen, &head), look.sent);
        }
        note(&shared, &look);
        match look.lock {
            Some((leader, _)) if shared.leading() == Some(leader) && shared.is_voter() => {}
            Some((leader, _)) if leader.node != shared.number() => {
                shared.set_leadership(Leadership::Follower { leader: Some(leader) });
            }
            _ => shared.forget_leader(),
        }
        // Only the driver writes the head in a term. If it has moved otherwise, the term cannot go on.
        if self.append.is_some() && head != seen && shared.leading().is_some() {
            shared.forget_leader();
        }
        self.append.take_if(|append| shared.leading() != Some(append.leader));
        Ok(look)
    }

    /// Shows that this node is alive, releases a lock that it does not use, and prepares to take a free one.
    async fn contend(&mut self, look: &Look) -> Result<(), Error> {
        let shared = &self.shared;
        let client = &self.shared.client;
        if shared.leading().is_some() {
            return Ok(());
        }

        let lease = shared.known().lease;
        if let Some((leader, _)) = look.lock.filter(|(_, holder)| Some(*holder) == lease) {
            let held = keys::has(client.keys.lock(), Some(format::lock(leader)));
            client.write(vec![held], vec![keys::delete(client.keys.lock())]).await?;
            self.next_look = Instant::now();
            return Ok(());
        }

        let lease = match lease {
            Some(lease) if look.alive.contains(&shared.number()) => lease,
            _ => {
                let lease = client.grant(shared.config.lock_ttl).await?;
                let key = client.keys.node(shared.number());
                client.write(Vec::new(), vec![keys::put_leased(key, Bytes::new(), lease)]).await?;
                *shared.known().lease.insert(lease)
            }
        };

        // The membership is read under this lock, so that it is the one of `members_at`.
        let known = shared.known();
        let is_admitted = known.members_at == Some(known.head.index) && shared.is_voter();
        let is_willing = known.deferred_until <= Instant::now() || shared.is_only_voter();
        if look.lock.is_none() && is_admitted && is_willing {
            self.append = Some(Append::of_term(&client.keys, known.head, shared.number(), lease));
        }
        Ok(())
    }

    /// Publishes the append, which a request that was sent at `sent` has found to be stored.
    fn commit(&mut self, sent: Instant) {
        let Some(append) = self.append.take() else { return };
        let first = append.entries[0].index;
        self.shared.advance(append.head, append.entries, sent);
        for (reply, index) in append.replies.into_iter().zip(first..) {
            let _ = reply.send(Ok(index));
        }
        if append.begins_term {
            self.shared.set_leadership(Leadership::Leader(append.leader));
        }
    }
}

/// Looks at a journal that has to continue `seen`. If it has lost entries, this marks it before it fails.
pub(crate) async fn look_after(shared: &Shared, seen: &Head) -> Result<(Look, Head), Error> {
    let client = &shared.client;
    loop {
        let look = Look::take(client, seen).await?;
        match look.head_after(seen, client.address()) {
            Err(lost @ Error::Restored(_)) => {
                shared.forget_leader();
                if look.mark_lost_entries(client).await? {
                    return Err(lost);
                }
            }
            // The backup is older than the journal.
            Err(Error::Missing { .. }) => return Err(Error::restored(client.address())),
            head => return head.map(|head| (look, head)),
        }
    }
}

/// Notes the snapshots, and who is alive.
pub(crate) fn note(shared: &Shared, look: &Look) {
    let mut known = shared.known();
    known.note_snapshot(look.snapshots.newest);
    known.alive.clone_from(&look.alive);
    for (_, at) in known.last_alive.iter_mut().filter(|(number, _)| look.alive.contains(number)) {
        *at = look.sent;
    }
}

fn report(shared: &Shared, outage: Option<Outage>) {
    let before = std::mem::replace(&mut shared.known().outage, outage.clone());
    match outage {
        Some(outage) if before.as_ref().is_none_or(|before| before.cure != outage.cure) => {
            tracing::error!("{outage}");
        }
        None if before.is_some() => tracing::info!("etcd can be used again"),
        _ => {}
    }
}
