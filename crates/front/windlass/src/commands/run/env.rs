//! The task's environment variables.

use std::ffi::{OsStr, OsString};

use model::Secret;

use crate::failure::Failure;

/// Variables that describe the caller's terminal, shell or login session. They would be wrong in a task.
const OF_SESSION: [&str; 27] = [
    "_",
    "COLORTERM",
    "COLUMNS",
    "DBUS_SESSION_BUS_ADDRESS",
    "DISPLAY",
    "GPG_TTY",
    "HOME",
    "INVOCATION_ID",
    "JOURNAL_STREAM",
    "LINES",
    "LISTEN_FDS",
    "LISTEN_PID",
    "LOGNAME",
    "LS_COLORS",
    "NOTIFY_SOCKET",
    "OLDPWD",
    "PWD",
    "SHELL",
    "SHLVL",
    "STY",
    "TERM",
    "USER",
    "WAYLAND_DISPLAY",
    "WINDOWID",
    "XAUTHORITY",
    "XDG_RUNTIME_DIR",
    "XDG_VTNR",
];
const OF_SESSION_PREFIXES: [&str; 7] =
    ["KITTY_", "SSH_", "TERM_", "TMUX", "VTE_", "WINDLASS_", "XDG_SESSION_"];

#[derive(clap::Args, Debug)]
pub(super) struct EnvArgs {
    /// Set a variable; without VALUE, copy your own
    #[arg(short, long, value_name = "NAME[=VALUE]")]
    env: Vec<String>,
    /// Pass on all your variables as secrets, except those of the terminal and login
    ///
    /// Functions of bash are not passed on. HOME, USER, LOGNAME and SHELL remain those of the user that the task runs as. `--env` overrides a variable that
    /// is passed on, and variables that are given as secrets are not passed on.
    #[arg(long, hide_short_help = true)]
    env_all: bool,
    /// The same as `--env-all`
    #[arg(long, hide_short_help = true)]
    secret_env_all: bool,
}

impl EnvArgs {
    /// Whether no variable is asked for.
    pub(super) fn is_empty(&self) -> bool {
        self.env.is_empty() && !self.env_all && !self.secret_env_all
    }

    /// The variables that are given by name.
    pub(super) fn variables(&self) -> Result<Vec<(String, String)>, Failure> {
        self.env.iter().map(|text| variable(text)).collect()
    }

    /// The one secret with all variables, if they are asked for so. Those that a task sets itself come before them.
    pub(super) fn sealed(&self) -> Result<Option<Secret>, Failure> {
        if !self.env_all && !self.secret_env_all {
            return Ok(None);
        }

        let all = inherited(std::env::vars_os())?;
        let pairs = all.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        Ok(Some(Secret::environment(pairs)))
    }
}

/// The variables that a task can use. One that cannot be sent is refused, since a program would take its default.
fn inherited(
    variables: impl Iterator<Item = (OsString, OsString)>,
) -> Result<Vec<(String, String)>, Failure> {
    let mut taken = Vec::new();
    for (name, value) in variables.filter(|(name, _)| !is_of_session(name)) {
        let (Some(name), Some(value)) = (name.to_str(), value.to_str()) else {
            let message = format!("--env-all: the variable `{}` is not UTF-8", name.display());
            return Err(Failure::usage(message).hint("unset it, or name the others with `--env`"));
        };
        taken.push((name.to_owned(), value.to_owned()));
    }
    taken.sort_unstable();
    Ok(taken)
}

fn is_of_session(name: &OsStr) -> bool {
    let name = name.to_string_lossy();
    OF_SESSION.contains(&&*name)
        || OF_SESSION_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
        // Functions that bash exports.
        || name.starts_with("BASH_FUNC_")
}

fn variable(text: &str) -> Result<(String, String), Failure> {
    if let Some((name, value)) = text.split_once('=') {
        return Ok((name.to_owned(), value.to_owned()));
    }
    let value = std::env::var(text).map_err(|_| {
        Failure::usage(format!("`--env {text}`: this variable is not set"))
            .hint(format!("give its value: `--env {text}=VALUE`"))
    })?;
    Ok((text.to_owned(), value))
}

#[cfg(test)]
mod tests {
    use std::os::unix::ffi::OsStringExt;

    use super::*;

    #[test]
    fn variables_of_the_session_stay_here() {
        let pairs = [
            ("PATH", "/opt/bin"),
            ("LANG", "C"),
            ("TERM", "xterm"),
            ("SSH_AUTH_SOCK", "/tmp/a"),
            ("WINDLASS_TOKEN", "wl_1"),
            ("HOME", "/root"),
            ("VIRTUAL_ENV", "/venv"),
        ];
        let variables =
            pairs.iter().map(|(name, value)| (OsString::from(name), OsString::from(value)));
        let taken = inherited(variables).unwrap();
        let names: Vec<_> = taken.iter().map(|(name, _)| name.as_str()).collect();
        assert_eq!(names, ["LANG", "PATH", "VIRTUAL_ENV"]);
    }

    #[test]
    fn a_variable_that_cannot_be_sent_is_refused() {
        let latin = |name: &str| {
            inherited(std::iter::once((OsString::from(name), OsString::from_vec(vec![0xe4]))))
        };
        assert!(latin("DATA").unwrap_err().message.contains("`DATA`"));
        assert!(latin("OLDPWD").is_ok());
    }
}
