//! Pulls one image, for as long as that makes progress.

use std::io::{BufRead, Read};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE;
use model::text;
use proto::supervisor::EngineTraits;
use serde_json::{Value, json};

use super::client::{Engine, Error, escape, shorten};
use super::progress::{Phase, Progress};

const LINE_BYTES_MAX: u64 = 1 << 20;
const REPORT_INTERVAL: Duration = Duration::from_millis(500);
/// How many times as long a pull may be silent while the engine has other things to do than to download it.
const BUSY_FACTOR: u32 = 60;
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

impl Engine {
    /// Pulls an image. It fails if a download makes no progress for `stall`. `login` is `USER:PASSWORD`.
    pub fn pull(
        &self,
        image: &str,
        login: Option<&str>,
        traits: &EngineTraits,
        stall: Duration,
        mut report: impl FnMut(String),
    ) -> Result<(), PullError> {
        // Without a tag, an engine pulls all of them.
        let has_tag = image.rsplit('/').next().is_some_and(|last| last.contains(':'));
        let tag = if has_tag { "" } else { "&tag=latest" };
        let request = format!("POST /images/create?fromImage={}{tag}", escape(image));
        let header =
            login.map(|login| authorization(image, login)).transpose()?.unwrap_or_default();

        let stalled = |after: Duration| {
            let time = text::duration_ms(after.as_millis() as u64);
            PullError::Transient(format!("it has made no progress for {time}"))
        };
        let mut changed = Instant::now();
        let mut patience = stall;
        let failed = |error: Error, since: Instant, patience| {
            if since.elapsed() >= patience { stalled(patience) } else { PullError::from(error) }
        };
        let opened = self.with_timeout(stall).open(&request, &header, &Value::Null);
        let mut body = opened.map_err(|error| failed(error, changed, stall))?;

        let mut progress = Progress::new(!traits.podman_version.is_empty());
        let mut line = Vec::new();
        let mut reported = None::<(Instant, Phase)>;
        while changed.elapsed() < patience {
            line.clear();
            let read = (body.get_ref().set_read_timeout(Some(patience)))
                .and_then(|()| body.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line));
            if read.map_err(|error| failed(error.into(), changed, patience))? == 0 {
                return Ok(());
            }

            let event: Value = serde_json::from_slice(&line).unwrap_or_default();
            if let Some(message) =
                event["error"].as_str().or(event["errorDetail"]["message"].as_str())
            {
                return Err(refused(&shorten(message)));
            }

            if progress.advance(&event) {
                let phase = progress.phase();
                changed = Instant::now();
                patience = if phase == Phase::Downloading { stall } else { stall * BUSY_FACTOR };
                let is_report_due = reported
                    .is_none_or(|(at, last)| last != phase || at.elapsed() >= REPORT_INTERVAL);
                if is_report_due {
                    reported = Some((changed, phase));
                    report(progress.to_string());
                }
            }
        }
        Err(stalled(patience))
    }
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
    fn pull(first: &str, again: &str, stall_ms: u64) -> (Result<(), PullError>, Vec<String>) {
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
            engine.pull(
                "tool",
                None,
                &EngineTraits::default(),
                Duration::from_millis(stall_ms),
                |text| told.push(text),
            )
        });
        (pulled, told)
    }

    #[test]
    fn a_pull_without_progress_ends_whether_the_engine_is_silent_or_not() {
        let begun =
            r#"{"id":"a","status":"Downloading","progressDetail":{"current":2048,"total":9000}}"#;
        for again in ["", begun, r#"{"id":"a","status":"Retrying in 5 seconds"}"#] {
            let (pulled, told) = pull(begun, again, 300);
            assert_eq!(
                pulled,
                Err(PullError::Transient("it has made no progress for 300ms".into()))
            );
            assert!(told.iter().all(|text| text == "0 of 1 layers are complete, 2 KiB downloaded"));
        }
    }

    #[test]
    fn a_pull_that_waits_for_its_engine_is_given_far_longer() {
        // On a busy machine, the engine may not even answer in this time.
        let answered = std::iter::repeat_with(|| pull(r#"{"id":"a","status":"Waiting"}"#, "", 25));
        let (pulled, told) = answered.take(100).find(|(_, told)| !told.is_empty()).unwrap();
        let time = text::duration_ms(25 * u64::from(BUSY_FACTOR));
        assert_eq!(
            pulled,
            Err(PullError::Transient(format!("it has made no progress for {time}")))
        );
        assert!(told[0].ends_with("; it waits for other pulls of the engine"), "{told:?}");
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
