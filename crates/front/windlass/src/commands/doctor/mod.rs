//! `windlass doctor`: says what is wrong with the cluster, or with this machine, and how to repair it.
//!
//! A node that gives no answer is a finding, not an error, so that there is always a report.

mod page;
mod processes;
mod service_log;

use std::path::PathBuf;
use std::time::Duration;

use client::addr::Address;
use client::failure::exit;
use client::{Client, Target};
use model::FindingKind as Kind;
use proto::api::{DiagnoseRequest, Diagnosis, Finding};

use crate::failure::Failure;
use crate::global_flags::GlobalFlags;
use crate::show::out;
use crate::{dirs, settings};

const DETAILS: &str = "\
This works without a leader. If the node on this machine gives no answer, its
data directory and the log of its service are examined instead.

The exit code is 0 if there is no problem, and otherwise 1. Advice does not
count.";

/// Longer than a node waits for its leader.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(clap::Args, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct Args {
    /// Also run a process on every node, and read its output
    #[arg(long)]
    run: bool,

    /// Examine DIR if the node gives no answer
    ///
    /// Default: the data directory that `windlass up` would use.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,

    /// Print JSON, which is safe for a public bug report
    ///
    /// It names nodes and schedules, and quotes no errors or output.
    #[arg(long)]
    json: bool,
}

/// `line` is the whole command line, for the settings of `up`.
pub(crate) async fn execute(
    args: Args,
    flags: &GlobalFlags,
    line: &clap::Command,
) -> Result<u8, Failure> {
    let target = Target { stale: false, ..flags.target() };
    let is_local = Address::parse(&target.node)?.is_loopback();

    let diagnosis = match ask(&target).await {
        Ok((mut client, mut diagnosis)) => {
            if args.run && diagnosis.leader.is_some() {
                let trial = processes::run_on_each_node(&mut client).await;
                diagnosis.findings.extend(trial.findings);
                if !args.json {
                    let (working, all) = (trial.working_nodes, diagnosis.nodes);
                    out::note(format!("a process has run on {working} of {all} nodes"));
                }
            }
            diagnosis
        }
        Err(failure) => {
            let mut findings = Vec::new();
            if is_local || args.data_dir.is_some() {
                findings = examine_machine(&args, flags, line).await;
            }
            let explains_silence = |finding: &Finding| {
                let kinds = [Kind::NodeRemoved, Kind::NodeStopped, Kind::StartFailed];
                kinds.into_iter().any(|kind| finding.kind == kind)
            };
            if !findings.iter().any(explains_silence) {
                findings.push(not_examined(&failure));
            }
            without_cluster(findings)
        }
    };
    report(&args, diagnosis)
}

/// Reports settings that cannot be used. Without them, it is not known which node is meant.
pub(crate) fn report_settings(args: &Args, failure: &Failure) -> Result<u8, Failure> {
    let summary = "no node or command can start with the settings on this machine";
    let finding = Finding::new(Kind::ConfigInvalid, summary)
        .quoting(&failure.message)
        .with_repair("correct them, until this finds no error", "windlass config check");
    report(args, without_cluster(vec![finding]))
}

fn without_cluster(findings: Vec<Finding>) -> Diagnosis {
    Diagnosis { version: env!("CARGO_PKG_VERSION").to_owned(), findings, ..Diagnosis::default() }
}

/// Prints the findings, and returns the exit code.
fn report(args: &Args, mut diagnosis: Diagnosis) -> Result<u8, Failure> {
    diagnosis.findings.sort_by_key(|finding| !finding.is_problem);

    if args.json {
        diagnosis.remove_details();
        out::json(&json::Diagnosis::from(&diagnosis))?;
    } else {
        out::data(page::render(&diagnosis))?;
    }
    let has_problem = diagnosis.findings.iter().any(|finding| finding.is_problem);
    Ok(if has_problem { exit::FAILED } else { 0 })
}

async fn ask(target: &Target) -> Result<(Client, Diagnosis), Failure> {
    let mut client = Client::connect(target).await?;
    let call = client.rpc.diagnose(DiagnoseRequest { details: true });
    let answer = tokio::time::timeout(ANSWER_TIMEOUT, call).await;
    match answer {
        Ok(Ok(diagnosis)) => Ok((client, diagnosis.into_inner())),
        Ok(Err(status)) => Err(client.failure("examine it", &status)),
        Err(_) => {
            let failure = Failure::new(format!("the node at {} does not respond", client.addr));
            Err(Failure { exit: exit::UNREACHABLE, ..failure })
        }
    }
}

async fn examine_machine(args: &Args, flags: &GlobalFlags, line: &clap::Command) -> Vec<Finding> {
    let file = flags.config.as_deref().and_then(|path| path.to_str());
    let named = args.data_dir.clone().or_else(|| settings::data_dir_of_up(line, file));
    let mut findings = match dirs::data_dir(named) {
        Ok(dir) if !client::home::hangs_at(&dir) => node::examine_machine(&dir).await,
        _ => Vec::new(),
    };

    // A directory that is named here need not be that of the service.
    if args.data_dir.is_none()
        && findings.iter().all(|finding| finding.kind != Kind::NodeRemoved)
        && let Some(finding) = service_log::last_failure(&findings)
    {
        findings.insert(0, finding);
    }
    findings
}

fn not_examined(failure: &Failure) -> Finding {
    let (why, command) = if failure.exit == exit::UNREACHABLE {
        ("got no answer", "windlass doctor --node ADDR")
    } else {
        ("was refused", "windlass doctor --token-file FILE")
    };
    Finding::new(Kind::NotExamined, format!("the request to examine the cluster {why}"))
        .quoting(&failure.text())
        .with_repair(
            "ask a running control node, on its machine or with a token of the cluster",
            command,
        )
}
