//! `MAILTO`, which becomes an alert for failed runs.

use model::definition::{Alert, AlertKind, AlertTarget};
use model::job::alerts::{ALERTS_MAX, is_in_domains, is_mail_address};

use crate::context::Context;
use crate::report::Verdict;

/// The alerts for a value of `MAILTO`, and the note for its line.
pub(super) fn alerts(value: &str, context: &Context<'_>) -> (Vec<Alert>, (Verdict, String)) {
    let addresses = Vec::from_iter(value.split(',').map(str::trim).filter(|one| !one.is_empty()));
    if addresses.is_empty() {
        return (Vec::new(), (Verdict::Taken, "no mail is sent".into()));
    }

    let warning = |text: &str| (Vec::new(), (Verdict::Warning, text.to_owned()));
    let domains = match context.mail_domains.as_deref() {
        None => {
            return warning("failures are mailed if the cluster has a mail server; output is kept");
        }
        Some([]) => {
            return warning(
                "no mail is sent, since the cluster has no mail server; set one with `windlass alert mail-server` and import again, or add `on.failed` to the jobs",
            );
        }
        Some(domains) => domains,
    };

    let (mut taken, mut others): (Vec<_>, Vec<_>) =
        addresses.into_iter().partition(|one| is_mail_address(one) && is_in_domains(one, domains));
    others.extend(taken.drain(taken.len().min(ALERTS_MAX)..));
    let note = match others.first() {
        None => (Verdict::Taken, "failures are mailed, and not all output as by cron".to_owned()),
        Some(other) => {
            let rule = format!("only up to 16 whole addresses in {} do", domains.join(", "));
            (Verdict::Warning, format!("`{other:.100}` gets no mail: {rule}"))
        }
    };

    let alert = |address| Alert::new(AlertKind::Failed, AlertTarget::mail(address));
    (taken.into_iter().map(alert).collect(), note)
}
