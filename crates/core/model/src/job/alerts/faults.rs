//! Validates alerts, as far as that needs nothing of the cluster.

use std::collections::BTreeSet;

use super::target::{AlertTarget, Format, TextOrSecret, Webhook};
use super::{ALERTS_MAX, Alert, AlertKind};
use crate::job::faults::{Fault, Faults, is_simple_name};
use crate::text::abridged;

/// The maximum length of a URL, and of the value of a header, in bytes.
const TEXT_BYTES_MAX: usize = 2_000;
const HEADERS_MAX: usize = 8;
/// The beginnings of the headers that Windlass sets itself, or that change how a request is read.
const RESERVED_HEADERS: [&str; 7] =
    ["host", "connection", "content-", "transfer-encoding", "expect", "user-agent", "webhook-"];

impl AlertTarget {
    /// All faults of a receiver in this field.
    pub fn faults(&self, field: &str) -> Vec<Fault> {
        let mut faults = Faults::default();
        faults.alert_target(field, self);
        faults.into()
    }
}

impl Faults {
    /// Checks the alerts of a schedule, whose fields begin with `at`.
    pub(crate) fn alerts(&mut self, at: &str, alerts: &[Alert]) {
        let is_misplaced =
            !at.is_empty() && alerts.iter().any(|alert| alert.on == AlertKind::Approval);
        self.check(
            !is_misplaced,
            &format!("{at}on.approval"),
            "is for the `on` at the top of the job",
        );
        self.check(alerts.len() <= ALERTS_MAX, &format!("{at}on"), "has more than 16 receivers");
        for Alert { on, target, .. } in alerts.iter().take(ALERTS_MAX) {
            self.alert_target(&format!("{at}on.{on}"), target);
        }
    }

    pub(crate) fn alerts_of_runs(&mut self, alerts: &[Alert]) {
        for alert in alerts.iter().filter(|alert| !AlertKind::OF_RUNS.contains(&alert.on)) {
            self.add(&format!("on.{}", alert.on), "is only for schedules");
        }
        if !alerts.is_empty() {
            self.alerts("", alerts);
        }
    }

    fn alert_target(&mut self, field: &str, target: &AlertTarget) {
        match target {
            AlertTarget::Webhook(webhook) => self.webhook(field, webhook),
            AlertTarget::Mail { address, .. } => {
                let problem = format!(
                    "`{}` is not one mail address such as `ann@example.org`",
                    abridged(address)
                );
                self.check(is_mail_address(address), field, &problem);
            }
            AlertTarget::Receiver(name) => {
                let problem = format!("`{}` is not the name of a receiver", abridged(name));
                self.check(is_simple_name(name), field, &problem);
            }
            AlertTarget::Job(_) => {}
        }
    }

    fn webhook(&mut self, field: &str, webhook: &Webhook) {
        match &webhook.url {
            TextOrSecret::Text(url) => {
                let problem = format!(
                    "`{}` is not an `http://` or `https://` URL in ASCII, with a valid port and without a user",
                    abridged(url)
                );
                self.check(is_url(url), field, &problem);
            }
            TextOrSecret::Secret(secret) => self.secret_name(field, &secret.name),
        }

        if let Some(secret) = &webhook.secret {
            let problem =
                "only a `webhook` is signed; a URL in a secret is `slack: {secret: NAME}`";
            self.check(webhook.format == Format::Webhook, field, problem);
            self.secret_name(field, &secret.name);
        }

        self.headers(field, webhook);
    }

    fn headers(&mut self, field: &str, webhook: &Webhook) {
        self.check(webhook.headers.len() <= HEADERS_MAX, field, "has more than 8 headers");

        let mut names = BTreeSet::new();
        for (name, value) in webhook.headers.iter().take(HEADERS_MAX) {
            let lower = name.to_ascii_lowercase();
            let is_reserved = RESERVED_HEADERS.iter().any(|prefix| lower.starts_with(prefix));
            let is_name = is_simple_name(name) && !is_reserved;
            let name = abridged(name);
            self.check(is_name, field, &format!("`{name}` is not a header that can be set"));
            self.check(names.insert(lower), field, &format!("`{name}` is given twice"));

            match value {
                TextOrSecret::Text(text) => {
                    let is_line = text.bytes().all(|byte| (b' '..=b'~').contains(&byte));
                    let problem = format!("`{name}` needs one line of ASCII, at most 2,000 bytes");
                    self.check(is_line && text.len() <= TEXT_BYTES_MAX, field, &problem);
                }
                TextOrSecret::Secret(secret) => self.secret_name(field, &secret.name),
            }
        }
    }
}

/// Whether a webhook can have this URL.
pub fn is_url(url: &str) -> bool {
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
    let host = rest.and_then(|rest| rest.split(['/', '?', '#']).next()).unwrap_or_default();
    let is_printable = url.bytes().all(|byte| byte.is_ascii_graphic());
    let is_host = !host.is_empty() && !host.contains('@') && host_port::parse(host).is_some();
    is_printable && url.len() <= TEXT_BYTES_MAX && is_host
}

/// Whether this is one address. It cannot have `%`, `!` or quotes, with which some servers pass a
/// mail on to another domain than the one that was checked.
pub fn is_mail_address(address: &str) -> bool {
    let is_word = |word: &str| {
        !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "_+-='".contains(c))
    };
    address.split_once('@').is_some_and(|(local, domain)| {
        local.len() <= 64 && local.split('.').all(is_word) && is_mail_domain(domain)
    })
}

/// Whether an address is in one of these domains, of which `*` is any.
pub fn is_in_domains(address: &str, domains: &[String]) -> bool {
    let own = address.rsplit('@').next().unwrap_or_default();
    domains.iter().any(|domain| domain == "*" || domain.eq_ignore_ascii_case(own))
}

/// Whether this can follow the `@` of an address.
pub fn is_mail_domain(domain: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.trim_matches('-') == label
            && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
    };
    domain.len() <= 189 && domain.split('.').all(is_label)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_one_mailbox_in_one_domain() {
        for good in ["root@localhost", "ann.o'hara+cron@mail.example.org"] {
            assert!(is_mail_address(good), "{good}");
        }
        let others = ["a@x.org,b@y.org", "a%y.org@x.org", "y.org!a@x.org", "\"a@y.org\"@x.org"];
        for bad in others.into_iter().chain(["root", "Ann <a@x.org>", "a@x.org\nBcc: b", "a@"]) {
            assert!(!is_mail_address(bad), "{bad}");
        }
    }

    #[test]
    fn a_header_is_one_line_and_not_one_of_the_request_itself() {
        let is_valid = |name: &str, value: &str| {
            let url = TextOrSecret::parse("https://example.org/");
            let headers = vec![(name.to_owned(), TextOrSecret::parse(value))];
            let webhook = Webhook { headers, ..Webhook::new(Format::Ntfy, url) };
            AlertTarget::Webhook(webhook).faults("on").is_empty()
        };
        assert!(is_valid("Priority", "high") && is_valid("Authorization", "secret:token"));
        assert!(
            !is_valid("Host", "a") && !is_valid("Content-Length", "1") && !is_valid("a b", "c")
        );
        assert!(!is_valid("Title", "a\r\nHost: b"));
    }

    #[test]
    fn the_port_of_a_url_is_a_number_of_sixteen_bits() {
        assert!(
            ["http://a", "http://a:65535/b:c", "https://[::1]", "http://[::1]:80"]
                .into_iter()
                .all(is_url)
        );
        assert!(
            !["http://a:65536", "http://a:8o80/", "http://[::1]:99999"].into_iter().any(is_url)
        );
    }
}
