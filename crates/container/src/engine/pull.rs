//! Pulls one image, for as long as that makes progress.

use std::collections::BTreeMap;
use std::io::{BufRead, Read};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE;
use model::text;
use serde_json::{Value, json};

use super::client::{Engine, Error, escape, shorten};

const LINE_BYTES_MAX: u64 = 1 << 20;
/// What registries and engines say if trying again cannot help. Engines answer most of it with status 500.
const FINAL: [(&str, &[&str]); 2] = [
    (
        "there is no such image",
        &[
            "manifest unknown",
            "name unknown",
            "not found",
            "no matching manifest",
            "invalid reference",
        ],
    ),
    (
        "access is denied; check the name and the registry's secret",
        &[
            "unauthorized",
            "denied",
            "authentication required",
            "no basic auth",
            "incorrect username",
            "invalid username",
        ],
    ),
];

/// Why a node does not have an image.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PullError {
    /// Trying again cannot help.
    #[error("{0}")]
    Final(String),
    /// Another try may succeed.
    #[error("{0}")]
    Transient(String),
}

impl From<Error> for PullError {
    fn from(error: Error) -> PullError {
        match error {
            Error::Refused { message, .. } => refused(&message),
            error => PullError::Transient(error.to_string()),
        }
    }
}

fn refused(message: &str) -> PullError {
    let lower = message.to_lowercase();
    // Errors of the network and of the engine's own disk may have the same words.
    let is_local = ["dial tcp", "permission denied"].iter().any(|words| lower.contains(words));
    match FINAL.iter().find(|(_, signs)| !is_local && signs.iter().any(|sign| lower.contains(sign)))
    {
        Some((meaning, _)) => PullError::Final(format!("{meaning} ({message})")),
        None => PullError::Transient(message.to_owned()),
    }
}

/// How far one layer is.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Layer {
    downloaded: u64,
    extracted: u64,
    size: u64,
    is_complete: bool,
}

impl Engine {
    /// Pulls an image. It fails if there is no progress for `stall`. `login` is `USER:PASSWORD`.
    pub fn pull(
        &self,
        image: &str,
        login: Option<&str>,
        stall: Duration,
        mut progress: impl FnMut(String),
    ) -> Result<(), PullError> {
        // Without a tag, an engine pulls all of them.
        let has_tag = image.rsplit('/').next().is_some_and(|last| last.contains(':'));
        let tag = if has_tag { "" } else { "&tag=latest" };
        let request = format!("POST /images/create?fromImage={}{tag}", escape(image));
        let header =
            login.map(|login| authorization(image, login)).transpose()?.unwrap_or_default();
        let stalled = || {
            let time = text::duration_ms(stall.as_millis() as u64);
            PullError::Transient(format!("it has made no progress for {time}"))
        };
        let mut changed = Instant::now();
        let failed = |error: Error, since: Instant| match since.elapsed() >= stall {
            true => stalled(),
            false => PullError::from(error),
        };
        let opened = self.with_timeout(stall).open(&request, &header, &Value::Null);
        let mut body = opened.map_err(|error| failed(error, changed))?;
        let (mut layers, mut line) = (BTreeMap::new(), Vec::new());
        while changed.elapsed() < stall {
            line.clear();
            let read = body.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line);
            if read.map_err(|error| failed(error.into(), changed))? == 0 {
                return Ok(());
            }
            let event: Value = serde_json::from_slice(&line).unwrap_or_default();
            if let Some(message) =
                event["error"].as_str().or(event["errorDetail"]["message"].as_str())
            {
                return Err(refused(&shorten(message)));
            }
            if advance(&mut layers, &event) {
                changed = Instant::now();
                progress(describe(&layers));
            }
        }
        Err(stalled())
    }
}

/// Returns whether the event is progress. An engine also reports that it waits, or tries again.
fn advance(layers: &mut BTreeMap<String, Layer>, event: &Value) -> bool {
    let (Some(id), Some(status)) = (event["id"].as_str(), event["status"].as_str()) else {
        return false;
    };
    let number = |name: &str| event["progressDetail"][name].as_u64().unwrap_or(0);
    let before = layers.get(id).copied();
    let mut layer = before.unwrap_or_default();
    match status {
        "Pulling fs layer" => {}
        "Downloading" => (layer.downloaded, layer.size) = (number("current"), number("total")),
        "Download complete" => layer.downloaded = layer.size,
        "Extracting" => layer.extracted = number("current"),
        "Pull complete" | "Already exists" => layer.is_complete = true,
        _ => return false,
    }
    layers.insert(id.to_owned(), layer);
    before != Some(layer)
}

fn describe(layers: &BTreeMap<String, Layer>) -> String {
    let complete = layers.values().filter(|layer| layer.is_complete).count();
    let bytes = layers.values().fold(0, |sum: u64, layer| sum.saturating_add(layer.downloaded));
    format!("{complete} of {} layers are complete, {} downloaded", layers.len(), text::size(bytes))
}

fn authorization(image: &str, login: &str) -> Result<String, PullError> {
    let invalid = || PullError::Final("the registry's secret is not USER:PASSWORD".to_owned());
    let (user, password) =
        login.trim_end_matches(['\r', '\n']).split_once(':').ok_or_else(invalid)?;
    let is_host = |first: &&str| first.contains(['.', ':']) || *first == "localhost";
    let registry = image.split_once('/').map(|(first, _)| first).filter(is_host);
    let login =
        json!({ "username": user, "password": password, "serveraddress": registry.unwrap_or("") });
    Ok(format!("X-Registry-Auth: {}\r\n", BASE64_URL_SAFE.encode(login.to_string())))
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::net::UnixListener;

    use super::*;

    /// Pulls from an engine that sends `first`, and then `again` until the connection is closed.
    fn pull(first: &str, again: &str) -> (Result<(), PullError>, Vec<String>) {
        let dir = tempfile::tempdir().unwrap();
        let listener = UnixListener::bind(dir.path().join("sock")).unwrap();
        let mut told = Vec::new();
        let pulled = std::thread::scope(|scope| {
            scope.spawn(|| {
                let (mut stream, _) = listener.accept().unwrap();
                let _ = write!(stream, "HTTP/1.0 200 OK\r\n\r\n{first}\n");
                while !again.is_empty() && writeln!(stream, "{again}").is_ok() {}
                let _ = std::io::copy(&mut stream, &mut std::io::sink());
            });
            let engine = Engine::new(dir.path().join("sock"));
            engine.pull("tool", None, Duration::from_millis(300), |text| told.push(text))
        });
        (pulled, told)
    }

    #[test]
    fn a_pull_without_progress_ends_whether_the_engine_is_silent_or_not() {
        let begun =
            r#"{"id":"a","status":"Downloading","progressDetail":{"current":2048,"total":9000}}"#;
        for again in ["", begun, r#"{"id":"a","status":"Retrying in 5 seconds"}"#] {
            let (pulled, told) = pull(begun, again);
            assert_eq!(
                pulled,
                Err(PullError::Transient("it has made no progress for 300ms".into()))
            );
            assert!(told.iter().all(|text| text == "0 of 1 layers are complete, 2 KiB downloaded"));
        }
    }

    #[test]
    fn only_errors_of_the_name_and_the_password_are_final() {
        let is_final = |message| matches!(refused(message), PullError::Final(_));
        assert!(is_final("manifest for a:1 not found: manifest unknown: manifest unknown"));
        assert!(is_final(
            "pull access denied for a, repository does not exist or may require 'docker login'"
        ));
        assert!(!is_final("Get \"https://a/v2/\": dial tcp: lookup a: host not found"));
        assert!(!is_final("toomanyrequests: You have reached your pull rate limit"));
    }
}
