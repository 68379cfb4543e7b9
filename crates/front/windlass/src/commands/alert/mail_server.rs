//! `windlass alert mail-server`: the server, the sender, and the domains that may receive mail.

use std::path::PathBuf;

use client::Client;
use model::SecretRef;
use proto::api::SetMailServerRequest;
use proto::job::{MailOauth, MailServer};

use crate::failure::Failure;
use crate::job_file::read_text;
use crate::show::out;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass secret set SMTP_PASSWORD
  windlass alert mail-server smtp.example.org --from windlass@example.org \\
    --domain example.org --user windlass --password-secret SMTP_PASSWORD
  windlass alert mail-server localhost --tls none --from cron@example.org \\
    --domain '*'
  windlass alert test ann@example.org

Each call replaces all settings. `windlass alert receivers` shows them.
`windlass help alerts` shows how to use OAuth 2 with Microsoft 365.";

const CA_BYTES_MAX: usize = 1 << 20;

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
#[command(group = clap::ArgGroup::new("login").args(["password_secret", "oauth_token_url"]))]
pub(super) struct Args {
    /// The SMTP server (default port: 587, with `--tls tls` 465, with `none` 25)
    #[arg(value_name = "HOST[:PORT]", value_parser = host_and_port)]
    #[arg(required_unless_present = "remove", requires_all = ["from", "domains"])]
    server: Option<(String, u16)>,
    /// The address of the sender
    #[arg(long, value_name = "ADDRESS")]
    from: Option<String>,
    /// A domain that may receive mail, or `*` for all (can be repeated)
    #[arg(long = "domain", value_name = "DOMAIN", value_delimiter = ',')]
    domains: Vec<String>,
    /// Log in as USER
    #[arg(long, requires = "login")]
    user: Option<String>,
    /// The named secret that has the password
    #[arg(long, value_name = "NAME", requires = "user")]
    password_secret: Option<String>,
    /// Log in with OAuth 2, with access tokens from this endpoint
    #[arg(long, value_name = "URL")]
    #[arg(requires_all = ["user", "oauth_client_id", "oauth_client_secret"])]
    oauth_token_url: Option<String>,
    /// The id of the application at the provider
    #[arg(long, value_name = "ID", requires = "oauth_token_url")]
    #[arg(conflicts_with = "password_secret")]
    oauth_client_id: Option<String>,
    /// The named secret that has the client's secret
    #[arg(long, value_name = "NAME", requires = "oauth_client_id")]
    oauth_client_secret: Option<String>,
    /// The scope to ask for (default: for Microsoft that of Exchange Online)
    #[arg(long, value_name = "SCOPE", requires = "oauth_client_id")]
    oauth_scope: Option<String>,
    /// The named secret that has a refresh token, as Gmail needs
    #[arg(long, value_name = "NAME", requires = "oauth_client_id")]
    oauth_refresh_token: Option<String>,
    /// Encryption of the connection (default: `starttls`, on port 465 `tls`)
    #[arg(long, value_name = "HOW", value_parser = ["starttls", "tls", "none"])]
    tls: Option<String>,
    /// Trust the authorities in FILE instead of those of the system
    #[arg(long, value_name = "FILE")]
    server_ca: Option<PathBuf>,
    /// Confirm that each control node has a server at `localhost`
    #[arg(long, requires = "server")]
    on_each_control_node: bool,
    /// Send no more mail
    #[arg(long, conflicts_with_all = ["server", "from", "domains", "user", "tls", "server_ca"])]
    remove: bool,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// The port is 0 if there is none.
fn host_and_port(text: &str) -> Result<(String, u16), String> {
    let invalid = || "write a name and perhaps a port, such as `smtp.example.org:587`".to_owned();
    if text.contains(['/', '@']) {
        return Err(invalid());
    }

    let (host, port) = host_port::parse(text).ok_or_else(invalid)?;
    Ok((host.to_owned(), port.unwrap_or(0)))
}

pub(super) async fn set(client: &Client, args: Args) -> Result<(), Failure> {
    let ca = args.server_ca.map(|path| read_text(&path, CA_BYTES_MAX)).transpose()?;
    let secret = |name: String| (&SecretRef::new(&name)).into();
    let oauth = args.oauth_token_url.map(|token_url| MailOauth {
        token_url,
        client_id: args.oauth_client_id.unwrap_or_default(),
        client_secret: args.oauth_client_secret.map(secret),
        scope: args.oauth_scope.unwrap_or_default(),
        refresh_token: args.oauth_refresh_token.map(secret),
    });
    let server = args.server.map(|(host, port)| MailServer {
        host,
        port: port.into(),
        tls: args.tls.unwrap_or_default(),
        from: args.from.unwrap_or_default(),
        domains: args.domains,
        user: args.user.unwrap_or_default(),
        password: args.password_secret.map(secret),
        ca: ca.map(|(_, text)| text).unwrap_or_default(),
        oauth: oauth.map(Box::new),
    });

    let request = SetMailServerRequest {
        server,
        reason: args.reason,
        actor: user::actor(),
        on_each_control_node: args.on_each_control_node,
    };
    let settings = client.jobs().set_mail_server(request).await;
    let settings =
        settings.map_err(|status| client.failure("set the mail server", &status))?.into_inner();
    if args.json {
        out::json(&json::AlertSettings::from(&settings))
    } else {
        out::line(line(settings.mail_server.as_ref()))
    }
}

/// The settings in a sentence.
pub(super) fn line(server: Option<&MailServer>) -> String {
    let Some(MailServer { host, port, tls, from, domains, oauth, .. }) = server else {
        return "no mail is sent; `windlass alert mail-server` sets a server".to_owned();
    };
    let login = if oauth.is_some() { ", OAuth 2" } else { "" };
    let domains = domains.join(", ");
    format!("mail goes through {host}:{port} (tls: {tls}{login}), from {from} to {domains}")
}
