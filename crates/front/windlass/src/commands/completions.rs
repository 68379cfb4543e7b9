//! `windlass completions`: prints the script that enables completion in a shell.

use clap_complete::env::Shells;

use crate::complete;
use crate::failure::Failure;
use crate::show::out;

const HOW: &str = "\
Add one of these lines to your shell's startup file:
  bash  source <(windlass completions bash)
  zsh   source <(windlass completions zsh)
  fish  windlass completions fish | source

The numbers and names of runs and nodes come from the node that is given on the
command line or in WINDLASS_NODE. If it does not answer at once, there are none.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = HOW)]
pub(crate) struct Args {
    /// Shell to complete commands in
    #[arg(value_name = "SHELL", value_parser = ["bash", "zsh", "fish"])]
    shell: String,
}

pub(crate) fn execute(args: &Args) -> Result<u8, Failure> {
    let shells = Shells::builtins();
    let shell = shells.completer(&args.shell).expect("clap accepts only built-in shells");
    let own = std::env::current_exe().ok();
    let own = own.as_deref().and_then(|path| path.to_str()).unwrap_or("windlass");
    let mut script = Vec::new();
    shell
        .write_registration(complete::VARIABLE, "windlass", "windlass", own, &mut script)
        .map_err(|error| Failure::new(format!("cannot write the completions: {error}")))?;
    out::data(script)?;
    Ok(0)
}
