//! Sends a message as one mail, by SMTP.

use std::time::{Duration, Instant};

use lettre::message::Mailbox;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::transport::smtp::Error as SmtpError;
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS, Mechanism};
use lettre::transport::smtp::client::{Certificate, CertificateStore, Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{Address, AsyncSmtpTransport, AsyncTransport, Tokio1Executor};

use crate::oauth::{self, Tokens};
use crate::{Error, Message};

/// How long the whole exchange with a server may take, including requests for tokens.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The rest of a server's answer is dropped.
const ERROR_CHARS_MAX: usize = 300;
/// The reply to a login with invalid credentials (RFC 4954).
const LOGIN_REFUSED: u16 = 535;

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

/// How a user logs in.
pub enum Login {
    /// Not at all.
    None,
    /// With this password.
    Password(String),
    /// By XOAUTH2, with an access token of this client.
    Oauth(oauth::Client),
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
    /// The user to log in as.
    pub user: String,
    /// How that user logs in.
    pub login: Login,
    /// The address of the sender.
    pub from: String,
}

/// Whether this text has certificates.
pub fn is_ca(pem: &str) -> bool {
    http_client::Authorities::from_pem(pem).is_some()
}

/// Sends a message to one address. `id` is the same for all tries.
pub async fn send(
    server: &Server,
    tokens: &Tokens,
    to: &str,
    id: &str,
    message: &Message,
) -> Result<(), Error> {
    let mail =
        mail(&server.from, to, id, message).map_err(|why| Error::Permanent(why.to_string()))?;
    let exchange = async {
        let password = match &server.login {
            Login::None => None,
            Login::Password(password) => Some(password.as_str()),
            Login::Oauth(client) => return send_with_token(server, tokens, client, &mail).await,
        };
        submit(server, password, &mail).await.map_err(|error| failure(server, &error, ""))
    };

    tokio::time::timeout(TIMEOUT, exchange).await.unwrap_or_else(|_| {
        Err(Error::Retry(format!("the mail server `{}` has not answered within 30 s", server.host)))
    })
}

/// A token that was kept may have been revoked, or lack a permission that was granted since. So only the refusal of
/// a new one counts.
async fn send_with_token(
    server: &Server,
    tokens: &Tokens,
    client: &oauth::Client,
    mail: &lettre::Message,
) -> Result<(), Error> {
    let begun = Instant::now();
    let mut may_renew = true;
    loop {
        let token = tokens.get(client).await?;
        let Err(error) = submit(server, Some(&token.text), mail).await else { return Ok(()) };
        if !may_refuse_token(&error) {
            return Err(failure(server, &error, ""));
        }

        tokens.forget(&token);
        if !may_renew || token.received >= begun {
            let advice = format!(
                "; check that it offers XOAUTH2, that the scope is right, and that the client may send as `{}`",
                server.user
            );
            return Err(failure(server, &error, &advice));
        }
        may_renew = false;
    }
}

/// Google refuses a token with a challenge, which `lettre` reports as an error of the client, as it does for a server
/// without XOAUTH2.
fn may_refuse_token(error: &SmtpError) -> bool {
    error.is_client() || error.status().is_some_and(|code| u16::from(code) == LOGIN_REFUSED)
}

fn failure(server: &Server, error: &SmtpError, advice: &str) -> Error {
    let text = error.to_string().replace(char::is_control, " ");
    let text = format!("the mail server `{}`: {text:.ERROR_CHARS_MAX$}{advice}", server.host);
    if error.is_permanent() { Error::Permanent(text) } else { Error::Retry(text) }
}

/// One connection to the server. The secret is a password or an access token.
async fn submit(
    server: &Server,
    secret: Option<&str>,
    mail: &lettre::Message,
) -> Result<(), SmtpError> {
    transport(server, secret)?.send(mail.clone()).await.map(drop)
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
    server: &Server,
    secret: Option<&str>,
) -> Result<AsyncSmtpTransport<Tokio1Executor>, SmtpError> {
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
    let builder = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(&server.host);
    let builder = builder.port(server.port).tls(tls).hello_name(hello_name(&server.from));
    let Some(secret) = secret else { return Ok(builder.build()) };

    let mechanisms = match server.login {
        Login::Oauth(_) => &[Mechanism::Xoauth2],
        Login::None | Login::Password(_) => DEFAULT_MECHANISMS,
    };
    let credentials = Credentials::new(server.user.clone(), secret.to_owned());
    Ok(builder.authentication(mechanisms.to_vec()).credentials(credentials).build())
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
