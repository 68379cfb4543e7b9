//! Reads traces in the Standard Workload Format of the Parallel Workloads Archive.
//!
//! A line has 18 numbers, of which -1 means "not known", and a comment begins with `;`.

use model::{Gang, TaskSpec};

use crate::{Error, Job};

/// The maximum number of jobs in a trace.
pub const JOBS_MAX: usize = 2_000_000;
const COLUMNS: usize = 18;
/// The largest value that is read: a century in seconds.
const VALUE_MAX: f64 = 3.2e9;

/// The jobs of a trace.
#[derive(Clone, Debug, Default)]
pub struct Trace {
    /// Those that can be simulated.
    pub jobs: Vec<Job>,
    /// The number of the others, which lack a run time, a time limit or processors.
    pub skipped: u64,
    /// Whether any job has a time limit. Otherwise the run time of each is taken for it.
    pub has_limits: bool,
}

/// The columns that are read, counted from 1.
const SUBMITTED: usize = 2;
const WAITED: usize = 3;
const RAN: usize = 4;
const ALLOCATED: usize = 5;
const REQUESTED: usize = 8;
const LIMIT: usize = 9;
const USER: usize = 12;

/// The number of processors that the header of a trace gives.
pub fn processors(text: &str) -> Option<u64> {
    let header = text
        .lines()
        .map_while(|line| line.trim().strip_prefix(';').or(line.trim().is_empty().then_some("")));
    let value = |name: &str| {
        header.clone().find_map(|line| line.trim().strip_prefix(name)?.trim().parse().ok())
    };
    value("MaxProcs:").or_else(|| value("MaxNodes:"))
}

/// Reads a trace. A job that is larger than `node_cpus` becomes a gang of as few members as possible.
pub fn read(text: &str, node_cpus: u64) -> Result<Trace, Error> {
    let mut rows = Vec::new();
    for (line, at) in text.lines().zip(1..) {
        let fault = |problem: String| Error::Trace { line: at, problem };
        let values = line.split_once(';').map_or(line, |(values, _)| values);
        if rows.len() > JOBS_MAX {
            return Err(fault("the trace has more than 2,000,000 jobs; split it".to_owned()));
        }
        if !values.trim().is_empty() {
            rows.push(columns(values).map_err(fault)?);
        }
    }
    let has = |column: usize| rows.iter().any(|row| row[column - 1] > 0.0);
    let size = if has(REQUESTED) { REQUESTED } else { ALLOCATED };
    let limit = if has(LIMIT) { LIMIT } else { RAN };
    let jobs: Vec<Job> = rows.iter().filter_map(|row| job(row, size, limit, node_cpus)).collect();
    Ok(Trace { skipped: (rows.len() - jobs.len()) as u64, jobs, has_limits: limit == LIMIT })
}

fn columns(line: &str) -> Result<Vec<f64>, String> {
    let words: Vec<&str> = line.split_whitespace().take(COLUMNS + 1).collect();
    if words.len() != COLUMNS {
        let count = line.split_whitespace().count();
        return Err(format!(
            "it has {count} column(s), and the Standard Workload Format has 18, between spaces"
        ));
    }
    let number = |(word, column): (&&str, usize)| {
        let is_read = [SUBMITTED, WAITED, RAN, ALLOCATED, REQUESTED, LIMIT, USER].contains(&column);
        let value = word.parse::<f64>().ok().filter(|value| !is_read || value.abs() <= VALUE_MAX);
        value.ok_or_else(|| {
            let word = model::text::abridged(word);
            format!(
                "column {column} is `{}`, not a number up to 3,200,000,000",
                word.escape_debug()
            )
        })
    };
    words.iter().zip(1..).map(number).collect()
}

/// `size` and `limit` are the columns that the trace has these in.
fn job(row: &[f64], size: usize, limit: usize, node_cpus: u64) -> Option<Job> {
    let ms = |column: usize| (row[column - 1] * 1000.0) as u64;
    let processors = row[size - 1] as u64;
    let user = row[USER - 1];
    if processors == 0 || ms(RAN) == 0 || ms(limit) == 0 || row[SUBMITTED - 1] < 0.0 {
        return None;
    }
    let members = processors.div_ceil(node_cpus.max(1));
    let mut task = TaskSpec::new(Vec::new());
    task.timeout_ms = ms(limit);
    task.resources.cpu_milli = processors * 1000 / members;
    task.gang = (members > 1).then_some(Gang {
        size: members as u32,
        share_nodes: true,
        first_only: false,
    });
    task.fill_gang();
    let owner = if user < 0.0 { "unknown".to_owned() } else { user.to_string() };
    Some(Job {
        started_ms: Vec::from_iter((row[WAITED - 1] >= 0.0).then(|| ms(SUBMITTED) + ms(WAITED))),
        ..Job::new(owner, ms(SUBMITTED), task, ms(RAN).min(ms(limit)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(run: i32, allocated: i32, requested: i32, limit: i32) -> String {
        format!("1 10 5 {run} {allocated} -1 -1 {requested} {limit} -1 1 7 -1 -1 -1 -1 -1 -1\r\n")
    }

    #[test]
    fn the_request_is_the_size_and_the_limit_cuts_the_run_time() {
        let lines = [line(90, 2, 4, 60), line(30, 3, 3, -1), line(0, 1, 1, 60), line(9, 1, 12, 60)];
        let text = format!("; MaxProcs: 100\n\n{}", lines.concat());
        let trace = read(&text, 8).unwrap();
        assert_eq!(sizes(&trace), [(1, 4_000, 60_000), (2, 6_000, 9_000)]);
        assert_eq!((trace.skipped, processors(&text)), (2, Some(100)));
        assert_eq!((&*trace.jobs[0].owner, trace.jobs[0].started_ms[0]), ("7", 15_000));
    }

    #[test]
    fn a_trace_without_requests_has_what_its_jobs_have_used() {
        let trace = read(&line(30, 3, -1, -1), 8).unwrap();
        assert_eq!(
            (sizes(&trace), trace.jobs[0].task.timeout_ms),
            (vec![(1, 3_000, 30_000)], 30_000)
        );
    }

    fn sizes(trace: &Trace) -> Vec<(u64, u64, u64)> {
        let size = |job: &Job| (job.task.at_once(), job.task.resources.cpu_milli, job.run_ms[0]);
        trace.jobs.iter().map(size).collect()
    }

    #[test]
    fn a_fault_has_its_line_and_column() {
        let fault = |text: &str| read(text, 1).unwrap_err().to_string();
        assert!(fault("; a\n1,2,3\n").starts_with("line 2: it has 1 column(s)"));
        assert!(
            fault(&line(1, 1, 1, 1).replace(" 5 ", " NaN "))
                .starts_with("line 1: column 3 is `NaN`")
        );
    }
}
