//! Decides which refusals of peers are worth a warning.
//!
//! A refused node tries again several times a second, for as long as its clock or its certificate is
//! wrong. That must not fill the log.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use tokio::time::Instant;

/// How long a warning is not repeated.
const REPEAT_INTERVAL: Duration = Duration::from_secs(600);
/// The maximum number of warnings within that time.
const WARNINGS_MAX: usize = 256;

/// When each host was last warned about, for each reason.
#[derive(Default)]
pub(crate) struct RefusalLog(BTreeMap<(IpAddr, String), Instant>);

impl RefusalLog {
    /// Records a refusal, and returns whether to warn about it.
    pub(crate) fn record(&mut self, host: IpAddr, why: &str, now: Instant) -> bool {
        self.0.retain(|_, warned| now - *warned < REPEAT_INTERVAL);

        let key = (host, why.to_owned());
        if self.0.len() >= WARNINGS_MAX || self.0.contains_key(&key) {
            return false;
        }
        self.0.insert(key, now);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_refusal_warns_once_per_interval() {
        let mut log = RefusalLog::default();
        let host = IpAddr::from([127, 0, 0, 1]);
        let start = Instant::now();

        assert!(log.record(host, "expired", start));
        assert!(!log.record(host, "expired", start + REPEAT_INTERVAL / 2));
        assert!(log.record(host, "revoked", start));
        assert!(log.record(IpAddr::from([127, 0, 0, 2]), "expired", start));
        assert!(log.record(host, "expired", start + REPEAT_INTERVAL));
    }

    #[test]
    fn warnings_about_many_hosts_are_limited() {
        let mut log = RefusalLog::default();
        let hosts = (0..1_000_u32).map(|number| IpAddr::from(number.to_be_bytes()));
        let warned = hosts.filter(|host| log.record(*host, "expired", Instant::now()));
        assert_eq!(warned.count(), WARNINGS_MAX);
    }
}
