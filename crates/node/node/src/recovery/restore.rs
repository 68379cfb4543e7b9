//! Restores a cluster: creates a data directory whose journal starts with a snapshot of the
//! cluster.
//!
//! ```text
//! read the snapshot ─> record the restore ─> make the journal in `restoring` ─> commit `Recover`
//!   ─> set existing data aside ─> move the journal into place ─> remove the record
//! ```
//!
//! If it is interrupted at any step, no node starts on the directory, and the restore has to be
//! repeated. It then leads to another incarnation.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::{fs, io};

use history::{Fact, History, Settings};
use journal::raft;
use model::{ClusterId, NodeId};
use state_machine::State;

use super::error::{Error, failed};
use super::former_journal::{self, FormerJournal};
use super::import::import;
use super::notes::{Incarnations, Pending, check_finished, note_rehearsal, sync};
use super::single_voter::SingleVoterJournal;
use super::steps::{RequestedBy, StepHook, commit_recovery, set_aside, skips_wait, wait_ms};
use crate::etcd::{self, EtcdSettings};
use node_base::data_dir::{self, DataDir, Identity};
use node_cluster::snapshot;
use node_cluster::snapshot::{SnapshotContents, SnapshotSummary};
use node_worker::executor;

/// The directory in which the journal is prepared.
const RESTORING: &str = "restoring";
/// The directories with data about runs.
const RUN_DIRS: [&str; 4] = ["journal", etcd::DIR, "history", "output"];
/// The distance between the journal's index and that of the snapshot. It is so large that an index
/// which was assigned after the snapshot is never assigned again.
const INDEX_GAP: u64 = 1_000_000_000;

/// Options of a restore.
#[derive(Clone, Debug)]
pub struct Restore {
    /// The snapshot file.
    pub file: PathBuf,
    /// The data directory to create.
    pub data_dir: PathBuf,
    /// The etcd for the journal; `None` for the built-in one.
    pub etcd: Option<EtcdSettings>,
    /// Set an existing journal aside, or overwrite it in etcd.
    pub replace: bool,
    /// The incarnation to use, if the next one after those in the directory and the snapshot is not
    /// high enough.
    pub incarnation: Option<u16>,
    /// Only try the snapshot out: the node will start nothing, and contact nobody.
    pub is_rehearsal: bool,
    /// Who requested the restore.
    pub by: RequestedBy,
}

/// The result of a restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restored {
    /// The content of the snapshot.
    pub snapshot: SnapshotSummary,
    /// The cluster.
    pub cluster: ClusterId,
    /// The node.
    pub node: NodeId,
    /// The new incarnation.
    pub incarnation: u16,
    /// Run ids up to this one may have been assigned.
    pub last_run: u64,
    /// How much longer than a lease the cluster will wait for its old machines, in milliseconds.
    pub wait_ms: u64,
    /// It would wait for longer, but the snapshot is of a single node without work.
    pub skips_wait: bool,
    /// Where the former data is, if there was any.
    pub aside: Option<PathBuf>,
    /// The journal in etcd that the cluster has left, if it has.
    pub former_journal: Option<FormerJournal>,
    /// There is a key for the secrets of jobs. It may belong to another cluster.
    pub has_secrets_key: bool,
    /// The names of the workers that can come back without a join token, if this node has their authority.
    pub former_workers: Vec<String>,
    /// There is a certificate authority. It may be another one than that of the snapshot's nodes.
    pub has_authority: bool,
}

/// Restores a snapshot into a data directory, for a node that continues alone. No node may hold the
/// directory.
pub async fn restore(restore: Restore) -> Result<Restored, Error> {
    restore_in(restore, &|_| Ok(())).await
}

pub(super) async fn restore_in(restore: Restore, before: StepHook<'_>) -> Result<Restored, Error> {
    let Restore { file, data_dir, etcd, replace, incarnation, is_rehearsal, by } = restore;
    if is_rehearsal {
        check_rehearsal(&data_dir, etcd.as_ref())?;
    }
    // This comes first, so that a damaged snapshot changes nothing.
    let source = file.clone();
    let checked = blocking(move || Ok(snapshot::check(open(&source)?)?)).await?;
    let has_journal = data_dir.join("journal").exists();
    let data_dir = DataDir::open(&data_dir)?;
    let dir = data_dir.path.clone();
    let pending = Pending::read(&dir)?;
    match pending {
        Some(Pending::Restore) => {}
        Some(Pending::Recover { .. }) if !replace => check_finished(&dir)?,
        _ if has_journal && !replace => return Err(Error::HasJournal(dir)),
        _ => {}
    }
    let replace = replace || pending == Some(Pending::Restore);
    let in_etcd = match &etcd {
        Some(settings) => incarnation_in_etcd(settings, checked.head.cluster_id, replace).await?,
        None => 0,
    };
    before("be a node")?;
    let identity = data_dir.identity_or_create(checked.head.cluster_id)?;
    if identity.cluster_id != checked.head.cluster_id {
        return Err(Error::OtherCluster {
            path: dir,
            there: identity.cluster_id,
            snapshot: checked.head.cluster_id,
        });
    }
    before("begin the incarnation")?;
    let incarnation =
        Incarnations::begin(&dir, checked.head.incarnation.max(in_etcd), incarnation)?;
    before("note it")?;
    Pending::Restore.write(&dir)?;
    note_rehearsal(&dir, is_rehearsal)?;
    before("end the supervisor")?;
    executor::stop_former_supervisor(&dir).await?;

    before("take the files in")?;
    let into = dir.clone();
    let source = file;
    let whole = blocking(move || import(open(&source)?, &into)).await?;
    let SnapshotContents { checked: snapshot, state, ended, history } = whole;
    let facts = query::snapshot::facts(&state, ended, history);
    // Settings that cannot be read are set aside like the rest.
    let own = EtcdSettings::choose(&dir, None).ok().flatten();
    let now = etcd.as_ref();
    let new = NewJournal {
        dir: &dir,
        identity: &identity,
        incarnation,
        how: "restore",
        by: &by,
        etcd: etcd.as_ref().map(|settings| (settings, replace)),
    };
    let wait_ms = wait_ms(&state);
    let skips_wait = skips_wait(&state);
    let former_workers = state.workers_that_may_return().map(|(_, member)| member.name.clone());
    let former_workers = former_workers.collect();
    let (last_run, aside) = install(new, state, facts, before).await?;
    // The journal of a rehearsed cluster has to stay open.
    let of_snapshot = if is_rehearsal { None } else { snapshot.head.journal.clone() };
    Ok(Restored {
        former_journal: former_journal::after_restore(&dir, own, of_snapshot, now).await,
        cluster: identity.cluster(),
        node: identity.node(),
        incarnation,
        last_run,
        wait_ms,
        skips_wait,
        aside,
        has_secrets_key: dir.join("secrets.key").exists(),
        former_workers,
        has_authority: peer::files::has_authority(&dir),
        snapshot,
    })
}

/// A rehearsal must replace neither the data of a real node nor a journal in etcd.
fn check_rehearsal(dir: &Path, etcd: Option<&EtcdSettings>) -> Result<(), Error> {
    if etcd.is_some() {
        return Err(Error::RehearsalInEtcd);
    }
    let is_in_use = ["journal", etcd::DIR].iter().any(|name| dir.join(name).exists())
        || data_dir::read_identity(dir)?.is_some_and(|identity| identity.joined);
    if is_in_use && !data_dir::is_rehearsal(dir) {
        return Err(Error::RehearsalOverNode(dir.to_owned()));
    }
    Ok(())
}

/// The incarnation of the journal that is about to be replaced; 0 if there is none.
async fn incarnation_in_etcd(
    settings: &EtcdSettings,
    cluster: uuid::Uuid,
    replace: bool,
) -> Result<u16, Error> {
    let address = settings.address.clone();
    match etcd::find(&settings.connection()?).await? {
        None => Ok(0),
        Some(found) if found.cluster != cluster.as_u128() => {
            Err(Error::OtherClusterInEtcd { address, there: uuid::Uuid::from_u128(found.cluster) })
        }
        Some(_) if !replace => Err(Error::HasJournalInEtcd(address)),
        Some(found) => Ok(found.incarnation.try_into().unwrap_or(u16::MAX)),
    }
}

/// The journal of a new incarnation.
#[derive(Clone, Copy)]
pub(super) struct NewJournal<'a> {
    pub(super) dir: &'a Path,
    pub(super) identity: &'a Identity,
    pub(super) incarnation: u16,
    /// For the audit: `restore` or `recover`.
    pub(super) how: &'a str,
    pub(super) by: &'a RequestedBy,
    /// The etcd for it, and whether a journal there may be overwritten.
    pub(super) etcd: Option<(&'a EtcdSettings, bool)>,
}

/// Makes the directory continue from this state. Returns the highest run id that may have been
/// assigned, and where the former data is.
pub(super) async fn install(
    new: NewJournal<'_>,
    state: State,
    facts: Vec<Fact>,
    before: StepHook<'_>,
) -> Result<(u64, Option<PathBuf>), Error> {
    let dir = new.dir;
    let restoring = new.dir.join(RESTORING);

    before("make the journal")?;
    let (last_run, upto) = make_journal(new, state).await?;

    before("make the history")?;
    let history = restoring.join("history");
    blocking(move || make_history(&history, upto, facts)).await?;

    before("set the old aside")?;
    let aside = set_aside(dir, new.incarnation, &RUN_DIRS)?;

    before("move the journal")?;
    // The journal is moved last, so that everything else is in place when it exists.
    for name in ["history", etcd::DIR, "journal"] {
        let made = restoring.join(name);
        if name != etcd::DIR || made.exists() {
            fs::rename(&made, dir.join(name)).map_err(failed("move", &made))?;
        }
    }
    sync(dir)?;

    before("tidy up")?;
    fs::remove_dir_all(&restoring).map_err(failed("remove", &restoring))?;
    before("strike the note")?;
    Pending::clear(dir)?;
    Ok((last_run, aside))
}

/// Creates a history with the facts of the snapshot, which covers all journal entries up to `upto`.
fn make_history(dir: &Path, upto: u64, facts: Vec<Fact>) -> Result<(), Error> {
    let unusable = |error: &dyn std::error::Error| Error::Unusable(error.to_string());
    let history = History::open(dir, Settings::default()).map_err(|error| unusable(&error))?;
    history.add([(1, Vec::new()), (upto, facts)]);
    history.flush().map_err(|error| unusable(&error))
}

/// Creates the journal. Returns the highest run id that may have been assigned, and the index of
/// the snapshot in the journal.
async fn make_journal(new: NewJournal<'_>, state: State) -> Result<(u64, u64), Error> {
    let NewJournal { dir, identity, incarnation, how, by, etcd } = new;
    let restoring = dir.join(RESTORING);
    create_empty_dir(&restoring)?;

    // Other restores of the same snapshot are known only by their incarnations.
    let gaps = (state.applied() / INDEX_GAP + 2).max(2 * u64::from(incarnation.saturating_sub(1)));
    let upto = gaps * INDEX_GAP;
    // The term has to be higher than any that another node may remember.
    let term = u64::from(incarnation) << 32;
    let content: journal::Snapshot = Box::new(move |out| {
        state_machine::snapshot::encode(&state).try_for_each(|piece| out.write_all(&piece))
    });

    let mut journal = if let Some((settings, replace)) = etcd {
        let config = etcd::config(settings, &restoring, identity, journal_etcd::Start::Join)?;
        let restore = journal_etcd::Restore {
            cluster: config.cluster,
            incarnation: incarnation.into(),
            upto,
            term,
            replace,
        };
        journal_etcd::restore(&config.connection, restore, content)
            .await
            .map_err(etcd::unusable)?;
        settings.keep(&restoring)?;
        SingleVoterJournal::open_in_etcd(config).await?
    } else {
        let config = raft::Config {
            dir: restoring.join("journal"),
            node: identity.journal_node(),
            ..raft::Config::default()
        };
        let made = config.clone();
        blocking(move || Ok(raft::restore(&made, upto, term, content)?)).await?;
        SingleVoterJournal::open(config).await?
    };

    let committed = commit_recovery(&mut journal, dir, how, incarnation, by).await;
    let last_run = journal.state.last_run().0;
    journal.close().await;
    committed.map(|()| (last_run, upto))
}

/// Creates a directory, and first removes what an interrupted restore has left there.
fn create_empty_dir(dir: &Path) -> Result<(), Error> {
    if let Err(error) = fs::remove_dir_all(dir)
        && error.kind() != io::ErrorKind::NotFound
    {
        return Err(failed("remove", dir)(error));
    }
    fs::create_dir(dir).map_err(failed("create", dir))
}

pub(super) fn open(file: &Path) -> Result<io::BufReader<File>, Error> {
    let opened = File::open(file).map_err(failed("open", file))?;
    Ok(io::BufReader::with_capacity(1 << 20, opened))
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|error| Error::Unusable(error.to_string()))?
}
