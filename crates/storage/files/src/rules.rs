//! Reads a `.gitignore` or a `.windlassignore`, however an editor has saved it.
//!
//! A rule that is not understood would send what was meant to stay, so none is dropped without a word.

use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use ignore::gitignore::{Gitignore, GitignoreBuilder};

use crate::error::Error;

/// The most bytes of one file.
const BYTES_MAX: u64 = 4 << 20;

/// Whose file it is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    Git { ignores_case: bool },
    Windlass,
}

/// The rules of one file.
pub(crate) struct Rules {
    patterns: Gitignore,
    /// The directories on the paths of its `!` patterns.
    on_the_way: Gitignore,
    /// Whether it has a `!` pattern for more than the files that keep a directory in git.
    pub(crate) has_exceptions: bool,
}

impl Rules {
    /// Reads rules for what is in `dir`; `None` if there is no such file.
    pub(crate) fn read(file: &Path, dir: &Path, dialect: Dialect) -> Result<Option<Rules>, Error> {
        if !file.is_file() {
            return Ok(None);
        }
        let name = file.as_os_str().as_bytes();
        let mut bytes = Vec::new();
        std::fs::File::open(file)
            .and_then(|file| file.take(BYTES_MAX + 1).read_to_end(&mut bytes))
            .map_err(|error| Error::io("read", name, error))?;
        let rules = match bytes.len() as u64 {
            ..=BYTES_MAX => Rules::parse(&document::text::decode_if_text(&bytes), dir, dialect),
            _ => Err("it has more than 4 MiB".to_owned()),
        };
        rules.map(Some).map_err(|why| Error::io("use", name, std::io::Error::other(why)))
    }

    fn parse(text: &[u8], dir: &Path, dialect: Dialect) -> Result<Rules, String> {
        let mut patterns = GitignoreBuilder::new(dir);
        let mut on_the_way = GitignoreBuilder::new(dir);
        let _ = patterns.case_insensitive(dialect == Dialect::Git { ignores_case: true });

        let mut has_exceptions = false;
        for (number, line) in (1..).zip(lines(text)) {
            let line = pattern(line, dialect).map_err(|why| format!("line {number} {why}"))?;
            // For git, a pattern that it cannot read matches nothing.
            if let Err(error) = patterns.add_line(None, &line)
                && dialect == Dialect::Windlass
            {
                let why = if let ignore::Error::Glob { err, .. } = error {
                    err
                } else {
                    error.to_string()
                };
                return Err(format!("line {number} is not a pattern: {why}"));
            }

            let Some(wanted) = line.strip_prefix('!') else { continue };
            let wanted = wanted.trim_end().trim_matches('/');
            has_exceptions |= !matches!(wanted, ".gitignore" | ".gitkeep" | ".keep");
            if dialect == Dialect::Windlass {
                for (slash, _) in wanted.match_indices('/') {
                    let _ = on_the_way.add_line(None, &format!("/{}/", &wanted[..slash]));
                }
            }
        }

        let build = |rules: GitignoreBuilder| {
            rules.build().map_err(|_| "it has too many patterns".to_owned())
        };
        Ok(Rules { patterns: build(patterns)?, on_the_way: build(on_the_way)?, has_exceptions })
    }

    /// Whether the last pattern that matches a path ignores it; `None` if none matches.
    pub(crate) fn ignores(&self, path: &Path, is_dir: bool) -> Option<bool> {
        let found = self.patterns.matched(path, is_dir);
        (!found.is_none()).then(|| found.is_ignore())
    }

    /// Whether a `!` pattern names something below this directory by its path.
    pub(crate) fn reaches_into(&self, dir: &Path) -> bool {
        self.on_the_way.matched(dir, true).is_ignore()
    }
}

/// Lines end with LF, CRLF or CR. The usual rules for macOS have a CR between brackets.
fn lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    text.split(|byte| *byte == b'\n').flat_map(|line| {
        let mut is_in_brackets = false;
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        line.split(move |byte| {
            let is_end = *byte == b'\r' && !is_in_brackets;
            is_in_brackets = *byte == b'[';
            is_end
        })
    })
}

/// A line as the library has to be given it.
fn pattern(line: &[u8], dialect: Dialect) -> Result<String, &'static str> {
    // Files that were joined have a byte order mark in the middle.
    let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line);
    let is_utf8 = line.starts_with(b"#") || str::from_utf8(line).is_ok();
    if line.contains(&0) || (dialect == Dialect::Windlass && !is_utf8) {
        return Err("is not text in UTF-8; save the file as UTF-8");
    }
    let mut pattern = String::new();
    for part in line.utf8_chunks() {
        let mut is_escaped = false;
        for letter in part.valid().chars() {
            // Braces mean nothing to git.
            if matches!(letter, '{' | '}') && !is_escaped && dialect != Dialect::Windlass {
                pattern.push('\\');
            }
            is_escaped = letter == '\\' && !is_escaped;
            pattern.push(letter);
        }
        // Git compares bytes. The library takes only UTF-8, and its `?` matches one byte.
        pattern.extend(part.invalid().iter().map(|_| '?'));
    }
    Ok(pattern)
}
