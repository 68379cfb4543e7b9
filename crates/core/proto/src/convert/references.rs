//! Conversions of what a job refers to: named secrets, and the registered job that it was made from.

use model::job::Handover;
use model::{Moment, Period, SecretRef, Source};

use crate::job;

impl From<&SecretRef> for job::SecretRef {
    fn from(secret: &SecretRef) -> Self {
        job::SecretRef { name: secret.name.clone(), owner: secret.owner.clone() }
    }
}

impl From<job::SecretRef> for SecretRef {
    fn from(secret: job::SecretRef) -> Self {
        SecretRef { name: secret.name, owner: secret.owner }
    }
}

impl From<&(String, SecretRef)> for job::SecretVariable {
    fn from((variable, secret): &(String, SecretRef)) -> Self {
        job::SecretVariable { variable: variable.clone(), secret: Some(secret.into()) }
    }
}

impl From<job::SecretVariable> for (String, SecretRef) {
    fn from(named: job::SecretVariable) -> Self {
        (named.variable, named.secret.unwrap_or_default().into())
    }
}

impl From<&Source> for job::Source {
    fn from(source: &Source) -> Self {
        let Source { version, schedule, tick_ms, offset_s, period, nodes, received } =
            source.clone();
        let Period { start_ms: period_start_ms, end_ms: period_end_ms } = period;
        let params = received.params.into_iter().map(|(name, value)| job::Variable { name, value });
        job::Source {
            version,
            schedule,
            tick_ms,
            offset_s,
            period_start_ms,
            period_end_ms,
            nodes,
            received_ms: received.moment.map(|moment| moment.at_ms),
            received_offset_s: received.moment.map_or(0, |moment| moment.offset_s),
            received_params: params.collect(),
        }
    }
}

impl From<job::Source> for Source {
    fn from(source: job::Source) -> Self {
        let job::Source {
            version,
            schedule,
            tick_ms,
            offset_s,
            period_start_ms,
            period_end_ms,
            nodes,
            received_ms,
            received_offset_s,
            received_params,
        } = source;
        let period = Period { start_ms: period_start_ms, end_ms: period_end_ms };
        let received = Handover {
            moment: received_ms.map(|at_ms| Moment { at_ms, offset_s: received_offset_s }),
            params: received_params.into_iter().map(|one| (one.name, one.value)).collect(),
        };
        Source { version, schedule, tick_ms, offset_s, period, nodes, received }
    }
}
