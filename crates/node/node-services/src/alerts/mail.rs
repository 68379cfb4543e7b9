//! The mail server of the cluster: its settings, and whom it may write to.

use alert_sender::mail::{Security, Server};
use model::job::Fault;
use model::job::alerts::{is_mail_address, is_mail_domain};
use proto::job::MailServer;
use state_machine::State;

const DOMAINS_MAX: usize = 100;
const CA_BYTES_MAX: usize = 64 << 10;

/// The server for mail to this address, or why there is none.
pub fn server_for<'a>(state: &'a State, address: &str) -> Result<&'a MailServer, String> {
    let missing =
        "the cluster has no mail server; an operator sets one with `windlass alert mail-server`";
    let server = state.alerts().mail_server().ok_or(missing)?;
    if model::job::alerts::is_in_domains(address, &server.domains) {
        Ok(server)
    } else {
        Err(format!(
            "`{address}` is in none of the domains that may receive mail: {}",
            server.domains.join(", ")
        ))
    }
}

/// How to reach a server whose settings are [`completed`].
pub fn connection(server: &MailServer, password: Option<String>) -> Server {
    Server {
        host: server.host.clone(),
        port: server.port as u16,
        security: match server.tls.as_str() {
            "tls" => Security::Tls,
            "none" => Security::None,
            _ => Security::StartTls,
        },
        ca: server.ca.clone(),
        login: password.map(|password| (server.user.clone(), password)),
        from: server.from.clone(),
    }
}

/// The settings with their defaults, or their faults.
pub(super) fn completed(mut server: MailServer) -> Result<MailServer, Vec<Fault>> {
    if server.tls.is_empty() {
        server.tls = if server.port == 465 { "tls" } else { "starttls" }.to_owned();
    }
    let usual_port = match server.tls.as_str() {
        "starttls" => Some(587),
        "tls" => Some(465),
        "none" => Some(25),
        _ => None,
    };
    if server.port == 0 {
        server.port = usual_port.unwrap_or_default();
    }

    let MailServer { host, port, tls, from, domains, user, password, ca } = &server;
    let is_host = is_mail_domain(host) || host.parse::<std::net::IpAddr>().is_ok();
    let are_domains = (1..=DOMAINS_MAX).contains(&domains.len())
        && domains.iter().all(|domain| domain == "*" || is_mail_domain(domain));
    let is_user = user.len() <= 256 && !user.contains(char::is_control);
    let is_ca = ca.is_empty() || ca.len() <= CA_BYTES_MAX && alert_sender::mail::is_ca(ca);
    let checks = [
        (is_host, "host", "must be a name or an address, such as `mail.example.org`"),
        (*port <= 65_535, "port", "must be at most 65535"),
        (usual_port.is_some(), "tls", "must be `starttls`, `tls` or `none`"),
        (is_mail_address(from), "from", "must be one address, such as `windlass@example.org`"),
        (are_domains, "domains", "must be 1 to 100 domains such as `example.org`, or `*` for all"),
        (is_user, "user", "must be at most 256 bytes"),
        (user.is_empty() == password.is_none(), "password", "and `user` are needed together"),
        (tls != "none" || user.is_empty(), "tls", "is needed to send a password"),
        (is_ca && (tls != "none" || ca.is_empty()), "ca", "must be certificates in PEM, for TLS"),
    ];

    let faults = checks.into_iter().filter(|(is_good, ..)| !is_good);
    let faults = Vec::from_iter(faults.map(|(_, field, problem)| Fault::new(field, problem)));
    if faults.is_empty() { Ok(server) } else { Err(faults) }
}
