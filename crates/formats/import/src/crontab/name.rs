//! Makes up the name of a job from its line.
//!
//! The name must never depend on the position of the line. A change to these rules renames jobs, so
//! that importing a file again would register them twice.
//!
//! Everybody sees the name, so it must never depend on a secret: its hash would confirm a guess.

use std::collections::BTreeMap;

use sha2::{Digest, Sha256};

use super::entry::Entry;
use super::passwords::without_passwords;
use super::shell::{self, Command, base_name};
use super::variables::without_secrets;
use crate::context::Context;
use crate::text::name_part;

/// Commands that only prepare the real one.
const PREPARATIONS: [&str; 11] =
    ["cd", "sleep", "test", "[", "[[", ".", "source", "export", "command", "umask", "set"];

/// Programs that start the real one. Versions such as that of `python3.12` are left out.
const WRAPPERS: [&str; 18] = [
    "env", "exec", "nice", "ionice", "nohup", "timeout", "flock", "chronic", "sudo", "time", "sh",
    "bash", "python", "php", "perl", "ruby", "node", "java",
];

const PROGRAM_BYTES_MAX: usize = 40;

/// A hash of all that tells one line from another.
pub(super) type Fingerprint = [u8; 32];

pub(super) fn fingerprint(
    user: &str,
    zone: &str,
    entry: &Entry,
    env: &BTreeMap<String, String>,
) -> Fingerprint {
    let input = entry.input.as_deref().unwrap_or_default();
    // Names have always counted this value for a crontab without a `PATH`.
    let mut env = env.clone();
    env.entry("PATH".to_owned()).or_insert_with(|| "/usr/bin:/bin".to_owned());
    let variables = env.iter().flat_map(|(name, value)| [name.as_str(), value]);
    let mut hash = Sha256::new();
    for part in [user, &entry.expression, zone, &entry.command, input].into_iter().chain(variables)
    {
        hash.update(part);
        hash.update([0]);
    }
    hash.finalize().into()
}

/// The name of a line, before any suffix.
pub(super) fn of(
    context: &Context<'_>,
    user: &str,
    zone: &str,
    entry: &Entry,
    env: &BTreeMap<String, String>,
) -> String {
    let name_with = |entry: &Entry, env: &BTreeMap<String, String>| {
        compose(&context.prefix, entry, &fingerprint(user, zone, entry, env))
    };
    let public_entry = Entry { command: without_passwords(&entry.command), ..entry.clone() };
    let public_env = without_secrets(env);
    if public_env != *env || public_entry.command != entry.command {
        // The names of 0.3.0 count the secrets. A new one would leave the old job running beside it.
        let former = name_with(entry, env);
        if context.registered_names.iter().any(|name| name.starts_with(former.as_str())) {
            return former;
        }
    }
    name_with(&public_entry, &public_env)
}

/// `PREFIX-PROGRAM-HASH`.
fn compose(prefix: &str, entry: &Entry, fingerprint: &Fingerprint) -> String {
    let hash = hex::encode(&fingerprint[..4]);
    let program = shell::parse(&entry.command).commands.iter().find_map(program);
    let name = format!("{}-{hash}", program.as_deref().unwrap_or("job"));
    if prefix.is_empty() { name } else { format!("{prefix}-{name}") }
}

fn program(command: &Command) -> Option<String> {
    let mut words = command.words.iter().map(|word| word.trim_start_matches(['(', '{']));
    let mut awaits_lock_file = false;
    while let Some(word) = words.next() {
        let name = base_name(word.split(' ').next().unwrap_or(word));
        let is_number = word.starts_with(|c: char| c.is_ascii_digit());
        if word == "-u" {
            words.next();
        }
        let is_option = word.is_empty() || word.starts_with('-') || word.contains('=') || is_number;
        if is_option || std::mem::take(&mut awaits_lock_file) {
            continue;
        }
        if WRAPPERS.contains(&name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.')) {
            awaits_lock_file = name == "flock";
        } else {
            let stem = name.rsplit_once('.').map_or(name, |(stem, _)| stem);
            let mut part = name_part(stem);
            part.truncate(PROGRAM_BYTES_MAX);
            return Some(part).filter(|part| !part.is_empty() && !PREPARATIONS.contains(&name));
        }
    }
    None
}
