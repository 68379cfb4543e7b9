//! Exports traces to an OpenTelemetry collector.

use node::{Node, NodeHandle};
use otlp::Endpoint;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use trace_export::Exporter;

use crate::names::machine_name;

/// The module for `--log`.
const LOG_TARGET: &str = concat!("windlass::", module_path!());

/// The standard OpenTelemetry variables, in order of precedence. The flag takes precedence over both.
const VARIABLES: [&str; 2] = ["OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "OTEL_EXPORTER_OTLP_ENDPOINT"];
/// Disables an endpoint set by the standard variables.
const DISABLED: &str = "OTEL_SDK_DISABLED";

/// The collector that is given, or else that of the standard variables. They may be meant for other programs, so an
/// invalid value is only logged.
pub fn collector(given: Option<Endpoint>) -> Option<Endpoint> {
    if given.is_some() {
        return given;
    }

    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    if variable(DISABLED).is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        return None;
    }

    let name = VARIABLES.into_iter().find(|name| variable(name).is_some())?;
    match variable(name)?.parse::<Endpoint>() {
        Ok(endpoint) => Some(endpoint),
        Err(problem) => {
            tracing::warn!(target: LOG_TARGET, "${name}: {problem}; nothing is traced");
            None
        }
    }
}

/// The export task, if tracing is enabled.
pub(crate) struct Traces(Option<(oneshot::Sender<()>, JoinHandle<()>)>);

impl Traces {
    /// Starts the export. If the collector fails, traces are dropped and counted, and the node continues.
    pub(crate) fn start(node: &mut Node, collector: Option<Endpoint>) -> Traces {
        let Some(records) = node.take_traces() else { return Traces(None) };
        let Some(endpoint) = collector else { return Traces(None) };
        let NodeHandle::Control(handle) = node.part() else { return Traces(None) };

        let (end, ended) = oneshot::channel();
        let exporter = Exporter::new(records, handle, endpoint, &machine_name());
        Traces(Some((end, background::Lasting.spawn("trace export", exporter.run(ended)))))
    }

    /// Gives the last spans a moment to be sent.
    pub(crate) async fn end(self) {
        if let Traces(Some((end, task))) = self {
            let _ = end.send(());
            let _ = task.await;
        }
    }
}
