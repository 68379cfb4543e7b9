//! Steps that a restore and a recovery have in common.

use std::fs;
use std::path::{Path, PathBuf};

use proto::record::command::Kind;
use proto::record::{self};
use state_machine::{Answer, State};

use super::error::{Error, failed};
use super::notes::sync;
use super::single_voter::SingleVoterJournal;

/// Who requested the operation and why, for the audit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestedBy {
    /// `user:NAME`.
    pub actor: String,
    /// The reason that was given.
    pub reason: String,
}

/// Called before each step that changes something. Tests use it to interrupt the operation.
pub(super) type StepHook<'a> = &'a (dyn Fn(&'static str) -> Result<(), Error> + Sync);

/// Commits the start of the new incarnation.
pub(super) async fn commit_recovery(
    journal: &mut SingleVoterJournal,
    dir: &Path,
    how: &str,
    incarnation: u16,
    by: &RequestedBy,
) -> Result<(), Error> {
    let because = proto::job::Because { actor: by.actor.clone(), reason: by.reason.clone() };
    let recover = record::Recover {
        incarnation: incarnation.into(),
        last_run: last_run_possible(journal.state.last_run().0, incarnation),
        how: how.to_owned(),
        because: Some(because),
        is_rehearsal: node_base::data_dir::is_rehearsal(dir),
    };
    let skips_wait = skips_wait(&journal.state);
    commit(journal, Kind::Recover(recover)).await?;

    if skips_wait {
        let cause =
            model::Cause::new(model::Actor::Node, "the cluster had a single node and no work");
        let confirm = record::ConfirmOff {
            epoch: incarnation.into(),
            because: Some(cause.into()),
            ..Default::default()
        };
        commit(journal, Kind::ConfirmOff(confirm)).await?;
    }
    Ok(())
}

async fn commit(journal: &mut SingleVoterJournal, command: Kind) -> Result<(), Error> {
    match journal.commit(command).await? {
        Answer::Recovering { .. } | Answer::Done => Ok(()),
        other => Err(Error::Unusable(format!("it answers {other:?}"))),
    }
}

/// How much longer than a lease a cluster that continues from this state waits, in milliseconds.
pub(super) fn wait_ms(state: &State) -> u64 {
    if skips_wait(state) { 0 } else { state.wait_after_migration_and_recovery_ms() }
}

/// Whether the wait for extensions is skipped: for a single node that has no work to continue.
///
/// Being alone is not enough. Machines may have joined after the snapshot, and may still run its
/// elements, run its registered jobs or hold its locks.
pub(super) fn skips_wait(state: &State) -> bool {
    let members = state.members();
    let had_others = members.len() > 1
        || members.revoked().next().is_some()
        || state.nodes().values().any(|node| node.lease_ms > 0)
        || state.outlast().recovery_wait_ms > 0;
    let expects_others =
        members.join_tokens().next().is_some() || state.pools().iter().next().is_some();
    let has_work = !state.runs().is_empty()
        || !state.jobs().is_empty()
        || state.locks().sizes().next().is_some();
    state.wait_after_migration_and_recovery_ms() > 0 && !had_others && !expects_others && !has_work
}

/// Moves these directories into a new one, and returns its path.
pub(super) fn set_aside(
    dir: &Path,
    incarnation: u16,
    names: &[&str],
) -> Result<Option<PathBuf>, Error> {
    let aside = dir.join(format!("before-{incarnation}"));
    for name in names {
        let path = dir.join(name);
        let is_empty =
            fs::read_dir(&path).map_or(!path.is_file(), |mut files| files.next().is_none());
        if is_empty || aside.join(name).exists() {
            continue;
        }
        if !aside.exists() {
            fs::create_dir(&aside).map_err(failed("create", &aside))?;
        }
        fs::rename(&path, aside.join(name)).map_err(failed("move", &path))?;
        sync(&aside)?;
    }
    sync(dir)?;
    Ok(aside.exists().then_some(aside))
}

/// The highest run id that may have been assigned without this state knowing it. It is twice the
/// last known id, plus a million for each former incarnation, because a snapshot may be restored
/// more than once. A single array of `sbatch` takes an id for each element, and ids name files such
/// as `slurm-N.out`. It is a round number, so that users can see where the new ids begin.
pub(super) fn last_run_possible(last_run: u64, incarnation: u16) -> u64 {
    const ROUND: u64 = 1_000_000;
    let former = u64::from(incarnation.saturating_sub(1));
    (last_run.saturating_mul(2) / ROUND + former) * ROUND
}
