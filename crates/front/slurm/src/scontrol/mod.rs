//! `scontrol`: lists of hosts, single jobs, holding and requeueing.

use std::ffi::OsString;

use client::Client;
use client::failure::Failure;
use model::job::output::Placeholders;
use model::job::slurm::{INDICES_MAX, NO_INDEX};
use proto::api::{
    GetRunRequest, HoldRunsRequest, ListSlurmJobsRequest, ReleaseRunsRequest,
    RequeueElementsRequest,
};
use proto::job::Task;

use crate::command::{CLUSTER, Context, GetContext, call, parse, print};
use crate::forms::{hosts, ids, time};
use crate::rows::{self, Row};
use crate::squeue::ENDED_SECONDS;

const SUPPORTED: &str = "there are `show hostnames [LIST]`, `show config`, `show job [ID]`, `hold ID`, `release ID` and `requeue ID`";

#[derive(clap::Args, Debug)]
#[command(after_help = format!("Of its commands, {SUPPORTED}."))]
struct Flags {
    /// Show each job on one line
    #[arg(short, long)]
    oneliner: bool,
    #[arg(value_name = "COMMAND")]
    words: Vec<String>,
}

pub(crate) async fn execute(words: &[OsString], context: GetContext) -> Result<u8, Failure> {
    let Flags { oneliner, words } = parse("scontrol", words)?;
    let lower: Vec<String> = words.iter().take(2).map(|word| word.to_ascii_lowercase()).collect();
    match lower.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["show", "hostname" | "hostnames"] => {
            let given = Some(words[2..].join(",")).filter(|list| !list.is_empty());
            let list = given.or_else(|| std::env::var("SLURM_JOB_NODELIST").ok());
            let names = hosts::expand(&list.ok_or_else(|| Failure::new("host list is empty"))?);
            print(
                &names
                    .map_err(Failure::new)?
                    .into_iter()
                    .map(|name| name + "\n")
                    .collect::<String>(),
            )
        }
        ["show", "config"] => print(&format!(
            "ClusterName             = {CLUSTER}\nMaxArraySize            = {INDICES_MAX}\nMinJobAge               = {ENDED_SECONDS} sec\n"
        )),
        ["show", "job" | "jobs" | "jobid"] => {
            show(&context()?, &ids::split(&words[2..]), oneliner).await
        }
        [verb @ ("hold" | "release" | "requeue"), _] => {
            change(&context()?, verb, &ids::split(&words[1..])).await
        }
        _ => Err(Failure::new(format!("`{}` is not supported", words.join(" "))).hint(SUPPORTED)),
    }
}

async fn change(context: &Context, verb: &str, ids: &[&str]) -> Result<u8, Failure> {
    let mut client = context.connect().await?;
    for (given, id) in ids.iter().zip(rows::find(&mut client, ids).await?) {
        let id = id.to_string();
        let (reason, actor) = (String::new(), context.actor());
        let done = match verb {
            "hold" => client
                .rpc
                .hold_runs(HoldRunsRequest { ids: vec![id], reason, actor })
                .await
                .map(drop),
            "release" => client
                .rpc
                .release_runs(ReleaseRunsRequest { ids: vec![id], reason, actor })
                .await
                .map(drop),
            _ => client
                .rpc
                .requeue_elements(RequeueElementsRequest { id, reason, actor })
                .await
                .map(drop),
        };
        done.map_err(|status| client.failure(&format!("{verb} {given}"), &status))?;
    }
    Ok(0)
}

async fn show(context: &Context, ids: &[&str], is_one_line: bool) -> Result<u8, Failure> {
    let mut client = context.connect().await?;
    let request = ListSlurmJobsRequest {
        ids: rows::selectors(ids)?,
        ended_since_ms: (!ids.is_empty()).then_some(0),
        ..Default::default()
    };
    let jobs = rows::list(&mut client, request).await?;
    if jobs.is_empty() && !ids.is_empty() {
        eprintln!("slurm_load_jobs error: Invalid job id specified");
        return Ok(1);
    }
    let mut text = String::new();
    for job in &jobs {
        let request =
            GetRunRequest { id: job.run.to_string(), limit: 1, ..GetRunRequest::default() };
        let get = async |client: &mut Client| client.rpc.get_run(request.clone()).await;
        let spec = call(&mut client, "show a job", get).await?.into_inner().job.unwrap_or_default();
        let task = spec.tasks.into_iter().next().unwrap_or_default();
        for element in &job.elements {
            let lines = lines(Row { job, element }, &task, &spec.run_as, context)
                .map(|line| rows::one_line(&line));
            text +=
                &if is_one_line { lines.join(" ") + "\n" } else { lines.join("\n   ") + "\n\n" };
        }
    }
    print(&text)
}

fn lines(row: Row<'_>, task: &Task, run_as: &str, context: &Context) -> [String; 10] {
    let Row { job, element } = row;
    let (index, id) = (row.index(), row.number());
    let values = Placeholders {
        id,
        run: job.run,
        index: index.unwrap_or(NO_INDEX),
        name: &job.name,
        user: if run_as.is_empty() { &job.owner } else { run_as },
        node: element.nodes.first().map_or("%N", String::as_str),
        ..Placeholders::default()
    };
    let process = task.process.clone().unwrap_or_default();
    let file = |pattern: &str| match values.expand(pattern).unwrap_or_default() {
        name if name.is_empty() => "(null)".to_owned(),
        name => std::path::Path::new(&task.cwd).join(name).display().to_string(),
    };
    let array = match element.indices.as_str() {
        "" => String::new(),
        indices => format!(" ArrayJobId={} ArrayTaskId={indices}", job.run),
    };
    let limit =
        if job.timeout_ms == 0 { "UNLIMITED".to_owned() } else { time::long(job.timeout_ms) };
    let [submitted, started, ended] = [job.submitted_ms, element.started_ms, element.ended_ms]
        .map(|ms| time::shown(ms, &context.zone));
    let nodes =
        if element.nodes.is_empty() { "(null)".to_owned() } else { element.nodes.join(",") };
    [
        format!("JobId={id}{array} JobName={}", job.name),
        format!("UserId={} Partition={}", job.owner, row.partition()),
        format!("JobState={} Reason={}", row.state().1, row.reason()),
        format!("Requeue={} ExitCode={}", u8::from(!task.at_most_once), row.exit_code()),
        format!("RunTime={} TimeLimit={limit}", time::long(row.elapsed_ms(system::now_ms()))),
        format!("SubmitTime={submitted} StartTime={started} EndTime={ended}"),
        format!("NodeList={nodes} NumNodes={} NumCPUs={}", job.nodes, row.cpus()),
        format!("WorkDir={}", task.cwd),
        format!(
            "StdErr={}",
            file(if process.error.is_empty() { &process.output } else { &process.error })
        ),
        format!("StdOut={}", file(&process.output)),
    ]
}
