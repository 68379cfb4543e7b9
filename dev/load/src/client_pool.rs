//! Many concurrent clients, each with its own connection and one call in flight.

use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::{Error, Result};
use client::Rpc;
use serde_json::Value;
use tokio::task::{JoinSet, LocalSet};
use tonic::{Code, Status};

use crate::target::Target;
use crate::times::Times;

/// How long a node may reject a call as overloaded before that counts as a failure.
const REFUSED_MAX: Duration = Duration::from_secs(60);
/// The delay after a rejection.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// Makes a number of calls with a number of clients.
pub(super) struct ClientPool {
    pub(super) clients: u32,
    pub(super) calls: u64,
}

/// A call to be measured.
pub(super) trait Call: 'static {
    /// Makes the call with this number and waits for the response.
    async fn make(&self, client: &mut Rpc, number: u64) -> Result<(), Status>;
    /// The action for error messages: `submitting`.
    const WHAT: &str;
}

/// State shared by all clients.
struct Shared<C> {
    call: C,
    next: Cell<u64>,
    calls: u64,
    refused: Cell<u64>,
}

impl ClientPool {
    /// Connects all clients, then makes the calls; returns counts and times.
    pub(super) async fn make<C: Call>(&self, target: &Target, call: C) -> Result<Value> {
        let shared = Shared { call, next: Cell::new(0), calls: self.calls, refused: Cell::new(0) };
        let shared = Rc::new(shared);
        let mut clients = Vec::new();
        for _ in 0..self.clients.max(1) {
            clients.push(target.connect().await?);
        }
        let start = Instant::now();
        let mut times = Times::default();
        let all = async {
            let mut tasks = JoinSet::new();
            for client in clients {
                tasks.spawn_local(run_client(client, shared.clone()));
            }
            while let Some(done) = tasks.join_next().await {
                times.merge(done.expect("a client does not panic")?);
            }
            anyhow::Ok(())
        };
        LocalSet::new().run_until(all).await?;
        let mut summary = times.summary(start.elapsed());
        summary["clients"] = self.clients.into();
        summary["refused"] = shared.refused.get().into();
        Ok(summary)
    }
}

/// Runs one client, which takes the next call number until none is left.
async fn run_client<C: Call>(mut client: Rpc, shared: Rc<Shared<C>>) -> Result<Times> {
    let mut times = Times::default();
    while let Some(number) = shared.take() {
        let start = Instant::now();
        while let Err(status) = shared.call.make(&mut client, number).await {
            let wait = status.code() == Code::ResourceExhausted && start.elapsed() < REFUSED_MAX;
            if !wait {
                return Err(Error::new(status).context(C::WHAT));
            }
            shared.refused.set(shared.refused.get() + 1);
            tokio::time::sleep(RETRY_DELAY).await;
        }
        times.add(start.elapsed());
    }
    Ok(times)
}

impl<C> Shared<C> {
    fn take(&self) -> Option<u64> {
        let number = self.next.get();
        self.next.set(number + 1);
        (number < self.calls).then_some(number)
    }
}
