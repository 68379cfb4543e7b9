//! Makes sure that every link within the site has its file, and its heading there.
//!
//! It reads what mdBook has made, since only that shows what became of a heading.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};

use crate::files::{below, install, resolve};

/// Copies the pictures, examples and sources that pages link to from `root`, and fails if a link is still broken.
pub(super) fn complete(site: &Path, root: &Path) -> Result<()> {
    let names = below(site)?.into_iter().filter(|name| name.ends_with(".html"));
    let read = |name: String| Ok((name.clone(), fs::read_to_string(site.join(name))?));
    let pages = names.map(read).collect::<Result<BTreeMap<_, _>>>()?;
    let mut broken = Vec::new();
    for (page, html) in &pages {
        for link in links(html) {
            let (path, heading) = link.split_once('#').unwrap_or((link, ""));
            let path = if path.is_empty() { Some(page.clone()) } else { resolve(page, path) };
            let path = path.unwrap_or_default();
            if !site.join(&path).exists() && root.join(&path).is_file() {
                install(&root.join(&path), &site.join(&path), 0o644)?;
            }
            let has_heading = |html: &String| html.contains(&format!(" id=\"{heading}\""));
            let leads = site.join(&path).is_file()
                && (heading.is_empty() || pages.get(&path).is_some_and(has_heading));
            if !leads {
                broken.push(format!("{page}: {link}"));
            }
        }
    }
    ensure!(broken.is_empty(), "these links lead nowhere:\n{}", broken.join("\n"));
    Ok(())
}

/// The relative links of a page. In its text `<` is escaped, so each one begins a tag.
fn links(html: &str) -> impl Iterator<Item = &str> {
    let tags = html.split('<').filter_map(|rest| Some(rest.split_once('>')?.0));
    let values =
        tags.filter_map(|tag| tag.split_once(" href=\"").or_else(|| tag.split_once(" src=\"")));
    values.filter_map(|(_, rest)| rest.split('"').next()).filter(|link| !link.contains(':'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn linked_files_are_copied_and_missing_files_and_headings_are_named() {
        let (site, root) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        fs::write(root.path().join("picture.png"), "").unwrap();
        fs::create_dir(site.path().join("docs")).unwrap();
        fs::write(site.path().join("a.html"), r#"<h2 id="one">"#).unwrap();
        let with = |html: &str| {
            fs::write(site.path().join("docs/b.html"), html).unwrap();
            complete(site.path(), root.path()).map_err(|error| error.to_string())
        };
        let fine = r#"<a href="../a.html#one"> href="no" <img src="../picture.png"><a href="https://x/y">"#;
        assert_eq!(with(fine), Ok(()));
        assert!(site.path().join("picture.png").exists());
        for link in ["../a.html#two", "#one", "c.html", "../docs", "../../a.html"] {
            let error = with(&format!("<a href=\"{link}\">")).unwrap_err();
            assert!(error.ends_with(&format!("\ndocs/b.html: {link}")), "{error}");
        }
    }
}
