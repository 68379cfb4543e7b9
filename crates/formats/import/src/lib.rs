//! Turns crontabs, systemd timers, periodic jobs of Nomad and CronJobs of Kubernetes into job definitions.
//!
//! Whoever moves a job here must be able to see what became of it, so each line or field gets a
//! note: it was taken, taken with a warning, or refused.
//!
//! This crate must never do I/O, and never silently change what runs or when.

mod choices;
mod context;
mod report;

mod crontab;
mod kubernetes;
mod nomad;
mod systemd;

mod fields;
mod go_cron;
mod job;
mod outcome;
mod text;
mod volumes;

pub use choices::{Choices, Flag};
pub use context::{Content, Context, Disk, User};
pub use crontab::{Cron, comment_out, crontab, taken_over_jobs};
pub use job::name_on_node;
pub use kubernetes::kubernetes;
pub use nomad::nomad;
pub use report::{BYTES_MAX, Entry, Import, ImportedJob, Note, Verdict};
pub use systemd::{UnitFile, service_of_timer, systemd};

#[cfg(test)]
mod tests {
    #[test]
    fn the_reference_has_the_tables_of_fields() {
        let page = include_str!("../../../../docs/reference/import.md");
        for table in crate::systemd::TABLES
            .iter()
            .chain(&crate::nomad::TABLES)
            .chain(&crate::kubernetes::TABLES)
        {
            let expected = table.markdown();
            assert!(
                page.contains(&expected),
                "docs/reference/import.md must contain:\n\n{expected}"
            );
        }
    }
}
