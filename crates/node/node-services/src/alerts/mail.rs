//! The mail server of the cluster: its settings, and whom it may write to.

use std::net::IpAddr;

use alert_sender::mail::{Login, Security, Server};
use alert_sender::{Error, oauth};
use model::job::Fault;
use model::job::alerts::{is_mail_address, is_mail_domain, is_url};
use proto::job::{MailOauth, MailServer, SecretRef};
use state_machine::State;

const DOMAINS_MAX: usize = 100;
const CA_BYTES_MAX: usize = 64 << 10;
/// The longest id of a client, and the longest scope.
const OAUTH_TEXT_BYTES_MAX: usize = 1000;
/// The host of Microsoft's token endpoints, and the scope that its mail servers require of an application.
const MICROSOFT_HOST: &str = "login.microsoftonline.com";
const MICROSOFT_SCOPE: &str = "https://outlook.office365.com/.default";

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

/// Whether a change of leader would send mail to another machine.
pub(crate) fn depends_on_leader(state: &State, server: &MailServer) -> bool {
    let control_nodes = state.members().iter().filter(|(_, member)| member.roles.control);
    is_loopback(&server.host) && control_nodes.count() > 1
}

fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|it: IpAddr| it.is_loopback())
}

/// The named secrets in the settings, each with the name of its field.
pub fn secrets(server: &mut MailServer) -> Vec<(&'static str, &mut SecretRef)> {
    let mut fields = vec![("password", &mut server.password)];
    if let Some(oauth) = server.oauth.as_deref_mut() {
        fields.push(("oauth.client_secret", &mut oauth.client_secret));
        fields.push(("oauth.refresh_token", &mut oauth.refresh_token));
    }
    fields.into_iter().filter_map(|(field, secret)| Some((field, secret.as_mut()?))).collect()
}

/// How to reach a server whose settings are [`completed`]. `open` returns the value of a secret.
pub fn connection(
    server: &MailServer,
    open: impl Fn(&model::SecretRef) -> Result<String, Error>,
) -> Result<Server, Error> {
    let value = |secret: &Option<SecretRef>| secret.clone().map(|it| open(&it.into())).transpose();
    let trimmed = |text: String| text.trim().to_owned();
    let login = match &server.oauth {
        Some(oauth) => Login::Oauth(oauth::Client {
            token_url: oauth.token_url.clone(),
            id: oauth.client_id.clone(),
            secret: value(&oauth.client_secret)?.map(trimmed).unwrap_or_default(),
            scope: oauth.scope.clone(),
            refresh_token: value(&oauth.refresh_token)?.map(trimmed),
        }),
        None => value(&server.password)?.map_or(Login::None, Login::Password),
    };

    Ok(Server {
        host: server.host.clone(),
        port: server.port as u16,
        security: match server.tls.as_str() {
            "tls" => Security::Tls,
            "none" => Security::None,
            _ => Security::StartTls,
        },
        ca: server.ca.clone(),
        user: server.user.clone(),
        login,
        from: server.from.clone(),
    })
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
    if let Some(oauth) = &mut server.oauth
        && oauth.scope.is_empty()
        && host_of(&oauth.token_url) == MICROSOFT_HOST
    {
        oauth.scope = MICROSOFT_SCOPE.to_owned();
    }

    let MailServer { host, port, tls, from, domains, user, password, ca, oauth } = &server;
    let has_login = password.is_some() || oauth.is_some();
    let is_host = is_mail_domain(host) || host.parse::<IpAddr>().is_ok();
    let are_domains = (1..=DOMAINS_MAX).contains(&domains.len())
        && domains.iter().all(|domain| domain == "*" || is_mail_domain(domain));
    let is_user = user.len() <= 256 && !user.contains(char::is_control);
    let is_ca = ca.is_empty() || ca.len() <= CA_BYTES_MAX && alert_sender::mail::is_ca(ca);
    let mut checks = vec![
        (is_host, "host", "must be a name or an address, such as `mail.example.org`"),
        (*port <= 65_535, "port", "must be at most 65535"),
        (usual_port.is_some(), "tls", "must be `starttls`, `tls` or `none`"),
        (is_mail_address(from), "from", "must be one address, such as `windlass@example.org`"),
        (are_domains, "domains", "must be 1 to 100 domains such as `example.org`, or `*` for all"),
        (is_user, "user", "must be at most 256 bytes"),
        (user.is_empty() || has_login, "user", "needs a password or `oauth`"),
        (!user.is_empty() || !has_login, "user", "is needed with a password or `oauth`"),
        (password.is_none() || oauth.is_none(), "oauth", "cannot be combined with a password"),
        (tls != "none" || user.is_empty(), "tls", "is needed to send a password or a token"),
        (is_ca && (tls != "none" || ca.is_empty()), "ca", "must be certificates in PEM, for TLS"),
    ];
    checks.extend(oauth.as_deref().into_iter().flat_map(oauth_checks));

    let faults = checks.into_iter().filter(|(is_good, ..)| !is_good);
    let faults = Vec::from_iter(faults.map(|(_, field, problem)| Fault::new(field, problem)));
    if faults.is_empty() { Ok(server) } else { Err(faults) }
}

/// For each rule whether it is kept, its field, and what it demands.
fn oauth_checks(oauth: &MailOauth) -> [(bool, &'static str, &'static str); 4] {
    let MailOauth { token_url, client_id, client_secret, scope, refresh_token: _ } = oauth;
    let is_own = is_loopback(host_of(token_url));
    let is_private = is_url(token_url) && (token_url.starts_with("https://") || is_own);
    let is_text =
        |text: &str| text.len() <= OAUTH_TEXT_BYTES_MAX && !text.contains(char::is_control);
    [
        (is_private, "oauth.token_url", "must be an `https://` URL, since it gets the secret"),
        (!client_id.is_empty() && is_text(client_id), "oauth.client_id", "must be 1 to 1000 bytes"),
        (client_secret.is_some(), "oauth.client_secret", "must name a secret"),
        (is_text(scope), "oauth.scope", "must be at most 1000 bytes"),
    ]
}

/// Empty if the URL has no host.
fn host_of(url: &str) -> &str {
    let rest = url.split_once("://").map_or("", |(_, rest)| rest);
    let address = rest.split(['/', '?', '#']).next().unwrap_or_default();
    host_port::parse(address).map_or("", |(host, _)| host)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_oauth(token_url: &str) -> MailServer {
        let oauth = MailOauth {
            token_url: token_url.to_owned(),
            client_id: "app".to_owned(),
            client_secret: Some(SecretRef::default()),
            ..MailOauth::default()
        };
        MailServer {
            host: "smtp.example.org".to_owned(),
            from: "jobs@example.org".to_owned(),
            domains: vec!["*".to_owned()],
            user: "jobs@example.org".to_owned(),
            oauth: Some(Box::new(oauth)),
            ..MailServer::default()
        }
    }

    fn faulty_fields(server: MailServer) -> Vec<String> {
        completed(server).err().into_iter().flatten().map(|fault| fault.field).collect()
    }

    #[test]
    fn secrets_and_tokens_leave_the_machine_only_encrypted() {
        for url in ["https://example.org/token", "http://localhost:81/", "http://[::1]/token"] {
            assert_eq!(faulty_fields(with_oauth(url)), [""; 0], "{url}");
        }
        for url in ["http://example.org/", "http://localhost.example.org", "example.org", ""] {
            assert_eq!(faulty_fields(with_oauth(url)), ["oauth.token_url"], "{url}");
        }
        let plain = MailServer { tls: "none".to_owned(), ..with_oauth("https://example.org") };
        assert_eq!(faulty_fields(plain), ["tls"]);
    }

    #[test]
    fn a_user_has_either_a_password_or_oauth() {
        let server = || with_oauth("https://example.org");
        assert_eq!(faulty_fields(MailServer { user: String::new(), ..server() }), ["user"]);
        assert_eq!(faulty_fields(MailServer { oauth: None, ..server() }), ["user"]);
        let password = Some(SecretRef::default());
        assert_eq!(faulty_fields(MailServer { password, ..server() }), ["oauth"]);
    }

    #[test]
    fn only_microsoft_has_a_default_scope() {
        let scope = |url| completed(with_oauth(url)).unwrap().oauth.unwrap().scope;
        assert_eq!(scope("https://login.microsoftonline.com/a/oauth2/v2.0/token"), MICROSOFT_SCOPE);
        assert_eq!(scope("https://example.org/token"), "");
    }
}
