//! `windlass token`: manages API tokens and their roles.

use client::{Client, Target};
use model::{Details, Hinted, JobId, Role};
use proto::api::{
    CreateTokenRequest, CreateTokenResponse, ListTokensRequest, RevokeTokenRequest,
    RotateTokenRequest, Token,
};

use crate::failure::Failure;
use crate::show::table::{Align, Table};
use crate::show::{out, time};
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass token create ci --role submitter --run-as ci --expires 90d
  windlass token create team-b --role submitter --run-as bob --owner bob
  windlass token create support --role submitter --job restart-app
  WINDLASS_TOKEN=wl_… windlass ps
  windlass token ls
  windlass token rotate ci --overlap 1h
  windlass token revoke ci --reason 'it was in a log'

Roles: a viewer can see runs, jobs, output and nodes; a submitter can also
submit runs, and change its own runs, jobs and secrets; an operator can also
change those of all users, purge runs, set locks, and drain, remove and stop
nodes; an admin can also create tokens and read the audit log. The token in a
node's data directory has the role admin.";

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
    /// Create a token and print it once
    Create(CreateArgs),
    /// List tokens (the default)
    Ls(ListArgs),
    /// Replace a token's secret; its schedules keep running
    Rotate(RotateArgs),
    /// Revoke a token, with immediate effect
    Revoke(RevokeArgs),
}

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
struct CreateArgs {
    /// Unique name of the token
    name: String,
    /// Role: `viewer`, `submitter`, `operator` or `admin`
    #[arg(long, value_name = "ROLE", value_parser = role)]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::roles))]
    role: Role,
    /// Expire after TIME: `12h`, `90d` (default: never)
    #[arg(long, value_name = "TIME", value_parser = lifetime)]
    expires: Option<u64>,
    /// Owner of the runs submitted with it (default: its name)
    #[arg(long, value_name = "USER", default_value = "", hide_default_value = true)]
    owner: String,
    /// Let jobs run as USER (required, except for a viewer and with `--job`)
    ///
    /// The flag can be repeated; jobs then run as the first USER unless they choose another.
    /// `@node` is the user of the node that runs a task, who can read that node's token.
    #[arg(long, value_name = "USER")]
    run_as: Vec<String>,
    /// Allow running commands inside of tasks, with `windlass exec`
    #[arg(long)]
    allow_exec: bool,
    /// Limit the token to starting JOB (can be repeated)
    ///
    /// The token can also follow and cancel those runs.
    /// The job runs in its current version, as its own user and with its secrets.
    #[arg(long = "job", value_name = "JOB")]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::jobs))]
    jobs: Vec<JobId>,
    /// Visible commands, variables and output: `own` (default for a submitter) or `all`
    #[arg(long, value_name = "WHOSE", value_parser = details)]
    details: Option<Details>,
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
struct RotateArgs {
    /// Name or id of the token
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::tokens))]
    token: String,
    /// Keep the old secret valid for TIME; `0s` revokes it now (default: `24h`)
    #[arg(long, value_name = "TIME", value_parser = model::text::parse_duration_ms)]
    overlap: Option<u64>,
    /// Expire after TIME from now, or never with `0s` (default: as long as before)
    #[arg(long, value_name = "TIME", value_parser = model::text::parse_duration_ms)]
    expires: Option<u64>,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(clap::Args, Debug)]
struct RevokeArgs {
    /// Name or id of the token
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::tokens))]
    token: String,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Only show which schedules would pause
    #[arg(long)]
    dry_run: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let mut client = Client::connect(&target).await?;
    match args.command {
        Some(Command::Create(args)) => create(&mut client, args).await,
        Some(Command::Rotate(args)) => rotate(&mut client, args).await,
        Some(Command::Revoke(args)) => revoke(&mut client, args).await,
        Some(Command::Ls(args)) => list(&mut client, args.json).await,
        None => list(&mut client, args.list.json).await,
    }
}

async fn create(client: &mut Client, args: CreateArgs) -> Result<u8, Failure> {
    let CreateArgs { name, role, expires, owner, run_as, allow_exec, jobs, details, reason, json } =
        args;
    // A default user is not for a token whose jobs run as their own users.
    let needs_no_user = !jobs.is_empty() && !crate::global_flags::is_on_line("--run-as");
    let run_as = if needs_no_user { Vec::new() } else { run_as };
    let request = CreateTokenRequest {
        name,
        role: role.to_string(),
        owner,
        run_as,
        allow_exec,
        jobs: jobs.iter().map(JobId::to_string).collect(),
        details: details.map(|details| details.to_string()).unwrap_or_default(),
        lasts_ms: expires.unwrap_or(0),
        reason,
        actor: user::actor(),
    };
    let made = client.rpc.create_token(request).await;
    let made = made.map_err(|status| client.failure("create a token", &status))?.into_inner();
    print_text(made, json)
}

async fn rotate(client: &mut Client, args: RotateArgs) -> Result<u8, Failure> {
    let RotateArgs { token, overlap, expires, reason, json } = args;
    let what = format!("rotate `{token}`");
    let request = RotateTokenRequest {
        token,
        overlap_ms: overlap,
        lasts_ms: expires,
        reason,
        actor: user::actor(),
    };
    let made = client.rpc.rotate_token(request).await;
    let made = made.map_err(|status| client.failure(&what, &status))?.into_inner();
    print_text(made, json)
}

fn print_text(made: CreateTokenResponse, json: bool) -> Result<u8, Failure> {
    if !made.warning.is_empty() {
        out::note(format!("warning: {}", made.warning));
    }
    if json {
        out::json(&json::CreatedToken::from(&made))?;
        return Ok(0);
    }
    out::line(&made.text)?;
    let token = made.token.unwrap_or_default();
    let until = match token.expires_ms {
        0 => "until it is revoked".to_owned(),
        at_ms => format!("until {}", time::human_utc_ms(at_ms)),
    };
    out::note(format!(
        "token {} ({}) has the role {} {until}; it is shown only once",
        token.name, token.id, token.role
    ));
    if token.old_text_until_ms > 0 {
        out::note(format!(
            "its old value is valid until {}",
            time::human_utc_ms(token.old_text_until_ms)
        ));
    }
    Ok(0)
}

async fn revoke(client: &mut Client, args: RevokeArgs) -> Result<u8, Failure> {
    let RevokeArgs { token, reason, dry_run, json } = args;
    let what = format!("revoke `{token}`");
    let request = RevokeTokenRequest { token, reason, actor: user::actor(), dry_run };
    let gone = client.rpc.revoke_token(request).await;
    let gone = gone.map_err(|status| client.failure(&what, &status))?.into_inner();
    if json {
        return out::json(&json::RevokedToken::from(&gone)).map(|()| 0);
    }
    let token = gone.token.unwrap_or_default();
    let is = if dry_run { "would be" } else { "is" };
    out::line(format!("{} ({}) {is} revoked", token.name, token.id))?;
    note_paused(&gone.paused, dry_run);
    if !gone.chained.is_empty() {
        let verb = if dry_run { "could" } else { "can" };
        let note = Hinted::new(
            format!("alerts {verb} no longer start {}", gone.chained.join(", ")),
            "they can again when somebody with permission applies those jobs",
        );
        out::note(note.to_string());
    }
    Ok(0)
}

/// Names the schedules that lose the rights of their author.
pub(super) fn note_paused(schedules: &[String], is_dry_run: bool) {
    if !schedules.is_empty() {
        let verb = if is_dry_run { "would pause" } else { "has paused" };
        let note = Hinted::new(
            format!("this {verb} the schedules of {}", schedules.join(", ")),
            "they resume when somebody with permission applies their jobs again, or a rule restores the permissions of their author",
        );
        out::note(note.to_string());
    }
}

async fn list(client: &mut Client, json: bool) -> Result<u8, Failure> {
    let answer = client.rpc.list_tokens(ListTokensRequest {}).await;
    let answer = answer.map_err(|status| client.failure("list tokens", &status))?;
    let tokens = answer.into_inner().tokens;
    if json {
        out::json(&json::Tokens::from(&tokens[..]))?;
        return Ok(0);
    }
    out::data(table(&tokens, system::now_ms()))?;
    for token in
        tokens.iter().filter(|token| token.expires_ms > 0 && !token.scheduled_jobs.is_empty())
    {
        let name = &token.name;
        let jobs = token.scheduled_jobs.join(", ");
        out::note(format!(
            "when `{name}` expires, the schedules of {jobs} pause; `windlass token rotate {name}` renews it"
        ));
    }
    if tokens.is_empty() {
        out::note("there are no tokens besides those of the nodes' data directories");
    }
    Ok(0)
}

fn table(tokens: &[Token], now_ms: u64) -> String {
    let mut table = Table::new(&[
        ("NAME", Align::Left),
        ("ID", Align::Left),
        ("ROLE", Align::Left),
        ("OWNER", Align::Left),
        ("RUNS AS", Align::Left),
        ("DETAILS", Align::Left),
        ("EXPIRES", Align::Left),
        ("USED", Align::Left),
        ("BY", Align::Left),
    ]);

    for token in tokens {
        table.row(vec![
            token.name.clone(),
            token.id.clone(),
            if token.allow_exec { format!("{}+exec", token.role) } else { token.role.clone() },
            token.owner.clone(),
            token.run_as.join(","),
            if token.jobs.is_empty() { token.details.clone() } else { String::new() },
            match token.expires_ms {
                0 => "never".to_owned(),
                at_ms if at_ms <= now_ms => "expired".to_owned(),
                at_ms => format!("in {}", time::ago(at_ms, now_ms)),
            },
            match token.used_ms {
                0 => String::new(),
                at_ms => time::ago(now_ms, at_ms),
            },
            token.creator.clone(),
        ]);
    }

    let only = |token: &Token| match &token.jobs[..] {
        [] => None,
        jobs => Some(format!("job {}", jobs.join(","))),
    };
    table.insert_column(3, "ONLY", tokens.iter().map(only).collect());
    table.render()
}

/// In a request, 0 stands for a token that never expires.
fn lifetime(text: &str) -> Result<u64, String> {
    match model::text::parse_duration_ms(text) {
        Ok(0) => {
            Err("must be above 0; leave the flag out for a token that never expires".to_owned())
        }
        parsed => parsed.map_err(|invalid| invalid.to_string()),
    }
}

pub(super) fn details(text: &str) -> Result<Details, &'static str> {
    text.parse().map_err(|()| "it is `own` or `all`")
}

pub(super) fn role(text: &str) -> Result<Role, String> {
    text.parse().map_err(|()| format!("expected one of {}", Role::ALL.map(Role::name).join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_listed_with_role_and_expiry() {
        let token = |name: &str, expires_ms, used_ms| Token {
            allow_exec: false,
            id: "0123456789".into(),
            name: name.into(),
            role: "submitter".into(),
            owner: "bob".into(),
            run_as: vec!["bob".into(), "eve".into()],
            details: "own".into(),
            created_ms: 1,
            expires_ms,
            creator: "user:ann".into(),
            used_ms,
            ..Token::default()
        };
        let tokens = [token("ci", 0, 0), token("team", 90_000_000, 880_000)];
        insta::assert_snapshot!(table(&tokens, 1_000_000), @r"
        NAME  ID          ROLE       OWNER  RUNS AS  DETAILS  EXPIRES  USED  BY
        ci    0123456789  submitter  bob    bob,eve  own      never          user:ann
        team  0123456789  submitter  bob    bob,eve  own      in 1d    2m    user:ann
        ");
    }

    #[test]
    fn expired_token_is_listed_as_expired() {
        let tokens = [Token { name: "ci".into(), expires_ms: 60_000, ..Token::default() }];
        assert!(table(&tokens, 0).contains("in 1m"));
        assert!(table(&tokens, 60_000).contains("expired"));
    }
}
