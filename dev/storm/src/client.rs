//! Clients that send one request after the other to any host, and record them in the history.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;

use crate::host::name;
use crate::rng::Rng;
use crate::shared::{Phase, Shared};
use crate::wire::{self, Reply, Request};

/// How long a client waits for a reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(4);
/// How often an idle client checks for a new phase, or retries.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How many of the latest names most requests are about.
const LATEST: u64 = 6;

/// A client.
pub(crate) struct Client {
    pub(crate) number: u64,
    /// The number of clients.
    pub(crate) of: u64,
    pub(crate) hosts: u64,
    pub(crate) shared: Arc<Shared>,
    pub(crate) rng: Rng,
}

/// The name of a client machine.
pub(crate) fn client_machine(machine: u64) -> String {
    format!("m{machine}")
}

/// Runs the clients of one machine.
pub(crate) async fn run_clients(clients: Vec<Client>) -> turmoil::Result {
    let mut tasks = JoinSet::new();
    for client in clients {
        tasks.spawn(client.work());
    }
    while let Some(done) = tasks.join_next().await {
        done?;
    }
    Ok(())
}

impl Client {
    /// Sends random requests in the hostile phase, and queries everything afterwards.
    async fn work(mut self) {
        while self.shared.phase() < Phase::Disruptions {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        while self.shared.phase() == Phase::Disruptions {
            let (name, request) = self.draw();
            let host = self.rng.within(1, self.hosts);
            self.request(host, name, request).await;
            let pause = Duration::from_millis(self.rng.below(150));
            tokio::time::sleep(pause).await;
        }
        self.query_all().await;
    }

    /// Chooses the next request. Most are about recent names, so that requests overlap.
    fn draw(&mut self) -> (u64, Request) {
        let (last, runs) = self.shared.with_history(|history| {
            (history.names().max().unwrap_or_default(), history.runs().collect::<Vec<_>>())
        });
        let latest = last.saturating_sub(LATEST - 1).max(1);
        let runs: Vec<(u64, u64)> = runs.into_iter().filter(|(_, name)| *name >= latest).collect();
        let name = self.rng.within(latest, last.max(1));
        match (self.rng.below(100), self.rng.pick(&runs)) {
            (0..20, _) | (_, None) if self.rng.percent(60) => {
                let name = last + 1;
                (name, Request::Submit { name })
            }
            (20..55, Some((run, name))) => (name, Request::Status { run }),
            (55..70, Some((run, name))) => (name, Request::Cancel { run }),
            (85.., _) if Request::has_key(name) => (name, Request::Submit { name }),
            _ => (name, Request::Named { name }),
        }
    }

    async fn request(&mut self, host: u64, about: u64, request: Request) -> Reply {
        let who = format!("c{}", self.number);
        let open_request =
            self.shared.with_history(|history| history.record_request(about, request));
        self.shared.note(&who, format_args!("asks {} {request:?}", name(host)));
        let host_name = name(host);
        let exchange = wire::exchange(&host_name, request);
        let reply = match tokio::time::timeout(REPLY_TIMEOUT, exchange).await {
            Ok(Ok(reply)) => reply,
            Ok(Err(_)) | Err(_) => Reply::Unknown,
        };
        self.shared.with_history(|history| history.record_reply(open_request, reply));
        self.shared.note(&who, format_args!("is answered {reply:?}"));
        reply
    }

    /// Queries every name and every run, trying one host after the other until there is a reply.
    async fn query_all(&mut self) {
        let mine = |name: &u64| *name % self.of == self.number % self.of;
        let all: Vec<(u64, Request)> = self.shared.with_history(|history| {
            let names = history.names().filter(mine).map(|name| (name, Request::Named { name }));
            let runs = history.runs().filter(|(_, name)| mine(name));
            let runs = runs.map(|(run, name)| (name, Request::Status { run }));
            names.chain(runs).collect()
        });
        for (at, (name, request)) in all.into_iter().enumerate() {
            let mut host = at as u64 % self.hosts + 1;
            while !is_definite(self.request(host, name, request).await) {
                host = host % self.hosts + 1;
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    }
}

fn is_definite(reply: Reply) -> bool {
    !matches!(reply, Reply::NotDone | Reply::Unknown)
}
