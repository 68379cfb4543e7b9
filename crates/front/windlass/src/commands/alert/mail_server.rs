//! `windlass alert mail-server`: the server, the sender, and the domains that may receive mail.

use std::path::PathBuf;

use client::Client;
use model::SecretRef;
use proto::api::SetMailServerRequest;
use proto::job::MailServer;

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

Each call replaces all settings. `windlass alert receivers` shows them.";

const CA_BYTES_MAX: usize = 1 << 20;

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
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
    #[arg(long, requires = "password_secret")]
    user: Option<String>,
    /// The named secret that has the password
    #[arg(long, value_name = "NAME", requires = "user")]
    password_secret: Option<String>,
    /// Encryption of the connection (default: `starttls`, on port 465 `tls`)
    #[arg(long, value_name = "HOW", value_parser = ["starttls", "tls", "none"])]
    tls: Option<String>,
    /// Trust the authorities in FILE instead of those of the system
    #[arg(long, value_name = "FILE")]
    server_ca: Option<PathBuf>,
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
    let server = args.server.map(|(host, port)| MailServer {
        host,
        port: port.into(),
        tls: args.tls.unwrap_or_default(),
        from: args.from.unwrap_or_default(),
        domains: args.domains,
        user: args.user.unwrap_or_default(),
        password: args.password_secret.map(|name| (&SecretRef::new(&name)).into()),
        ca: ca.map(|(_, text)| text).unwrap_or_default(),
    });
    let request = SetMailServerRequest { server, reason: args.reason, actor: user::actor() };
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
    let Some(MailServer { host, port, tls, from, domains, .. }) = server else {
        return "no mail is sent; `windlass alert mail-server` sets a server".to_owned();
    };
    format!("mail goes through {host}:{port} (tls: {tls}), from {from} to {}", domains.join(", "))
}
