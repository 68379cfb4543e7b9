//! Prints the report of a simulation, beside what has really happened.

use json::{SimulatedFigures, Simulation};
use model::text;
use simulator::{Figures, Report, Workload};

use crate::show::table::{Align, Table};

/// The owners that the table has: those who use the most.
const OWNERS_MAX: usize = 15;

pub(super) fn json(report: &Report, real: Option<&Report>, skipped: u64) -> Simulation {
    let figures =
        |Figures { jobs, wait_mean_s, wait_max_s, bounded_slowdown_mean, utilization }| {
            SimulatedFigures { jobs, wait_mean_s, wait_max_s, bounded_slowdown_mean, utilization }
        };
    let owners = |report: &Report| {
        report.owners.iter().map(|(owner, own)| (owner.clone(), figures(*own))).collect()
    };
    Simulation {
        all: figures(report.all),
        span_s: report.span_s,
        never_ran: report.never_ran,
        preemptions: report.preemptions,
        skipped,
        owners: owners(report),
        real: real.map(|real| figures(real.all)),
        real_owners: real.map(owners).unwrap_or_default(),
    }
}

pub(super) fn page(workload: &Workload, report: &Report, real: Option<&Report>) -> String {
    let numbers = ["JOBS", "MEAN WAIT", "LONGEST WAIT", "SLOWDOWN", "UTILIZATION"]
        .map(|name| (name, Align::Right));
    let mut all = Table::new(&[[("", Align::Left)].as_slice(), &numbers].concat());
    all.row(row("simulated", report.all));
    if let Some(real) = real {
        all.row(row("real", real.all));
    }

    let mut columns = [[("OWNER", Align::Left)].as_slice(), &numbers].concat();
    if real.is_some() {
        columns.push(("REAL MEAN WAIT", Align::Right));
    }
    let mut by_owner = Table::new(&columns);
    let mut owners: Vec<_> = report.owners.iter().collect();
    owners.sort_by(|(_, one), (_, other)| other.utilization.total_cmp(&one.utilization));
    for (owner, figures) in owners.iter().take(OWNERS_MAX) {
        let mut cells = row(owner, **figures);
        if let Some(real) = real {
            let wait = real.owners.get(*owner).map(|figures| time(figures.wait_mean_s));
            cells.push(wait.unwrap_or_default());
        }
        by_owner.row(cells);
    }

    let more = match owners.len().saturating_sub(OWNERS_MAX) {
        0 => String::new(),
        more => format!("and {more} more, which `--json` has\n"),
    };
    let preempted = match report.preemptions {
        0 => String::new(),
        count => format!(", with {count} preemption(s)"),
    };
    let nodes = workload.nodes.iter().filter(|node| node.stay.is_none()).count();
    let cpus = text::cpus(workload.cpu_milli());
    let span = time(report.span_s);
    format!(
        "{span} on {nodes} node(s) with {cpus} CPUs{preempted}\n\n{}\n{}{more}",
        all.render(),
        by_owner.render()
    )
}

fn row(name: &str, figures: Figures) -> Vec<String> {
    vec![
        name.to_owned(),
        figures.jobs.to_string(),
        time(figures.wait_mean_s),
        time(figures.wait_max_s),
        format!("{:.2}", figures.bounded_slowdown_mean),
        format!("{:.1}%", 100.0 * figures.utilization),
    ]
}

fn time(seconds: f64) -> String {
    text::duration_ms((seconds * 1000.0) as u64)
}
