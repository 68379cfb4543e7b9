//! The log of the daemon, written to stderr and quiet by default.
//!
//! Log messages contain runs, nodes and indices, but never the commands, environment or secrets of tasks.

use std::fs::File;
use std::io::IsTerminal;
use std::os::fd::AsFd;
use std::sync::Arc;

use client::failure::Failure;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use crate::log_queue::LogQueue;

/// openraft logs every step, so it is off unless requested by name.
const QUIET: &str = "openraft=off";

/// The log. Dropping it waits a short while for the lines that are not written yet.
#[must_use]
pub struct Log(Arc<LogQueue>);

impl Drop for Log {
    fn drop(&mut self) {
        self.0.wait_written();
    }
}

/// Sets up logging. With `as_json` each line is an object. `verbose` counts `-v`; `directives` take precedence over it.
pub fn start(verbose: u8, directives: Option<&str>, as_json: bool) -> Result<Log, Failure> {
    let usual = match verbose {
        0 => "warn",
        1 => "info",
        2 => {
            "info,api=debug,history=debug,journal=debug,machine=debug,node=debug,reactor=debug,runner=debug,windlass=debug"
        }
        _ => "trace",
    };
    let filter = filter(directives.unwrap_or(usual))?;
    // With a descriptor of its own, a write that hangs does not hold the lock of `stderr`.
    let stderr = std::io::stderr().as_fd().try_clone_to_owned();
    let queue = stderr.and_then(|stderr| LogQueue::start(File::from(stderr)));
    let queue = queue.map_err(|error| Failure::new(format!("cannot start the log: {error}")))?;
    let lines = tracing_subscriber::fmt().with_env_filter(filter).with_writer(queue.clone());
    let discreet = filter_fn(|metadata| !may_log_secrets(metadata));
    if as_json {
        let lines = lines.json().flatten_event(true);
        let lines = lines.with_current_span(false).with_span_list(false);
        lines.finish().with(discreet).init();
    } else {
        let colour = std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none();
        lines.with_ansi(colour).finish().with(discreet).init();
    }
    Ok(Log(queue))
}

fn filter(directives: &str) -> Result<EnvFilter, Failure> {
    // The last directive for a module wins.
    EnvFilter::try_new(format!("{QUIET},{directives}")).map_err(|error| {
        Failure::usage(format!("`{directives}` is not a log filter: {error}")).hint(
            "write a level or directives: `--log info,journal=debug`, or the same in WINDLASS_LOG",
        )
    })
}

/// Libraries that log everything they handle below `info`: headers with the token, and journal records with the
/// environment of tasks.
const VERBOSE_LIBRARIES: [&str; 2] = ["h2", "openraft"];

fn may_log_secrets(metadata: &tracing::Metadata<'_>) -> bool {
    let of = metadata.target().split("::").next();
    *metadata.level() > tracing::Level::INFO && of.is_some_and(|of| VERBOSE_LIBRARIES.contains(&of))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn openraft_logs_only_if_requested_by_name() {
        let text = |directives| filter(directives).ok().unwrap().to_string();
        for of_others in ["info", "info,journal=debug", "trace"] {
            assert!(text(of_others).contains("openraft=off"), "{of_others}");
        }
        let named = text("info,openraft=warn");
        assert!(named.contains("openraft=warn") && !named.contains("openraft=off"), "{named}");
        assert!(filter("journal=loud").is_err_and(|failure| failure.hint.is_some()));
    }
}
