//! The version of Docker's API in which an engine is called.
//!
//! No version is accepted by all engines in use: Docker 20.10 speaks up to 1.41, Docker 29.0 nothing below 1.44, and
//! paths without a version are deprecated. Each response names the engine's highest version, also one that refuses a
//! version. So the first call simply tries the preferred one, and a call that is refused is repeated in the engine's.
//! A ping beforehand would cost each shim a call, and would miss an engine that is replaced later.

/// A version such as 1.41.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ApiVersion {
    major: u32,
    minor: u32,
}

impl ApiVersion {
    /// That of Docker 28.2. The calls of this crate mean the same in all versions from 1.41 to this one.
    pub(super) const PREFERRED: ApiVersion = ApiVersion { major: 1, minor: 50 };

    /// Reads the value of the header `Api-Version`.
    pub(super) fn parse(value: &[u8]) -> Option<ApiVersion> {
        let mut numbers = str::from_utf8(value).ok()?.trim().split('.').map(str::parse);
        Some(ApiVersion { major: numbers.next()?.ok()?, minor: numbers.next()?.ok()? })
    }

    /// Puts it into a request such as `GET /info`. The calls of Podman's own API name their version.
    pub(super) fn add_to(self, request: &str) -> String {
        if request.contains(" /v4.0.0/libpod/") {
            return request.to_owned();
        }
        request.replacen(" /", &format!(" /v{}.{}/", self.major, self.minor), 1)
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::ops::RangeInclusive;
    use std::os::unix::net::UnixListener;

    use serde_json::Value;

    use crate::engine::Engine;

    /// Makes one call to an engine that speaks these minor versions. Returns those of its requests.
    fn call(engine: &Engine, listener: &UnixListener, spoken: RangeInclusive<u32>) -> Vec<u32> {
        let serve = || {
            let mut asked = Vec::new();
            while asked.last().is_none_or(|minor| !spoken.contains(minor)) {
                let (mut stream, _) = listener.accept().unwrap();
                let lines = BufReader::new(&stream).lines().map(Result::unwrap);
                let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
                let minor = head[0].strip_prefix("GET /v1.").unwrap()[..2].parse().unwrap();
                let status = if spoken.contains(&minor) { 200 } else { 400 };
                let highest = spoken.end();
                write!(stream, "HTTP/1.0 {status} X\r\nApi-Version: 1.{highest}\r\n\r\n").unwrap();
                asked.push(minor);
            }
            asked
        };
        let engine = engine.clone();
        let caller = std::thread::spawn(move || engine.call("GET /info", &Value::Null).unwrap());
        let asked = serve();
        caller.join().unwrap();
        asked
    }

    #[test]
    fn the_version_follows_an_engine_through_its_upgrades() {
        let dir = tempfile::tempdir().unwrap();
        let listener = UnixListener::bind(dir.path().join("sock")).unwrap();
        let engine = Engine::new(dir.path().join("sock"));
        let asked = |spoken| call(&engine, &listener, spoken);

        assert_eq!(asked(44..=52), [50]);
        assert_eq!(asked(44..=52), [50]);
        assert_eq!(asked(12..=41), [50, 41]);
        assert_eq!(asked(12..=41), [41]);
        assert_eq!(asked(60..=70), [41, 70]);
        assert_eq!(asked(60..=70), [70]);
    }
}
