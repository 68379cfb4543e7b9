//! The command line as a whole: consistent, documented, and with the agreed help texts.
//!
//! `INSTA_UPDATE=always cargo test -p windlass --bins` regenerates the page and the snapshots.

use clap::{Command, CommandFactory};

use super::Cli;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/command-line.md");

const SCHEMAS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/schemas");

const ABOUT: &str = "\
# The command line

Generated from the code: the output of `windlass help COMMAND` for each command.
The flags under \"Every command\" are listed only once, here at the top.
";

#[test]
fn the_command_line_is_consistent() {
    Cli::command().debug_assert();
}

#[test]
fn help_lines_are_short_and_have_no_period() {
    for command in Cli::command().get_subcommands() {
        let about = command.get_about().unwrap().to_string();
        assert!(about.len() < 60 && !about.ends_with('.'), "{about}");
    }
}

#[test]
fn topics_do_not_shadow_commands() {
    for topic in crate::commands::help::topic_names() {
        assert!(Cli::command().find_subcommand(topic).is_none(), "{topic}");
    }
}

#[test]
fn the_page_matches_the_code() {
    let page = page();
    if std::env::var("INSTA_UPDATE").is_ok_and(|update| update == "always") {
        std::fs::write(PAGE, &page).unwrap();
    }
    let written = std::fs::read_to_string(PAGE).unwrap();
    assert!(written == page, "write it anew: INSTA_UPDATE=always cargo test -p windlass --bins");
}

#[test]
fn every_command_that_prints_json_has_a_schema() {
    let schemas = json::schemas();
    let mut without = Vec::new();
    each(&mut |path, command| {
        // `node` alone is `node ls`.
        let leaf = command.get_subcommands().next().is_none();
        let json = command.get_arguments().any(|arg| arg.get_long() == Some("json"));
        let words = path.trim_start_matches("windlass").trim_start();
        if leaf && json && !schemas.iter().any(|schema| schema.command == words) {
            without.push(words.to_owned());
        }
    });
    assert!(without.is_empty(), "no schema in `json::schemas`: {without:?}");
    for schema in schemas {
        let path = format!(
            "{SCHEMAS}/{}.json",
            schema.command.replace([' ', '-'], "-").replace("---", "-")
        );
        let text = format!("{:#}\n", schema.schema);
        if std::env::var("INSTA_UPDATE").is_ok_and(|update| update == "always") {
            std::fs::write(&path, &text).unwrap();
        }
        let written = std::fs::read_to_string(&path).unwrap_or_default();
        assert!(
            written == text,
            "{path} is old: INSTA_UPDATE=always cargo test -p windlass --bins"
        );
    }
}

#[test]
fn the_short_help_of_each_command_is_one_screen() {
    let mut all = String::new();
    each(&mut |path, command| {
        let help = command.render_help().to_string();
        let lines = help.lines().count();
        // `run` has the longest help; it must still fit a typical window.
        assert!(lines <= 60, "`{path} -h` has {lines} lines; give a flag `hide_short_help`");
        all.push_str(&format!("$ {path} -h\n{}\n\n", own(&help)));
    });
    insta::assert_snapshot!("short_help", all);
}

fn page() -> String {
    let mut page = ABOUT.to_owned();
    each(&mut |path, command| {
        let help = command.render_long_help().to_string();
        let help = if path == "windlass" { trimmed(&help) } else { own(&help) };
        page.push_str(&format!("\n## `{path}`\n\n```text\n{help}\n```\n"));
    });
    page
}

/// Visits every visible command, parents first.
fn each(visit: &mut impl FnMut(&str, &mut Command)) {
    fn walk(command: &mut Command, path: &str, visit: &mut impl FnMut(&str, &mut Command)) {
        visit(path, command);
        for sub in command.get_subcommands_mut().filter(|sub| !sub.is_hide_set()) {
            let path = format!("{path} {}", sub.get_name());
            walk(sub, &path, visit);
        }
    }
    let mut root = super::for_help().term_width(80);
    root.build();
    walk(&mut root, "windlass", visit);
}

/// Removes the part of the help that all commands share.
fn own(help: &str) -> String {
    let mut shown = String::new();
    let mut skipped = false;
    for line in help.lines() {
        match line {
            "Every command:" => skipped = true,
            // The next heading, or the text after the help.
            _ if !line.is_empty() && !line.starts_with(' ') => skipped = false,
            _ => {}
        }
        if !skipped {
            shown.push_str(line);
            shown.push('\n');
        }
    }
    trimmed(&shown)
}

fn trimmed(help: &str) -> String {
    help.lines().map(str::trim_end).collect::<Vec<_>>().join("\n").trim_end().to_owned()
}

#[test]
fn a_command_is_the_same_if_it_is_defined_alone() {
    use crate::settings::OnDemand;
    let help = |mut line: clap::Command, name: &str| {
        line.build();
        line.find_subcommand_mut(name).unwrap().render_long_help().to_string()
    };
    let mut all = Cli::command();
    all.build();
    for name in all.get_subcommands().map(clap::Command::get_name) {
        let alone = Cli::with(Cli::with(Cli::root(), &["nothing", name]), &[name]);
        assert_eq!(alone.get_subcommands().count(), 1, "{name}");
        assert_eq!(help(alone, name), help(all.clone(), name));
    }
}
