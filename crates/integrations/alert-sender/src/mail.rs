//! Sends a message as one mail, by SMTP.

use std::time::Duration;

use lettre::message::Mailbox;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, CertificateStore, Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{Address, AsyncSmtpTransport, AsyncTransport, Tokio1Executor};

use crate::{Error, Message};

/// How long the whole exchange with a server may take.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The rest of a server's answer is dropped.
const ERROR_CHARS_MAX: usize = 300;

/// How the connection to a server is protected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Security {
    /// By TLS from the start.
    Tls,
    /// By TLS after `STARTTLS`, without which nothing is sent.
    StartTls,
    /// Not at all.
    None,
}

/// A mail server.
pub struct Server {
    /// Its name or address.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// How the connection is protected.
    pub security: Security,
    /// The authorities that vouch for it, in PEM; empty for those of the system.
    pub ca: String,
    /// The user and the password.
    pub login: Option<(String, String)>,
    /// The address of the sender.
    pub from: String,
}

/// Whether this text has certificates.
pub fn is_ca(pem: &str) -> bool {
    http_client::Authorities::from_pem(pem).is_some()
}

/// Sends a message to one address. `id` is the same for all tries.
pub async fn send(server: Server, to: &str, id: &str, message: &Message) -> Result<(), Error> {
    let mail =
        mail(&server.from, to, id, message).map_err(|why| Error::Permanent(why.to_string()))?;
    let host = server.host.clone();
    let failed = |error: lettre::transport::smtp::Error| {
        let text = error.to_string().replace(char::is_control, " ");
        let text = format!("the mail server `{host}`: {text:.ERROR_CHARS_MAX$}");
        if error.is_permanent() { Error::Permanent(text) } else { Error::Retry(text) }
    };
    let transport = transport(server).map_err(failed)?;
    match tokio::time::timeout(TIMEOUT, transport.send(mail)).await {
        Ok(sent) => sent.map(drop).map_err(failed),
        Err(_) => {
            Err(Error::Retry(format!("the mail server `{host}` has not answered within 30 s")))
        }
    }
}

fn mail(
    from: &str,
    to: &str,
    id: &str,
    message: &Message,
) -> Result<lettre::Message, Box<dyn std::error::Error + Send + Sync>> {
    let from: Address = from.parse()?;
    // No vacation notice answers it.
    let automatic = HeaderName::new_from_ascii_str("Auto-Submitted");
    let builder = lettre::Message::builder()
        .message_id(Some(format!("<{id}@{}>", from.domain())))
        .from(Mailbox::new(Some("Windlass".to_owned()), from))
        .to(Mailbox::new(None, to.parse()?))
        // A reader would decode what looks like an encoded word.
        .subject(message.title.replace("=?", "= ?"))
        .raw_header(HeaderValue::new(automatic, "auto-generated".to_owned()))
        .header(ContentType::TEXT_PLAIN);
    Ok(builder.body(message.text() + "\n")?)
}

fn transport(
    server: Server,
) -> Result<AsyncSmtpTransport<Tokio1Executor>, lettre::transport::smtp::Error> {
    let parameters = || {
        let builder = TlsParameters::builder(server.host.clone());
        if server.ca.is_empty() {
            return builder.build();
        }
        let authorities = Certificate::from_pem(server.ca.as_bytes())?;
        builder.certificate_store(CertificateStore::None).add_root_certificate(authorities).build()
    };
    let tls = match server.security {
        Security::Tls => Tls::Wrapper(parameters()?),
        Security::StartTls => Tls::Required(parameters()?),
        Security::None => Tls::None,
    };
    let builder = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(server.host);
    let builder = builder.port(server.port).tls(tls).hello_name(hello_name(&server.from));
    Ok(match server.login {
        Some((user, password)) => builder.credentials(Credentials::new(user, password)).build(),
        None => builder.build(),
    })
}

/// The name to greet a relay with. Relays refuse `[127.0.0.1]`, `localhost` and names without a domain, so
/// the sender's domain completes or replaces such a host name.
fn hello_name(from: &str) -> ClientId {
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let is_name = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.".contains(&byte));
    let domain = from.rsplit('@').next().unwrap_or(from);

    if !is_name || host.is_empty() || host.starts_with("localhost") {
        return ClientId::Domain(domain.to_owned());
    }
    ClientId::Domain(if host.contains('.') { host } else { format!("{host}.{domain}") })
}
