//! The flags of `run` that say who is told when a run ends.

use model::job::alerts::{Alert, AlertKind, AlertTarget, named_secrets};

use crate::user;

#[derive(clap::Args, Debug)]
pub(super) struct AlertArgs {
    /// Alert RECEIVER on failure: a mail address, a URL, `slack:URL`
    ///
    /// Also `discord:URL`, `teams:URL`, `ntfy:URL`, `job:NAME`, or a name from `windlass alert receivers`. `secret:NAME`
    /// can stand for the URL. The flag can be repeated; see `windlass help alerts`.
    #[arg(long, value_name = "RECEIVER", value_parser = receiver)]
    on_failure: Vec<AlertTarget>,
    /// Alert RECEIVER on success
    #[arg(long, value_name = "RECEIVER", value_parser = receiver, hide_short_help = true)]
    on_success: Vec<AlertTarget>,
}

impl AlertArgs {
    pub(super) fn alerts(&self) -> Vec<Alert> {
        let failed = self.on_failure.iter().map(|to| Alert::new(AlertKind::Failed, to.clone()));
        let succeeded =
            self.on_success.iter().map(|to| Alert::new(AlertKind::Succeeded, to.clone()));
        let mut alerts = Vec::from_iter(failed.chain(succeeded));
        for (_, secret) in named_secrets("", &mut alerts) {
            secret.name = user::full_name(&secret.name);
        }
        alerts
    }
}

/// The name of a job is completed first, since its id no longer shows whether it had `default/`.
fn receiver(text: &str) -> Result<AlertTarget, String> {
    match text.strip_prefix("job:") {
        Some(name) => json::parse_receiver(&format!("job:{}", user::full_name(name))),
        None => json::parse_receiver(text),
    }
}
