//! `windlass events`: what happens in the cluster, and where to resume.

use std::collections::VecDeque;
use std::io::IsTerminal;

use client::{Client, Target};
use proto::api::{Event, EventBatch, EventFilter, EventsRequest, GetNodeRequest};
use proto::job::Variable;
use tonic::Streaming;

use crate::commands::filter;
use crate::failure::Failure;
use crate::show::table::{printable, screen_width};
use crate::show::{color, fold, out, resume, time};

const EXAMPLES: &str = "\
Examples:
  windlass events                          the latest events
  windlass events -f                       the latest events, then new ones
  windlass events -f --run 812 --kind run_ended,attempt_ended
  windlass events -f --after 4711 --json   continue after an interruption

Kinds: run_created, assigned, started, stopping, attempt_ended,
elements_ended, run_ended, node_registered, node_lost, node_draining,
node_drained, node_resumed, node_removed, node_connected, node_disconnected,
node_degraded, node_recovered, job_applied, job_removed, schedule_paused,
schedule_resumed, schedule_missed, schedule_late, schedule_failed,
schedule_recovered, alert_undelivered, webhook_failed.

The last line on stderr shows the `--after` to continue with. No event is then
missed or repeated, except for changes of connections between nodes.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    /// Keep printing new events
    #[arg(short, long)]
    follow: bool,
    /// Show at most the latest N events
    #[arg(short = 'n', long, value_name = "N", default_value_t = 50, conflicts_with = "after")]
    #[arg(value_parser = clap::value_parser!(u32).range(0..=100_000))]
    limit: u32,
    /// Show all events after INDEX, printed by an earlier call
    #[arg(long, value_name = "INDEX")]
    after: Option<u64>,
    #[command(flatten)]
    event_filter: EventFilterArgs,
    /// Print one JSON object per line
    #[arg(long)]
    json: bool,
}

#[derive(clap::Args, Debug)]
#[command(next_help_heading = "Which events")]
struct EventFilterArgs {
    /// Only events of these runs: `812`, `last`, a name
    #[arg(long = "run", value_name = "ID", value_delimiter = ',')]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::runs))]
    runs: Vec<String>,
    /// Only events of these kinds, listed in `--help`
    #[arg(long = "kind", value_name = "KINDS", value_delimiter = ',', value_parser = kind)]
    kinds: Vec<String>,
    /// Only changes of runs or elements to these states
    #[arg(long = "state", value_name = "STATES", value_delimiter = ',', value_parser = filter::state)]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::states))]
    states: Vec<String>,
    /// Only events of the node NODE
    #[arg(long, value_name = "NODE", value_parser = filter::non_empty)]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::nodes))]
    on: Option<String>,
    /// Only events of runs of the job NAME
    #[arg(long, value_name = "NAME", value_parser = filter::non_empty)]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::names))]
    name: Option<String>,
    /// Only runs with this label (repeat to require several)
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = filter::label)]
    #[arg(add = clap_complete::ArgValueCandidates::new(crate::complete::labels))]
    labels: Vec<(String, String)>,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let mut client = Client::connect(&target).await?;
    if let Some(id) = args.event_filter.on.clone() {
        // Check the node first: for an unknown one there would never be an event.
        let node = client.rpc.get_node(GetNodeRequest { id }).await;
        node.map_err(|status| client.failure("watch events", &status))?;
    }

    let request = EventsRequest {
        filter: Some(args.event_filter.filter()),
        after: args.after,
        // Only the last of the stored events are printed, and those are known when the stream ends.
        kept: args.limit > 0,
        // Without `--after`, that end also tells where to resume if no event ever follows.
        follow: args.follow && args.after.is_some(),
    };
    let columns = std::io::stdout().is_terminal().then(screen_width);
    let mut printer = EventPrinter { json: args.json, after: args.after.unwrap_or(0), columns };
    if request.follow {
        return follow(&mut client, request, &mut printer).await;
    }

    let mut events = open(&mut client, request.clone()).await?;
    let most = if args.after.is_some() { usize::MAX } else { args.limit as usize };
    let mut last = VecDeque::new();
    while let Some(batch) = next(&client, &mut events).await? {
        let before = std::mem::replace(&mut printer.after, batch.index);
        last.extend(json::Event::of(&batch, before).into_iter().zip(batch.events));
        while last.len() > most {
            last.pop_front();
        }
    }
    for (json, event) in &last {
        printer.event(json, event)?;
    }

    if args.follow {
        let request = EventsRequest { follow: true, after: Some(printer.after), ..request };
        return follow(&mut client, request, &mut printer).await;
    }
    resume::last_line("events", printer.after, Ok(0))
}

/// Prints events until Ctrl-C is pressed or the node is gone.
async fn follow(
    client: &mut Client,
    request: EventsRequest,
    printer: &mut EventPrinter,
) -> Result<u8, Failure> {
    let follow = async {
        let mut events = open(client, request).await?;
        while let Some(batch) = next(client, &mut events).await? {
            printer.batch(&batch)?;
        }
        Ok(())
    };
    let ended: Result<(), Failure> = tokio::select! {
        ended = follow => ended,
        _ = tokio::signal::ctrl_c() => Ok(()),
    };
    resume::last_line("events", printer.after, ended.map(|()| 0))
}

async fn open(
    client: &mut Client,
    request: EventsRequest,
) -> Result<Streaming<EventBatch>, Failure> {
    let events = client.rpc.events(request).await;
    Ok(events.map_err(|status| client.failure("watch events", &status))?.into_inner())
}

async fn next(
    client: &Client,
    events: &mut Streaming<EventBatch>,
) -> Result<Option<EventBatch>, Failure> {
    events.message().await.map_err(|status| client.failure("watch events", &status))
}

/// Prints events and tracks the position.
struct EventPrinter {
    json: bool,
    /// The index to resume after.
    after: u64,
    /// The width at which lines are wrapped; `None` if the output is not a terminal.
    columns: Option<usize>,
}

impl EventPrinter {
    fn batch(&mut self, batch: &EventBatch) -> Result<(), Failure> {
        let before = std::mem::replace(&mut self.after, batch.index);
        for (json, event) in json::Event::of(batch, before).iter().zip(&batch.events) {
            self.event(json, event)?;
        }
        Ok(())
    }

    fn event(&self, json: &json::Event, event: &Event) -> Result<(), Failure> {
        if self.json {
            out::json_line(json)
        } else {
            out::data(line(event, color::on_stdout(), self.columns))
        }
    }
}

/// The width of the time and the space after it.
const INDENT: usize = 21;

/// `2026-11-20 16:50:00  attempt_ended   812/main#1  failed, exit code 3, on n1`
fn line(event: &Event, colored: bool, columns: Option<usize>) -> String {
    let mut what = if event.id.is_empty() { event.node.clone() } else { event.id.clone() };
    if what.is_empty() {
        what.clone_from(&event.name);
    } else if !event.name.is_empty() {
        what.push_str(&format!(" ({})", event.name));
    }

    let time = time::human_utc_ms(event.time_ms);
    let time = time.trim_end_matches(" UTC");
    let head = format!("{time}  {:<17} ", event.kind);
    let words = format!("{what}  {}", details(event, colored));
    let Some(columns) = columns else {
        return format!("{}\n", format!("{head}{words}").trim_end());
    };

    let mut text = String::new();
    fold::hanging(&mut text, &head, INDENT, &words, columns);
    text
}

/// The end of an event's line, such as `failed, exit code 3, on n1`.
fn details(event: &Event, colored: bool) -> String {
    let mut details = Vec::new();
    if !event.state.is_empty() {
        details.push(if colored {
            color::paint(&event.state, color::of_state(&event.state))
        } else {
            event.state.clone()
        });
    }
    if event.count > 1 {
        details.push(format!("{} elements", event.count));
    }

    // The summary of a run starts with its state.
    let summary = event.summary.strip_prefix(&format!("{}: ", event.state));
    let summary = summary.unwrap_or(&event.summary);
    if !summary.is_empty() && summary != event.state {
        details.push(printable(summary));
    }

    if !event.node.is_empty() && !event.id.is_empty() {
        details.push(format!("on {}", event.node));
    }
    if let Some(because) = &event.because {
        let reason = match because.reason.as_str() {
            "" => String::new(),
            reason => format!(": {}", printable(reason)),
        };
        details.push(format!("by {}{reason}", printable(&because.actor)));
    }
    details.join(", ")
}

impl EventFilterArgs {
    fn filter(&self) -> EventFilter {
        let label = |(name, value): &(String, String)| Variable {
            name: name.clone(),
            value: value.clone(),
        };
        EventFilter {
            runs: self.runs.clone(),
            kinds: self.kinds.clone(),
            node: self.on.clone().unwrap_or_default(),
            states: self.states.clone(),
            name: self.name.clone().unwrap_or_default(),
            labels: self.labels.iter().map(label).collect(),
        }
    }
}

/// Parses the name of an event kind.
fn kind(text: &str) -> Result<String, String> {
    let known = text.parse::<node::events::EventKind>();
    known.map(|kind| kind.name().to_owned()).map_err(|()| {
        let names = node::events::EventKind::ALL.map(node::events::EventKind::name);
        format!("`{text}` is not a kind of event: {}", names.join(", "))
    })
}

#[cfg(test)]
mod tests {
    use proto::job::Because;

    use super::*;

    #[test]
    fn a_change_is_one_line() {
        let ended = Event {
            kind: "attempt_ended".into(),
            time_ms: 86_400_000,
            id: "812/main[3,7-9]#1".into(),
            name: "nightly".into(),
            count: 4,
            node: "n1".into(),
            state: "failed".into(),
            summary: "exit code 3".into(),
            because: Some(Because { actor: "timeout".into(), reason: "too\nlong".into() }),
            ..Default::default()
        };
        insta::assert_snapshot!(line(&ended, false, None).trim_end(), @"1970-01-02 00:00:00  attempt_ended     812/main[3,7-9]#1 (nightly)  failed, 4 elements, exit code 3, on n1, by timeout: too long");
        let node = Event {
            kind: "node_connected".into(),
            time_ms: 86_400_000,
            node: "n1".into(),
            summary: "it takes work".into(),
            ..Default::default()
        };
        insta::assert_snapshot!(line(&node, false, None).trim_end(), @"1970-01-02 00:00:00  node_connected    n1  it takes work");
    }

    #[test]
    fn a_long_event_is_wrapped_and_names_its_state_once() {
        let ended = Event {
            kind: "run_ended".into(),
            time_ms: 86_400_000,
            id: "812".into(),
            name: "a-nightly-import-of-things".into(),
            state: "dead".into(),
            summary: "dead: `/no/such`: no such file, or its interpreter is missing".into(),
            ..Default::default()
        };
        insta::assert_snapshot!(line(&ended, false, Some(80)), @r"
        1970-01-02 00:00:00  run_ended         812 (a-nightly-import-of-things)  dead,
                             `/no/such`: no such file, or its interpreter is missing
        ");
        let folded = line(&ended, true, Some(80));
        assert!(folded.contains("\x1b[31mdead\x1b[0m,\n"), "{folded:?}");
    }

    #[test]
    fn unknown_kinds_are_rejected() {
        assert_eq!(kind("run_ended").as_deref(), Ok("run_ended"));
        assert!(kind("ended").unwrap_err().contains("run_created, assigned"));
    }
}
