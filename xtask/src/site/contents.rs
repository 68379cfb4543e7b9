//! mdBook's table of contents, made from the index of the manual so that there is only one list of pages.

use anyhow::Result;

use crate::files::resolve;

const INDEX: &str = "docs/index.md";

/// The pages of the site.
pub(super) struct Contents {
    /// The text of `SUMMARY.md`.
    pub(super) summary: String,
    /// Their paths in the repository.
    pub(super) pages: Vec<String>,
}

/// Each heading of the index is a part, and each item that begins with a link is a page.
pub(super) fn of(read: impl Fn(&str) -> Result<String>) -> Result<Contents> {
    let mut contents = Contents {
        summary: format!("# Summary\n\n[Windlass](README.md)\n[All pages]({INDEX})\n"),
        pages: vec!["README.md".to_owned(), INDEX.to_owned()],
    };
    contents.add(INDEX, "", &read)?;
    Ok(contents)
}

impl Contents {
    fn add(
        &mut self,
        index: &str,
        indent: &str,
        read: &impl Fn(&str) -> Result<String>,
    ) -> Result<()> {
        for line in read(index)?.lines() {
            if let Some(part) = line.strip_prefix("## ").filter(|_| index == INDEX) {
                self.summary += &format!("\n# {part}\n\n");
            }
            let Some((title, page)) = entry(index, line) else { continue };
            self.summary += &format!("{indent}- [{title}]({page})\n");
            self.pages.push(page.clone());
            if page.ends_with("/index.md") {
                self.add(&page, &format!("{indent}  "), read)?;
            }
        }
        Ok(())
    }
}

fn entry<'a>(index: &str, line: &'a str) -> Option<(&'a str, String)> {
    let (title, rest) = line.strip_prefix("- [")?.split_once("](")?;
    let page = resolve(index, rest.split_once(')')?.0)?;
    page.ends_with(".md").then_some((title, page))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_index_within_the_index_becomes_a_level_of_its_own() {
        let contents = of(|page| {
            Ok(match page {
                INDEX => "See [x](x.md).\n## One\n- [A](../A.md): why\n- [B](b/index.md)\n",
                _ => "## Two\n- [C](c.md)\n- [D](d.json)\n",
            }
            .to_owned())
        });
        let Contents { summary, pages } = contents.unwrap();
        let wanted = "\n# One\n\n- [A](A.md)\n- [B](docs/b/index.md)\n  - [C](docs/b/c.md)\n";
        assert!(summary.ends_with(wanted), "{summary}");
        assert_eq!(pages[2..], ["A.md", "docs/b/index.md", "docs/b/c.md"]);
    }
}
