//! Configuration files as they were read, before they are understood.

use std::io::{self, ErrorKind};
use std::path::Path;

use client::home;

use super::paths::{self, File};

pub(super) struct Text {
    pub(super) name: String,
    pub(super) content: io::Result<String>,
}

/// The files that apply to a command.
#[derive(Default)]
pub(super) struct Files {
    pub(super) texts: Vec<Text>,
    /// The user's file, if it is left out because its file system does not work.
    pub(super) unavailable: Option<Text>,
}

impl Files {
    /// Waits for each file for as long as it takes. `named` is the one given on the command line.
    pub(super) fn all(named: Option<&str>) -> Files {
        let texts = paths::files(named).iter().filter_map(Text::of).collect();
        Files { texts, unavailable: None }
    }

    /// The same without the user's file, if that hangs or is stale.
    pub(super) fn available(named: Option<&str>) -> Files {
        let mut files = Files::default();
        for file in paths::files(named) {
            if !file.is_of_user() {
                files.texts.extend(Text::of(&file));
                continue;
            }
            match Text::with(&file, home::access(&file.path, read)) {
                Some(text) if text.content.as_ref().is_err_and(home::is_outage) => {
                    files.unavailable = Some(text)
                }
                text => files.texts.extend(text),
            }
        }
        files
    }
}

fn read(path: &Path) -> io::Result<String> {
    std::fs::File::open(path).map(document::text::Reader::new).and_then(io::read_to_string)
}

impl Text {
    /// `None` for a usual file that is missing, or that is not meant for this user: the machine's if only the
    /// service may read it, or one in a home that the user cannot enter, as after `sudo -u`.
    pub(super) fn of(file: &File) -> Option<Text> {
        Text::with(file, read(&file.path))
    }

    fn with(file: &File, content: io::Result<String>) -> Option<Text> {
        let is_absent = match content.as_ref().map_err(io::Error::kind) {
            Err(ErrorKind::NotFound) => true,
            Err(ErrorKind::PermissionDenied) => {
                file.path == Path::new(paths::SYSTEM) || !file.path.exists()
            }
            _ => false,
        };
        if is_absent && !file.named {
            return None;
        }
        Some(Text { name: file.path.display().to_string(), content })
    }

    /// The words that begin its lines, which may name commands.
    pub(super) fn words(&self) -> impl Iterator<Item = &str> {
        let lines = self.content.iter().flat_map(|content| content.lines());
        lines.filter_map(|line| Some(line.split_once(':')?.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_of_the_user_that_is_there_but_forbidden_is_not_skipped() {
        let is_skipped = |path: &str| {
            let file = File { path: path.into(), named: false };
            Text::with(&file, Err(ErrorKind::PermissionDenied.into())).is_none()
        };
        assert!(!is_skipped(concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml")));
        assert!(is_skipped("/nonexistent/windlass.yaml"));
        assert!(is_skipped(paths::SYSTEM));
    }
}
