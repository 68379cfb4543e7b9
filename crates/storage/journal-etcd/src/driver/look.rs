//! One look at the journal in etcd, and whether it continues what this node has seen.

use std::collections::BTreeSet;

use futures::future::join_all;
use journal::{CommittedEntry, LeaderId, Outage};
use tokio::time::Instant;

use crate::address::Address;
use crate::client::Client;
use crate::error::Error;
use crate::format::{self, Condition, Entry, Head, Leader, PAGE_ENTRIES, Snapshots};
use crate::keys::{self, get, get_all};

/// The journal at one moment.
pub(crate) struct Look {
    /// When the request was sent.
    pub(crate) sent: Instant,
    pub(crate) head: Option<Head>,
    /// Who holds the lock, and with which lease.
    pub(crate) lock: Option<(LeaderId, i64)>,
    pub(crate) alive: BTreeSet<u64>,
    pub(crate) snapshots: Snapshots,
    /// The last entry that was seen before, and a page of those after it, as far as they exist.
    entries: Vec<Entry>,
}

impl Look {
    /// Looks at the current endpoint. If that lacks the journal or entries of it, the others are asked too:
    /// a member that has lost its disk may come back as an etcd of its own.
    pub(crate) async fn take(client: &Client, seen: &Head) -> Result<Look, Error> {
        let address = client.address();
        let is_behind = |look: &Look| {
            matches!(
                look.head_after(seen, address),
                Err(Error::Missing { .. } | Error::Restored(_))
            )
        };

        let look = Look::at(client, None, seen).await?;
        let count = address.endpoints().len();
        if count == 1 || !is_behind(&look) {
            return Ok(look);
        }

        let all = join_all((0..count).map(|endpoint| Look::at(client, Some(endpoint), seen))).await;
        let answers = all.into_iter().enumerate().filter_map(|(at, look)| Some((at, look.ok()?)));
        let answers: Vec<(usize, Look)> = answers.collect();
        let is_majority = 2 * answers.len() > count;
        let best =
            answers.into_iter().max_by_key(|(_, look)| (!is_behind(look), look.head.is_some()));

        match best {
            // A node that has seen no entries cannot lose any.
            Some((endpoint, look)) if !is_behind(&look) || is_majority || seen.index == 0 => {
                client.prefer(endpoint);
                Ok(look)
            }
            _ => Err(Error::Disputed(Outage {
                cause: format!(
                    "the endpoints of `{address}` that answer lack entries of the journal, but most do not answer"
                ),
                cure: "bring back the members that have the journal, or the others of a new etcd"
                    .to_owned(),
            })),
        }
    }

    async fn at(client: &Client, endpoint: Option<usize>, seen: &Head) -> Result<Look, Error> {
        let sent = Instant::now();
        let keys = &client.keys;
        let ranges = [
            get(keys.head()),
            get(keys.lock()),
            get_all(keys.nodes()),
            get(keys.snapshots()),
            get_all(keys.entries(seen.index..seen.index + PAGE_ENTRIES)),
        ];
        let [head, lock, nodes, snapshots, entries] = match endpoint {
            Some(endpoint) => client.read_at(endpoint, ranges).await?,
            None => client.read(ranges).await?,
        };
        Ok(Look {
            sent,
            head: Head::read(&head)?,
            lock: format::decode::<Leader>(&lock)?.map(|leader| (leader.into(), lock[0].lease)),
            alive: nodes.iter().filter_map(|node| keys::number(&node.key)).collect(),
            snapshots: format::decode(&snapshots)?.unwrap_or_default(),
            entries: entries.iter().map(Entry::decode).collect::<Result<_, _>>()?,
        })
    }

    /// The head, if there is a journal of this cluster.
    pub(crate) fn head_of(&self, cluster: u128, address: &Address) -> Result<Head, Error> {
        match self.head {
            None => Err(Error::Missing { address: address.clone() }),
            Some(head) if head.cluster == cluster => Ok(head),
            Some(head) => {
                Err(Error::OtherCluster { address: address.clone(), cluster: head.cluster })
            }
        }
    }

    /// The head, if the journal has everything up to `seen` and may be appended to.
    pub(crate) fn head_after(&self, seen: &Head, address: &Address) -> Result<Head, Error> {
        let head = self.head_of(seen.cluster, address)?;
        if head.incarnation > seen.incarnation {
            return Err(Error::Replaced {
                address: address.clone(),
                incarnation: head.incarnation,
            });
        }
        let differs = |entry: &Entry| entry.index == seen.index && entry.hash != seen.hash;
        let continues = head.incarnation == seen.incarnation
            && head.index >= seen.index
            && !self.entries.first().is_some_and(differs);
        match head.condition {
            Condition::Open if continues => Ok(head),
            Condition::Open | Condition::LostEntries => Err(Error::restored(address)),
            Condition::Creating | Condition::Replacing => {
                Err(Error::Restoring { address: address.clone() })
            }
        }
    }

    /// Marks a journal that has lost entries, so that nodes which never saw them do not continue it either.
    /// Returns whether it needs no further attempt.
    pub(crate) async fn mark_lost_entries(&self, client: &Client) -> Result<bool, Error> {
        let Some(head) = self.head.filter(|head| head.condition == Condition::Open) else {
            return Ok(true);
        };
        let keys = &client.keys;
        let marked = head.with(Condition::LostEntries);
        let unchanged = keys::has(keys.head(), Some(format::encode(&head)));
        let changes =
            vec![keys::put(keys.head(), format::encode(&marked)), keys::delete(keys.lock())];
        Ok(client.write(vec![unchanged], changes).await?)
    }

    /// The committed entries after `seen` that came with this look, up to the first whose record did not.
    pub(super) fn entries_after(&self, seen: &Head, head: &Head) -> Vec<CommittedEntry> {
        let later = self.entries.iter().filter(|entry| entry.index > seen.index);
        let complete = |(entry, index): (&Entry, u64)| {
            if entry.index != index {
                return None;
            }
            let record = entry.inline.clone()?;
            Some(CommittedEntry { index, leader: entry.leader, record })
        };
        later.zip(seen.index + 1..=head.index).map_while(complete).collect()
    }
}
