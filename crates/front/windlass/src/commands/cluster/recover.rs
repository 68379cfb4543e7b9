//! `windlass cluster recover`: continues a cluster that has lost its majority for good.

use std::io::{BufRead, IsTerminal, Write};
use std::path::{Path, PathBuf};

use node::EtcdSettings;
use node::recovery::{Recovered, RequestedBy, recover};

use crate::commands::journal_args::JournalArgs;
use crate::dirs;
use crate::failure::{Failure, chain};
use crate::show::out;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass cluster recover --data-dir /var/lib/windlass
  windlass cluster recover --reason 'rack 7 burned' --yes

Use this only if more than half of the voters are lost for good. Run it on one
of the remaining voters while its node is stopped: the one with the highest
`windlass_applied_index`, or the last leader. Anything that only the others had
is lost, even if it was acknowledged. The other control nodes have to join
again; workers come back by themselves.

With the journal in etcd, use it after etcd has lost its data or was restored
from a backup, or with `--journal` and an empty directory if the disks of all
control nodes are lost.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// Recover the data in DIR (default: as for `up`)
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    #[command(flatten)]
    journal: JournalArgs,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

pub(super) async fn execute(args: Args) -> Result<u8, Failure> {
    let dir = dirs::data_dir(args.data_dir)?;
    let etcd = EtcdSettings::choose(&dir, args.journal.settings()?);
    let etcd = etcd.map_err(|error| Failure::from_error(&error))?;
    out::note(etcd.as_ref().map_or_else(|| warning(&dir), warning_for_etcd));
    if !args.yes && !is_confirmed()? {
        return Ok(1);
    }
    let by = RequestedBy { actor: user::actor(), reason: args.reason };
    let recovered = recover(&dir, etcd, &by).await.map_err(|error| Failure::new(chain(&error)))?;
    out::data(words(&recovered, &dir))?;
    super::confirm_off::warn_of_wait(recovered.wait_ms);
    if !recovered.has_secrets_key {
        note_missing_key(&dir);
    }
    Ok(0)
}

fn warning(dir: &Path) -> String {
    format!(
        "the journal in `{}` becomes that of a cluster of one node.\n\
         Anything that only other voters had is lost, even if it was acknowledged.\n\
         Running tasks are stopped here, and start again once they can run nowhere else.\n\
         Do this on one node only, and never if a majority can still be brought back.",
        dir.display()
    )
}

fn warning_for_etcd(etcd: &EtcdSettings) -> String {
    format!(
        "the cluster continues with one node, from what `{}` has now,\n\
         or from this node's rescued.snap if that has more.\n\
         History and output start anew.\n\
         Running tasks are stopped here, and start again once they can run nowhere else.\n\
         Stop all control nodes first, and do this on one of them only.",
        etcd.address
    )
}

pub(super) fn note_missing_key(dir: &Path) {
    out::note(format!(
        "there is no secrets.key in `{}`: without the cluster's own, tasks with secrets are not started",
        dir.display()
    ));
}

fn is_confirmed() -> Result<bool, Failure> {
    if !std::io::stdin().is_terminal() {
        return Err(Failure::usage("cannot ask for confirmation without a terminal")
            .hint("use `--yes` to recover"));
    }
    let failed = |error| Failure::new(format!("cannot ask: {error}"));
    let mut stderr = std::io::stderr().lock();
    write!(stderr, "Type `recover` to continue: ").map_err(failed)?;
    stderr.flush().map_err(failed)?;
    let mut answer = String::new();
    std::io::stdin().lock().read_line(&mut answer).map_err(failed)?;
    Ok(answer.trim() == "recover")
}

fn words(recovered: &Recovered, dir: &Path) -> String {
    let Recovered { cluster, incarnation, voters_lost, unconfirmed, last_run, output, .. } =
        recovered;

    let mut text = format!("cluster      {cluster}\nincarnation  {incarnation}\n");
    if let Some(rescued) = recovered.rescued_ms.map(model::instant::rfc3339_ms) {
        text.push_str(&format!("state        what this node saved at {rescued}; etcd had less\n"));
    }

    match voters_lost {
        None => {}
        Some(0) => text.push_str("voters lost  none\n"),
        Some(lost) => {
            text.push_str(&format!("voters lost  {lost}; anything that only they had is lost\n"));
        }
    }
    if *unconfirmed > 0 {
        text.push_str(&format!(
            "unconfirmed  {unconfirmed} entries that may never have been acknowledged; they count now\n"
        ));
    }

    text.push_str(&format!("runs         the next one is {}\n", last_run + 1));
    if let Some(output) = output {
        let what = match voters_lost {
            Some(_) => "output       the old output",
            None => "before       the old data",
        };
        text.push_str(&format!("{what} is in {}\n", output.display()));
    }
    text.push_str(&format!("next         windlass up --data-dir {}\n", dir.display()));
    text
}
