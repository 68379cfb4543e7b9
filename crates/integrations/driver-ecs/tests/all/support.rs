//! Clients, and executors that act for a leader.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use model::{Attempt, ClusterId, Element, NodeId, Outcome, Resources, RunId, StopCause, TaskSpec};
use proto::job::{AssignedElement, Ecs, Processor, StopAttempts};
use proto::supervisor::{Start, ToSupervisor, from_supervisor::Kind as Event, to_supervisor::Kind};
use task_driver::{Adopted, Executor, Remote};
use testkit::PATIENCE;
use uuid::Uuid;

pub(crate) const NODE: NodeId = NodeId(Uuid::from_u128(1));

pub(crate) fn client(
    url: &str,
    incarnation: u16,
    change: impl FnOnce(&mut Ecs),
) -> Arc<driver_ecs::Client> {
    client_of(ClusterId(Uuid::from_u128(2)), url, incarnation, change)
}

pub(crate) fn client_of(
    owner: ClusterId,
    url: &str,
    incarnation: u16,
    change: impl FnOnce(&mut Ecs),
) -> Arc<driver_ecs::Client> {
    let mut ecs = Ecs {
        region: "us-east-1".into(),
        subnets: vec!["subnet-1".into()],
        execution_role: "arn:aws:iam::123456789012:role/pull".into(),
        default_image: "debian".into(),
        endpoint: url.into(),
        ..Ecs::default()
    };
    change(&mut ecs);
    let mut processor =
        Processor { url: "ecs://batch".into(), ecs: Some(ecs.into()), ..Default::default() };
    driver_ecs::complete(&mut processor).unwrap();
    let settings = driver_ecs::Settings::new(&processor, owner, incarnation).unwrap();
    Arc::new(driver_ecs::Client::new(
        settings,
        Some(Box::new(|| Ok(testkit::ecs::KEYS.to_owned()))),
    ))
}

pub(crate) fn attempt(index: u32) -> Attempt {
    Attempt { element: Element { run: RunId(7), task: 0, index }, number: 1 }
}

pub(crate) fn sh(script: &str) -> TaskSpec {
    TaskSpec::new(["sh", "-c", script].map(str::to_owned).into())
}

/// An executor with a driver of its own, which knows nothing of those before it.
pub(crate) struct Leader(Executor);

impl Leader {
    pub(crate) async fn new(url: &str) -> Leader {
        Leader::after(url, 0, 0).await
    }

    /// One that has adopted the first so many elements, which were placed so many minutes ago.
    pub(crate) async fn after(url: &str, adopted: u32, minutes: u64) -> Leader {
        let live = Adopted { placed_ms: system::now_us() / 1000 - minutes * 60_000, started_us: 0 };
        let adopted: BTreeMap<_, _> = (1..=adopted).map(|index| (attempt(index), live)).collect();
        let remote = Remote { node: NODE, driver: client(url, 1, |_| ()), adopted };
        let capacity = Resources { cpu_milli: 10_000_000, memory_bytes: 1 << 50 };
        Leader(Executor::remote(remote, capacity).await)
    }

    pub(crate) fn start(&mut self, task: &TaskSpec, indices: RangeInclusive<u32>) {
        let start = Start {
            epoch: 1,
            seq: u64::from(*indices.start()),
            run: 7,
            items: indices.map(|index| AssignedElement { index, attempt: 1, item: None }).collect(),
            spec: Some(task.into()),
            ..Start::default()
        };
        self.0.send(vec![ToSupervisor { kind: Some(Kind::Start(start)) }]);
    }

    pub(crate) fn stop(&mut self, index: u32, cause: StopCause) {
        let cause = proto::job::StopCause::from(Some(cause)) as i32;
        let stop = StopAttempts { attempts: vec![attempt(index).into()], cause };
        self.0.send(vec![ToSupervisor { kind: Some(Kind::Stop(stop)) }]);
    }

    async fn next(&mut self) -> Event {
        tokio::time::timeout(PATIENCE, self.0.receive()).await.unwrap().unwrap().kind.unwrap()
    }

    /// Waits for the next event of a kind, before which no attempt may end.
    async fn before_end<T>(&mut self, wanted: impl Fn(Event) -> Option<T>) -> T {
        loop {
            match self.next().await {
                Event::Ended(ended) => panic!("{ended:?}"),
                event => match wanted(event) {
                    Some(found) => return found,
                    None => continue,
                },
            }
        }
    }

    pub(crate) async fn started(&mut self) {
        self.before_end(|event| matches!(event, Event::Started(_)).then_some(())).await;
    }

    /// Waits until the node does not answer, and returns why.
    pub(crate) async fn silent(&mut self) -> String {
        let degraded = |event| match event {
            Event::Condition(condition) => Some(condition.degraded).filter(|why| !why.is_empty()),
            _ => None,
        };
        self.before_end(degraded).await
    }

    /// Waits until the node answers again.
    pub(crate) async fn answers(&mut self) {
        let is_so = |event| matches!(event, Event::Condition(now) if now.degraded.is_empty());
        self.before_end(|event| is_so(event).then_some(())).await;
    }

    /// Waits until the node takes fewer tasks.
    pub(crate) async fn crowded(&mut self) -> proto::job::Crowding {
        self.before_end(|event| match event {
            Event::Condition(condition) => condition.crowding,
            _ => None,
        })
        .await
    }

    pub(crate) async fn end(&mut self) -> Outcome {
        loop {
            if let Event::Ended(ended) = self.next().await {
                return ended.outcome.unwrap().try_into().unwrap();
            }
        }
    }
}
