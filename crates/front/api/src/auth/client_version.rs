//! Refuses a client of Windlass that names a version before the previous release.
//!
//! Other programs name none, and must never be refused: the API stays compatible for them.

use http::{HeaderMap, HeaderName};
use model::{Hinted, Refused, versions};

const VERSION: HeaderName = HeaderName::from_static("windlass-version");

pub(super) fn check(headers: &HeaderMap) -> Result<(), Refused> {
    let version = headers.get(VERSION).and_then(|value| value.to_str().ok()).unwrap_or_default();
    if !versions::is_too_old(version) {
        return Ok(());
    }
    Err(Refused::Conflict(Hinted::new(
        versions::too_old("the client", version, "the node"),
        "upgrade the client",
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(version: &str) -> Result<(), Refused> {
        check(&HeaderMap::from_iter([(VERSION, version.parse().unwrap())]))
    }

    #[test]
    fn only_a_client_that_names_an_old_version_is_refused() {
        let refusal = of("0.2.0").unwrap_err().to_string();
        assert!(refusal.contains("0.2.0") && refusal.contains(env!("CARGO_PKG_VERSION")));
        assert_eq!(of(versions::PREVIOUS), Ok(()));
        assert_eq!(check(&HeaderMap::new()), Ok(()));
    }
}
