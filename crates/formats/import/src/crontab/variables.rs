//! The variables of a crontab, each of which holds for the lines below it.

use std::collections::BTreeMap;

use calendar::Zone;

use crate::context::Disk;
use crate::report::Verdict;
use crate::text::{has_url_with_password, is_variable, names_secret};

/// Every job gets a copy of all variables, so their size is limited.
const BYTES_MAX: usize = 64 << 10;

/// The variables that only cron and the crontab set.
const SET_BY_CRON: [&str; 5] = ["HOME", "LOGNAME", "PATH", "SHELL", "USER"];

/// The variables above the current line.
pub(super) struct Variables {
    env: BTreeMap<String, String>,
    env_bytes: usize,
    default_zone: String,
    /// The zone, or the line that names an unknown one.
    zone: Result<String, u32>,
}

/// The name and the value, if this line sets a variable.
pub(super) fn assignment(line: &str) -> Option<(&str, &str)> {
    let (name, value) = line.split_once('=')?;
    let name = unquoted(name.trim_ascii());
    let is_name = name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c));
    is_name.then(|| (name, unquoted(value.trim_ascii())))
}

/// The variables that cron gives to all jobs through PAM. Only that of Debian reads the locale.
pub(super) fn of_machine(has_locale: bool, disk: &dyn Disk) -> BTreeMap<String, String> {
    let mut paths = vec!["/etc/environment"];
    if has_locale {
        paths.push("/etc/default/locale");
    }

    let mut env = BTreeMap::new();
    for content in paths.into_iter().filter_map(|path| disk.read(path).ok()?) {
        let lines = content.text.lines().map(|line| line.trim().trim_start_matches("export "));
        for (name, value) in lines.filter_map(assignment) {
            if !SET_BY_CRON.contains(&name) {
                env.insert(name.to_owned(), value.to_owned());
            }
        }
    }
    env
}

/// Whether a variable holds a password or the like, which only the user of the crontab could read.
pub(super) fn is_secret(name: &str, value: &str) -> bool {
    let is_named = is_variable(name) && names_secret(name) && !value.is_empty();
    is_named || has_url_with_password(name, value)
}

/// The variables with `*` for each secret. Host and path of a URL stay, as they may be all that tells two lines apart.
pub(super) fn without_secrets(env: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let mut public = env.clone();
    for (name, value) in public.iter_mut().filter(|(name, value)| is_secret(name, value)) {
        let address = match value.rsplit_once('@') {
            Some((_, rest)) if !names_secret(name) => rest.split(['?', ';', ' ']).next(),
            _ => None,
        };
        *value = format!("*{}", address.unwrap_or_default());
    }
    public
}

fn unquoted(text: &str) -> &str {
    let inside = |quote| text.strip_prefix(quote)?.strip_suffix(quote);
    inside('"').or_else(|| inside('\'')).unwrap_or(text)
}

impl Variables {
    pub(super) fn new(zone: &str) -> Variables {
        Variables {
            env: [("SHELL".to_owned(), "/bin/sh".to_owned())].into(),
            env_bytes: 0,
            default_zone: zone.to_owned(),
            zone: Ok(zone.to_owned()),
        }
    }

    pub(super) fn env(&self) -> Result<&BTreeMap<String, String>, String> {
        if self.env_bytes > BYTES_MAX {
            return Err("the variables above it are larger than 64 KiB".to_owned());
        }
        Ok(&self.env)
    }

    pub(super) fn zone(&self) -> Result<&str, String> {
        self.zone.as_deref().map_err(|line| format!("its time zone, from line {line}, is unknown"))
    }

    /// Sets a variable, and returns the note for its line. The note omits the value, which may be a
    /// password.
    pub(super) fn set(&mut self, name: &str, value: &str, line: u32) -> (Verdict, String) {
        match name {
            "CRON_TZ" => return self.set_zone(value, line),
            "LOGNAME" => {
                return (Verdict::Warning, "is ignored, as cron does not let it be set".into());
            }
            _ => {}
        }

        self.env_bytes += name.len() + value.len();
        self.env.insert(name.to_owned(), value.to_owned());

        let is_variable =
            |rest: &str| rest.starts_with(|c: char| c.is_ascii_alphabetic() || "_{(".contains(c));
        let (verdict, text) = match name {
            "RANDOM_DELAY" => {
                (Verdict::Warning, "jobs are not delayed; `H` in a schedule spreads them")
            }
            _ if value.split('$').skip(1).any(is_variable) || value.starts_with("~/") => (
                Verdict::Warning,
                "is taken literally: cron expands neither `$NAME` nor `~` in a value",
            ),
            _ if value.contains(" #") => {
                (Verdict::Taken, "is set for the jobs below, with the `#` and what follows")
            }
            _ if is_secret(name, value) => (Verdict::Taken, "is a secret of the jobs below"),
            "TZ" => (
                Verdict::Taken,
                "is set for the commands below; only `CRON_TZ` changes when they run",
            ),
            "SHELL" => (Verdict::Taken, "runs the commands below"),
            "HOME" => (Verdict::Taken, "is set for the jobs below, which start there"),
            _ => (Verdict::Taken, "is set for the jobs below"),
        };
        (verdict, text.to_owned())
    }

    fn set_zone(&mut self, name: &str, line: u32) -> (Verdict, String) {
        let name = if name.is_empty() { &self.default_zone } else { name };
        self.zone = Zone::find(name).map(|zone| zone.name().to_owned()).ok_or(line);
        match &self.zone {
            Ok(zone) => (Verdict::Taken, format!("the jobs below run in {zone}")),
            Err(_) => {
                (Verdict::Refused, format!("`{name}` is not a time zone such as `Europe/Berlin`"))
            }
        }
    }
}
