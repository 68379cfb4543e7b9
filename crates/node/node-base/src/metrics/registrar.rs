//! Registers metrics by name.

use prometheus_client::registry::{Metric, Registry};

/// Registers metrics.
pub struct Registrar<'a>(pub(super) &'a mut Registry);

impl Registrar<'_> {
    /// Registers a metric. A period is appended to `help`.
    pub fn add<M: Metric + Clone>(&mut self, name: &str, help: &str, metric: M) -> M {
        self.0.register(name, help, metric.clone());
        metric
    }
}
