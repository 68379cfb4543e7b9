//! Flags for a journal in etcd, of the commands that open or create a journal.

use std::path::{Path, PathBuf};

use model::text;
use node::EtcdSettings;

use crate::failure::Failure;

/// etcd counts in seconds, and grants no shorter lease than this.
const LOCK_MS_MIN: u64 = 2_000;
const LOCK_MS_MAX: u64 = 600_000;

#[derive(clap::Args, Debug)]
pub(super) struct JournalArgs {
    /// Keep the journal in etcd: `etcd://HOST:2379,HOST:2379/PREFIX`
    ///
    /// `etcds://` uses TLS. The data directory remembers this flag and the others for etcd.
    #[arg(long, value_name = "ADDRESS", hide_short_help = true)]
    journal: Option<String>,
    /// Verify etcd with the authority in this PEM file
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    journal_ca: Option<PathBuf>,
    /// Client certificate for etcd, a PEM file
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    journal_cert: Option<PathBuf>,
    /// Key of the certificate for etcd, a PEM file
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    journal_key: Option<PathBuf>,
    /// Log in to etcd as this user
    #[arg(long, value_name = "NAME", hide_short_help = true)]
    journal_user: Option<String>,
    /// File with the password for etcd
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    journal_password_file: Option<PathBuf>,
    /// Replace a failed leader after TIME with etcd, from 2s to 10m (default: 5s)
    #[arg(long, value_name = "TIME", value_parser = lock, hide_short_help = true)]
    journal_lock: Option<u64>,
}

impl JournalArgs {
    /// `None` without `--journal`.
    pub(super) fn settings(&self) -> Result<Option<EtcdSettings>, Failure> {
        let needs =
            |one, other| Failure::usage(format!("`--journal-{one}` needs `--journal-{other}`"));
        let certificate = match (&self.journal_cert, &self.journal_key) {
            (Some(certificate), Some(key)) => Some((absolute(certificate)?, absolute(key)?)),
            (Some(_), None) => return Err(needs("cert", "key")),
            (None, Some(_)) => return Err(needs("key", "cert")),
            (None, None) => None,
        };
        let user = match (&self.journal_user, &self.journal_password_file) {
            (Some(name), Some(file)) => Some((name.clone(), absolute(file)?)),
            (Some(_), None) => return Err(needs("user", "password-file")),
            (None, Some(_)) => return Err(needs("password-file", "user")),
            (None, None) => None,
        };

        let settings = EtcdSettings {
            address: self.journal.clone().unwrap_or_default(),
            ca: self.journal_ca.as_deref().map(absolute).transpose()?,
            certificate,
            user,
            lock_ms: self.journal_lock,
        };

        let Some(address) = &self.journal else {
            if settings == EtcdSettings::default() {
                return Ok(None);
            }
            return Err(Failure::usage("the flags for etcd have no effect without `--journal`")
                .hint("give all of them together: they replace those that the data directory remembers"));
        };
        if address.contains('@') {
            // The message leaves out the address, since that contains the password.
            return Err(Failure::usage("`--journal` takes no user or password")
                .hint("use `--journal-user` and `--journal-password-file`"));
        }
        if let Err(error) = settings.prefix() {
            return Err(Failure {
                exit: client::failure::exit::USAGE,
                ..Failure::from_error(&error)
            });
        }
        Ok(Some(settings))
    }
}

/// Later starts may have another working directory.
fn absolute(path: &Path) -> Result<PathBuf, Failure> {
    std::path::absolute(path)
        .map_err(|error| Failure::usage(format!("cannot find `{}`: {error}", path.display())))
}

fn lock(text: &str) -> Result<u64, String> {
    let lock_ms = text::parse_duration_ms(text).map_err(|error| error.to_string())?;
    if (LOCK_MS_MIN..=LOCK_MS_MAX).contains(&lock_ms) && lock_ms.is_multiple_of(1000) {
        Ok(lock_ms)
    } else {
        Err("the duration of the lock must be whole seconds, from 2s to 10m".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(clap::Parser)]
    struct TestArgs {
        #[command(flatten)]
        args: JournalArgs,
    }

    fn settings(line: &str) -> Result<Option<EtcdSettings>, String> {
        let line = ["up"].into_iter().chain(line.split_whitespace());
        let parsed = <TestArgs as clap::Parser>::try_parse_from(line).unwrap();
        parsed.args.settings().map_err(|failure| failure.message)
    }

    #[test]
    fn incomplete_flags_are_refused_and_no_password_is_repeated() {
        assert_eq!(settings(""), Ok(None));
        assert!(settings("--journal-ca ca.pem").unwrap_err().contains("without `--journal`"));
        assert!(settings("--journal etcd://a:1/x --journal-user u").unwrap_err().contains("needs"));
        assert!(!settings("--journal etcd://u:hidden@a:1/x").unwrap_err().contains("hidden"));
        let ca = settings("--journal etcd://a:1/x --journal-ca ca.pem").unwrap().unwrap().ca;
        assert!(ca.unwrap().is_absolute());
    }
}
