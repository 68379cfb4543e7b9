//! `seff`: how much of its CPUs and memory a job has used. Programs parse its lines, so they are Slurm's.

use std::ffi::OsString;

use client::failure::Failure;
use proto::api::ListSlurmJobsRequest;

use crate::command::{CLUSTER, GetContext, parse, print};
use crate::forms::time;
use crate::rows::{self, COMPLETING, PENDING, RUNNING, Row, one_line};

/// The exit code for a job that does not exist.
const NOT_FOUND: u8 = 2;

#[derive(clap::Args, Debug)]
pub(crate) struct Flags {
    /// A job, an element, or an array for all of its elements
    #[arg(value_name = "ID")]
    id: String,
}

pub(crate) async fn execute(words: &[OsString], context: GetContext) -> Result<u8, Failure> {
    let Flags { id } = parse("seff", words)?;
    let request = ListSlurmJobsRequest {
        ids: rows::selectors(&[&id])?,
        ended_since_ms: Some(0),
        ..Default::default()
    };
    let jobs = rows::list(&mut context()?.connect().await?, request).await?;
    let now_ms = system::now_ms();
    let reports: Vec<String> = rows::rows(&jobs).map(|row| report(row, now_ms)).collect();
    if reports.is_empty() {
        eprintln!("Job not found.");
        return Ok(NOT_FOUND);
    }
    print(&reports.join("\n"))
}

fn report(row: Row<'_>, now_ms: u64) -> String {
    let Row { job, element } = row;
    let mut lines = vec![format!("Job ID: {}", row.number())];
    if !element.indices.is_empty() {
        lines.push(format!("Array Job ID: {}", row.id()));
    }
    lines.push(format!("Cluster: {CLUSTER}"));
    // The cluster does not know the group of a job.
    lines.push(format!("User/Group: {0}/{0}", one_line(&job.owner)));

    let state = if row.state() == COMPLETING { RUNNING } else { row.state() };
    if [PENDING, RUNNING].contains(&state) {
        lines.push(format!("State: {}", state.1));
    } else {
        lines.push(format!("State: {} (exit code {})", state.1, element.exit_code));
    }

    let nodes = u64::from(job.nodes.max(1));
    let cores = row.cpus().max(1);
    if cores == 1 {
        lines.push("Cores: 1".to_owned());
    } else {
        lines.push(format!("Nodes: {nodes}"));
        lines.push(format!("Cores per node: {}", cores / nodes));
    }

    if state == PENDING {
        lines.push("Efficiency not available for jobs in the PENDING state.".to_owned());
    } else {
        lines.extend(efficiency(row, cores, nodes, now_ms));
    }
    if state == RUNNING {
        lines.push("WARNING: Efficiency statistics may be misleading for RUNNING jobs.".to_owned());
    }
    lines.join("\n") + "\n"
}

fn efficiency(row: Row<'_>, cores: u64, nodes: u64, now_ms: u64) -> [String; 5] {
    let element = row.element;
    let wall_ms = row.elapsed_ms(now_ms);
    let core_ms = wall_ms.saturating_mul(cores);
    let cpu_ms = element.cpu_us / 1_000;

    let used_bytes = element.memory_total_bytes.max(element.memory_peak_bytes);
    let reserved_bytes = row.memory_bytes().saturating_mul(nodes);
    [
        format!("CPU Utilized: {}", time::long(cpu_ms)),
        format!(
            "CPU Efficiency: {} of {} core-walltime",
            percent(cpu_ms, core_ms),
            time::long(core_ms)
        ),
        format!("Job Wall-clock time: {}", time::long(wall_ms)),
        format!("Memory Utilized: {}", size(used_bytes)),
        format!(
            "Memory Efficiency: {} of {}",
            percent(used_bytes, reserved_bytes),
            size(reserved_bytes)
        ),
    ]
}

fn percent(part: u64, whole: u64) -> String {
    let share = if whole == 0 { 0.0 } else { part as f64 / whole as f64 };
    format!("{:.2}%", share * 100.0)
}

/// `1.50 GB`, with binary units.
fn size(bytes: u64) -> String {
    if bytes == 0 {
        return "0.00 MB".to_owned();
    }
    let power = (bytes.ilog2() / 10).max(1);
    let unit = ["KB", "MB", "GB", "TB", "PB", "EB"][power as usize - 1];
    format!("{:.2} {unit}", bytes as f64 / (1_u64 << (10 * power)) as f64)
}

#[cfg(test)]
mod tests {
    use proto::api::{SlurmElement, SlurmJob};

    use super::*;

    #[test]
    fn efficiency_is_what_all_nodes_have_used_of_what_they_have_reserved() {
        let resources =
            proto::job::Resources { cpu_milli: 4_000, memory_bytes: 2 << 30, ..Default::default() };
        let job = SlurmJob {
            run: 7,
            owner: "ann".to_owned(),
            nodes: 2,
            resources: Some(resources),
            ..SlurmJob::default()
        };
        let element = SlurmElement {
            state: "failed".to_owned(),
            exit_code: 3,
            started_ms: 1_000,
            ended_ms: 1_000 + 4 * 3_600_000,
            cpu_us: 8 * 3_600_000_000,
            memory_peak_bytes: 300 << 20,
            memory_total_bytes: 512 << 20,
            ..SlurmElement::default()
        };
        let expected = "\
Job ID: 7
Cluster: windlass
User/Group: ann/ann
State: FAILED (exit code 3)
Nodes: 2
Cores per node: 4
CPU Utilized: 08:00:00
CPU Efficiency: 25.00% of 1-08:00:00 core-walltime
Job Wall-clock time: 04:00:00
Memory Utilized: 512.00 MB
Memory Efficiency: 12.50% of 4.00 GB
";
        assert_eq!(report(Row { job: &job, element: &element }, 0), expected);
    }
}
