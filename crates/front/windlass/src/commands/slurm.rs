//! `windlass slurm link`, and what the links need of the command line: its settings.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crate::failure::Failure;
use crate::show::out;

const EXAMPLES: &str = "\
Examples:
  windlass slurm link ~/.local/bin
  sbatch --wrap 'srun hostname'

Make the links on every node too, in the same place, since scripts call `srun`.
The links find the node as `windlass` does. See `windlass help sbatch`.";

#[derive(clap::Args, Debug)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand, Debug)]
enum Command {
    /// Create `sbatch`, `squeue`, `srun` and others as links to this program
    #[command(after_long_help = EXAMPLES)]
    Link {
        /// The directory for the links; it is made if it is missing
        #[arg(value_name = "DIR")]
        dir: PathBuf,
    },
}

pub(crate) fn execute(Args { command: Command::Link { dir } }: &Args) -> Result<u8, Failure> {
    let failed =
        |path: &Path, error| Failure::new(format!("cannot make `{}`: {error}", path.display()));
    let program = std::env::current_exe().map_err(|error| failed(dir, error))?;
    let links = slurm::COMMANDS.map(|name| dir.join(name));

    // Links to another version are replaced.
    let is_windlass = |target: PathBuf| target == program || target.ends_with("windlass");
    let is_taken = |link: &&PathBuf| {
        link.symlink_metadata().is_ok() && !link.read_link().is_ok_and(is_windlass)
    };
    if let Some(taken) = links.iter().find(is_taken) {
        return Err(Failure::new(format!(
            "`{}` exists, and is not a link to Windlass",
            taken.display()
        ))
        .hint("nothing was changed; name another directory, and put that first in PATH"));
    }

    std::fs::create_dir_all(dir).map_err(|error| failed(dir, error))?;
    for link in &links {
        if let Err(error) = std::fs::remove_file(link)
            && error.kind() != ErrorKind::NotFound
        {
            return Err(failed(link, error));
        }
        std::os::unix::fs::symlink(&program, link).map_err(|error| failed(link, error))?;
    }
    out::line(format!("{} are in {}", slurm::COMMANDS.join(", "), dir.display()))?;

    let path = std::env::var_os("PATH").unwrap_or_default();
    let first =
        std::env::split_paths(&path).map(|dir| dir.join("sbatch")).find(|file| file.exists());
    if first.and_then(|file| file.canonicalize().ok()) != Some(program) {
        let dir = std::path::absolute(dir).unwrap_or_else(|_| dir.clone());
        out::note(format!("to use them: export PATH=\"{}:$PATH\"", dir.display()));
    }
    Ok(0)
}

/// The line whose settings apply to the links.
pub(crate) fn line() -> Vec<OsString> {
    ["windlass", "slurm", "link", "."].map(OsString::from).into()
}
