//! How a node reaches etcd.
//!
//! The data directory keeps this in the file `journal`, in place of the directory of the built-in
//! journal. So it cannot have both, and a version without etcd does not start on it. The file never
//! has a password.

use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use journal_etcd::{Address, Connection, User};
use node_base::error::StartError;
use serde::{Deserialize, Serialize};
use system::durable;

const FILE: &str = "journal";
const PASSWORD_BYTES_MAX: usize = 4096;

/// How a node reaches the etcd that stores its journal. Paths are absolute.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EtcdSettings {
    /// `etcd://HOST:PORT,HOST:PORT/PREFIX`
    pub address: String,
    /// The authority that has certified etcd.
    pub ca: Option<PathBuf>,
    /// The node's certificate, and its key.
    pub certificate: Option<(PathBuf, PathBuf)>,
    /// The name of a user, and the file with the password.
    pub user: Option<(String, PathBuf)>,
    /// How long the lock outlives a leader that has failed, in milliseconds.
    pub lock_ms: Option<u64>,
}

impl EtcdSettings {
    /// The prefix of the cluster's keys. Fails if the address is not valid.
    pub fn prefix(&self) -> Result<String, StartError> {
        Ok(self.address.parse::<Address>().map_err(unusable)?.prefix().to_owned())
    }

    pub(crate) fn lock_ttl(&self) -> Duration {
        self.lock_ms.map_or(journal_etcd::LOCK_TTL, Duration::from_millis)
    }

    /// How long a control node that has died may still count as alive. An election in etcd renews
    /// its leases.
    pub(crate) fn time_to_miss_a_node(&self) -> Duration {
        2 * self.lock_ttl() + Duration::from_secs(2)
    }

    pub(crate) fn connection(&self) -> Result<Connection, StartError> {
        let user = |(name, file): &(String, PathBuf)| match read_password(file) {
            Ok(password) => Ok(User { name: name.clone(), password }),
            Err(source) => Err(StartError::EtcdPassword { path: file.clone(), source }),
        };
        Ok(Connection {
            address: self.address.parse().map_err(unusable)?,
            ca: self.ca.clone(),
            certificate: self.certificate.clone(),
            user: self.user.as_ref().map(user).transpose()?,
        })
    }

    /// The settings for this directory: those given, or else those that it remembers; `None` for the
    /// built-in journal. Settings for another journal than it has are refused.
    pub fn choose(dir: &Path, given: Option<Self>) -> Result<Option<Self>, StartError> {
        let Some(given) = given else { return EtcdSettings::read(dir) };
        let has = match EtcdSettings::read(dir)? {
            Some(known) if known.prefix()? != given.prefix()? => {
                format!("its journal at `{}`", known.address)
            }
            None if dir.join(FILE).exists() => "the built-in journal".to_owned(),
            _ => return Ok(Some(given)),
        };
        Err(StartError::OtherJournal {
            why: format!("the data directory `{}` has {has}", dir.display()),
            hint: "leave out `--journal`; to move the cluster, save a snapshot and run `windlass cluster snapshot restore --journal`",
        })
    }

    fn read(dir: &Path) -> Result<Option<EtcdSettings>, StartError> {
        let path = dir.join(FILE);
        if !path.is_file() {
            return Ok(None);
        }
        let read = std::fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        read.map(Some).map_err(|source| StartError::DataDir {
            path,
            what: "cannot read it",
            source,
        })
    }

    /// Makes the directory remember these settings.
    pub(crate) fn keep(&self, dir: &Path) -> Result<(), StartError> {
        if EtcdSettings::read(dir)?.as_ref() == Some(self) {
            return Ok(());
        }
        let bytes = serde_json::to_vec_pretty(self).map_err(io::Error::from);
        bytes.and_then(|bytes| durable::write(&dir.join(FILE), &bytes)).map_err(|source| {
            StartError::DataDir { path: dir.join(FILE), what: "cannot write it", source }
        })
    }
}

pub(crate) fn unusable(error: journal_etcd::Error) -> StartError {
    StartError::Etcd(Box::new(error))
}

fn read_password(file: &Path) -> io::Result<String> {
    let mut text = String::new();
    std::fs::File::open(file)?.take(PASSWORD_BYTES_MAX as u64 + 1).read_to_string(&mut text)?;
    match text.trim_end_matches(['\r', '\n']) {
        "" => Err(io::Error::other("it is empty")),
        _ if text.len() > PASSWORD_BYTES_MAX => Err(io::Error::other("it has more than 4 KiB")),
        password => Ok(password.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(address: &str) -> Option<EtcdSettings> {
        Some(EtcdSettings { address: address.to_owned(), ..EtcdSettings::default() })
    }

    #[test]
    fn a_directory_keeps_its_kind_of_journal_and_its_prefix() {
        let [etcd, built_in] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let choose = |dir: &tempfile::TempDir, given| EtcdSettings::choose(dir.path(), given);
        choose(&etcd, at("etcd://a:1/x")).unwrap().unwrap().keep(etcd.path()).unwrap();
        assert_eq!(choose(&etcd, None).unwrap(), at("etcd://a:1/x"));
        assert_eq!(choose(&etcd, at("etcd://b:2/x")).unwrap(), at("etcd://b:2/x"));
        let refusal = choose(&etcd, at("etcd://a:1/y")).unwrap_err().to_string();
        assert!(refusal.contains("has its journal at `etcd://a:1/x`"), "{refusal}");

        std::fs::create_dir(built_in.path().join(FILE)).unwrap();
        assert_eq!(choose(&built_in, None).unwrap(), None);
        let refusal = choose(&built_in, at("etcd://a:1/x")).unwrap_err().to_string();
        assert!(refusal.contains("has the built-in journal"), "{refusal}");
    }
}
