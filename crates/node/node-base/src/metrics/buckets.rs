//! The upper bounds of the buckets of histograms.

/// From 0.1 ms to a minute.
pub const SECONDS: [f64; 16] = [
    0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0,
    15.0, 60.0,
];
/// From a millisecond to a day.
pub(super) const LONG_SECONDS: [f64; 9] =
    [0.001, 0.01, 0.1, 1.0, 10.0, 60.0, 600.0, 3_600.0, 86_400.0];
/// For counts and sizes, in powers of four.
pub(super) const SIZES: [f64; 11] =
    [1.0, 4.0, 16.0, 64.0, 256.0, 1_024.0, 4_096.0, 16_384.0, 65_536.0, 262_144.0, 1_048_576.0];

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use prometheus_client::metrics::histogram::Histogram;

    use super::*;

    #[test]
    fn buckets_are_cumulative_in_the_output() {
        let mut registry = prometheus_client::registry::Registry::default();
        let histogram = Histogram::new(SECONDS);
        registry.register("t", "T", histogram.clone());
        histogram.observe(Duration::from_micros(2_500).as_secs_f64());
        histogram.observe(100.0);
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        for line in [
            "t_bucket{le=\"0.0001\"} 0",
            "t_bucket{le=\"0.0025\"} 1",
            "t_bucket{le=\"1.0\"} 1",
            "t_bucket{le=\"+Inf\"} 2",
            "t_count 2",
            "t_sum 100.0025",
        ] {
            assert!(text.contains(line), "{line} in {text}");
        }
    }
}
