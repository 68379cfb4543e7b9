//! Asks the machine's name service, through `getent` of the C library.
//!
//! `getent` exits with 2 both for a user that does not exist and for a directory that does not answer, and lists only
//! the local groups of a user then. So each lookup ends with a probe of the directory.

use std::io::{self, Read};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::{Error, Key, SHARED_UIDS, User, files};

/// The limit for all commands of one lookup.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The limit for a lookup that a person waits for, and that can be done without.
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);
/// How often one lookup asks a directory whose answers keep changing.
const ANSWERS_MAX: usize = 5;
/// A group is printed with all its members.
const OUTPUT_BYTES_MAX: usize = 64 << 20;
/// The services that read this machine's files, and so are never unreachable.
const LOCAL: [&str; 7] = ["files", "compat", "db", "cache", "altfiles", "extrausers", "systemd"];

/// Whether the name service asks any server.
pub(crate) fn has_directory() -> bool {
    !directories("passwd").is_empty()
}

/// Whether a server can add groups to a user, also to one in `/etc/passwd`.
pub fn has_directory_of_groups() -> bool {
    !directories("group").is_empty() || !directories("initgroups").is_empty()
}

/// The user with all its groups, and their names if `with_names`.
pub(crate) fn find(key: &Key, with_names: bool) -> Result<User, Error> {
    let getent = Getent { deadline: Instant::now() + TIMEOUT };
    let look_up = || {
        let found = getent.user(key, with_names)?;
        getent.probe()?;
        Ok(found)
    };
    let found = if has_directory() { most_complete(look_up)? } else { look_up()? };
    found.ok_or(Error::Unknown)
}

/// Repeats a lookup until two answers in a row are equally complete, and returns the most complete one.
///
/// A directory that has just come back must not pass for one that has answered all along. It may leave out the user,
/// and in the next answer still some of its groups.
fn most_complete(
    mut look_up: impl FnMut() -> Result<Option<User>, Error>,
) -> Result<Option<User>, Error> {
    let size = |found: &Option<User>| {
        found
            .as_ref()
            .map(|user| (user.groups.len() + user.group_names.len(), user.is_of_directory))
    };
    let mut answers = vec![look_up()?];
    while answers.len() < ANSWERS_MAX {
        let answer = look_up()?;
        let is_settled = answers.last().is_some_and(|last| size(last) == size(&answer));
        answers.push(answer);
        if is_settled {
            break;
        }
    }
    Ok(answers.into_iter().max_by_key(size).flatten())
}

/// Whether there surely is no group of this name. This may block for half a minute.
pub fn lacks_group(name: &str) -> bool {
    let getent = Getent { deadline: Instant::now() + TIMEOUT };
    let is_it = |line: &str| line.split(':').next() == Some(name);
    let is_in_files = files::read("/etc/group").lines().any(is_it);
    !is_in_files
        && getent.run(&["--", "group", name]).is_ok_and(|found| !is_it(&found))
        && getent.probe().is_ok()
}

/// What the name service has for this key, unless it is slow. An empty answer is no proof that there is no entry.
pub(crate) fn entry_at_once(database: &str, key: &str) -> Option<String> {
    let getent = Getent { deadline: Instant::now() + SHORT_TIMEOUT };
    getent.run(&["--", database, key]).ok()
}

struct Getent {
    deadline: Instant,
}

impl Getent {
    fn user(&self, key: &Key, with_names: bool) -> Result<Option<User>, Error> {
        let text = match key {
            Key::Name(name) => name.clone(),
            Key::Uid(uid) => uid.to_string(),
        };
        // It takes a number for an id, also one with a sign or spaces.
        let is_number = matches!(key, Key::Name(name) if name.trim().parse::<i128>().is_ok());
        if text.contains('\0') {
            return Ok(None);
        }
        let found = files::users(&self.run(&["--", "passwd", &text])?).next();
        let Some(mut user) = found.filter(|user| !is_number || user.name == text) else {
            return Ok(None);
        };
        let line = self.run(&["--", "initgroups", &user.name])?;
        let gids = line.strip_prefix(&user.name).unwrap_or_default().split_whitespace();
        user.groups
            .extend(gids.filter_map(|gid| gid.parse().ok()).filter(|gid: &u32| *gid != user.gid));
        if with_names {
            let gids: Vec<_> = user.groups.iter().map(u32::to_string).collect();
            let args: Vec<_> =
                ["group"].into_iter().chain(gids.iter().map(String::as_str)).collect();
            files::add_groups(&mut user, &self.run(&args)?);
        }
        user.is_of_directory = SHARED_UIDS.contains(&user.uid) && self.is_of_directory(&user)?;
        Ok(Some(user))
    }

    /// Whether a directory has this user, as opposed to the files or systemd.
    fn is_of_directory(&self, user: &User) -> Result<bool, Error> {
        // SSSD can serve the users of the files too.
        if files::find(&Key::Uid(user.uid)).is_some() {
            return Ok(false);
        }
        for service in directories("passwd") {
            let lines = self.run(&["-s", &service, "passwd", &user.uid.to_string()])?;
            if files::users(&lines).any(|found| found.name == user.name) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Fails if a directory does not answer.
    ///
    /// Each is asked for root, with the files behind it. They are only reached if it is unavailable (nsswitch.conf(5)).
    fn probe(&self) -> Result<(), Error> {
        for service in directories("passwd") {
            let has_root =
                |services: &str| Ok(!self.run(&["-s", services, "passwd", "root"])?.is_empty());
            if has_root(&format!("{service} [NOTFOUND=return] files"))? && !has_root(&service)? {
                return Err(Error::Away(format!("(`{service}`) does not answer")));
            }
        }
        Ok(())
    }

    /// What it prints; nothing on a machine without `getent`, which has no directory either.
    fn run(&self, args: &[&str]) -> Result<String, Error> {
        let failed = |error: io::Error| match error.kind() {
            io::ErrorKind::TimedOut => {
                Error::Away(format!("has not answered within {} s", TIMEOUT.as_secs()))
            }
            _ => Error::Away(format!("cannot be asked: getent: {error}")),
        };
        let mut command = Command::new("getent");
        command.args(args).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = match command.spawn() {
            Err(error) if error.kind() == io::ErrorKind::NotFound && !has_directory() => {
                return Ok(String::new());
            }
            spawned => spawned.map_err(failed)?,
        };
        let output = self.read(child.stdout.take().expect("it is piped"));
        if output.is_err() {
            let _ = child.kill();
        }
        let status = child.wait().map_err(failed)?;
        let output = output.map_err(failed)?;
        match status.code() {
            Some(_) => Ok(String::from_utf8_lossy(&output).into_owned()),
            None => Err(failed(io::Error::other(status.to_string()))),
        }
    }

    fn read(&self, mut pipe: std::process::ChildStdout) -> io::Result<Vec<u8>> {
        let mut output = Vec::new();
        let mut buffer = [0; 16 << 10];
        while output.len() <= OUTPUT_BYTES_MAX {
            let left = self.deadline.saturating_duration_since(Instant::now());
            let left = Timespec::try_from(left).map_err(io::Error::other)?;
            match poll(&mut [PollFd::new(&pipe, PollFlags::IN)], Some(&left)) {
                Err(rustix::io::Errno::INTR) => continue,
                Ok(0) => return Err(io::ErrorKind::TimedOut.into()),
                ready => ready?,
            };
            match pipe.read(&mut buffer)? {
                0 => return Ok(output),
                length => output.extend_from_slice(&buffer[..length]),
            }
        }
        Err(io::Error::other("it prints more than 64 MiB"))
    }
}

/// The services that ask a server, for a database of the name service such as `passwd`.
fn directories(database: &str) -> Vec<String> {
    let mut all = services(&files::read("/etc/nsswitch.conf"), database);
    // Red Hat's systems and Ubuntu name it whether or not it is set up.
    let has_sssd = || {
        ["/var/lib/sss/pipes/nss", "/etc/sssd/sssd.conf"]
            .iter()
            .any(|path| Path::new(path).exists())
    };
    all.retain(|service| service != "sss" || has_sssd());
    all
}

fn services(nsswitch: &str, database: &str) -> Vec<String> {
    let line =
        nsswitch.lines().find_map(|line| line.trim().strip_prefix(database)?.strip_prefix(':'));
    let words = line.unwrap_or_default().split('#').next().unwrap_or_default().split_whitespace();
    let is_service = |word: &&str| !word.contains(['[', '=', ']']) && !LOCAL.contains(word);
    words.filter(is_service).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_services_with_a_server_are_directories() {
        assert_eq!(services("#passwd: nis\npasswd:  files systemd # ldap\n", "passwd"), [""; 0]);
        assert_eq!(
            services("passwd: sss [ NOTFOUND=return ] files ldap\n", "passwd"),
            ["sss", "ldap"]
        );
        assert_eq!(services("passwd: files\ngroup: files ldap\n", "group"), ["ldap"]);
    }

    #[test]
    fn an_answer_counts_only_once_the_directory_has_repeated_it() {
        let with_groups =
            |count| Some(User { groups: Vec::from_iter(0..count), ..User::default() });
        let (partial, whole) = (with_groups(1), with_groups(2));
        for answers in [
            &[&whole, &whole][..],
            &[&None, &partial, &whole, &whole],
            &[&whole, &partial, &partial],
            &[&None, &partial, &None, &whole, &partial],
        ] {
            let mut left = answers.iter();
            let found = most_complete(|| Ok((*left.next().unwrap()).clone()));
            assert_eq!((found, left.len()), (Ok(whole.clone()), 0), "{answers:?}");
        }
        assert_eq!(most_complete(|| Ok(None)), Ok(None));
    }

    #[test]
    fn a_name_is_neither_an_id_nor_a_flag() {
        assert_eq!(find(&Key::Name("root".into()), true).unwrap().group_names[0], "root");
        for name in ["0", " +0", "--help", "", "a\0b"] {
            assert_eq!(find(&Key::Name(name.into()), false), Err(Error::Unknown), "{name}");
        }
    }
}
