//! `scontrol`: lists of hosts, records of jobs and nodes, and changes of jobs.

mod records;
mod update;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;

use client::failure::Failure;
use client::many;
use model::Selector;
use model::job::slurm::INDICES_MAX;
use proto::api::{
    HoldRunsRequest, ListSlurmJobsRequest, ReleaseRunsRequest, RequeueElementsRequest,
};
use tonic::Response;

use crate::command::{
    CLUSTER, Context, GetContext, VERSION, parse, print, report_refused, warn_of_owners,
};
use crate::forms::{hosts, ids};
use crate::squeue::{ENDED_SECONDS, UNKNOWN_JOB};
use crate::{partitions, rows};

const SUPPORTED: &str = "there are `show job|node|partition|hostnames|hostlist|config`, `hold ID`, `release ID`, `requeue ID`, `update JobId=ID TimeLimit=TIME|ArrayTaskThrottle=N|Dependency=LIST`, `ping` and `version`";

#[derive(clap::Args, Debug)]
#[command(after_help = format!("Of its commands, {SUPPORTED}."))]
pub(crate) struct Flags {
    /// Show each record on one line
    #[arg(short, long)]
    oneliner: bool,
    #[arg(value_name = "COMMAND")]
    words: Vec<String>,
}

pub(crate) async fn execute(words: &[OsString], context: GetContext) -> Result<u8, Failure> {
    let Flags { oneliner, words } = parse("scontrol", words)?;
    // As in `show job=7`.
    let words: Vec<String> = match &words[..] {
        [show, what] if show == "show" => {
            [show.as_str()].into_iter().chain(what.splitn(2, '=')).map(str::to_owned).collect()
        }
        _ => words,
    };

    let lower: Vec<String> = words.iter().take(2).map(|word| word.to_ascii_lowercase()).collect();
    match lower.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["show", "hostname" | "hostnames"] => show_hostnames(&words[2..]),
        ["show", "config"] => print(&format!(
            "ClusterName             = {CLUSTER}\nMaxArraySize            = {INDICES_MAX}\nMinJobAge               = {ENDED_SECONDS} sec\n"
        )),
        ["show", "job" | "jobs" | "jobid"] => {
            show_jobs(&context()?, &ids::split(&words[2..]), oneliner).await
        }
        ["show", "hostlist" | "hostlistsorted"] => {
            let mut names = hosts::expand(&words[2..].join(",")).map_err(Failure::new)?;
            if lower[1] == "hostlistsorted" {
                names.sort();
            }
            print(&(names.join(",") + "\n"))
        }
        ["show", what @ ("node" | "nodes" | "partition" | "partitions" | "part")] => {
            show_nodes(&context()?, what.starts_with('n'), &words[2..], oneliner).await
        }
        ["update", _] => update::execute(&context()?, &words[1..]).await,
        ["version"] => print(&format!("{VERSION}\n")),
        ["ping"] => {
            let mut client = context()?.connect().await?;
            partitions::nodes(&mut client).await?;
            print(&format!("Slurmctld(primary) at {} is UP\n", client.addr))
        }
        ["requeue", _] => {
            client::sigterm::outlast(change(&context()?, "requeue", &ids::split(&words[1..]))).await
        }
        [verb @ ("hold" | "uhold" | "release"), _] => {
            change(&context()?, verb, &ids::split(&words[1..])).await
        }
        _ => Err(Failure::new(format!("`{}` is not supported", words.join(" "))).hint(SUPPORTED)),
    }
}

async fn change(context: &Context, verb: &str, given: &[&str]) -> Result<u8, Failure> {
    if given.is_empty() {
        return Ok(0);
    }
    let mut client = context.connect().await?;
    let found = rows::find(&mut client, given).await?;
    let found: Vec<String> = found.iter().map(Selector::to_string).collect();
    let given: Vec<String> = given.iter().map(|id| (*id).to_owned()).collect();

    let reason = String::new();
    let actor = context.actor();
    let answer = match verb {
        "hold" | "uhold" => {
            let request = HoldRunsRequest { ids: found.clone(), keep_going: true, reason, actor };
            let answer = client.rpc.hold_runs(request).await.map(Response::into_inner);
            answer.map(|answer| (answer.other_owners, answer.refused))
        }
        "release" => {
            let request =
                ReleaseRunsRequest { ids: found.clone(), keep_going: true, reason, actor };
            let answer = client.rpc.release_runs(request).await.map(Response::into_inner);
            answer.map(|answer| (answer.other_owners, answer.refused))
        }
        _ => {
            let (id, ids) = many::id_or_ids(&found);
            let request = RequeueElementsRequest { id, ids, reason, actor };
            let answer = client.rpc.requeue_elements(request).await.map(Response::into_inner);
            answer.map(|answer| (answer.other_owners, answer.refused))
        }
    };
    let what = format!("{verb} {}", many::listed(&given));
    let (other_owners, refused) = answer.map_err(|status| client.failure(&what, &status))?;

    warn_of_owners("scontrol", &other_owners);
    let as_given: BTreeMap<&str, &str> =
        found.iter().zip(&given).map(|(found, given)| (found.as_str(), given.as_str())).collect();
    let what = |id: &str| format!("{verb} {}", as_given.get(id).copied().unwrap_or(id));
    Ok(report_refused("scontrol", &refused, what))
}

async fn show_jobs(context: &Context, ids: &[&str], is_one_line: bool) -> Result<u8, Failure> {
    let request = ListSlurmJobsRequest {
        ids: rows::selectors(ids)?,
        ended_since_ms: (!ids.is_empty()).then_some(0),
        with_starts: true,
        ..Default::default()
    };
    let jobs = rows::list(&mut context.connect().await?, request).await?;
    if jobs.is_empty() && !ids.is_empty() {
        eprintln!("{UNKNOWN_JOB}");
        return Ok(1);
    }
    show(rows::rows(&jobs).map(|row| records::job(row, &context.zone)), is_one_line)
}

/// Prints the names in these host lists, or else those of the current job, one on each line.
fn show_hostnames(lists: &[String]) -> Result<u8, Failure> {
    let mut list = lists.join(",");
    if list.is_empty() {
        list =
            std::env::var("SLURM_JOB_NODELIST").map_err(|_| Failure::new("host list is empty"))?;
    }

    let names = hosts::expand(&list).map_err(Failure::new)?;
    print(&names.into_iter().map(|name| name + "\n").collect::<String>())
}

/// Prints nodes, or else partitions; all of them unless some are named.
async fn show_nodes(
    context: &Context,
    are_nodes: bool,
    named: &[String],
    is_one_line: bool,
) -> Result<u8, Failure> {
    let nodes = partitions::nodes(&mut context.connect().await?).await?;
    let known: BTreeSet<&str> = if are_nodes {
        nodes.iter().map(|node| node.name.as_str()).collect()
    } else {
        nodes.iter().map(partitions::of).chain([partitions::usual(&nodes)]).collect()
    };

    let named = hosts::expand(&named.join(",")).map_err(Failure::new)?;
    if let Some(unknown) = named.iter().find(|name| !known.contains(name.as_str())) {
        print(&format!("{} {unknown} not found\n", if are_nodes { "Node" } else { "Partition" }))?;
        return Ok(1);
    }

    let is_wanted = |name: &str| named.is_empty() || named.iter().any(|one| one == name);
    if are_nodes {
        show(nodes.iter().filter(|node| is_wanted(&node.name)).map(records::node), is_one_line)
    } else {
        let wanted = known.iter().filter(|name| is_wanted(name));
        show(wanted.map(|name| records::partition(name, &nodes)), is_one_line)
    }
}

fn show(records: impl Iterator<Item = Vec<String>>, is_one_line: bool) -> Result<u8, Failure> {
    let (between, end) = if is_one_line { (" ", "\n") } else { ("\n   ", "\n\n") };
    let record = |lines: Vec<String>| {
        lines.iter().map(|line| rows::one_line(line)).collect::<Vec<_>>().join(between) + end
    };
    print(&records.map(record).collect::<String>())
}
