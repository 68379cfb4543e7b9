//! Writes `docs/reference/slurm-flags.md` from the parsers and the tables.

use std::fmt::Write;

use clap::Command;

use crate::command::parser;
use crate::{
    accounts, manual, sacct, salloc, sbatch, scancel, scontrol, seff, sinfo, squeue, srun,
};

const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/slurm-flags.md");
const HEAD: &str = "# Flags, fields and variables of Slurm's commands

This page is generated from the code, and covers the manual pages of Slurm 22.05.
[The reference of the commands](slurm.md) says how they behave.

A flag works, is accepted without effect, or is refused at once by its name.
A field that is not listed is refused by its name.
A variable that is not listed stands for a flag without effect, or configures Slurm itself, and is not read.
";

fn quoted<'a>(words: impl Iterator<Item = impl AsRef<str> + 'a>) -> String {
    words.map(|word| format!("`{}`", word.as_ref())).collect::<Vec<_>>().join(", ")
}

fn section(text: &mut String, mut command: Command, fields: &[String]) -> std::fmt::Result {
    // Building panics if two flags have one name.
    command.build();
    let name = command.get_name();
    let shown = |flag: &str| flag.trim_end_matches(['[', '=', ']']).replace(',', " ");
    let page = manual::of(name);

    writeln!(text, "\n## `{name}`\n\n| flags | effect |\n| --- | --- |")?;
    for arg in command.get_arguments().filter(|arg| !arg.is_hide_set() && !arg.is_positional()) {
        let short = arg.get_short().map(|short| format!("-{short} ")).unwrap_or_default();
        let help = arg.get_help().map(ToString::to_string).unwrap_or_default().replace('|', "\\|");
        writeln!(text, "| `{short}--{}` | {help} |", arg.get_long().unwrap_or_default())?;
    }
    writeln!(text, "| {} | None |", quoted(page.harmless().map(shown)))?;
    for (flags, why) in page.refused.iter().flat_map(|groups| groups.iter()) {
        writeln!(text, "| {} | Refused: {why} |", quoted(flags.split_whitespace().map(shown)))?;
    }

    if !fields.is_empty() {
        writeln!(text, "\nFields: {}.", quoted(fields.iter()))?;
    }

    for (_, flag) in page.variables() {
        let flag = flag.trim_end_matches('=');
        assert!(
            command.get_arguments().any(|arg| arg.get_long() == Some(flag)),
            "{name} has no --{flag}"
        );
    }
    let variables = quoted(page.variables().map(|(variable, _)| variable));
    if !variables.is_empty() {
        writeln!(text, "\nVariables that stand for their flags: {variables}.")?;
    }
    Ok(())
}

#[test]
fn the_reference_has_every_flag_field_and_variable() {
    let mut text = HEAD.to_owned();
    for (command, fields) in [
        (parser::<sbatch::Flags>("sbatch"), Vec::new()),
        (parser::<srun::Flags>("srun"), Vec::new()),
        (parser::<salloc::Flags>("salloc"), Vec::new()),
        (parser::<squeue::Flags>("squeue"), squeue::fields::FIELDS.names()),
        (parser::<sacct::Flags>("sacct"), sacct::fields::names().map(str::to_owned).collect()),
        (parser::<sinfo::Flags>("sinfo"), sinfo::fields::FIELDS.names()),
        (parser::<scancel::Flags>("scancel"), Vec::new()),
        (parser::<scontrol::Flags>("scontrol"), Vec::new()),
        (parser::<seff::Flags>("seff"), Vec::new()),
        (parser::<accounts::Sacctmgr>("sacctmgr"), Vec::new()),
        (parser::<accounts::Sshare>("sshare"), Vec::new()),
    ] {
        section(&mut text, command, &fields).unwrap();
    }
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(PATH, &text).unwrap();
    }
    assert!(
        std::fs::read_to_string(PATH).unwrap() == text,
        "run `UPDATE_DOCS=1 cargo test -p slurm`"
    );
}
