//! `windlass access provider`: the provider for single sign-on.

use std::io::Read;
use std::path::{Path, PathBuf};

use client::Client;
use proto::api::SetProviderRequest;
use proto::job::SignOnProvider;

use crate::commands::token::note_paused;
use crate::failure::Failure;
use crate::show::out;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass access provider set https://id.example.org/realms/lab \\
    --client-id windlass --secret-file secret.txt
  windlass access provider rm

At the provider, allow the device flow and refresh tokens, and register the
address of the dashboard, with `/ui/` at its end, as a redirect URI.";

const FILE_BYTES_MAX: u64 = 256 << 10;

#[derive(clap::Subcommand, Debug)]
pub(super) enum Command {
    /// Set the provider and all its settings
    #[command(after_long_help = EXAMPLES)]
    Set(Box<SetArgs>),
    /// Remove the provider, and end all its logins
    Rm(CommonArgs),
}

#[derive(clap::Args, Debug)]
pub(super) struct SetArgs {
    /// Issuer URL of the provider, exactly as in its tokens
    issuer: String,
    /// The id that the provider has given to Windlass
    #[arg(long, value_name = "ID")]
    client_id: String,
    /// Read the client's secret from FILE, or from stdin with `-` (default: it has none)
    #[arg(long, value_name = "FILE")]
    secret_file: Option<PathBuf>,
    /// Take groups from CLAIM, such as `realm_access.roles`
    #[arg(long, value_name = "CLAIM", default_value = "groups")]
    groups_claim: String,
    /// Take a person's name from CLAIM (default: `preferred_username`)
    ///
    /// With `--map-user`, this claim selects the Unix user, so people must not be able to change it.
    #[arg(long, value_name = "CLAIM", default_value = "", hide_default_value = true)]
    user_claim: String,
    /// With `--map-user`, map `ann@DOMAIN` to the Unix user `ann`
    ///
    /// Other names map to no user. Needs `--user-claim`.
    #[arg(long, value_name = "DOMAIN", default_value = "", hide_default_value = true)]
    user_domain: String,
    /// Ask for SCOPE (can be repeated)
    ///
    /// Default: those of `profile`, `email`, `groups` and `offline_access` that the provider has.
    #[arg(long = "scope", value_name = "SCOPE")]
    scopes: Vec<String>,
    /// Add a parameter to each login, such as `prompt=consent` (can be repeated)
    #[arg(long = "param", value_name = "NAME=VALUE")]
    params: Vec<String>,
    /// Trust the authority in FILE for the provider's certificate
    #[arg(long, value_name = "FILE")]
    provider_ca: Option<PathBuf>,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(clap::Args, Debug)]
pub(super) struct CommonArgs {
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Only check, and show which schedules would pause
    #[arg(long)]
    dry_run: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) async fn execute(client: &Client, command: Command) -> Result<u8, Failure> {
    let (provider, client_secret, CommonArgs { reason, dry_run, json }) = match command {
        Command::Rm(common) => (None, String::new(), common),
        Command::Set(args) => {
            let SetArgs {
                issuer,
                client_id,
                secret_file,
                groups_claim,
                user_claim,
                user_domain,
                scopes,
                params,
                provider_ca,
                common,
            } = *args;
            let ca = read(provider_ca.as_deref())?;
            let provider = SignOnProvider {
                issuer,
                client_id,
                scopes,
                params,
                groups_claim,
                user_claim,
                ca,
                user_domain,
            };
            (Some(provider), read(secret_file.as_deref())?, common)
        }
    };
    let done = match &provider {
        Some(provider) => format!("people log in at {}", provider.issuer),
        None => "single sign-on is now disabled".to_owned(),
    };

    let request =
        SetProviderRequest { provider, client_secret, reason, dry_run, actor: user::actor() };
    let set = client.access().set_provider(request).await;
    let set = set.map_err(|status| client.failure("change the provider", &status))?.into_inner();

    for warning in &set.warnings {
        out::note(format!("warning: {warning}"));
    }
    if json {
        return out::json(&json::ProviderSet::from(&set)).map(|()| 0);
    }
    out::line(if dry_run { format!("without `--dry-run`, {done}") } else { done })?;
    note_paused(&set.paused, dry_run);
    Ok(0)
}

/// The text of a file without the spaces around it; empty without a file.
fn read(path: Option<&Path>) -> Result<String, Failure> {
    let Some(path) = path else { return Ok(String::new()) };
    let read = || {
        let file = std::fs::File::open(if path == Path::new("-") {
            Path::new("/dev/stdin")
        } else {
            path
        })?;
        let mut bytes = Vec::new();
        if file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > FILE_BYTES_MAX {
            return Err(std::io::Error::other("it has more than 256 KiB"));
        }
        let text = document::text::decode(&bytes)?;
        Some(text.trim().to_owned())
            .filter(|text| !text.is_empty())
            .ok_or_else(|| std::io::Error::other("it is empty"))
    };
    read().map_err(|error| Failure::new(format!("cannot read `{}`: {error}", path.display())))
}
