//! `windlass secret`: named secrets, which jobs use without containing them.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use clap_complete::ArgValueCandidates;
use client::{Client, Target};
use model::job::limits::NAMED_SECRET_BYTES_MAX;
use proto::api::{ListSecretsRequest, RemoveSecretRequest, SecretStatus, SetSecretRequest};

use crate::failure::Failure;
use crate::show::table::{Align, Table};
use crate::show::{ask, out, time};
use crate::user;
use crate::{complete, job_file};

const EXAMPLES: &str = "\
Examples:
  windlass secret set db-password
  windlass secret set api-token --file token.txt
  pass show db | windlass secret set db-password --owner ci
  windlass run --secret PGPASSWORD=db-password -- psql -c 'select 1'

In a job file: `secrets: [PGPASSWORD=db-password]`. Only the owner of a secret
and operators may use it. No command prints its value.";

#[derive(clap::Args, Debug)]
#[command(args_conflicts_with_subcommands = true, after_long_help = EXAMPLES)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    list: ListArgs,
}

#[derive(clap::Subcommand, Debug)]
enum Command {
    /// Set a secret from a file, from stdin, or by asking for it
    Set(SetArgs),
    /// List secrets, without their values (the default)
    Ls(ListArgs),
    /// Remove a secret that no registered job uses
    Rm(RemoveArgs),
}

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
struct SetArgs {
    /// Name of the secret
    #[arg(add = ArgValueCandidates::new(complete::secrets))]
    name: String,
    /// What follows the name
    #[arg(value_name = "WORD", hide = true)]
    value: Vec<String>,
    /// Read the value from FILE; a single line loses its line break
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Mask the secret again after `--no-mask`
    #[arg(long)]
    mask: bool,
    /// Allow the value in output, results and alerts
    ///
    /// This is for a value that is no password, such as a user name. It stays so when the value is set again.
    #[arg(long, conflicts_with = "mask")]
    no_mask: bool,
    /// Owner of the secret (default: you)
    #[arg(long, value_name = "USER", default_value = "", hide_default_value = true)]
    owner: String,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(clap::Args, Debug)]
struct ListArgs {
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(clap::Args, Debug)]
struct RemoveArgs {
    /// Name of the secret
    #[arg(add = ArgValueCandidates::new(complete::secrets))]
    name: String,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    match args.command.unwrap_or(Command::Ls(args.list)) {
        Command::Set(args) => set(args, &target).await,
        Command::Ls(args) => list(&Client::connect(&target).await?, args.json).await,
        Command::Rm(args) => remove(&Client::connect(&target).await?, args).await,
    }
    .map(|()| 0)
}

async fn set(args: SetArgs, target: &Target) -> Result<(), Failure> {
    let SetArgs { name, value, file, mask, no_mask, owner, reason, json } = args;
    let mask = (mask || no_mask).then_some(mask);
    if !value.is_empty() || name.contains('=') {
        return Err(Failure::usage("others could see a value on the command line")
            .hint("leave it out to be asked for it, or use `--file FILE` or a pipe"));
    }

    let value = match file {
        None if std::io::stdin().is_terminal() => ask::hidden(&format!("value of `{name}`: "))?,
        file => {
            let path = file.as_deref().unwrap_or(Path::new("-"));
            let (_, text) = job_file::read_text(path, NAMED_SECRET_BYTES_MAX + 2)?;
            text
        }
    };
    let value = self::value(value.as_bytes());
    if value.is_empty() {
        // A command before the pipe may have failed.
        return Err(Failure::usage(format!("the value for `{name}` is empty, so it is not set")));
    }

    let client = Client::connect(target).await?;
    let what = format!("set the secret `{name}`");
    let request =
        SetSecretRequest { name, value: value.into(), owner, reason, actor: user::actor(), mask };
    let secret =
        client.jobs().set_secret(request).await.map_err(|status| client.failure(&what, &status))?;
    let secret = secret.into_inner();

    if mask == Some(true) && !secret.is_masked {
        return Err(Failure::new(format!("`{}` is set, but not masked", secret.name))
            .hint("the node may have an older version: see `windlass version`"));
    }
    print(&secret, if secret.is_masked { "set, and masked" } else { "set" }, json)
}

/// The secret in a text. A password is meant without the end of its line, but a key of several lines needs all of them.
pub(crate) fn value(text: &[u8]) -> &[u8] {
    let line = text.strip_suffix(b"\r\n").or_else(|| text.strip_suffix(b"\n"));
    line.filter(|line| !line.contains(&b'\n')).unwrap_or(text)
}

async fn remove(
    client: &Client,
    RemoveArgs { name, reason, json }: RemoveArgs,
) -> Result<(), Failure> {
    let what = format!("remove the secret `{name}`");
    let secret = client
        .jobs()
        .remove_secret(RemoveSecretRequest { name, reason, actor: user::actor() })
        .await;
    print(secret.map_err(|status| client.failure(&what, &status))?.get_ref(), "removed", json)
}

fn print(secret: &SecretStatus, what: &str, json: bool) -> Result<(), Failure> {
    if !secret.warning.is_empty() {
        out::note(format!("warning: {}", secret.warning));
    }
    if json {
        out::json(&json::Secret::from(secret))
    } else {
        out::line(format!("{}: {what}", secret.name))
    }
}

async fn list(client: &Client, json: bool) -> Result<(), Failure> {
    let answer = client.jobs().list_secrets(ListSecretsRequest {}).await;
    let answer = answer.map_err(|status| client.failure("list secrets", &status))?.into_inner();
    if json {
        return out::json(&json::Secrets::from(&answer));
    }
    let mut table =
        Table::new(&["NAME", "OWNER", "SET", "BY", "MASKED"].map(|name| (name, Align::Left)));
    for SecretStatus { name, owner, set_ms, author, is_masked, .. } in answer.secrets {
        let masked = if is_masked { "yes" } else { "no" }.to_owned();
        table.row(vec![name, owner, time::ago(system::now_ms(), set_ms), author, masked]);
    }
    out::data(table.render())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_single_line_loses_its_line_break() {
        for line in ["sesame", "sesame\n", "sesame\r\n"] {
            assert_eq!(value(line.as_bytes()), b"sesame");
        }
        for lines in ["BEGIN\nEND\n", "BEGIN\r\nEND\r\n", "BEGIN\nEND", "key\n\n"] {
            assert_eq!(value(lines.as_bytes()), lines.as_bytes());
        }
    }
}
