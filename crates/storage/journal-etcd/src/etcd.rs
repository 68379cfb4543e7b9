//! The open journal, as a node uses it.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use journal::{
    BoxFuture, Group, GroupMember, Index, Journal, JournalError, LeaderId, Leadership, Member,
    Membership, Outage, Progress, ProposeError, RECORD_BYTES_MAX, Snapshot, Subscription,
};
use tokio::sync::{Mutex, mpsc, oneshot, watch};
use tokio::time::{Instant, timeout};

use crate::address::Address;
use crate::client::Client;
use crate::config::{Config, Start};
use crate::driver::{self, Driver, Look, PROPOSALS_MAX, Proposal};
use crate::error::Error;
use crate::format::{self, Head};
use crate::health::{self, Health};
use crate::keys::{self, get};
use crate::seen::SeenFile;
use crate::shared::Shared;
use crate::snapshot;

/// How long a leader that has resigned leaves the lock to others.
const RESIGNED_FOR: Duration = Duration::from_secs(2);
/// How long a shutdown tries to release the lock. Otherwise it expires.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
const SHUT_DOWN: &str = "the journal was shut down";

/// A journal in etcd. Dropping it stops its tasks, and leaves its lock to expire.
pub struct Etcd {
    shared: Arc<Shared>,
    proposals: mpsc::Sender<Proposal>,
    /// `None` if the journal is only inspected.
    file: Option<SeenFile>,
    /// Held while a compaction is running.
    compaction: Arc<Mutex<()>>,
}

impl Etcd {
    /// Opens the journal, and tries each endpoint once for that. It does not lead before [`Etcd::set_members`].
    pub async fn open(config: Config) -> Result<Etcd, Error> {
        let client = Client::new(&config.connection)?;
        let file = (config.start != Start::Inspect).then(|| SeenFile::new(&config.dir));
        let seen = file.as_ref().map(SeenFile::read).transpose()?.flatten();

        let new = Head::new(config.cluster, 1);
        let mut look = Look::take(&client, &seen.unwrap_or(new)).await?;
        if look.head.is_none() && seen.is_none() && config.start == Start::Create {
            let put = keys::put(client.keys.head(), format::encode(&new));
            client.write(vec![keys::has(client.keys.head(), None)], vec![put]).await?;
            look = Look::take(&client, &new).await?;
        }
        let head = look.head_of(config.cluster, client.address())?;

        let shared = Arc::new(Shared::new(config, client, head));
        let (proposals, proposed) = mpsc::channel(PROPOSALS_MAX);
        if let Some(file) = &file {
            let (later, head) = driver::look_after(&shared, &seen.unwrap_or(head)).await?;
            shared.advance(head, Vec::new(), later.sent);
            look = later;
            match file.write(head).await {
                // The node has to start in order to be purged. The driver tries again, and warns.
                Err(Error::File { error, .. })
                    if matches!(
                        error.kind(),
                        ErrorKind::StorageFull | ErrorKind::QuotaExceeded
                    ) => {}
                written => written?,
            }
            background::Essential.spawn("etcd health", run(shared.clone(), proposed, file.clone()));
        }

        driver::note(&shared, &look);
        Ok(Etcd { shared, proposals, file, compaction: Arc::default() })
    }

    /// Says who the control nodes are as of the entry `applied`, and which of them may lead: the voters.
    ///
    /// Call it whenever entries have been applied. This node takes the lock only if `applied` is the last entry,
    /// so one that has been removed cannot lead for not knowing it yet.
    pub fn set_members(&self, applied: Index, members: &[(Member, bool)]) {
        let role = |&(member, voter): &(Member, bool)| GroupMember {
            member,
            number: member.number(),
            voter,
        };
        let mut members: Vec<_> = members.iter().map(role).collect();
        members.sort_by_key(|role| role.number);
        let mut known = self.shared.known();
        known.members_at = Some(applied);
        let has_changed = self.shared.membership.send_if_modified(|membership| {
            if membership.members == members {
                return false;
            }
            let since =
                |number| known.last_alive.get(&number).copied().unwrap_or_else(Instant::now);
            known.last_alive =
                members.iter().map(|role| (role.number, since(role.number))).collect();
            let voters = members.iter().filter(|role| role.voter).map(|role| role.number).collect();
            *membership =
                Membership { index: applied, members, sets: vec![voters], removed: false };
            true
        });
        if has_changed || *self.shared.leadership.borrow() == Leadership::Candidate {
            self.shared.wake.notify_one();
        }
    }

    /// The last entry that this node has seen in etcd.
    pub fn committed(&self) -> Index {
        self.shared.commit_state.borrow().committed
    }

    /// Whether etcd has been seen to lack entries that this node has, and has not had them since.
    pub fn is_ahead(&self) -> bool {
        self.shared.known().is_ahead
    }

    /// Where the journal is.
    pub fn address(&self) -> &Address {
        self.shared.client.address()
    }

    /// Asks all endpoints how they are. This takes at most three seconds.
    pub async fn health(&self) -> Health {
        health::check(&self.shared).await
    }

    fn leader(&self) -> Result<LeaderId, JournalError> {
        match &*self.shared.leadership.borrow() {
            Leadership::Leader(leader) => Ok(*leader),
            Leadership::Dead(reason) => Err(JournalError::Dead { reason: reason.clone() }),
            other => Err(JournalError::NotLeader { current: other.leader() }),
        }
    }

    /// Waits until `leader` does not lead any more.
    async fn deposed(&self, leader: LeaderId) {
        let _ = self.leadership().wait_for(|now| *now != Leadership::Leader(leader)).await;
    }

    /// Whether etcd has the lock of `leader`, and the entries up to `committed`.
    async fn confirm(&self, leader: LeaderId, committed: Index) -> Result<bool, Error> {
        let client = &self.shared.client;
        let [head, lock] = client.read([get(client.keys.head()), get(client.keys.lock())]).await?;
        Ok(lock.first().is_some_and(|lock| lock.value == format::lock(leader))
            && Head::read(&head)?.is_some_and(|head| head.index >= committed))
    }
}

/// Runs the driver. If that panics, the journal is dead.
async fn run(shared: Arc<Shared>, proposals: mpsc::Receiver<Proposal>, file: SeenFile) {
    let driver = background::Essential
        .spawn("etcd writer", Driver::new(shared.clone(), proposals).run(file));
    tokio::select! {
        ended = driver => if let Err(error) = ended {
            shared.kill(&format!("the task that writes to etcd has failed: {error}"));
        },
        () = health::warn(&shared) => {}
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        self.shared.kill(SHUT_DOWN);
    }
}

impl Journal for Etcd {
    fn propose(
        &self,
        leader: LeaderId,
        record: Bytes,
    ) -> BoxFuture<'_, Result<Index, ProposeError>> {
        Box::pin(async move {
            if record.len() > RECORD_BYTES_MAX {
                return Err(ProposeError::TooLarge { bytes: record.len() });
            }
            self.shared.leadership.borrow().admit(leader)?;
            let (reply, replied) = oneshot::channel();
            let appended = async {
                self.proposals.send(Proposal { leader, record, reply }).await.ok()?;
                replied.await.ok()
            };
            let outcome = tokio::select! {
                biased;
                outcome = appended => outcome,
                () = self.deposed(leader) => None,
            };
            outcome.unwrap_or_else(|| match self.shared.leadership.borrow().dead() {
                Some(reason) => Err(ProposeError::Dead { reason }),
                None => Err(ProposeError::Unknown),
            })
        })
    }

    fn follow(&self, after: Index) -> Subscription {
        Subscription::new(self.shared.clone(), self.shared.commit_state.subscribe(), after)
    }

    fn follow_from_snapshot(&self) -> Subscription {
        Subscription::from_snapshot(self.shared.clone(), self.shared.commit_state.subscribe())
    }

    fn newest_snapshot_index(&self) -> Index {
        self.shared.known().snapshot.map_or(0, |snapshot| snapshot.index)
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.shared.leadership.subscribe()
    }

    fn barrier(&self) -> BoxFuture<'_, Result<Index, JournalError>> {
        Box::pin(async move {
            let leader = self.leader()?;
            let committed = self.committed();
            let confirmed = tokio::select! {
                confirmed = self.confirm(leader, committed) => confirmed,
                () = self.deposed(leader) => Ok(false),
            };
            if confirmed.map_err(|_| JournalError::NoMajority)? {
                return Ok(committed);
            }
            self.shared.wake.notify_one();
            self.leader().and(Err(JournalError::NotLeader { current: None }))
        })
    }

    /// Only the leader stores snapshots: all nodes share them.
    fn compact(&self, upto: Index, content: Snapshot) -> BoxFuture<'_, Result<(), JournalError>> {
        Box::pin(async move {
            let leader = self.leader()?;
            let in_progress = self.compaction.clone().try_lock_owned();
            let in_progress = in_progress.map_err(|_| JournalError::CompactionUnderWay)?;
            let newest = self.newest_snapshot_index();
            let committed = self.committed();
            if upto <= newest || upto > committed {
                return Err(JournalError::CompactionOutside { requested: upto, newest, committed });
            }
            let failed = move |reason: String| JournalError::Compaction {
                requested: upto,
                reason: reason.into(),
            };
            let shared = self.shared.clone();
            let made = background::Isolated.spawn("compaction", async move {
                let _in_progress = in_progress;
                tokio::select! {
                    reason = shared.dead() => Err(JournalError::Dead { reason }),
                    made = snapshot::compact(&shared, leader, upto, content) => {
                        made.map_err(|error| failed(error.to_string()))
                    }
                }
            });
            made.await.map_err(|error| failed(error.to_string()))?
        })
    }

    /// 0 unless this node leads, since no compaction is due elsewhere.
    fn log_bytes(&self) -> u64 {
        let known = self.shared.known();
        let covered = known.snapshot.map_or(0, |snapshot| snapshot.log_bytes);
        self.shared.leading().map_or(0, |_| known.head.bytes.saturating_sub(covered))
    }

    fn free_bytes(&self) -> u64 {
        u64::MAX
    }

    fn outage(&self) -> Option<Outage> {
        self.shared.known().outage.clone()
    }

    fn shutdown(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.shared.kill(SHUT_DOWN);
            // The driver has ended once it takes no proposals.
            self.proposals.closed().await;
            let (head, lease) = {
                let mut known = self.shared.known();
                (known.head, known.lease.take())
            };
            if let Some(lease) = lease {
                let _ = timeout(RELEASE_TIMEOUT, self.shared.client.revoke(lease)).await;
            }
            if let Some(file) = &self.file
                && let Err(error) = file.write(head).await
            {
                tracing::warn!(%error, "the last entry that this node has seen could not be recorded");
            }
        })
    }
}

impl Group for Etcd {
    fn member(&self) -> Member {
        self.shared.config.member
    }

    fn membership(&self) -> watch::Receiver<Membership> {
        self.shared.membership.subscribe()
    }

    fn is_only_voter(&self) -> bool {
        self.shared.is_only_voter()
    }

    /// A member that is alive counts as up to date: nothing waits for it, and it reads from etcd.
    fn progress(&self) -> Vec<Progress> {
        let known = self.shared.known();
        let progress = |(&number, last_alive): (&u64, &Instant)| {
            let is_alive = known.alive.contains(&number);
            // Its key has outlived it by the lifetime of its lease.
            let silent = last_alive.elapsed() + self.shared.config.lock_ttl;
            let silent = if is_alive { Duration::ZERO } else { silent };
            Progress { number, behind: is_alive.then_some(0), silent, lost: false }
        };
        let others = known.last_alive.iter().filter(|(number, _)| **number != self.shared.number());
        self.shared.leading().map(|_| others.map(progress).collect()).unwrap_or_default()
    }

    fn resign(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if self.shared.leading().is_some() {
                self.defer_elections(RESIGNED_FOR);
                self.shared.forget_leader();
                self.shared.wake.notify_one();
            }
        })
    }

    fn defer_elections(&self, longer: Duration) {
        let mut known = self.shared.known();
        known.deferred_until = known.deferred_until.max(Instant::now() + longer);
    }

    fn track_applied(&self, applied: Box<dyn Fn() -> Index + Send + Sync>) {
        self.shared.age.track_applied(applied);
    }

    fn age(&self) -> Option<Duration> {
        self.shared.age.current(self.committed())
    }

    /// Does nothing: members exchange no messages, and the head has the incarnation.
    fn set_incarnation(&self, _: u64) {}

    fn copies_needed(&self) -> usize {
        let known = self.shared.known();
        let is_other =
            |number: &u64| *number != self.shared.number() && known.alive.contains(number);
        1 + usize::from(known.last_alive.keys().any(is_other))
    }
}
