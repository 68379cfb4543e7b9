//! Finds and describes tasks for all callers at once, with five requests a second at most.
//!
//! There is no task in the background. Whoever needs a description fetches those of 99 others too,
//! and whoever needs a list makes one for all that wait.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use task_driver::Error;
use tokio::time::Instant;

use crate::api::{Action, Api, failure};
use crate::pace::Pace;
use crate::table::{BATCH_MAX, Table};
use crate::task::Task;

const READS_PER_SECOND: u32 = 5;
/// For how long a failure is the answer to others too. Otherwise each would wait for a timeout of its own.
const FAILURE_SHARED: Duration = Duration::from_millis(500);
/// Twice as many as ECS can have started within the hour for which it lists them.
const PAGES_MAX: usize = 1500;

/// A list that ECS has. Nothing but `startedBy` can filter by `startedBy`, which then leaves out
/// the tasks that have stopped; so the whole family is listed, and what is new is described.
#[derive(Clone, Copy)]
pub(crate) enum List {
    Running,
    Stopped,
}

pub(crate) struct Inventory {
    api: Arc<Api>,
    table: Mutex<Table>,
    pace: Pace,
    /// Held for each request.
    turn: tokio::sync::Mutex<Turn>,
    /// For each list, when the last complete one began, and how many of its tasks ECS did not describe.
    lists: [tokio::sync::Mutex<Option<(Instant, usize)>>; 2],
}

/// The last request that has failed.
type Turn = Option<(&'static str, Instant, Error)>;

#[derive(Deserialize)]
struct Described {
    #[serde(default)]
    tasks: Vec<Task>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Page {
    task_arns: Vec<String>,
    next_token: Option<String>,
}

impl Inventory {
    pub(crate) fn new(api: Arc<Api>) -> Inventory {
        let (table, turn, lists) = Default::default();
        Inventory { api, table, pace: Pace::new(READS_PER_SECOND, 1), turn, lists }
    }

    pub(crate) fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().expect("nothing panics with this lock")
    }

    /// The ARN of the task with this `startedBy`, if it is known or can be found.
    pub(crate) async fn find(&self, name: &str) -> Result<Option<String>, Error> {
        let known = self.table().arn(name);
        if known.is_some() || !self.table().may_search(name, Instant::now()) {
            return Ok(known);
        }
        // In this order, a task that stops meanwhile is in one of them.
        for list in [List::Running, List::Stopped] {
            self.list(list).await?;
            if let Some(arn) = self.table().arn(name) {
                return Ok(Some(arn));
            }
        }
        self.table().missed(name, Instant::now());
        Ok(None)
    }

    /// A recent description of a task that was found; `None` if ECS no longer has it.
    pub(crate) async fn look(&self, arn: &str) -> Result<Option<Task>, Error> {
        let began = Instant::now();
        if self.table().look(arn, began) {
            let mut turn = self.turn.lock().await;
            if self.table().look(arn, began) {
                let arns = self.table().batch(arn, Instant::now());
                self.describe_in(&mut turn, &arns).await?;
            }
        }
        Ok(self.table().tell(arn))
    }

    /// Describes these tasks anew.
    pub(crate) async fn describe(&self, arns: &[String]) -> Result<(), Error> {
        for arns in arns.chunks(BATCH_MAX) {
            self.describe_in(&mut *self.turn.lock().await, arns).await?;
        }
        Ok(())
    }

    /// Learns of all tasks in a list that begins after this call does. Returns how many of them
    /// ECS does not describe yet.
    pub(crate) async fn list(&self, list: List) -> Result<usize, Error> {
        let called = Instant::now();
        let mut last = self.lists[list as usize].lock().await;
        if let Some((_, unknown)) = last.filter(|(began, _)| *began > called) {
            return Ok(unknown);
        }
        let began = Instant::now();
        let mut token = None;
        let mut unknown = 0;
        for _ in 0..PAGES_MAX {
            let Page { task_arns: mut arns, next_token } = self.page(list, token).await?;
            arns.retain(|arn| !self.table().listed(arn, began));
            self.describe(&arns).await?;
            unknown += arns.iter().filter(|arn| !self.table().listed(arn, began)).count();
            token = next_token.filter(|token| !token.is_empty());
            if token.is_none() {
                self.table().prune(began);
                *last = Some((began, unknown));
                return Ok(unknown);
            }
        }
        Err(Error::Unknown("its list of tasks does not end".to_owned()))
    }

    /// Checks that ECS answers, and has the cluster.
    pub(crate) async fn probe(&self) -> Result<(), Error> {
        self.page(List::Running, None).await.map(drop)
    }

    async fn page(&self, list: List, token: Option<String>) -> Result<Page, Error> {
        let settings = &self.api.settings;
        let desired = ["RUNNING", "STOPPED"][list as usize];
        let mut request = json!({ "cluster": settings.cluster, "family": settings.family, "desiredStatus": desired });
        if let Some(token) = token {
            request["nextToken"] = token.into();
        }
        self.read(&mut *self.turn.lock().await, "ListTasks", &request).await
    }

    async fn describe_in(&self, turn: &mut Turn, arns: &[String]) -> Result<(), Error> {
        let request = json!({ "cluster": self.api.settings.cluster, "tasks": arns });
        let Described { tasks } = self.read(turn, "DescribeTasks", &request).await?;
        let mut table = self.table();
        let now = Instant::now();
        for task in tasks {
            table.record(task, now);
        }
        table.described(arns, now);
        Ok(())
    }

    async fn read<Answer: DeserializeOwned>(
        &self,
        turn: &mut Turn,
        name: &'static str,
        request: &Value,
    ) -> Result<Answer, Error> {
        if let Some((failed, at, error)) = turn
            && *failed == name
            && at.elapsed() < FAILURE_SHARED
        {
            return Err(error.clone());
        }
        let answer = self.api.read(&self.pace, Action::Ecs(name), request).await.map_err(failure);
        if let Err(error) = &answer {
            *turn = Some((name, Instant::now(), error.clone()));
        }
        answer
    }
}
