//! The providers of pools, which start, list and stop machines: EC2, or any program.
//!
//! A provider finds a machine again by its id alone, so each call may be repeated, also by another
//! leader. This crate must never decide how many machines there are, retry a call, or touch a
//! machine of another pool or cluster.

pub mod boot;
mod ec2;
mod program;

use model::ClusterId;
use model::pool::{CallError, Listed, incarnation_of};
use proto::job::{Pool, pool};

/// The most characters of a provider's own name for a machine.
const INSTANCE_CHARS_MAX: usize = 100;
const REASON_CHARS_MAX: usize = 400;

/// The provider of one pool.
pub struct Provider {
    pool: String,
    kind: Kind,
}

enum Kind {
    Program(program::Program),
    Ec2(Box<ec2::Ec2>),
}

impl Provider {
    /// `secret` is the value of the pool's named secret, if it has one. An error says what is wrong
    /// with the settings.
    pub fn new(cluster: ClusterId, pool: &Pool, secret: Option<&str>) -> Result<Provider, String> {
        let kind = match &pool.provider {
            Some(pool::Provider::Program(program)) => {
                Kind::Program(program::Program::new(cluster, &pool.name, program)?)
            }
            Some(pool::Provider::Ec2(ec2)) => {
                Kind::Ec2(Box::new(ec2::Ec2::new(cluster, &pool.name, ec2, secret)?))
            }
            None => return Err("a pool needs a provider: EC2 or a program".to_owned()),
        };
        Ok(Provider { pool: pool.name.clone(), kind })
    }

    /// Finds out what it can about whether calls would work, without starting anything.
    pub async fn check(&self) -> Result<(), CallError> {
        self.list().await?;
        match &self.kind {
            Kind::Program(_) => Ok(()),
            Kind::Ec2(ec2) => ec2.dry_run().await,
        }
    }

    /// Starts a machine that runs a [`boot::script`], unless one with this id has been started.
    /// Returns the provider's own name for it, which may be empty.
    pub async fn start(&self, id: &str, script: &str) -> Result<String, CallError> {
        let instance = match &self.kind {
            Kind::Program(program) => program.start(id, script).await?,
            Kind::Ec2(ec2) => ec2.start(id, script).await?,
        };
        Ok(printable(&instance, INSTANCE_CHARS_MAX))
    }

    /// The machines of the pool of all incarnations; of those that have gone, only such as have a reason.
    pub async fn list(&self) -> Result<Vec<Listed>, CallError> {
        let mut machines = match &self.kind {
            Kind::Program(program) => program.list().await?,
            Kind::Ec2(ec2) => ec2.list().await?,
        };
        for Listed { id, instance, reason, .. } in &mut machines {
            // Whatever is listed and unknown gets stopped, so a wrong list must not count.
            if incarnation_of(&self.pool, id).is_none() {
                let id = printable(id, INSTANCE_CHARS_MAX);
                let why = format!("the provider lists `{id}`, which is not a machine of this pool");
                return Err(CallError::Refused(why));
            }
            *reason = printable(reason, REASON_CHARS_MAX);
            *instance = printable(instance, INSTANCE_CHARS_MAX);
        }
        Ok(machines)
    }

    /// Stops the machine with this id for good, if there is one.
    pub async fn stop(&self, id: &str) -> Result<(), CallError> {
        match &self.kind {
            Kind::Program(program) => program.stop(id).await,
            Kind::Ec2(ec2) => ec2.stop(id).await,
        }
    }
}

/// The text ends up in the journal and in terminals.
fn printable(text: &str, chars_max: usize) -> String {
    text.chars().take(chars_max).map(|c| if c.is_control() { ' ' } else { c }).collect()
}
