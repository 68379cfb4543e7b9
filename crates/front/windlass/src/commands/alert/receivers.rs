//! Named receivers, which an operator sets once for the cluster.

use client::Client;
use model::SecretRef;
use model::job::alerts::{AlertTarget, TextOrSecret};
use proto::api::{AlertSettings, GetAlertSettingsRequest, SetReceiverRequest};

use crate::failure::Failure;
use crate::show::out;
use crate::show::table::{Align, Table};
use crate::user;

const EXAMPLES: &str = "\
Examples:
  windlass alert set ops ops@example.org --jobs --cluster
  windlass alert set chat slack:secret:SLACK_URL --no-output
  windlass alert set pager ntfy:https://ntfy.example.org/jobs \\
    --header Authorization=secret:NTFY_TOKEN";

#[derive(clap::Args, Debug)]
pub(super) struct ListArgs {
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(super) struct SetArgs {
    #[command(flatten)]
    named: RemoveArgs,
    /// A mail address, a URL, `slack:URL` or `slack:secret:NAME`
    ///
    /// `discord:`, `teams:`, `ntfy:` and `webhook:` are written like `slack:`.
    #[arg(value_parser = json::parse_receiver)]
    receiver: AlertTarget,
    /// Also send failures and missed ticks of all jobs
    ///
    /// This makes it a default receiver: it gets the alerts that registered jobs send to nobody
    /// else, without their output, and only a few for each job and hour.
    #[arg(long)]
    jobs: bool,
    /// No longer send those of all jobs
    #[arg(long, conflicts_with = "jobs", hide_short_help = true)]
    no_jobs: bool,
    /// Also send cluster alerts, such as a lost node
    #[arg(long)]
    cluster: bool,
    /// No longer send cluster alerts
    #[arg(long, conflicts_with = "cluster", hide_short_help = true)]
    no_cluster: bool,
    /// Add a header to each request; VALUE may be `secret:NAME`
    #[arg(long = "header", value_name = "NAME=VALUE", value_parser = header)]
    headers: Vec<(String, TextOrSecret)>,
    /// Sign the requests to a webhook with the named secret NAME
    #[arg(long, value_name = "NAME")]
    secret: Option<String>,
    /// Send the last lines of stderr to a plain webhook too
    #[arg(long)]
    output: bool,
    /// Leave the last lines of stderr out
    #[arg(long, conflicts_with = "output")]
    no_output: bool,
}

#[derive(clap::Args, Debug)]
pub(super) struct RemoveArgs {
    /// Name of the receiver
    name: String,
    /// Record a reason in the audit log
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Also takes `NAME: VALUE`, as curl does.
fn header(text: &str) -> Result<(String, TextOrSecret), String> {
    let (name, value) = text.split_once(['=', ':']).ok_or("a header is written NAME=VALUE")?;
    Ok((name.to_owned(), TextOrSecret::parse(value.trim())))
}

pub(super) async fn set(client: &Client, args: SetArgs) -> Result<(), Failure> {
    let SetArgs {
        named,
        mut receiver,
        jobs,
        no_jobs,
        cluster,
        no_cluster,
        headers,
        secret,
        output,
        no_output,
    } = args;
    match &mut receiver {
        AlertTarget::Webhook(webhook) => {
            webhook.headers = headers;
            webhook.secret = secret.as_deref().map(SecretRef::new);
            webhook.output = (webhook.output || output) && !no_output;
        }
        _ if secret.is_some() || !headers.is_empty() => {
            return Err(Failure::usage("`--header` and `--secret` are only for a URL"));
        }
        AlertTarget::Mail { output, .. } => *output = !no_output,
        AlertTarget::Receiver(_) | AlertTarget::Job(_) => {}
    }
    let request = SetReceiverRequest {
        receiver: Some((&receiver).into()),
        for_cluster: (cluster || no_cluster).then_some(cluster),
        for_jobs: (jobs || no_jobs).then_some(jobs),
        ..SetReceiverRequest::default()
    };
    change(client, named, request).await
}

/// What a receiver gets without being named by a job, as the end of a sentence.
fn subscriptions(for_jobs: bool, for_cluster: bool) -> &'static str {
    match (for_jobs, for_cluster) {
        (true, true) => ", also for all jobs and the cluster",
        (true, false) => ", also for all jobs",
        (false, true) => ", also for the cluster",
        (false, false) => "",
    }
}

pub(super) async fn remove(client: &Client, args: RemoveArgs) -> Result<(), Failure> {
    change(client, args, SetReceiverRequest::default()).await
}

async fn change(
    client: &Client,
    RemoveArgs { name, reason, json }: RemoveArgs,
    request: SetReceiverRequest,
) -> Result<(), Failure> {
    let what = format!(
        "{} the receiver `{name}`",
        if request.receiver.is_some() { "set" } else { "remove" }
    );
    let request =
        SetReceiverRequest { name: name.clone(), reason, actor: user::actor(), ..request };
    let settings = client.jobs().set_receiver(request).await;
    let settings = settings.map_err(|status| client.failure(&what, &status))?.into_inner();
    if json {
        return out::json(&json::AlertSettings::from(&settings));
    }

    let Some(set) = settings.receivers.iter().find(|one| one.name == name) else {
        return out::line(format!("{name}: removed"));
    };
    let also = subscriptions(set.for_jobs, set.for_cluster);
    out::line(format!("{name}: set{also}; `windlass alert test {name}` tries it"))
}

pub(super) async fn list(client: &Client, args: ListArgs) -> Result<(), Failure> {
    let settings = client.jobs().get_alert_settings(GetAlertSettingsRequest {}).await;
    let settings =
        settings.map_err(|status| client.failure("list receivers", &status))?.into_inner();
    if args.json {
        return out::json(&json::AlertSettings::from(&settings));
    }
    let AlertSettings { receivers, mail_server } = settings;
    let mut table =
        Table::new(&[("NAME", Align::Left), ("RECEIVER", Align::Left)]).without_truncation();
    for named in receivers {
        let target = named.receiver.and_then(|receiver| AlertTarget::try_from(receiver).ok());
        let also = subscriptions(named.for_jobs, named.for_cluster);
        table.row(vec![
            named.name,
            target.map(|target| format!("{target}{also}")).unwrap_or_default(),
        ]);
    }
    out::line(format!("{}\n{}", table.render(), super::mail_server::line(mail_server.as_ref())))
}
