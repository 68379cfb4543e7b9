//! `windlass cluster token`: prints a token that lets a machine join the cluster.

use std::io::IsTerminal as _;

use client::{Client, Target};
use model::{Roles, text};
use proto::api::CreateJoinTokenRequest;

use crate::commands::up::peer_args::roles;
use crate::failure::Failure;
use crate::show::{out, time};
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass cluster token
  windlass cluster token --roles worker --uses 20 --expires 1d

Anyone who has the token can add a machine to the cluster, with the roles that
it allows, until it expires or is used up. It is shown only once.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(super) struct Args {
    /// Allow the roles `control,worker`, `control` or `worker`
    #[arg(long, value_name = "ROLES", default_value = "control,worker", value_parser = roles)]
    roles: Roles,
    /// Expire after TIME: `10m`, at most `7d`
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = text::parse_duration_ms)]
    expires: u64,
    /// Allow N nodes to join
    #[arg(long, value_name = "N", default_value_t = 1)]
    uses: u32,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let mut client = Client::connect(&target).await?;
    let request = CreateJoinTokenRequest {
        roles: args.roles.to_string(),
        lasts_ms: args.expires,
        uses_max: args.uses,
        reason: args.reason,
        actor: user::actor(),
    };
    let made = client.rpc.create_join_token(request).await;
    let made = made.map_err(|status| client.failure("create a join token", &status))?.into_inner();
    if args.json {
        out::json(&json::JoinToken::from(&made))?;
        return Ok(0);
    }
    out::line(&made.text)?;
    let nodes = made.uses_max;
    let until = time::human_utc_ms(made.expires_ms);
    let nodes = if nodes == 1 { "1 node".to_owned() } else { format!("{nodes} nodes") };
    // If the token goes to a file or a program, stderr often goes to a log. And all users of a machine
    // can read a command line, so it must have no token that admits further nodes.
    let is_shown = std::io::stdout().is_terminal() && made.uses_max == 1;
    let token = if is_shown { &made.text } else { "@FILE" };
    out::note(format!(
        "it allows {nodes} to join as {} until {until}; on the new machine, run:\n  windlass join {} --token {token}",
        made.roles, made.address
    ));
    Ok(0)
}
