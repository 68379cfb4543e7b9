//! A journal with a single voter, opened without a node to read its state and commit a command.

use bytes::Bytes;
use journal::raft::{self, Raft};
use journal::{Delivery, Journal, LeaderId, Leadership, Subscription};
use proto::record::command::Kind;
use proto::record::{Batch, Command, Header, LeaderClock};
use state_machine::cluster_time::LEAP_MS;
use state_machine::{Answer, State};

use super::error::Error;
use crate::journal_snapshot::read_state;

/// The journal, its leader, and its state.
pub(super) struct SingleVoterJournal {
    journal: Box<dyn Journal>,
    leader: LeaderId,
    follow: Subscription,
    pub(super) state: State,
}

impl SingleVoterJournal {
    /// Opens the journal, waits until it leads, and applies all entries.
    pub(super) async fn open(config: raft::Config) -> Result<SingleVoterJournal, Error> {
        SingleVoterJournal::lead(Box::new(Raft::open(config).await?)).await
    }

    /// The same for a journal in etcd that was just restored.
    pub(super) async fn open_in_etcd(config: journal_etcd::Config) -> Result<Self, Error> {
        let member = config.member;
        let journal = journal_etcd::Etcd::open(config).await.map_err(crate::etcd::unusable)?;
        journal.set_members(journal.committed(), &[(member, true)]);
        SingleVoterJournal::lead(Box::new(journal)).await
    }

    async fn lead(journal: Box<dyn Journal>) -> Result<SingleVoterJournal, Error> {
        let mut leadership = journal.leadership();
        let leads = |now: &Leadership| matches!(now, Leadership::Leader(_) | Leadership::Dead(_));
        let now = leadership.wait_for(leads).await.map_err(|error| unusable(&error))?.clone();
        let leader = match now {
            Leadership::Leader(leader) => leader,
            other => return Err(end_error(&other)),
        };
        let upto = journal.barrier().await.map_err(|error| unusable(&error))?;
        let follow = journal.follow_from_snapshot();
        let mut single_voter = SingleVoterJournal { journal, leader, follow, state: State::new() };
        single_voter.apply_to(upto).await?;
        Ok(single_voter)
    }

    /// Commits a command and applies it.
    pub(super) async fn commit(&mut self, command: Kind) -> Result<Answer, Error> {
        let time_ms = self.state.time_ms().max(system::now_ms());
        let clock = LeaderClock {
            shifts: self.state.cluster_time().shifts,
            has_leapt: time_ms > self.state.time_ms().saturating_add(LEAP_MS),
            ..LeaderClock::default()
        };
        let header = Header {
            leader_term: self.leader.term,
            leader_node: self.leader.node,
            // The migrations run first. An old snapshot does not know the maximum for extensions, so
            // the recovery has to wait for that which its cluster may have got since.
            level: model::level::HIGHEST,
            incarnation: self.state.cluster().map_or(0, |cluster| cluster.incarnation.into()),
            time_ms,
            number: 1,
            clock: Some(clock),
        };
        let commands = vec![Command { kind: Some(command) }];
        let batch = Batch { header: Some(header), commands };
        let record = Bytes::from(state_machine::encode(&batch));
        let index = self.journal.propose(self.leader, record).await;
        let index = index.map_err(|error| unusable(&error))?;
        let answers = self.apply_to(index).await?;
        answers.into_iter().next().ok_or_else(|| Error::Unusable("it refuses a batch".to_owned()))
    }

    pub(super) async fn close(self) {
        self.journal.shutdown().await;
    }

    async fn apply_to(&mut self, upto: u64) -> Result<Vec<Answer>, Error> {
        apply_to(&*self.journal, &mut self.follow, &mut self.state, upto).await
    }
}

/// The state after entry `upto`.
pub(super) async fn read_until(journal: &dyn Journal, upto: u64) -> Result<State, Error> {
    let mut state = State::new();
    apply_to(journal, &mut journal.follow_from_snapshot(), &mut state, upto).await?;
    Ok(state)
}

/// Applies all entries up to `upto`. Returns the answers of the last one.
async fn apply_to(
    journal: &dyn Journal,
    follow: &mut Subscription,
    state: &mut State,
    upto: u64,
) -> Result<Vec<Answer>, Error> {
    let mut answers = Vec::new();
    while state.applied() < upto {
        let Some(delivery) = follow.next().await else {
            return Err(end_error(&journal.leadership().borrow()));
        };

        match delivery {
            Delivery::Entry(entry) if entry.record.is_empty() => {
                state.skip_entry(entry.index);
            }
            Delivery::Entry(entry) => {
                let batch = state_machine::decode(entry.index, &entry.record);
                let batch = batch.map_err(|error| unusable(&error))?;
                let leader = (entry.leader.term, entry.leader.node);
                answers = state.apply(entry.index, leader, &batch).answers;
            }
            Delivery::Snapshot { index, reader, .. } => {
                let read = tokio::task::spawn_blocking(move || read_state(reader)).await;
                *state = read.map_err(|error| unusable(&error))?.map_err(Error::Unusable)?;
                if index > state.applied() {
                    state.skip_entry(index);
                }
            }
        }
    }
    Ok(answers)
}

fn unusable(error: &dyn std::error::Error) -> Error {
    Error::Unusable(error.to_string())
}

fn end_error(leadership: &Leadership) -> Error {
    Error::Unusable(match leadership {
        Leadership::Dead(reason) => reason.to_string(),
        _ => "the journal has ended".to_owned(),
    })
}
