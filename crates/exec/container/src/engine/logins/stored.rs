//! The logins that `docker login` and `podman login` have stored for a user, in files or with a credential helper.
//!
//! They are read anew for each pull, since the passwords of cloud registries expire within hours.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde::Deserialize;

use super::super::client::shorten;
use super::super::pull_failure::{Failure, FailureKind};
use super::super::reference::{DOCKER_HUB, Reference};
use super::Login;
use super::as_user::TaskUser;

/// The limit for reading a file, and for a helper, which may have to ask its cloud.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Docker's `config.json`, or Podman's `auth.json`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Config {
    auths: BTreeMap<String, Entry>,
    cred_helpers: BTreeMap<String, String>,
    creds_store: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Entry {
    /// `USER:PASSWORD` in Base64.
    auth: String,
    identitytoken: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct HelperAnswer {
    username: String,
    secret: String,
}

/// The user's login for the registry of `name`.
pub(super) fn find(
    user: &TaskUser,
    name: &Reference,
    is_podman: bool,
) -> Result<Option<Login>, Failure> {
    for path in files(user, is_podman) {
        let unreadable = |kind, why: String| {
            Failure::new(kind, format!("the logins in `{}` cannot be read: {why}", path.display()))
        };
        let read = user.read(&path, TIMEOUT);
        let read = read.map_err(|error| unreadable(FailureKind::Unclear, error.to_string()))?;
        let Some(bytes) = read.filter(|bytes| !bytes.trim_ascii().is_empty()) else { continue };

        // The error's own text may quote a password.
        let config: Config = serde_json::from_slice(&bytes).map_err(|error| {
            unreadable(FailureKind::Denied, format!("line {} is not valid", error.line()))
        })?;
        if let Some(login) = config.login(name, |helper, server| ask(user, helper, server))? {
            return Ok(Some(login));
        }
    }
    Ok(None)
}

/// What Docker calls a registry in its logins.
pub(super) fn server_address(registry: &str) -> &str {
    if registry == DOCKER_HUB { "https://index.docker.io/v1/" } else { registry }
}

/// The files with logins, first those of the node's kind of engine.
fn files(user: &TaskUser, is_podman: bool) -> Vec<PathBuf> {
    let docker = user.variable("DOCKER_CONFIG").unwrap_or_else(|| user.home().join(".docker"));
    let settings = user.variable("XDG_CONFIG_HOME").unwrap_or_else(|| user.home().join(".config"));
    let mut files = match user.variable("REGISTRY_AUTH_FILE") {
        Some(named) => vec![named],
        None => vec![
            user.runtime_dir().join("containers/auth.json"),
            format!("/run/containers/{}/auth.json", user.account.uid).into(),
            settings.join("containers/auth.json"),
        ],
    };
    files.insert(if is_podman { files.len() } else { 0 }, docker.join("config.json"));
    files
}

impl Config {
    /// `ask` gets the name of a helper and of a server.
    fn login(
        &self,
        name: &Reference,
        ask: impl Fn(&str, &str) -> Result<Option<Login>, Failure>,
    ) -> Result<Option<Login>, Failure> {
        let entry = closest(&self.auths, name);
        let server = entry.map_or(server_address(&name.registry), |(server, _)| server);
        let (server, helper) =
            closest(&self.cred_helpers, name).unwrap_or((server, &self.creds_store));
        if !helper.is_empty()
            && let Some(login) = ask(helper, server)?
        {
            return Ok(Some(login));
        }

        let Some((_, entry)) = entry else { return Ok(None) };
        if !entry.identitytoken.is_empty() {
            return Ok(Some(Login::Token(entry.identitytoken.clone())));
        }
        let decoded = BASE64_STANDARD.decode(&entry.auth).unwrap_or_default();
        Ok(Login::parse(&String::from_utf8_lossy(&decoded)))
    }
}

/// The entry for a repository. Its key is a registry, a URL of one, or with Podman also a part of a registry.
fn closest<'a, T>(entries: &'a BTreeMap<String, T>, name: &Reference) -> Option<(&'a str, &'a T)> {
    let repository = format!("{}/", name.repository);
    let covering = entries.iter().filter(|(key, _)| repository.starts_with(&scope(key)));
    let (key, entry) =
        covering.max_by_key(|(key, _)| (scope(key).len(), **key == name.registry))?;
    Some((key, entry))
}

/// How the repositories begin that a key is for, with a final `/`.
fn scope(key: &str) -> String {
    let scope = match key.split_once("://") {
        Some((_, address)) => address.split('/').next().unwrap_or_default(),
        None => key.trim_end_matches('/'),
    };
    let is_hub = ["index.docker.io", "registry-1.docker.io"].contains(&scope);
    format!("{}/", if is_hub { DOCKER_HUB } else { scope })
}

/// Asks a credential helper.
fn ask(user: &TaskUser, helper: &str, server: &str) -> Result<Option<Login>, Failure> {
    let program = format!("docker-credential-{helper}");
    let failed = |kind, why: &str| {
        let user = &user.account.name;
        Failure::new(kind, shorten(&format!("the helper `{program}` of `{user}` {why}")))
    };
    let output = match user.run(Command::new(&program).arg("get"), server, TIMEOUT) {
        Ok(output) => output,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(failed(FailureKind::Denied, "is not in the node's `PATH`"));
        }
        Err(error) => return Err(failed(FailureKind::Unclear, &format!("has failed: {error}"))),
    };

    if !output.is_success {
        // The protocol has errors on standard output, and prescribes these words.
        let said = String::from_utf8_lossy(&output.stdout);
        if said.contains("credentials not found") {
            return Ok(None);
        }
        let why = match said.trim() {
            "" => format!("has failed; `echo {server} | {program} get` as that user shows why"),
            said => format!("has failed: {said}"),
        };
        return Err(failed(FailureKind::Unclear, &why));
    }

    let HelperAnswer { username, secret } = serde_json::from_slice(&output.stdout)
        .map_err(|_| failed(FailureKind::Denied, "has printed no login"))?;
    Ok(match username.as_str() {
        _ if secret.is_empty() => None,
        "<token>" => Some(Login::Token(secret)),
        _ => Some(Login::Password { user: username, password: secret }),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// The login for an image. Each helper but `empty` answers with its own name and the server.
    fn login(config: &Value, image: &str) -> Option<Login> {
        let config = Config::deserialize(config).unwrap();
        let ask = |helper: &str, server: &str| match helper {
            "empty" => Ok(None),
            _ => Ok(Login::parse(&format!("{helper}:{server}"))),
        };
        config.login(&Reference::parse(image), ask).unwrap()
    }

    fn entry(login: &str) -> Value {
        json!({ "auth": BASE64_STANDARD.encode(login) })
    }

    #[test]
    fn a_login_is_only_for_its_registry_or_its_part_of_one() {
        let config = json!({ "auths": {
            "https://index.docker.io/v1/": entry("hub:a:b"),
            "a.example": entry("whole:1"),
            "a.example/team": entry("team:2"),
            "b.example": { "auth": "", "identitytoken": "refresh" },
        }});
        assert_eq!(login(&config, "busybox"), Login::parse("hub:a:b"));
        assert_eq!(login(&config, "a.example/team/tool:1"), Login::parse("team:2"));
        assert_eq!(login(&config, "a.example/teams/tool"), Login::parse("whole:1"));
        assert_eq!(login(&config, "b.example/tool"), Some(Login::Token("refresh".into())));
        for image in ["a.example:5000/tool", "a.example.org/tool", "c.example/a.example/tool"] {
            assert_eq!(login(&config, image), None, "{image}");
        }
    }

    #[test]
    fn the_helper_of_a_registry_comes_before_the_store_and_the_file() {
        let config = json!({
            "auths": { "a.example": entry("old:1"), "https://b.example": {}, "c.example": entry("file:3") },
            "credHelpers": { "a.example": "cloud", "c.example": "empty" },
            "credsStore": "store",
        });
        assert_eq!(login(&config, "a.example/tool"), Login::parse("cloud:a.example"));
        assert_eq!(login(&config, "b.example/tool"), Login::parse("store:https://b.example"));
        assert_eq!(login(&config, "c.example/tool"), Login::parse("file:3"));
        assert_eq!(login(&config, "busybox"), Login::parse("store:https://index.docker.io/v1/"));
    }
}
