//! `windlass alert`: what has become of alerts, and who can receive them.

mod mail_server;
mod receivers;

use client::{Client, Target};
use model::job::alerts::{AlertState, AlertTarget};
use proto::api::{ListAlertsRequest, TestAlertRequest};

use crate::failure::Failure;
use crate::show::table::{Align, Table, printable};
use crate::show::{out, time};
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass alert mail-server mail.example.org --from windlass@example.org \\
    --domain example.org
  windlass alert set ops slack:secret:SLACK_URL --jobs --cluster
  windlass alert test ops
  windlass run --on-failure ops --on-failure ann@example.org -- ./backup
  windlass alert ls

`windlass help alerts` explains receivers and messages.";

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
    /// List alerts that wait, were sent or were refused (the default)
    Ls(ListArgs),
    /// Send a message now, and say whether it has arrived
    Test(TestArgs),
    /// List the named receivers and the mail server
    Receivers(receivers::ListArgs),
    /// Give a receiver a name that all jobs can use
    Set(receivers::SetArgs),
    /// Remove a named receiver
    Rm(receivers::RemoveArgs),
    /// Set the server through which mail is sent
    MailServer(mail_server::Args),
}

#[derive(clap::Args, Debug)]
struct ListArgs {
    /// Only alerts of the job NAME
    #[arg(long, value_name = "NAME", value_parser = crate::commands::filter::non_empty)]
    job: Option<String>,
    /// Show at most N alerts
    #[arg(short = 'n', long, value_name = "N", default_value_t = 50)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1_000))]
    limit: u32,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(clap::Args, Debug)]
#[command(after_help = "Exit codes: 0 if it was sent, 1 if it was refused.")]
struct TestArgs {
    /// A name, a mail address, a URL, `slack:URL` or `slack:secret:NAME`
    #[arg(value_parser = json::parse_receiver)]
    receiver: AlertTarget,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let client = Client::connect(&target).await?;
    match args.command.unwrap_or(Command::Ls(args.list)) {
        Command::Test(args) => return test(&client, args).await,
        Command::Ls(args) => list(&client, args).await,
        Command::Receivers(args) => receivers::list(&client, args).await,
        Command::Set(args) => receivers::set(&client, args).await,
        Command::Rm(args) => receivers::remove(&client, args).await,
        Command::MailServer(args) => mail_server::set(&client, args).await,
    }
    .map(|()| 0)
}

async fn test(client: &Client, TestArgs { receiver, json }: TestArgs) -> Result<u8, Failure> {
    let request = TestAlertRequest { receiver: Some((&receiver).into()), actor: user::actor() };
    let alert = client.jobs().test_alert(request).await;
    let alert = alert.map_err(|status| client.failure("send a test", &status))?.into_inner();

    let is_sent = alert.state == AlertState::Sent;
    if json {
        out::json(&json::Alert::from(&alert))?;
    } else if is_sent {
        out::line(format!("sent to {}", alert.receiver))?;
    } else {
        out::line(printable(&format!("not sent to {}: {}", alert.receiver, alert.error)))?;
    }
    Ok(u8::from(!is_sent))
}

async fn list(client: &Client, ListArgs { job, limit, json }: ListArgs) -> Result<(), Failure> {
    let answer =
        client.jobs().list_alerts(ListAlertsRequest { limit, job: job.unwrap_or_default() }).await;
    let answer = answer.map_err(|status| client.failure("list alerts", &status))?.into_inner();
    if json {
        return out::json(&json::Alerts::from(&answer));
    }
    let left = Align::Left;
    let right = Align::Right;
    let columns = [("AGE", right), ("STATE", left), ("KIND", left), ("JOB", left), ("RUN", right)];
    let columns = [&columns[..], &[("RECEIVER", left), ("ERROR", left)]].concat();
    let mut table = Table::new(&columns).with_state_column(1).without_truncation();
    for alert in answer.alerts {
        let run = if alert.run > 0 { alert.run.to_string() } else { String::new() };
        let age = time::ago(system::now_ms(), alert.raised_ms);
        let cells = [age, alert.state, alert.kind, alert.job, run, alert.receiver, alert.error];
        table.row(
            cells.map(|cell| if cell.is_empty() { "-".into() } else { printable(&cell) }).into(),
        );
    }
    out::data(table.render())
}
