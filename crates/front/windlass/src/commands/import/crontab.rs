//! Reads and replaces a crontab: a file, or the user's own by the program `crontab`.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::failure::Failure;
use crate::job_file::read_text;

/// Where Debian, Red Hat and SUSE keep the crontabs of users, below `/var` or a copy of it.
const SPOOLS: [&str; 3] = ["spool/cron/crontabs", "spool/cron", "spool/cron/tabs"];
/// Where packages keep their crontabs.
pub(super) const SYSTEM_DIR: &str = "/etc/cron.d";

/// Whether cron keeps the crontabs of users in this directory.
pub(super) fn is_spool(directory: &Path) -> bool {
    SPOOLS.iter().any(|spool| directory.ends_with(spool))
}

/// The file in the origin of a crontab; `None` if it was read by `crontab` or from stdin.
pub(super) fn file_of(origin: &str) -> Option<&Path> {
    origin.split_once(':').map(|(_, path)| Path::new(path))
}

/// A crontab as it was read.
pub(super) struct Crontab {
    /// `None` for the user's own.
    pub(super) file: Option<PathBuf>,
    /// For messages.
    pub(super) name: String,
    pub(super) text: String,
}

impl Crontab {
    pub(super) fn read(file: Option<PathBuf>) -> Result<Crontab, Failure> {
        let (name, text) = match &file {
            Some(path) => read_text(path, import::BYTES_MAX)?,
            None => {
                let failed = |error| {
                    Failure::new(format!("cannot read your crontab: {error}"))
                        .hint("name a file, or `-` for stdin")
                };
                ("crontab".to_owned(), crontab("-l", "").map_err(failed)?)
            }
        };
        Ok(Crontab { file, name, text })
    }

    /// The crontab with this origin, if it is still there and can be read.
    pub(super) fn find(origin: &str) -> Option<Crontab> {
        let files = match file_of(origin) {
            Some(file) => vec![file.to_owned()],
            None if origin == users::User::own().name => return Crontab::read(None).ok(),
            None => SPOOLS.map(|spool| Path::new("/var").join(spool).join(origin)).to_vec(),
        };
        Crontab::read(Some(files.into_iter().find(|file| file.is_file())?)).ok()
    }

    /// Whether both were read from one file, by whichever paths.
    pub(super) fn is_same_file(&self, other: &Crontab) -> bool {
        let real = |crontab: &Crontab| fs::canonicalize(crontab.file.as_ref()?).ok();
        real(self) == real(other)
    }

    /// Whether it lies where cron reads a user in each line.
    pub(super) fn is_of_system(&self) -> bool {
        let path = self.file.as_ref().and_then(|path| std::path::absolute(path).ok());
        path.is_some_and(|path| {
            path == Path::new("/etc/crontab") || path.parent() == Some(Path::new(SYSTEM_DIR))
        })
    }

    /// The user whose crontab it is, if it lies where cron keeps those of users.
    pub(super) fn spool_user(&self) -> Option<String> {
        let path = fs::canonicalize(self.file.as_ref()?).ok()?;
        if !is_spool(path.parent()?) {
            return None;
        }
        Some(path.file_name()?.to_string_lossy().into_owned())
    }

    /// What tells it from the other crontabs of its machine. `user` is the one who runs its lines,
    /// whose crontab may be read by `crontab`, from the spool or from stdin.
    pub(super) fn identity(&self, user: &str) -> String {
        if self.spool_user().is_some() { user.to_owned() } else { self.origin(user) }
    }

    /// Where it was read: its user, and its file if it has one.
    pub(super) fn origin(&self, user: &str) -> String {
        match &self.file {
            Some(path) if path != Path::new("-") => {
                // Links are not followed, since a deployment may point them to a new file each time.
                let path = std::path::absolute(path).unwrap_or_else(|_| path.clone());
                format!("{user}:{}", path.display())
            }
            _ => user.to_owned(),
        }
    }

    /// Replaces the text, unless somebody has changed it since it was read.
    pub(super) fn replace(&self, text: &str) -> Result<(), Failure> {
        let failed = |why: String| {
            Failure::new(format!(
                "cannot comment out the lines of `{}`: {why}; nothing is registered",
                self.name
            ))
        };
        if Crontab::read(self.file.clone())?.text != self.text {
            return Err(failed("it has just been changed".to_owned()));
        }
        self.write(text).map_err(|error| failed(error.to_string()))
    }

    /// Puts back the text that was read.
    pub(super) fn restore(&self) -> io::Result<()> {
        self.write(&self.text)
    }

    fn write(&self, text: &str) -> io::Result<()> {
        let Some(file) = &self.file else { return crontab("-", text).map(drop) };
        let file = fs::canonicalize(file)?;
        let before = fs::metadata(&file)?;

        // Cron never sees half a crontab.
        let mut new = system::durable::NewFile::beside(&file)?;
        new.file().write_all(text.as_bytes())?;
        std::os::unix::fs::fchown(new.file(), Some(before.uid()), Some(before.gid()))?;
        new.file().set_permissions(before.permissions())?;
        new.rename_to(&file)
    }
}

/// Runs `crontab` with one argument and this input, and returns its output.
fn crontab(argument: &str, input: &str) -> io::Result<String> {
    let mut command = Command::new("crontab");
    let child = command
        .arg(argument)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn();
    let mut child =
        child.map_err(|error| io::Error::other(format!("cannot start `crontab`: {error}")))?;
    let sent = child.stdin.take().map_or(Ok(()), |mut stdin| stdin.write_all(input.as_bytes()));
    let output = child.wait_with_output()?;
    if !output.status.success() {
        return Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
    }
    sent.and_then(|()| {
        String::from_utf8(output.stdout).map_err(|_| io::Error::other("it is not UTF-8"))
    })
}
