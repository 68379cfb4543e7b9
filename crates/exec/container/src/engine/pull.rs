//! Pulls one image, for as long as that makes progress.
//!
//! It must never take the end of the engine's stream for success: that also ends when the engine dies.

use std::io::{BufRead, Read};
use std::time::{Duration, Instant};

use model::text;
use serde_json::Value;

use super::client::{Body, Engine, Error, escape, shorten};
use super::image_records::Image;
use super::logins::Login;
use super::progress::{Phase, Progress};
use super::pull_failure::{Failure, FailureKind};
use super::reference::Reference;

const LINE_BYTES_MAX: u64 = 1 << 20;
const REPORT_INTERVAL: Duration = Duration::from_millis(500);

/// For how long a pull may make no progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Patience {
    /// While it waits for the registry.
    pub registry: Duration,
    /// While the engine unpacks it, or downloads other images first.
    pub engine: Duration,
}

/// Requests about one image that an engine passes on to the registry.
pub(super) struct Remote<'a> {
    pub(super) engine: &'a Engine,
    pub(super) is_podman: bool,
    pub(super) name: &'a Reference,
    pub(super) patience: Patience,
}

impl Remote<'_> {
    /// Pulls the image, and returns it.
    pub(super) fn pull(&self, login: &Login, report: &dyn Fn(String)) -> Result<Image, Failure> {
        let name = self.name.in_full();
        let request = format!("POST /images/create?fromImage={}", escape(&name));
        let followed = self.open(&request, login).and_then(|body| self.follow(body, report));
        let progress = followed.map_err(|failure| self.second_opinion(failure, login))?;

        let inspected = self.engine.find(&format!("GET /images/{name}/json"))?.unwrap_or_default();
        let delivered = Image::of(&inspected).filter(|image| progress.has_delivered(&image.id));
        delivered
            .ok_or_else(|| Failure::new(FailureKind::Outage, "the engine has cut the pull off"))
    }

    /// Asks the registry whether this login may pull the image, whose name has a digest and which the engine has.
    pub(super) fn check_access(&self, login: &Login) -> Result<(), Failure> {
        // Podman asks for the manifest in each pull. Docker does not for a digest that it knows.
        if self.is_podman {
            return self.pull(login, &|_| ()).map(drop);
        }
        self.ask_for_manifest(login)
    }

    /// Only Docker has this call.
    fn ask_for_manifest(&self, login: &Login) -> Result<(), Failure> {
        self.open(&format!("GET /distribution/{}/json", self.name.in_full()), login).map(drop)
    }

    /// With containerd's image store, Docker says a bare `not found` for any 404, also for that of a proxy. Its call for
    /// the manifest reads the body of the response.
    fn second_opinion(&self, failure: Failure, login: &Login) -> Failure {
        let is_bare = failure.kind == FailureKind::NoSuchImage
            && failure.message.ends_with(": not found)")
            && !failure.message.contains("no matching manifest");
        if self.is_podman || !is_bare {
            return failure;
        }
        let passed = Failure::new(FailureKind::Unclear, "a request was answered with status 404");
        self.ask_for_manifest(login).err().unwrap_or(passed)
    }

    fn open(&self, request: &str, login: &Login) -> Result<Body, Failure> {
        let header = login.header(&self.name.registry, self.is_podman);
        let asked = Instant::now();
        let engine = self.engine.with_timeout(self.patience.registry);
        let opened = engine.open(request, &header, &Value::Null);
        opened.map_err(|error| self.failed(error, asked, self.patience.registry))
    }

    /// Reads the events of a pull to their end.
    fn follow(&self, mut body: Body, report: &dyn Fn(String)) -> Result<Progress, Failure> {
        let mut progress = Progress::new(self.is_podman);
        let mut changed = Instant::now();
        let mut patience = self.patience.registry;
        let mut line = Vec::new();
        let mut reported = None::<(Instant, Phase)>;
        while changed.elapsed() < patience {
            line.clear();
            let read = (body.get_ref().set_read_timeout(Some(patience)))
                .and_then(|()| body.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line));
            if read.map_err(|error| self.failed(error.into(), changed, patience))? == 0 {
                return Ok(progress);
            }

            let event: Value = serde_json::from_slice(&line).unwrap_or_default();
            if let Some(message) =
                event["error"].as_str().or(event["errorDetail"]["message"].as_str())
            {
                // Podman names the cause last, after the name has come several times.
                let whole = Failure::of_message(message, &self.name.repository);
                return Err(Failure::new(whole.kind, shorten(&whole.message)));
            }

            if progress.advance(&event) {
                let phase = progress.phase();
                changed = Instant::now();
                patience = match phase {
                    Phase::Downloading => self.patience.registry,
                    _ => self.patience.engine,
                };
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

    fn failed(&self, error: Error, changed: Instant, patience: Duration) -> Failure {
        if matches!(error, Error::NoAnswer(_)) && changed.elapsed() >= patience {
            return stalled(patience);
        }
        Failure::of_call(error, &self.name.repository)
    }
}

fn stalled(after: Duration) -> Failure {
    let time = text::duration_ms(after.as_millis() as u64);
    Failure::new(FailureKind::Stall, format!("it has made no progress for {time}"))
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::io::{BufReader, Write};
    use std::os::unix::net::{UnixListener, UnixStream};

    use super::*;

    const LONG: Duration = Duration::from_secs(600);
    const SHORT: Duration = Duration::from_millis(300);
    const DOWNLOADING: &str =
        r#"{"id":"a","status":"Downloading","progressDetail":{"current":2048,"total":9000}}"#;

    /// An engine that has the image `tool` with the id `sha256:0123456789abcdef`.
    #[derive(Default)]
    struct Mock {
        is_podman: bool,
        events: &'static str,
        /// What it repeats after `events` until the client leaves. With `None` it closes the connection.
        then: Option<&'static str>,
        /// Its error for a request for the manifest.
        manifest_error: &'static str,
    }

    impl Mock {
        fn pull(&self, registry: Duration, engine: Duration) -> (Result<(), Failure>, Vec<String>) {
            let dir = tempfile::tempdir().unwrap();
            let socket = dir.path().join("sock");
            let listener = UnixListener::bind(&socket).unwrap();
            let told = RefCell::new(Vec::new());
            let pulled = std::thread::scope(|scope| {
                scope.spawn(|| while self.answer(listener.accept().unwrap().0) {});
                let remote = Remote {
                    engine: &Engine::new(&socket),
                    is_podman: self.is_podman,
                    name: &Reference::parse("tool"),
                    patience: Patience { registry, engine },
                };
                let pulled = remote.pull(&Login::Anonymous, &|text| told.borrow_mut().push(text));
                UnixStream::connect(&socket).unwrap();
                pulled
            });
            (pulled.map(drop), told.take())
        }

        /// Returns whether there was a request.
        fn answer(&self, mut stream: UnixStream) -> bool {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: String = lines.take_while(|line| !line.is_empty()).collect();
            if head.contains("/images/create") {
                let _ = write!(stream, "HTTP/1.0 200 OK\r\n\r\n{}\n", self.events);
                if let Some(again) = self.then {
                    while !again.is_empty() && writeln!(stream, "{again}").is_ok() {}
                    let _ = std::io::copy(&mut stream, &mut std::io::sink());
                }
            } else if head.contains("/distribution/") {
                let said = serde_json::json!({ "message": self.manifest_error });
                let _ = write!(stream, "HTTP/1.0 500 Error\r\n\r\n{said}");
            } else {
                let _ =
                    write!(stream, "HTTP/1.0 200 OK\r\n\r\n{{\"Id\":\"sha256:0123456789abcdef\"}}");
            }
            !head.is_empty()
        }

        fn failure(&self) -> Option<FailureKind> {
            self.pull(LONG, LONG).0.err().map(|failure| failure.kind)
        }
    }

    #[test]
    fn a_pull_that_is_cut_off_fails_although_an_older_image_has_the_name() {
        for (is_podman, events, is_whole) in [
            (false, "", false),
            (false, r#"{"id":"a","status":"Pull complete"}"#, false),
            (false, r#"{"status":"Status: Downloaded newer im"#, false),
            (false, r#"{"status":"Status: Downloaded newer image for tool:latest"}"#, true),
            (false, r#"{"status":"Status: Image is up to date for tool:latest"}"#, true),
            (true, "", false),
            (true, r#"{"id":"ba9876543210","status":"Download complete"}"#, false),
            (true, r#"{"id":"0123456789ab","status":"Download complete"}"#, true),
        ] {
            let failure = Mock { is_podman, events, ..Mock::default() }.failure();
            assert_eq!(failure, (!is_whole).then_some(FailureKind::Outage), "{events}");
        }
    }

    #[test]
    fn a_pull_without_progress_ends_whether_the_engine_is_silent_or_not() {
        for again in ["", DOWNLOADING, r#"{"id":"a","status":"Retrying in 5 seconds"}"#] {
            let mock = Mock { events: DOWNLOADING, then: Some(again), ..Mock::default() };
            let (pulled, told) = mock.pull(SHORT, LONG);
            assert_eq!(pulled, Err(stalled(SHORT)));
            assert!(told.iter().all(|text| text == "0 of 1 layers are complete, 2 KiB downloaded"));
        }
    }

    #[test]
    fn a_pull_that_waits_for_its_engine_has_a_limit_of_its_own() {
        let events = r#"{"id":"a","status":"Waiting"}"#;
        let (pulled, told) = Mock { events, then: Some(""), ..Mock::default() }.pull(LONG, SHORT);
        assert_eq!(pulled, Err(stalled(SHORT)));
        assert!(told[0].ends_with("; it waits for other pulls of the engine"), "{told:?}");
    }

    #[test]
    fn a_bare_not_found_is_a_wrong_name_only_if_the_registry_says_so() {
        let events = r#"{"error":"failed to resolve reference \"tool\": tool: not found"}"#;
        let failure = |manifest_error| Mock { events, manifest_error, ..Mock::default() }.failure();
        assert_eq!(failure("manifest unknown"), Some(FailureKind::NoSuchImage));
        assert_eq!(failure("error parsing HTTP 404 response body"), Some(FailureKind::Unclear));
    }
}
