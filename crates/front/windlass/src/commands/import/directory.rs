//! Lists the crontabs of a directory as cron does. A file that cron ignores must never become a job.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use import::Cron;

use super::crontab::{SYSTEM_DIR, is_spool};
use crate::failure::Failure;

const FILES_MAX: usize = 10_000;
/// The endings by which cronie knows backups, and what a package has left.
const CRONIE_BACKUPS: [&str; 4] = ["~", ".rpmsave", ".rpmorig", ".rpmnew"];

/// A directory of crontabs.
pub(super) struct Directory {
    /// As it was given.
    path: PathBuf,
    /// Without links.
    real: PathBuf,
}

/// A file of such a directory.
pub(super) struct Listed {
    pub(super) path: PathBuf,
    /// Why cron ignores it, if it does.
    pub(super) ignored: Option<&'static str>,
}

impl Directory {
    pub(super) fn new(path: &Path) -> Result<Directory, Failure> {
        let real = fs::canonicalize(path).map_err(|error| unreadable(path, error))?;
        Ok(Directory { path: path.to_owned(), real })
    }

    /// Whether it is `/etc/cron.d` or a copy of it, so that each line has a user.
    pub(super) fn is_of_system(&self) -> bool {
        self.real.ends_with("cron.d")
    }

    /// Whether each file is the crontab of the user of that name.
    pub(super) fn is_spool(&self) -> bool {
        is_spool(&self.real)
    }

    /// Its files in the order of their names.
    pub(super) fn list(&self, cron: Cron) -> Result<Vec<Listed>, Failure> {
        let entries = fs::read_dir(&self.path).map_err(|error| unreadable(&self.path, error))?;
        let paths = entries.take(FILES_MAX + 1).map(|entry| Ok(entry?.path()));
        let paths: std::io::Result<Vec<PathBuf>> = paths.collect();
        let mut paths = paths.map_err(|error| unreadable(&self.path, error))?;
        if paths.len() > FILES_MAX {
            return Err(unreadable(&self.path, "it has more than 10,000 files"));
        }

        paths.sort();
        let listed = |path: PathBuf| Listed { ignored: self.why_ignored(&path, cron), path };
        Ok(paths.into_iter().map(listed).collect())
    }

    fn why_ignored(&self, path: &Path, cron: Cron) -> Option<&'static str> {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if ignores_name(&name, cron, self.is_spool()) {
            return Some("cron ignores a file with such a name");
        }
        let Some(file) = path.metadata().ok().filter(Metadata::is_file) else {
            return Some("it is not a regular file");
        };

        // Behind a link, the crontab would no longer be that of its user.
        if self.is_spool() && path.is_symlink() {
            return Some("cron follows no link in its spool");
        }
        if self.is_spool() && users::Key::Name(name.into_owned()).look_up().is_err() {
            return Some("there is no user of this name");
        }
        // The owners and modes in a copy say nothing about the original.
        let is_unsafe = file.uid() != 0 || file.mode() & 0o022 != 0;
        if self.real == Path::new(SYSTEM_DIR) && is_unsafe {
            return Some("cron ignores a file that others than root can change");
        }
        None
    }
}

fn ignores_name(name: &str, cron: Cron, is_spool: bool) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
    match cron {
        Cron::Debian if is_spool => name.starts_with('.'),
        Cron::Debian => !name.chars().all(is_plain),
        Cron::Cronie => {
            name.starts_with(['.', '#']) || CRONIE_BACKUPS.iter().any(|end| name.ends_with(end))
        }
    }
}

fn unreadable(path: &Path, why: impl std::fmt::Display) -> Failure {
    Failure::usage(format!("cannot read `{}`: {why}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cron_ignores_its_own_kinds_of_names() {
        for (name, by_debian, by_cronie) in [
            ("e2scrub_all-2", false, false),
            ("backup.cron", true, false),
            ("backup.dpkg-old", true, false),
            ("backup.rpmnew", true, true),
            ("backup~", true, true),
            ("#backup#", true, true),
            (".placeholder", true, true),
        ] {
            let ignored = [Cron::Debian, Cron::Cronie].map(|cron| ignores_name(name, cron, false));
            assert_eq!(ignored, [by_debian, by_cronie], "{name}");
        }
        assert!(!ignores_name("ann.lee", Cron::Debian, true));
    }
}
