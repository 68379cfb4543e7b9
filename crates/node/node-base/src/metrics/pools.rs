//! The gauges of pools, with a series for each. Their number is limited, and their names are plain words.

use std::fmt;

use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use state_machine::{Pool, State};

type Gauge = (&'static str, &'static str, fn(&Pool) -> usize);

const GAUGES: [Gauge; 5] = [
    ("pool_machines", "Machines of a pool, including those starting or terminating.", |pool| {
        pool.machines.len()
    }),
    ("pool_machines_max", "How many machines a pool may have.", |pool| pool.spec.max as usize),
    ("pool_machines_starting", "Machines of a pool that have yet to join.", |pool| {
        pool.machines.values().filter(|one| one.node.is_none() && one.ending.is_none()).count()
    }),
    ("pool_failures", "Failed machine starts since the last successful start.", |pool| {
        pool.failures.count as usize
    }),
    ("pool_problem", "1 while a pool has a problem with its provider, else 0.", |pool| {
        usize::from(!pool.problem.is_empty())
    }),
];

pub(super) fn encode(state: &State, out: &mut DescriptorEncoder<'_>) -> fmt::Result {
    for (name, help, value) in GAUGES {
        let mut family = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for pool in state.pools().iter() {
            let labels = [("pool", pool.spec.name.as_str())];
            ConstGauge::new(value(pool) as i64).encode(family.encode_family(&labels)?)?;
        }
    }
    Ok(())
}
