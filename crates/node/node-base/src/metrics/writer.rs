//! Writes gauges whose values are computed for one reading.

use std::fmt;

use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;

use super::work::StateLabel;

/// Writes gauges.
pub(super) struct GaugeWriter<'a, 'b>(pub(super) &'a mut DescriptorEncoder<'b>);

impl GaugeWriter<'_, '_> {
    pub(super) fn gauge(&mut self, name: &str, help: &str, value: u64) -> fmt::Result {
        let gauge = ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX));
        gauge.encode(self.0.encode_descriptor(
            name,
            &format!("{help}."),
            None,
            MetricType::Gauge,
        )?)
    }

    pub(super) fn float(&mut self, name: &str, help: &str, value: f64) -> fmt::Result {
        self.if_known(name, help, Some(value))
    }

    /// Without a value, it writes only the description.
    pub(super) fn if_known(&mut self, name: &str, help: &str, value: Option<f64>) -> fmt::Result {
        let help = format!("{help}.");
        let encoder = self.0.encode_descriptor(name, &help, None, MetricType::Gauge)?;
        match value {
            Some(value) => ConstGauge::new(value).encode(encoder),
            None => Ok(()),
        }
    }

    pub(super) fn by_state(
        &mut self,
        name: &str,
        help: &str,
        all: &[(&'static str, u64)],
    ) -> fmt::Result {
        let help = format!("{help}.");
        let mut encoder = self.0.encode_descriptor(name, &help, None, MetricType::Gauge)?;
        for (state, value) in all {
            let gauge = ConstGauge::new(i64::try_from(*value).unwrap_or(i64::MAX));
            gauge.encode(encoder.encode_family(&StateLabel { state })?)?;
        }
        Ok(())
    }
}
