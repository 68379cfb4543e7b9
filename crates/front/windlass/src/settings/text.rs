//! Configuration files as they were read, before they are understood.

use std::io::{self, ErrorKind};

use super::paths::{self, File};

pub(super) struct Text {
    pub(super) name: String,
    pub(super) content: io::Result<String>,
}

impl Text {
    /// The files that apply; `named` is the one given on the command line.
    pub(super) fn all(named: Option<&str>) -> Vec<Text> {
        paths::files(named).iter().filter_map(Text::of).collect()
    }

    /// `None` for a usual file that is missing, or that this user may not read: it does not apply then.
    pub(super) fn of(file: &File) -> Option<Text> {
        let content = std::fs::File::open(&file.path)
            .map(document::text::Reader::new)
            .and_then(io::read_to_string);
        match content.as_ref().map_err(io::Error::kind) {
            Err(ErrorKind::NotFound | ErrorKind::PermissionDenied) if !file.named => None,
            _ => Some(Text { name: file.path.display().to_string(), content }),
        }
    }

    /// The words that begin its lines, which may name commands.
    pub(super) fn words(&self) -> impl Iterator<Item = &str> {
        let lines = self.content.iter().flat_map(|content| content.lines());
        lines.filter_map(|line| Some(line.split_once(':')?.0))
    }
}
