//! `windlass login` and `logout`: single sign-on in a terminal.

use std::path::{Path, PathBuf};
use std::time::Duration;

use client::addr::Address;
use client::{Client, Target};
use proto::api::{
    BeginLoginRequest, BeginLoginResponse, FinishLoginRequest, FinishLoginResponse, LogoutRequest,
};
use system::private_file::{make_private_dir, write_atomic};
use tonic::Code;

use super::whoami;
use crate::failure::Failure;
use crate::show::{out, time};

const EXAMPLES: &str = "\
Examples:
  windlass login --node windlass.example.org
  windlass logout

It prints a link, which you can open on any device. All commands and Python then
use this login for that node, as long as the provider keeps it valid.";

/// Polls in a row that may fail while a node or the provider is unreachable.
const FAILURES_MAX: u32 = 6;

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {}

pub(crate) async fn log_in(target: Target) -> Result<u8, Failure> {
    let has_token = target.token_file.is_some()
        || std::env::var_os("WINDLASS_TOKEN").is_some_and(|token| !token.is_empty());
    if has_token {
        return Err(Failure::usage("commands would go on using your token, and not the login")
            .hint("unset WINDLASS_TOKEN, and remove `token-file` from your flags and settings"));
    }

    let path = path(&target)?;
    let client = without_token(&target).await?;
    let begun = client.logins().begin_login(BeginLoginRequest::default()).await;
    let begun = begun.map_err(|status| match status.code() {
        Code::Unauthenticated => client.failure("log in", &tonic::Status::unimplemented("")),
        _ => client.failure("log in", &status),
    })?;

    let BeginLoginResponse { flow, url, user_code, interval_ms, .. } = begun.into_inner();
    out::note(format!("to log in, open {url} on any device; the code is {user_code}"));
    let FinishLoginResponse { token, ends_ms, .. } =
        poll(&target, flow, Duration::from_millis(interval_ms)).await?;

    // End any earlier login now: that is impossible once its token is overwritten.
    let _ = end(&target, &path).await;
    save_token(&path, &token).map_err(|error| {
        Failure::new(format!("cannot save the login in `{}`: {error}", path.display()))
    })?;

    let me = whoami::ask(&Client::connect_as(&target, token).await?).await?;
    out::line(format!(
        "logged in as {}, with the role {}, until {} at the latest",
        me.actor,
        me.role,
        time::human_utc_ms(ends_ms)
    ))?;
    Ok(0)
}

fn save_token(path: &Path, token: &str) -> std::io::Result<()> {
    if let Some(dir) = path.parent() {
        make_private_dir(dir)?;
    }
    write_atomic(path, token.as_bytes())
}

async fn poll(
    target: &Target,
    flow: String,
    mut interval: Duration,
) -> Result<FinishLoginResponse, Failure> {
    let request = FinishLoginRequest { flow, code: String::new() };
    let mut failures = 0;
    loop {
        tokio::time::sleep(interval).await;

        // Connect anew each time, since a node closes connections that stay unauthenticated.
        let failure = match without_token(target).await {
            Ok(client) => {
                let answer = client.logins().finish_login(request.clone()).await;
                match answer.map(tonic::Response::into_inner) {
                    Ok(finished) if !finished.token.is_empty() => return Ok(finished),
                    Ok(FinishLoginResponse { slow_down, .. }) => {
                        if slow_down {
                            interval += Duration::from_secs(5);
                        }
                        failures = 0;
                        continue;
                    }
                    Err(status) if status.code() == Code::Unavailable => {
                        client.failure("log in", &status)
                    }
                    Err(status) => return Err(client.failure("log in", &status)),
                }
            }
            Err(failure) => failure,
        };

        failures += 1;
        if failures == FAILURES_MAX {
            return Err(failure);
        }
    }
}

pub(crate) async fn log_out(target: Target) -> Result<u8, Failure> {
    let path = path(&target)?;
    if !path.exists() {
        out::note(format!("you are not logged in at {}", target.node));
        return Ok(0);
    }
    let ended = end(&target, &path).await;
    std::fs::remove_file(&path)
        .map_err(|error| Failure::new(format!("cannot remove `{}`: {error}", path.display())))?;
    ended.map_err(|failure| {
        failure
            .hint("the login was deleted from this machine, but a copy of it stays valid until it expires")
    })?;
    out::line("logged out").map(|()| 0)
}

/// Ends the login in this file at the node, unless it has ended.
async fn end(target: &Target, path: &std::path::Path) -> Result<(), Failure> {
    let client = Client::connect_as(target, client::token::read(path)?).await?;
    match client.logins().logout(LogoutRequest {}).await {
        Err(status) if status.code() != Code::Unauthenticated => {
            Err(client.failure("log out", &status))
        }
        _ => Ok(()),
    }
}

async fn without_token(target: &Target) -> Result<Client, Failure> {
    Client::connect_as(target, "none".to_owned()).await
}

fn path(target: &Target) -> Result<PathBuf, Failure> {
    let path = client::token::login_path(&Address::parse(&target.node)?.text);
    path.ok_or_else(|| {
        Failure::new("there is no directory in which to save the login")
            .hint("set HOME or XDG_STATE_HOME")
    })
}
