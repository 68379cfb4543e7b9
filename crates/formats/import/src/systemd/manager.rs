//! Whose unit it is, and which files systemd reads for it, as systemd.unit(5) describes it.

use std::collections::BTreeMap;
use std::path::Path;

use crate::context::{Context, User};

/// Where the units of the system are. Earlier directories override later ones.
const OF_SYSTEM: [&str; 8] = [
    "/etc/systemd/system.control",
    "/run/systemd/system.control",
    "/etc/systemd/system",
    "/run/systemd/system",
    "/run/systemd/generator",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
];

/// Where the units of a user are.
const OF_USER: [&str; 11] = [
    "~/.config/systemd/user.control",
    "~/.config/systemd/user",
    "/etc/xdg/systemd/user",
    "/etc/systemd/user",
    "/run/systemd/user",
    "~/.local/share/systemd/user",
    "/usr/local/share/systemd/user",
    "/usr/share/systemd/user",
    "/usr/local/lib/systemd/user",
    "/usr/lib/systemd/user",
    "/lib/systemd/user",
];

/// The maximum number of drop-ins of a unit.
const DROP_INS_MAX: usize = 100;

/// Whose service manager runs a unit.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    System,
    User,
    /// The timer lies where systemd does not look.
    Unknown,
}

/// The service manager of a timer.
pub(super) struct Manager {
    pub(super) kind: Kind,
    /// The user that it runs as.
    pub(super) user: User,
    /// Where it looks for units.
    directories: Vec<String>,
}

impl Manager {
    /// Finds the manager by the place of the timer, which may be in a copy of a machine's files.
    pub(super) fn of(timer_path: &str, is_of_user: bool, context: &Context<'_>) -> Manager {
        let beside = Path::new(timer_path).parent().unwrap_or(Path::new(""));
        let whole: std::path::PathBuf = Path::new(&context.directory).join(beside).iter().collect();
        let whole = whole.to_string_lossy();
        let whole = match whole.rsplit_once('/') {
            Some((above, last)) if last.ends_with(".wants") => above,
            _ => &whole,
        };

        let before = |known: &&str| whole.strip_suffix(known.trim_start_matches('~'));
        if !is_of_user && let Some(root) = OF_SYSTEM.iter().find_map(before) {
            let user = User { name: "root".to_owned(), home: "/root".to_owned() };
            let directories = OF_SYSTEM.map(|known| format!("{root}{known}")).into();
            return Manager { kind: Kind::System, user, directories };
        }

        let mut user = context.user.clone();
        let (root, home) = match OF_USER.iter().find_map(|known| Some((known, before(known)?))) {
            Some((known, home)) if known.starts_with('~') => {
                if let Some(owner) = (context.find_user)(file_name(home))
                    && owner.home == home
                    && context.run_as.is_none()
                {
                    user = owner;
                }
                ("", home)
            }
            Some((_, root)) => (root, user.home.as_str()),
            None => {
                let kind = if whole.ends_with("/systemd/user") || is_of_user {
                    Kind::User
                } else {
                    Kind::Unknown
                };
                return Manager { kind, user, directories: vec![beside.display().to_string()] };
            }
        };

        let place = |known: &str| match known.strip_prefix('~') {
            Some(below) => format!("{home}{below}"),
            None => format!("{root}{known}"),
        };
        Manager { kind: Kind::User, directories: OF_USER.map(place).into(), user }
    }

    /// The file that systemd loads for a unit: the first with its name, or else that of its template.
    pub(super) fn find(&self, unit: &str, context: &Context<'_>) -> Option<String> {
        let names = [unit.to_owned()].into_iter().chain(template(unit));
        let mut paths =
            names.flat_map(|name| self.directories.iter().map(move |it| join(it, &name)));
        paths.find(|path| context.disk.read(path) != Ok(None))
    }

    /// The paths of the drop-ins of a unit, in the order in which they apply. Those beside the file
    /// `loaded` count even if the manager would not find that.
    pub(super) fn drop_ins(
        &self,
        unit: &str,
        loaded: &str,
        context: &Context<'_>,
    ) -> Result<Vec<String>, String> {
        let (stem, kind) = unit.rsplit_once('.').unwrap_or((unit, ""));
        let (prefix, instance) = stem.split_at(stem.find('@').unwrap_or(stem.len()));
        // `a-b-c.timer` also has the drop-ins of `a-b-.timer` and `a-.timer`.
        let shorter = prefix.rmatch_indices('-').filter(|(at, _)| *at > 0);
        let shorter = shorter.map(|(at, _)| format!("{}{instance}.{kind}", &prefix[..=at]));
        let mut names = Vec::new();
        for name in [unit.to_owned()].into_iter().chain(shorter) {
            names.push(name.clone());
            names.extend(template(&name));
        }

        let beside = Path::new(loaded).parent().unwrap_or(Path::new("")).display().to_string();
        let tops = || self.directories.iter().chain([&beside]);
        let of_names = tops().flat_map(|top| names.iter().map(move |name| (top, name.as_str())));
        // Of files with the same name only the first counts, and their names alone give the order.
        let mut found = BTreeMap::new();
        for (top, name) in of_names.chain(tops().map(|top| (top, kind))) {
            let directory = join(top, &format!("{name}.d"));
            for file in context.disk.list(&directory)? {
                if file.ends_with(".conf") && !file.starts_with('.') {
                    let path = join(&directory, &file);
                    found.entry(file).or_insert(path);
                }
            }
        }

        if found.len() > DROP_INS_MAX {
            return Err(format!("`{unit}` has more than {DROP_INS_MAX} drop-ins"));
        }
        Ok(found.into_values().collect())
    }
}

/// `a@.service` for `a@x.service`.
fn template(unit: &str) -> Option<String> {
    let ((prefix, _), (_, kind)) = unit.split_once('@').zip(unit.rsplit_once('.'))?;
    Some(format!("{prefix}@.{kind}"))
}

pub(super) fn join(directory: &str, name: &str) -> String {
    Path::new(directory).join(name).display().to_string()
}

pub(super) fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}
