//! The uid that each login name has had on this machine, to tell a person from a later account of her name.
//!
//! This is not replicated, since machines may give one person different uids. A file keeps it across restarts, and
//! is written only when something has changed. It must never be believed on another machine.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Serialize};

/// The file in the data directory.
const FILE: &str = "uids.json";
/// Twice the people that a cluster stores. A person has a further entry only if an admin gives her another owner.
const ENTRIES_MAX: usize = 200_000;

/// A login name that acts as an owner, as the name service has shown it.
#[derive(Clone, Copy, Debug)]
pub struct Account<'a> {
    /// The login name.
    pub name: &'a str,
    /// The owner of her secrets, jobs and runs; empty for the name as the user of other people's jobs.
    pub owner: &'a str,
    /// `None` for all system users, since a service may get another uid at each start.
    pub uid: Option<u32>,
    /// When an admin has named this owner in a rule for this name, or 0. Without an owner, applying a job counts too.
    pub rule_ms: u64,
    /// When the name service was asked.
    pub seen_ms: u64,
}

/// The uids by login name and owner.
#[derive(Debug)]
pub struct KnownUids {
    path: PathBuf,
    content: Mutex<Content>,
    is_unsaved: AtomicBool,
    /// Held during a write. It says whether the last one has failed.
    writing: Mutex<bool>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Content {
    /// From `/etc/machine-id`; empty if there is none.
    machine: String,
    /// By `NAME:OWNER`. No login name has a colon.
    accounts: BTreeMap<String, Noted>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Noted {
    uid: Option<u32>,
    /// The latest rule that was meant for this uid. Only a later one hands the owner over to another.
    rule_ms: u64,
    /// Answers of the name service are cached, and an older one must not bring the former uid back.
    #[serde(skip)]
    seen_ms: u64,
}

impl KnownUids {
    /// Reads what was noted before the start.
    pub fn open(data_dir: &Path) -> KnownUids {
        let machine = fs::read_to_string("/etc/machine-id").unwrap_or_default();
        KnownUids::open_on(data_dir, machine.trim())
    }

    fn open_on(data_dir: &Path, machine: &str) -> KnownUids {
        let path = data_dir.join(FILE);
        let mut content = read(&path).unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read the uids of users, so their present ones count");
            Content::default()
        });

        if !machine.is_empty() {
            if !content.machine.is_empty() && content.machine != machine {
                tracing::info!(
                    "the data directory is on another machine, whose uids count from now on"
                );
                content.accounts.clear();
            }
            content.machine = machine.to_owned();
        }
        KnownUids {
            path,
            content: Mutex::new(content),
            is_unsaved: AtomicBool::new(false),
            writing: Mutex::new(false),
        }
    }

    /// Whether the name is new, has the uid that it had, or was given its owner by a rule since. It is noted then.
    pub fn accepts(&self, account: &Account) -> bool {
        let mut content = self.content();
        let Some(noted) = content.accounts.get(&key(account.name, account.owner)) else {
            return self.note(&mut content, account);
        };

        let has_new_rule = account.rule_ms > noted.rule_ms;
        if noted.uid != account.uid {
            return has_new_rule && self.note(&mut content, account);
        }
        // An answer from before the rule does not show which uid the admin has meant.
        if has_new_rule && account.seen_ms >= account.rule_ms {
            self.note(&mut content, account);
        }
        true
    }

    /// Notes the account in place of the former one. Returns `false` if it is the outdated one of the two.
    pub fn replace(&self, account: &Account) -> bool {
        self.note(&mut self.content(), account)
    }

    /// If another uid is noted for this account: the time of the latest rule that was meant for that one.
    pub fn former_until_ms(&self, account: &Account) -> Option<u64> {
        let content = self.content();
        let noted = content.accounts.get(&key(account.name, account.owner))?;
        if noted.uid == account.uid { None } else { Some(noted.rule_ms) }
    }

    /// Whether a uid is noted for this name and owner, and for the rule of that time.
    pub fn is_current(&self, name: &str, owner: &str, rule_ms: u64) -> bool {
        self.content().accounts.get(&key(name, owner)).is_some_and(|noted| noted.rule_ms >= rule_ms)
    }

    /// Whether [`KnownUids::save`] has something to write.
    pub fn is_unsaved(&self) -> bool {
        self.is_unsaved.load(Ordering::SeqCst)
    }

    /// Writes the file, and waits for the disk. A full disk must keep nobody out, so a failure is left to the next
    /// call.
    pub fn save(&self) {
        let mut has_failed = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        if !self.is_unsaved.swap(false, Ordering::SeqCst) {
            return;
        }

        let bytes = serde_json::to_vec(&*self.content()).expect("it has only strings as keys");
        let written = system::durable::write(&self.path, &bytes);
        if let Err(error) = &written {
            self.is_unsaved.store(true, Ordering::SeqCst);
            if !*has_failed {
                tracing::warn!(%error, "cannot record the uids of users");
            }
        }
        *has_failed = written.is_err();
    }

    fn note(&self, content: &mut Content, account: &Account) -> bool {
        let Account { name, owner, uid, rule_ms, seen_ms } = *account;
        let key = key(name, owner);
        match content.accounts.get(&key) {
            Some(noted) if noted.uid != uid && noted.seen_ms > seen_ms => return false,
            None if content.accounts.len() >= ENTRIES_MAX => return true,
            _ => {}
        }
        content.accounts.insert(key, Noted { uid, rule_ms, seen_ms });
        self.is_unsaved.store(true, Ordering::SeqCst);
        true
    }

    fn content(&self) -> MutexGuard<'_, Content> {
        self.content.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn key(name: &str, owner: &str) -> String {
    format!("{name}:{owner}")
}

fn read(path: &Path) -> std::io::Result<Content> {
    match fs::read(path) {
        Ok(bytes) => Ok(serde_json::from_slice(&bytes)?),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Content::default()),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FORMER: Account<'static> =
        Account { name: "bob", owner: "bob", uid: Some(3003), rule_ms: 0, seen_ms: 10 };
    const LATER: Account<'static> = Account { uid: Some(3050), seen_ms: 50, ..FORMER };

    fn knowing_the_former(dir: &Path) -> KnownUids {
        let uids = KnownUids::open_on(dir, "here");
        assert!(uids.accepts(&FORMER));
        uids.save();
        uids
    }

    #[test]
    fn a_uid_is_written_once_and_counts_only_on_its_machine() {
        let dir = tempfile::tempdir().unwrap();
        let uids = knowing_the_former(dir.path());
        assert!(uids.accepts(&FORMER) && !uids.accepts(&LATER) && !uids.is_unsaved());

        for (machine, is_accepted) in [("here", false), ("", false), ("there", true)] {
            let restarted = KnownUids::open_on(dir.path(), machine);
            assert_eq!(restarted.accepts(&LATER), is_accepted, "{machine}");
        }
    }

    #[test]
    fn a_rule_hands_an_owner_over_only_if_it_was_not_meant_for_the_former_uid() {
        let dir = tempfile::tempdir().unwrap();
        let uids = knowing_the_former(dir.path());
        assert!(!uids.is_current("bob", "bob", 20));
        assert!(uids.accepts(&Account { rule_ms: 20, seen_ms: 21, ..FORMER }));
        assert!(uids.is_current("bob", "bob", 20));
        assert!(!uids.accepts(&Account { rule_ms: 20, ..LATER }));

        let cached = Account { rule_ms: 40, seen_ms: 30, ..FORMER };
        assert!(uids.accepts(&cached));
        assert!(uids.accepts(&Account { rule_ms: 40, ..LATER }));
        assert!(!uids.accepts(&cached) && !uids.replace(&cached));
    }

    #[test]
    fn another_owner_leaves_the_first_with_the_former_uid() {
        let dir = tempfile::tempdir().unwrap();
        let uids = knowing_the_former(dir.path());
        assert!(uids.accepts(&Account { owner: "bob2", rule_ms: 40, ..LATER }));
        assert!(!uids.accepts(&LATER));
        assert!(uids.replace(&LATER) && uids.accepts(&LATER));
    }

    #[test]
    fn a_write_that_has_failed_is_repeated() {
        let top = tempfile::tempdir().unwrap();
        let dir = top.path().join("missing");
        let uids = knowing_the_former(&dir);
        assert!(uids.is_unsaved() && !uids.accepts(&LATER));

        fs::create_dir(&dir).unwrap();
        uids.save();
        assert!(!KnownUids::open_on(&dir, "here").accepts(&LATER));
    }
}
