//! What decisions know of the provider of a pool.

use crate::job::pool::Provider;
use crate::job::{Pool, SecretRef};

/// How a provider behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProviderTraits {
    /// How long a machine that was asked for may be missing from its list.
    pub list_lag_ms: u64,
    /// How long tasks may go on once it is known to take a machine away.
    pub interrupted_wait_ms: u64,
    /// The most calls about machines at once.
    pub calls_max: usize,
}

const EC2: ProviderTraits = ProviderTraits {
    // It is eventually consistent.
    list_lag_ms: 120_000,
    // It warns two minutes ahead; the rest is for the next list and for the grace period.
    interrupted_wait_ms: 60_000,
    // It allows a burst of five launches.
    calls_max: 5,
};

/// A program may still run for a leader that has died.
const PROGRAM: ProviderTraits = ProviderTraits { list_lag_ms: 10_000, ..EC2 };

impl Pool {
    /// How its provider behaves.
    pub fn provider_traits(&self) -> ProviderTraits {
        match self.provider {
            Some(Provider::Ec2(_)) => EC2,
            Some(Provider::Program(_)) | None => PROGRAM,
        }
    }

    /// The named secret that its provider authenticates with.
    pub fn provider_secret(&self) -> Option<&SecretRef> {
        match &self.provider {
            Some(Provider::Ec2(ec2)) => ec2.secret.as_ref(),
            Some(Provider::Program(_)) | None => None,
        }
    }
}
