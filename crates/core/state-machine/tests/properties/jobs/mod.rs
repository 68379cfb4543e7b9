//! Registered jobs, their schedules, named secrets and locks.

mod alerts;
mod chained_days;
mod children;
mod deadlines;
mod default_receivers;
mod limits;
mod locks;
mod overlap;
mod pauses;
mod random;
mod random_alerts;
mod rewinds;
mod run_alerts;
mod schedules;
mod secrets;
mod stored;
mod support;
mod triggers;
mod troubles;
mod versions;
mod waits;
