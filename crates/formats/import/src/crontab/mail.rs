//! `MAILTO`, which becomes alerts for runs that fail or write output.

use model::definition::{Alert, AlertKind, AlertTarget};
use model::job::alerts::{ALERTS_MAX, is_in_domains, is_mail_address};

use crate::context::Context;
use crate::report::Verdict;

/// Cron mails any output. A failure is mailed without output too.
const KINDS: [AlertKind; 2] = [AlertKind::Failed, AlertKind::Printed];
const ADDRESSES_MAX: usize = ALERTS_MAX / KINDS.len();

/// The alerts for a value of `MAILTO`, and the note for its line.
pub(super) fn alerts(value: &str, context: &Context<'_>) -> (Vec<Alert>, (Verdict, String)) {
    let addresses = Vec::from_iter(value.split(',').map(str::trim).filter(|one| !one.is_empty()));
    if addresses.is_empty() {
        return (Vec::new(), (Verdict::Taken, "no mail is sent".into()));
    }

    let warning = |text: &str| (Vec::new(), (Verdict::Warning, text.to_owned()));
    let domains = match context.mail_domains.as_deref() {
        None => {
            return warning("failures and output are mailed if the cluster has a mail server");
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
    others.extend(taken.drain(taken.len().min(ADDRESSES_MAX)..));
    let note = match others.first() {
        None => (Verdict::Taken, "failures and the last lines of any output are mailed".to_owned()),
        Some(other) => {
            let rule =
                format!("only up to {ADDRESSES_MAX} whole addresses in {} do", domains.join(", "));
            (Verdict::Warning, format!("`{other:.100}` gets no mail: {rule}"))
        }
    };

    let mut alerts = Vec::new();
    for kind in KINDS {
        alerts.extend(taken.iter().map(|&address| Alert::new(kind, AlertTarget::mail(address))));
    }
    (alerts, note)
}
