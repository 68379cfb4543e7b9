//! `windlass cluster snapshot restore`: creates a data directory from a snapshot.

use std::path::{Path, PathBuf};

use model::Hinted;
use node::recovery::{FormerJournal, RequestedBy, Restore, Restored, restore};

use super::summary::warn_of_missing_files;
use crate::commands::cluster::recover::note_missing_key;
use crate::commands::cluster::{close_journal, confirm_off};
use crate::commands::journal_args::JournalArgs;
use crate::dirs;
use crate::failure::{Failure, chain};
use crate::show::out;
use crate::show::table::printable;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass cluster snapshot restore cluster.snap --data-dir ./data
  windlass cluster snapshot restore cluster.snap --replace
  windlass cluster snapshot restore cluster.snap --rehearse --data-dir ./trial

First stop all control nodes, unless you only rehearse. The cluster continues
from the snapshot in a higher incarnation, with one control node; the others
have to join again. Workers come back by themselves. Tasks that were running
when the snapshot was taken start again once no old machine can still run them,
which `windlass cluster confirm-off` can hasten. Anything submitted later is
lost. Copy secrets.key and peer/authority.* into the directory before the first
`windlass up`.
The cluster gets the built-in journal unless you give `--journal`.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(super) struct Args {
    /// File with the snapshot
    file: PathBuf,
    /// Create the journal in DIR (default: as for `up`)
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    #[command(flatten)]
    journal: JournalArgs,
    /// Move existing data aside: journal, history and output
    ///
    /// A journal of this cluster at the address of `--journal` is overwritten.
    #[arg(long)]
    replace: bool,
    /// Only try the snapshot out, while its cluster goes on
    ///
    /// A node in this directory answers queries. It starts no tasks, runs no schedules, sends no alerts, and
    /// neither calls nor admits other nodes.
    #[arg(long)]
    rehearse: bool,
    /// Set the incarnation number of the restored cluster
    ///
    /// If you restore a snapshot in several places, each needs an incarnation of its own.
    #[arg(long, value_name = "N")]
    incarnation: Option<u16>,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
}

pub(super) async fn execute(args: Args) -> Result<u8, Failure> {
    let Args { file, data_dir, journal, replace, rehearse, incarnation, reason } = args;
    let data_dir = dirs::data_dir(data_dir)?;
    let by = RequestedBy { actor: user::actor(), reason };
    let etcd = journal.settings()?;
    let journal = etcd.as_ref().map_or("built in".to_owned(), |etcd| etcd.address.clone());
    let is_rehearsal = rehearse;
    let wanted =
        Restore { file, data_dir: data_dir.clone(), etcd, replace, incarnation, is_rehearsal, by };
    let restored = restore(wanted).await.map_err(|error| Failure::new(chain(&error)))?;
    out::data(words(&restored, &journal, &data_dir, is_rehearsal))?;
    if !is_rehearsal {
        warn_of_old_cluster(&restored, &data_dir);
    }
    warn_of_missing_files(&restored.snapshot);
    if !restored.has_secrets_key {
        note_missing_key(&data_dir);
    }
    Ok(0)
}

/// Says what has to be done about the journal, the tasks and the workers of the former incarnation.
fn warn_of_old_cluster(restored: &Restored, data_dir: &Path) {
    if let Some(FormerJournal::Open { settings, why }) = &restored.former_journal {
        let address = printable(&settings.address);
        let why = printable(why);
        let note = Hinted::new(
            format!(
                "warning: the former journal at `{address}` is still open ({why}): a control node that starts on it continues as the old cluster, and schedules run twice"
            ),
            format!(
                "unless that cluster should continue, run `{}`",
                printable(&close_journal::command(data_dir, settings))
            ),
        );
        out::note(note.to_string());
    }
    confirm_off::warn_of_wait(restored.wait_ms);
    if restored.skips_wait {
        out::note(
            "the snapshot is of a single node without work, so new tasks wait only for a lease; machines that joined later may still run tasks and hold locks that it does not know",
        );
    } else if restored.wait_ms == 0 {
        out::note(
            "in this snapshot tasks end with their lease; if `cluster outlast --max` was set later, switch off all old machines first, or their long tasks may run twice",
        );
    }
    if !restored.former_workers.is_empty() && !restored.has_authority {
        out::note(format!(
            "there is no peer/authority.key in `{}`: copy the cluster's peer/authority.* there before the first `windlass up`, or each worker has to join again with an empty directory",
            data_dir.display()
        ));
    }
}

fn words(restored: &Restored, journal: &str, dir: &Path, is_rehearsal: bool) -> String {
    let Restored { cluster, incarnation, last_run, aside, snapshot, .. } = restored;
    let taken = model::instant::rfc3339_ms(snapshot.head.taken_ms);
    let mut text = format!(
        "cluster      {cluster}, as of {taken}\n\
         incarnation  {incarnation}, after {}\n\
         journal      {journal}\n\
         runs         {} continue; the next one is {}\n",
        snapshot.head.incarnation,
        snapshot.runs,
        last_run + 1,
    );
    if is_rehearsal {
        text.push_str("rehearsal    no task will start, and no alert will be sent\n");
    } else if !restored.former_workers.is_empty() {
        let names = printable(&restored.former_workers.join(", "));
        text.push_str(&format!("workers      may come back by themselves: {names}\n"));
    }
    if let Some(FormerJournal::Closed(address)) = &restored.former_journal {
        text.push_str(&format!("closed       the former journal at {address}\n"));
    }
    if let Some(aside) = aside {
        text.push_str(&format!("before       the old data is in {}\n", aside.display()));
    }
    text.push_str(&format!("next         windlass up --data-dir {}\n", dir.display()));
    text
}
