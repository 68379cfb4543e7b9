//! A certificate that the node issues from the cluster's authority.
//!
//! Each certificate has a new key, which is only kept in memory. Clients trust the authority, so losing the key is
//! harmless.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use api::tls::Certificate;
use client::failure::{Failure, chain};
use peer::{Authority, Clock, NodeKey};
use rustls::pki_types::ServerName;

use crate::names::names;

/// Limits for how often the certificate is checked.
const REFRESH_MIN: Duration = Duration::from_millis(100);
const REFRESH_MAX: Duration = Duration::from_secs(30);

/// Issues certificates for the API.
pub(super) struct IssuedCertificate {
    authority: Arc<Authority>,
    listen_ip: IpAddr,
    extra_names: Vec<ServerName<'static>>,
    life: Duration,
    clock: Clock,
    /// The names in the current certificate.
    names: Vec<ServerName<'static>>,
    issued_s: u64,
}

impl IssuedCertificate {
    /// Issues the first certificate.
    pub(super) fn issue(
        authority: Arc<Authority>,
        listen_ip: IpAddr,
        extra_names: Vec<ServerName<'static>>,
        life: Duration,
        clock: Clock,
    ) -> Result<(IssuedCertificate, Certificate), Failure> {
        let names = names(listen_ip, &extra_names);
        let mut own = IssuedCertificate {
            authority,
            listen_ip,
            extra_names,
            life,
            clock,
            names: Vec::new(),
            issued_s: 0,
        };
        let first = own.certify(names).map_err(|why| {
            Failure::new(format!("cannot issue a certificate for the API: {why}"))
        })?;
        Ok((own, first))
    }

    pub(super) fn refresh_interval(&self) -> Duration {
        (self.life / 60).clamp(REFRESH_MIN, REFRESH_MAX)
    }

    /// Issues a new certificate after two thirds of its lifetime, when the names of the machine have changed, or when
    /// the clock was set back.
    pub(super) fn refresh(&mut self) -> Result<Option<Certificate>, String> {
        let names = names(self.listen_ip, &self.extra_names);
        let renew_s = self.issued_s + self.life.as_secs() / 3 * 2;
        let is_fresh = (self.issued_s..renew_s).contains(&self.clock.now_s());
        if is_fresh && names == self.names {
            return Ok(None);
        }
        self.certify(names).map(Some)
    }

    fn certify(&mut self, names: Vec<ServerName<'static>>) -> Result<Certificate, String> {
        let text = |error: peer::Error| chain(&error);
        let key = NodeKey::generate().map_err(text)?;
        let now_s = self.clock.now_s();
        let made = self.authority.certify_server(&names, &key.public(), self.life, now_s);
        let made = Certificate::new(vec![made.map_err(text)?], key.to_der());
        let made = made.map_err(|error| error.to_string())?;
        self.names = names;
        self.issued_s = now_s;
        Ok(made)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    const DAY: u64 = 24 * 3600;

    #[test]
    fn it_is_renewed_in_time_and_after_the_clock_was_set_back() {
        let now_s = Arc::new(AtomicU64::new(4_000_000_000));
        let tells = now_s.clone();
        let clock = Clock::from_fn(move || tells.load(Ordering::SeqCst));
        let cluster = model::ClusterId(uuid::Uuid::from_u128(1));
        let authority = Authority::create(cluster, clock.now_s()).unwrap();
        let extra_names = vec![ServerName::try_from("alpha.example").unwrap()];
        let life = Duration::from_secs(30 * DAY);
        let listen_ip = "10.0.0.5".parse().unwrap();
        let (mut own, first) =
            IssuedCertificate::issue(authority.into(), listen_ip, extra_names, life, clock)
                .unwrap();
        assert!(first.is_for("alpha.example") && first.is_for("10.0.0.5"));
        assert!(!first.is_for("10.0.0.6"));
        let mut later = |seconds: i64| {
            now_s.fetch_add(seconds as u64, Ordering::SeqCst);
            own.refresh().unwrap()
        };
        assert!(later(20 * DAY as i64 - 1).is_none());
        let second = later(1).expect("it is time");
        assert_ne!(second.own(), first.own());
        assert!(second.check(4_000_000_000 + 49 * DAY).is_ok(), "it is valid for a full lifetime");
        assert!(later(1).is_none());
        assert!(later(-2).is_some(), "it could be not yet valid");

        let right_s = now_s.swap(0, Ordering::SeqCst);
        assert!(own.refresh().is_err_and(|why| why.contains("clock")));
        now_s.store(right_s, Ordering::SeqCst);
        assert!(own.refresh().unwrap().is_none(), "it has kept its certificate");
    }
}
