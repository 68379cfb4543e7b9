//! The fields of `squeue`.

use calendar::Zone;

use crate::command::CLUSTER;
use crate::forms::columns::Fields;
use crate::forms::{amounts, time};
use crate::rows::{PENDING, Row, one_line, or_null};

pub(crate) const FIELDS: Fields = Fields(&[
    ('i', "JobArrayID", "JOBID"),
    ('A', "JobID", "JOBID"),
    ('F', "ArrayJobID", "ARRAY_JOB_ID"),
    ('K', "ArrayTaskID", "ARRAY_TASK_ID"),
    ('j', "Name", "NAME"),
    ('t', "StateCompact", "ST"),
    ('T', "State", "STATE"),
    ('u', "UserName", "USER"),
    ('a', "Account", "ACCOUNT"),
    ('q', "QOS", "QOS"),
    ('P', "Partition", "PARTITION"),
    ('M', "TimeUsed", "TIME"),
    ('L', "TimeLeft", "TIME_LEFT"),
    ('l', "TimeLimit", "TIME_LIMIT"),
    ('V', "SubmitTime", "SUBMIT_TIME"),
    ('S', "StartTime", "START_TIME"),
    ('e', "EndTime", "END_TIME"),
    ('D', "NumNodes", "NODES"),
    ('C', "NumCPUs", "CPUS"),
    ('c', "MinCpus", "MIN_CPUS"),
    ('m', "MinMemory", "MIN_MEMORY"),
    ('d', "MinTmpDisk", "MIN_TMP_DISK"),
    ('b', "tres-per-node", "TRES_PER_NODE"),
    ('B', "BatchHost", "EXEC_HOST"),
    ('N', "NodeList", "NODELIST"),
    ('Y', "SchedNodes", "SCHEDNODES"),
    ('r', "Reason", "REASON"),
    ('R', "ReasonList", "NODELIST(REASON)"),
    ('E', "Dependency", "DEPENDENCY"),
    ('f', "Feature", "FEATURES"),
    ('k', "Comment", "COMMENT"),
    ('o', "Command", "COMMAND"),
    ('Z', "WorkDir", "WORK_DIR"),
    ('p', "Priority", "PRIORITY"),
    ('Q', "PriorityLong", "PRIORITY"),
    ('y', "Nice", "NICE"),
    ('v', "Reservation", "RESERVATION"),
    ('α', "NumTasks", "TASKS"),
    ('β', "cpus-per-task", "CPUS_PER_TASK"),
    ('γ', "tres-alloc", "TRES_ALLOC"),
    ('γ', "tres", "TRES_ALLOC"),
    ('b', "gres", "TRES_PER_NODE"),
    ('δ', "StdOut", "STDOUT"),
    ('ε', "StdErr", "STDERR"),
    ('ζ', "exit_code", "EXIT_CODE"),
    ('η', "Cluster", "CLUSTER"),
    ('θ', "PendingTime", "PENDING_TIME"),
]);

pub(crate) fn value(row: Row<'_>, letter: char, now_ms: u64, zone: &Zone) -> String {
    let Row { job, element } = row;
    let at = |ms| if ms == 0 { "N/A".to_owned() } else { time::reported(ms, zone) };

    match letter {
        'i' => row.id(),
        'A' => row.number().to_string(),
        'F' => job.run.to_string(),
        'K' if element.indices.is_empty() => "N/A".to_owned(),
        'K' => row
            .id()
            .split_once('_')
            .map_or("", |(_, indices)| indices)
            .trim_matches(['[', ']'])
            .to_owned(),
        'j' => one_line(&job.name),
        't' => row.state().0.to_owned(),
        'T' => row.state().1.to_owned(),
        'u' => job.owner.clone(),
        'a' => or_null(&job.account),
        'q' => one_line(row.qos()),
        'P' => one_line(row.partition()),
        'M' => time::short(row.elapsed_ms(now_ms)),
        'L' | 'l' if job.timeout_ms == 0 => "UNLIMITED".to_owned(),
        'L' => time::short(job.timeout_ms.saturating_sub(row.elapsed_ms(now_ms))),
        'l' => time::short(job.timeout_ms),
        'V' => at(job.submitted_ms),
        'S' => at(row.start_ms()),
        'e' => at(row.end_ms()),
        'D' => job.nodes.to_string(),
        'C' => row.cpus().to_string(),
        'c' | 'β' => row.cpus_per_task().to_string(),
        'm' => amounts::shown_memory(row.memory_bytes()),
        'd' if job.tmp.is_empty() => "0".to_owned(),
        'd' => one_line(&job.tmp),
        'b' => row.generic_resources().unwrap_or_else(|| "N/A".to_owned()),
        'B' => element.nodes.first().map_or("n/a", String::as_str).to_owned(),
        'Y' => or_null(""),
        'r' => row.reason().to_owned(),
        'R' if row.state() == PENDING || row.reason() != "None" => format!("({})", row.reason()),
        'E' => {
            or_null(if row.reason() == "Dependency" { row.variable("JOB_DEPENDENCY") } else { "" })
        }
        'f' => or_null(&job.constraints.join("&")),
        'k' => or_null(&job.description),
        'o' => row.command(),
        'Z' => or_null(&job.directory),
        'p' => format!("{:.14}", f64::from(job.priority) / 100.0),
        'Q' => job.priority.to_string(),
        'y' => ((i64::from(model::TaskSpec::PRIORITY_DEFAULT) - i64::from(job.priority)) * 100)
            .to_string(),
        'v' => or_null(row.variable("JOB_RESERVATION")),
        'α' => row.tasks().to_string(),
        'γ' => row.trackable().join(","),
        'δ' | 'ε' => row.files()[usize::from(letter == 'ε')].clone(),
        'ζ' => (element.exit_code << 8 | element.signal).to_string(),
        'η' => CLUSTER.to_owned(),
        'θ' => {
            let waited_until_ms = if element.started_ms > 0 { element.started_ms } else { now_ms };
            (waited_until_ms.saturating_sub(job.submitted_ms) / 1_000).to_string()
        }
        _ => element.nodes.join(","),
    }
}
