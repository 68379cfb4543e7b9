//! `windlass config`: checks configuration files and shows the effective settings.

use std::path::PathBuf;

use clap::Subcommand;
use json::{Setting, Settings};

use crate::failure::{Failure, exit};
use crate::global_flags::GlobalFlags;
use crate::settings;
use crate::settings::layers::{Layers, Source};
use crate::settings::paths::{self, File};
use crate::settings::tree::Tree;
use crate::show::out;
use crate::show::table::{Align, Table};

const CONFIG_HELP: &str = "\
A flag overrides the environment, which overrides the user's own file, which
overrides the system's:
  $XDG_CONFIG_HOME/windlass/windlass.yaml   (or ~/.config/windlass/…)
  /etc/windlass/windlass.yaml
`--config FILE` or WINDLASS_CONFIG replaces both files by a single one.

Keys are the long names of flags; those of one command are in its section:
  node: 127.0.0.1:7400
  up:
    data-dir: /var/lib/windlass
    labels: { disk: ssd }
The variable for this `data-dir` is WINDLASS_UP_DATA_DIR. For a flag that can be
repeated, put each value on a line of its own.";

#[derive(clap::Args, Debug)]
#[command(arg_required_else_help = true, subcommand_required = true, after_help = CONFIG_HELP)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Check one file, or all that are read, for errors
    Check(CheckArgs),
    /// Show the current settings and where they come from
    Show(ShowArgs),
}

#[derive(clap::Args, Debug)]
struct CheckArgs {
    /// File to check (default: all that are read, and the environment)
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
}

#[derive(clap::Args, Debug)]
struct ShowArgs {
    /// Show all settings, including defaults
    #[arg(short, long)]
    all: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// `line` is the complete command line, from which the settings are derived.
pub(crate) fn execute(
    args: &Args,
    flags: &GlobalFlags,
    line: &clap::Command,
) -> Result<u8, Failure> {
    let tree = Tree::of(line);
    let named = flags.config.as_ref().map(|path| path.to_string_lossy().into_owned());
    let layers = match &args.command {
        Command::Check(CheckArgs { file: Some(path) }) => {
            let mut layers = Layers::empty(&tree);
            layers.add_file(line, &tree, &File { path: path.clone(), named: true });
            layers
        }
        _ => settings::read_layers(line, &tree, named.as_deref()),
    };
    match &args.command {
        Command::Check(_) => check(&layers),
        Command::Show(args) => show(&tree, &layers, args),
    }
}

fn check(layers: &Layers) -> Result<u8, Failure> {
    if layers.faults.is_empty() {
        match &layers.files[..] {
            [] => out::line(format!(
                "there is no configuration file; the first one to create is {}",
                paths::user().unwrap_or_else(|| paths::SYSTEM.into()).display()
            ))?,
            files => files.iter().try_for_each(|name| out::line(format!("{name}: ok")))?,
        }
        return Ok(0);
    }
    for fault in &layers.faults {
        out::line(fault)?;
    }
    Ok(exit::FAILED)
}

fn show(tree: &Tree, layers: &Layers, args: &ShowArgs) -> Result<u8, Failure> {
    layers.fail_if_faulty()?;
    let rows = tree.settings.iter().zip(&layers.values);
    let rows = rows.filter(|(setting, value)| value.is_some() || !setting.hidden);

    if args.json {
        let settings = rows.map(|(setting, value)| effective(setting, value.as_ref())).collect();
        out::json(&Settings { files: layers.files.clone(), settings })?;
        return Ok(0);
    }

    let rows: Vec<_> = rows.filter(|(_, value)| args.all || value.is_some()).collect();
    if rows.is_empty() {
        out::note("nothing is set; `--all` shows every setting with its default");
        return Ok(0);
    }

    let left = |name| (name, Align::Left);
    let mut table = Table::new(&[left("SETTING"), left("FROM"), left("VALUE")]);
    for (setting, value) in rows {
        let Setting { name, values, from, .. } = effective(setting, value.as_ref());
        let shown = match values.join(" ") {
            nothing if nothing.is_empty() => "-".to_owned(),
            shown => shown,
        };
        table.row(vec![name, from, shown]);
    }

    out::data(table.render())?;
    if !args.all {
        out::note("all other settings have their defaults; `--all` shows them too");
    }
    Ok(0)
}

/// A setting with the values that were given for it, or else with its default.
fn effective(setting: &settings::tree::Setting, given: Option<&(Vec<String>, Source)>) -> Setting {
    let (values, from) = match given {
        Some((values, source)) => (values.clone(), source.to_string()),
        None => (setting.default.clone(), "default".to_owned()),
    };
    Setting { name: setting.name(), values, from, variable: setting.variable.clone() }
}
