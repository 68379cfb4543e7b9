//! Recovers a cluster whose majority is lost: makes this directory's journal that of a single
//! voter.
//!
//! ```text
//! record the recovery ─> end the supervisor ─> make the journal's only voter ─> read the journal
//!   ─> record the incarnation ─> commit `Recover` ─> set the output aside ─> remove the record
//! ```
//!
//! If it is interrupted at any step, it can be repeated and leads to the same incarnation.

use std::path::{Path, PathBuf};

use journal::raft;
use model::{ClusterId, NodeId};

use super::error::Error;
use super::notes::{Incarnations, Pending, check_finished};
use super::single_voter::SingleVoterJournal;
use super::steps::{RequestedBy, StepHook, commit_recovery, set_aside};
use node_base::data_dir::DataDir;
use node_worker::executor;

/// The result of a recovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovered {
    /// The cluster.
    pub cluster: ClusterId,
    /// The node, which is now the only voter.
    pub node: NodeId,
    /// The new incarnation.
    pub incarnation: u16,
    /// How many other voters there were; 0 if an interrupted recovery was repeated, and `None`
    /// with etcd.
    pub voters_lost: Option<usize>,
    /// Journal entries that may not have been acknowledged. They are valid from now on.
    pub unconfirmed: u64,
    /// Run ids up to this one may have been assigned.
    pub last_run: u64,
    /// How much longer than a lease the cluster will wait for its old machines, in milliseconds.
    pub wait_ms: u64,
    /// Where the former output is, if it was set aside. With etcd the history is there too.
    pub output: Option<PathBuf>,
    /// There is a key for the secrets of jobs. It may belong to another cluster.
    pub has_secrets_key: bool,
    /// When the node saved the state that it goes on from, if etcd had less; Unix milliseconds.
    pub rescued_ms: Option<u64>,
}

pub(super) async fn recover_in(
    data_dir: &Path,
    by: &RequestedBy,
    before: StepHook<'_>,
) -> Result<Recovered, Error> {
    if !data_dir.join("journal").join("state").exists() {
        return Err(Error::NoJournal(data_dir.to_owned()));
    }
    let data_dir = DataDir::open(data_dir)?;
    let dir = &data_dir.path;
    // This also fails for a journal without an identity.
    let identity = data_dir.identity()?.ok_or_else(|| Error::NoJournal(dir.clone()))?;
    let interrupted = interrupted(dir)?;
    let Interrupted { incarnation, others } = interrupted.unwrap_or_default();
    before("note it")?;
    Pending::Recover { incarnation, others }.write(dir)?;
    before("end the supervisor")?;
    executor::stop_former_supervisor(dir).await?;

    let node = identity.journal_node();
    let config = raft::Config { dir: dir.join("journal"), node, ..raft::Config::default() };
    before("make it alone")?;
    let changed = become_only_voter(config.clone()).await?;
    let me = changed.member.number();
    let voters_lost = changed.before.iter().filter(|role| role.voter && role.number != me).count();
    // If the recovery was interrupted before this was recorded, it cannot be determined any more.
    let had_others = others.unwrap_or(interrupted.is_some() || changed.before.len() > 1);
    before("note the others")?;
    Pending::Recover { incarnation, others: Some(had_others) }.write(dir)?;

    let mut journal = SingleVoterJournal::open(config).await?;
    let started = start_incarnation(&mut journal, dir, incarnation, had_others, by, before).await;
    let last_run = journal.state.last_run().0;
    let wait_ms = journal.state.outlast().recovery_wait_ms;
    journal.close().await;
    let (cluster, incarnation) = started?;

    before("set the output aside")?;
    let output = if had_others { set_aside(dir, incarnation, &["output"])? } else { None };
    before("strike the note")?;
    Pending::clear(dir)?;
    Ok(Recovered {
        cluster,
        node: identity.node(),
        incarnation,
        voters_lost: Some(voters_lost),
        unconfirmed: changed.last.saturating_sub(changed.committed),
        last_run,
        wait_ms,
        output,
        has_secrets_key: node_base::secrets::Secrets::exist(dir),
        rescued_ms: None,
    })
}

/// What an interrupted recovery has recorded.
#[derive(Clone, Copy, Default)]
struct Interrupted {
    /// The new incarnation.
    incarnation: Option<u16>,
    /// Whether there were other voters.
    others: Option<bool>,
}

fn interrupted(dir: &Path) -> Result<Option<Interrupted>, Error> {
    match Pending::read(dir)? {
        None => Ok(None),
        Some(Pending::Recover { incarnation, others }) => {
            Ok(Some(Interrupted { incarnation, others }))
        }
        Some(Pending::Restore) => Ok(check_finished(dir).map(|()| None)?),
    }
}

async fn become_only_voter(config: raft::Config) -> Result<raft::Recovered, Error> {
    let changed = tokio::task::spawn_blocking(move || raft::recover_as_only_voter(&config)).await;
    Ok(changed.map_err(|error| Error::Unusable(error.to_string()))??)
}

/// Chooses the new incarnation, unless it is recorded already, and commits its start.
async fn start_incarnation(
    journal: &mut SingleVoterJournal,
    dir: &Path,
    recorded: Option<u16>,
    had_others: bool,
    by: &RequestedBy,
    before: StepHook<'_>,
) -> Result<(ClusterId, u16), Error> {
    let cluster = journal.state.cluster().ok_or_else(|| Error::NoCluster(dir.to_owned()))?;
    let id = cluster.id;
    let former = cluster.incarnation;
    before("begin the incarnation")?;
    let next = match recorded {
        Some(next) => next,
        None => Incarnations::begin(dir, former, None)?,
    };
    before("note the incarnation")?;
    Pending::Recover { incarnation: Some(next), others: Some(had_others) }.write(dir)?;
    before("commit it")?;
    if former < next {
        commit_recovery(journal, dir, "recover", next, by).await?;
    }
    Ok((id, next))
}
