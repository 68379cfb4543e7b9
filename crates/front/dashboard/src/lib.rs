//! The files of the dashboard: ordinary ES modules in `page`, which are served as they are written.
//!
//! They must never contain anything about a cluster, since they are served without a token.

use std::borrow::Cow;

/// What a page may do: load its own files, and call its own node. No markup is ever made from a string.
/// Artifacts are shown by `data:`, which has no origin even if somebody opens it as a page.
pub const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:;  \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

const FILES: &[File] = include!(concat!(env!("OUT_DIR"), "/files.rs"));

/// A file of the page.
#[derive(Debug)]
pub struct File {
    name: &'static str,
    tag: &'static str,
    bytes: &'static [u8],
}

/// The file at this path below the page's own.
pub fn find(path: &str) -> Option<&'static File> {
    let name = if path.is_empty() { "index.html" } else { path };
    FILES.iter().find(|file| file.name == name)
}

impl File {
    /// Its `ETag` and its content. A debug build takes a file that has been edited from the sources,
    /// without a tag, so that a reload shows the change.
    pub fn read(&self) -> (Option<&'static str>, Cow<'static, [u8]>) {
        #[cfg(debug_assertions)]
        if let Ok(edited) =
            std::fs::read(format!("{}/page/{}", env!("CARGO_MANIFEST_DIR"), self.name))
            && edited != self.bytes
        {
            return (None, edited.into());
        }
        (Some(self.tag), self.bytes.into())
    }

    /// Its `Content-Type`.
    pub fn media_type(&self) -> &'static str {
        match self.name.rsplit('.').next() {
            Some("html") => "text/html; charset=utf-8",
            Some("js") => "text/javascript; charset=utf-8",
            Some("css") => "text/css; charset=utf-8",
            Some("svg") => "image/svg+xml",
            _ => "text/plain; charset=utf-8",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_files_are_found() {
        assert!(find("").unwrap().media_type().starts_with("text/html"));
        assert!(find("lib/api.js").unwrap().media_type().starts_with("text/javascript"));
        for path in ["lib", "lib/../main.js", "../Cargo.toml", "/main.js"] {
            assert!(find(path).is_none(), "{path}");
        }
    }
}
