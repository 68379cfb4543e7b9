//! `windlass cluster close-journal`: closes the journal that a cluster has left behind in etcd.

use std::path::{Path, PathBuf};

use node::EtcdSettings;
use node::recovery::close_former_journal;

use crate::commands::journal_args::JournalArgs;
use crate::dirs;
use crate::failure::{Failure, chain};
use crate::show::out;

const EXAMPLES: &str = "\
Examples:
  windlass cluster close-journal --journal etcd://etcd1:2379/windlass

After a move out of etcd, a former control node that starts again would go on
with the old journal, and schedules would run twice. The restore closes that
journal if it can, and otherwise names this command. Run it on the machine of
the restored node, which may be running. No key is deleted.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
#[command(mut_arg("journal", |arg| arg.hide_short_help(false).long_help(None).help("Close the journal at ADDRESS")))]
pub(super) struct Args {
    /// Data directory of the restored node (default: as for `up`)
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    #[command(flatten)]
    journal: JournalArgs,
}

pub(super) async fn execute(args: Args) -> Result<u8, Failure> {
    let dir = dirs::data_dir(args.data_dir)?;
    let settings = args.journal.settings()?.ok_or_else(|| {
        Failure::usage("no journal was specified").hint("give its address with `--journal`")
    })?;
    let closed = close_former_journal(&dir, &settings).await;
    if !closed.map_err(|error| Failure::new(chain(&error)))? {
        let address = &settings.address;
        let dir = dir.display();
        let message = format!("`{address}` has no earlier incarnation of the cluster in `{dir}`");
        return Err(
            Failure::new(message).hint("nothing was changed; check the prefix and `--data-dir`")
        );
    }
    out::note(format!("the journal at `{}` is closed", settings.address));
    Ok(0)
}

/// The command that closes this journal.
pub(super) fn command(dir: &Path, settings: &EtcdSettings) -> String {
    let path = |path: &Path| path.display().to_string();
    let mut flags = vec![("--data-dir", path(dir)), ("--journal", settings.address.clone())];
    flags.extend(settings.ca.iter().map(|ca| ("--journal-ca", path(ca))));
    if let Some((certificate, key)) = &settings.certificate {
        flags.extend([("--journal-cert", path(certificate)), ("--journal-key", path(key))]);
    }
    if let Some((name, file)) = &settings.user {
        flags.extend([("--journal-user", name.clone()), ("--journal-password-file", path(file))]);
    }
    let flags = flags.iter().flat_map(|(flag, value)| [*flag, value.as_str()]);
    model::words::shell_line(["windlass", "cluster", "close-journal"].into_iter().chain(flags))
}
