//! Builds the manual as a web site with search, by mdBook, from the Markdown that is also read in the repository.
//!
//! Pages keep their paths, so their relative links work in both places. The site needs no server.

mod contents;
mod links;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context as _, Result, bail, ensure};

use crate::files::{below, clear, install};
use crate::tools::run_program;
use crate::{tools, workspace};

/// Builds the site and prints the path of its first page.
pub(crate) fn run(args: &[String]) -> Result<ExitCode> {
    let out = match args {
        [] => workspace::target_directory()?.join("site"),
        [flag, dir] if flag == "--out" => std::path::absolute(dir)?,
        _ => bail!("the only flag is `--out DIR`"),
    };
    println!("{}", build(&out)?.join("index.html").display());
    Ok(ExitCode::SUCCESS)
}

/// Builds the site below `out`, checks its links, and returns its directory.
pub(crate) fn build(out: &Path) -> Result<PathBuf> {
    let (root, sources, site) = (workspace::root(), out.join("src"), out.join("book"));
    clear(&sources)?;
    let read = |page: &str| {
        fs::read_to_string(root.join(page)).with_context(|| format!("reading `{page}`"))
    };
    let contents = contents::of(read)?;
    let docs = below(&root.join("docs"))?.into_iter().map(|path| format!("docs/{path}"));
    for page in docs.filter(|path| path.ends_with(".md")) {
        let is_listed = contents.pages.contains(&page) || page.ends_with("0000-template.md");
        ensure!(is_listed, "`{page}` is in no index: add it to the nearest `index.md`");
    }
    for page in &contents.pages {
        install(&root.join(page), &sources.join(page), 0o644)?;
    }
    fs::write(sources.join("SUMMARY.md"), contents.summary).context("writing the contents")?;
    for file in ["book.toml", "site.css"] {
        install(&root.join("docs").join(file), &out.join(file), 0o644)?;
    }
    let icon = root.join("crates/front/dashboard/page/icon.svg");
    install(&icon, &out.join("theme/favicon.svg"), 0o644)?;
    tools::install(&["target/mdbook"])?;
    let installed = workspace::target_directory()?.join("mdbook/bin/mdbook");
    let mut mdbook = Command::new(if installed.exists() { installed } else { "mdbook".into() });
    run_program(mdbook.arg("build").arg(out), "run `cargo install mdbook`")?;
    links::complete(&site, &root)?;
    Ok(site)
}
