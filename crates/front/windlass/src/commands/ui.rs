//! `windlass ui`: prints a link that opens the dashboard, logged in.

use std::io;
use std::process::{Command, Stdio};

use clap_complete::ArgValueCandidates;
use client::{Client, Target};
use model::Purpose;
use proto::api::CreateTicketRequest;
use system::private_file::{make_private_dir, write_atomic};

use crate::complete;
use crate::failure::Failure;
use crate::show::out;
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass ui --open
  windlass ui last       the page of a run

The link works once, within five minutes, and gives a browser the rights that
you have here. The address that the browser shows afterwards can be passed on.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// Open the page of this run
    #[arg(add = ArgValueCandidates::new(complete::runs))]
    id: Option<String>,
    /// Open it in the browser of this machine
    #[arg(long)]
    open: bool,
    /// Log out after TIME, at most `7d` (default: `12h`)
    #[arg(long, value_name = "TIME", value_parser = model::text::parse_duration_ms)]
    expires: Option<u64>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let mut client = Client::connect(&target).await?;
    let screen = match &args.id {
        Some(id) => {
            let id = client.resolve_id(id, Purpose::Look).await?;
            format!("runs/{}", id.split(['/', '[', '#']).next().unwrap_or_default())
        }
        None => String::new(),
    };

    let lasts_ms = args.expires.map_or(0, |ms| ms.max(1));
    let request = CreateTicketRequest { lasts_ms, actor: user::actor() };
    let shown = create_link(&client, request.clone(), &screen).await?;
    if args.json {
        out::json(&shown)?
    } else {
        out::data(format!("{}\n", shown.url))?
    }

    if args.open {
        let link = create_link(&client, request, &screen).await?;
        open(&link.url).map_err(|error| {
            Failure::new(format!("cannot open a browser: {error}"))
                .hint("open the link yourself, or name a browser in BROWSER")
        })?;
    }
    Ok(0)
}

/// Creates a ticket, and returns the link that opens `screen` with it.
async fn create_link(
    client: &Client,
    request: CreateTicketRequest,
    screen: &str,
) -> Result<json::Link, Failure> {
    let made = client.logins().create_ticket(request).await;
    let made = made.map_err(|status| client.failure("create a ticket", &status))?;

    let base = match made.metadata().get("windlass-base").and_then(|base| base.to_str().ok()) {
        Some(origin) if origin.contains("://") => origin.to_owned(),
        Some(scheme) => format!("{scheme}://{}", client.addr),
        None => client.url(),
    };
    let made = made.into_inner();
    Ok(json::Link {
        url: format!("{base}/ui/#/{screen}?ticket={}", made.ticket),
        expires_at: model::instant::rfc3339_ms(made.expires_ms),
    })
}

/// Other users can read the arguments of a browser, so it gets a private file that leads to the link.
fn open(url: &str) -> io::Result<()> {
    let dir = client::token::state_home().ok_or(io::ErrorKind::NotFound)?.join("windlass");
    make_private_dir(&dir)?;
    let page = dir.join("dashboard.html");
    let url = url.replace('&', "&amp;").replace('"', "%22");
    let text = format!("<!doctype html><meta http-equiv=\"refresh\" content=\"0; url={url}\">\n");
    write_atomic(&page, text.as_bytes())?;
    let browser = std::env::var_os("BROWSER").filter(|name| !name.is_empty());
    let mut browser = Command::new(browser.unwrap_or_else(|| "xdg-open".into()));
    // It may run for as long as its window is open.
    browser
        .arg(page)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .map(drop)
}
