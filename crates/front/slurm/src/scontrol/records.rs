//! What `scontrol show` prints of a job, a node and a partition: lines of `Key=Value`.

use calendar::Zone;
use proto::api::NodeStatus;

use crate::forms::{amounts, time};
use crate::partitions;
use crate::rows::{Row, or_null};
use crate::sinfo::fields::{cpus, of_node, state};
use crate::squeue::fields::value;

pub(super) fn job(row: Row<'_>, zone: &Zone) -> Vec<String> {
    let Row { job, element } = row;
    let now_ms = system::now_ms();
    let field = |letter| value(row, letter, now_ms, zone);
    let array = match element.indices.as_str() {
        "" => String::new(),
        indices if job.parallel_max == 0 => {
            format!(" ArrayJobId={} ArrayTaskId={indices}", job.run)
        }
        indices => format!(
            " ArrayJobId={} ArrayTaskId={indices} ArrayTaskThrottle={}",
            job.run, job.parallel_max
        ),
    };
    let limit =
        if job.timeout_ms == 0 { "UNLIMITED".to_owned() } else { time::long(job.timeout_ms) };
    let [submitted, started, ended] =
        [job.submitted_ms, row.start_ms(), row.end_ms()].map(|ms| time::reported(ms, zone));
    let [output, error] = row.files();

    let lines = [
        Some(format!("JobId={}{array} JobName={}", row.number(), job.name)),
        Some(format!("UserId={} Partition={}", job.owner, row.partition())),
        Some(format!(
            "Priority={} Nice={} Account={} QOS={}",
            job.priority,
            field('y'),
            field('a'),
            row.qos()
        )),
        Some(format!(
            "JobState={} Reason={} Dependency={}",
            row.state().1,
            row.reason(),
            field('E')
        )),
        Some(format!("Requeue={} ExitCode={}", u8::from(!job.at_most_once), row.exit_code())),
        Some(format!("RunTime={} TimeLimit={limit}", time::long(row.elapsed_ms(now_ms)))),
        Some(format!("SubmitTime={submitted} StartTime={started} EndTime={ended}")),
        Some(format!("NodeList={}", or_null(&element.nodes.join(",")))),
        element.nodes.first().map(|first| format!("BatchHost={first}")),
        Some(format!(
            "NumNodes={} NumCPUs={} NumTasks={} CPUs/Task={}",
            job.nodes,
            row.cpus(),
            row.tasks(),
            row.cpus_per_task()
        )),
        Some(format!("TRES={}", row.trackable().join(","))),
        Some(format!("MinMemoryNode={} Features={}", field('m'), field('f'))),
        Some(format!("Command={}", row.command())),
        Some(format!("WorkDir={}", job.directory)),
        (!job.description.is_empty()).then(|| format!("Comment={}", job.description)),
        Some(format!("StdErr={error}")),
        Some("StdIn=/dev/null".to_owned()),
        Some(format!("StdOut={output}")),
        row.generic_resources().map(|all| format!("TresPerNode={all}")),
    ];
    lines.into_iter().flatten().collect()
}

pub(super) fn node(node: &NodeStatus) -> Vec<String> {
    let field = |letter| of_node(node, letter).unwrap_or_default();
    let [reserved, all] = cpus(node);
    let state = match state(node)[1] {
        "draining" => "MIXED+DRAIN".to_owned(),
        "drained" => "IDLE+DRAIN".to_owned(),
        other => other.to_ascii_uppercase(),
    };
    let allocated = if reserved > 0 { trackable(reserved, &node.reserved) } else { String::new() };

    let mut lines = vec![
        format!("NodeName={} CoresPerSocket=1", node.name),
        format!("CPUAlloc={reserved} CPUEfctv={all} CPUTot={all} CPULoad={}", field('O')),
        format!("AvailableFeatures={}", field('f')),
        format!("ActiveFeatures={}", field('b')),
        format!("Gres={}", field('G')),
        format!("NodeHostName={} Version={}", node.name, node.version),
        format!(
            "RealMemory={} AllocMem={} FreeMem={} Sockets={all} Boards=1",
            field('m'),
            field('α'),
            field('e')
        ),
        format!("State={state} ThreadsPerCore=1 TmpDisk={} Weight=1", field('d')),
        format!("Partitions={}", partitions::of(node)),
        format!("CfgTRES={}", trackable(all, &node.capacity)),
        format!("AllocTRES={allocated}"),
    ];
    if !node.reason.is_empty() {
        lines.push(format!("Reason={}", node.reason));
    }
    lines
}

/// Resources in the form of Slurm's trackable resources: `cpu=2,mem=1G,gres/gpu=1`.
fn trackable(cpus: u64, resources: &Option<proto::job::Resources>) -> String {
    let resources = resources.clone().unwrap_or_default();
    let memory = amounts::shown_memory(resources.memory_bytes);
    match amounts::shown_gres(&resources, "gres/") {
        Some(gres) => format!("cpu={cpus},mem={memory},{}", gres.replace(':', "=")),
        None => format!("cpu={cpus},mem={memory}"),
    }
}

/// `nodes` are those of the cluster.
pub(super) fn partition(name: &str, nodes: &[NodeStatus]) -> Vec<String> {
    let own: Vec<_> = nodes.iter().filter(|node| partitions::of(node) == name).collect();
    let names = own.iter().map(|node| node.name.as_str()).collect::<Vec<_>>().join(",");
    let cpus: u64 = own.iter().map(|node| cpus(node)[1]).sum();
    vec![
        format!("PartitionName={name}"),
        "AllowGroups=ALL AllowAccounts=ALL AllowQos=ALL".to_owned(),
        format!(
            "AllocNodes=ALL Default={} QoS=N/A",
            if name == partitions::usual(nodes) { "YES" } else { "NO" }
        ),
        "DefaultTime=NONE Hidden=NO".to_owned(),
        "MaxNodes=UNLIMITED MaxTime=UNLIMITED MinNodes=0 MaxCPUsPerNode=UNLIMITED".to_owned(),
        format!("Nodes={}", or_null(&names)),
        "PriorityJobFactor=1 PriorityTier=1 RootOnly=NO OverSubscribe=NO".to_owned(),
        format!("State=UP TotalCPUs={cpus} TotalNodes={}", own.len()),
        "DefMemPerNode=UNLIMITED MaxMemPerNode=UNLIMITED".to_owned(),
    ]
}
