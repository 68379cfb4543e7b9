//! The driver: starts, stops and prunes tasks.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard};

use model::{Controllers, Hinted, NotStarted};
use proto::job::Enforcement;
use serde::Deserialize;
use serde_json::{Value, json};
use task_driver::{Call, Driver, Error, Job, Pruning, Status, Traits};
use tokio::time::Instant;

use crate::api::{Api, SecretKeys, failure};
use crate::inventory::{Inventory, List};
use crate::logs::Logs;
use crate::pace::Pace;
use crate::request::{Request, log_stream};
use crate::settings::Settings;
use crate::task::{STOP_REASON, Task, no_room, printable};

/// For how long after its placement a job is asked for. A token lasts for an hour at least; the
/// rest is for clocks that differ, and for a request that is on its way.
const ASK_MS_MAX: u64 = 45 * 60_000;
/// How many task definitions are remembered. One that was dropped is registered again.
const DEFINITIONS_MAX: usize = 1000;
/// The module for `--log`.
const LOG_TARGET: &str = "ecs::client";
/// The codes of refusals that are about the request itself. Any other is about the keys or the cluster.
const INVALID: [&str; 5] = [
    "ClientException",
    "InvalidParameterException",
    "PlatformTaskDefinitionIncompatibilityException",
    "PlatformUnknownException",
    "UnsupportedFeatureException",
];

/// Calls one cluster of ECS.
pub struct Client {
    api: Arc<Api>,
    inventory: Inventory,
    logs: Logs,
    /// The ARN for each request that has registered a definition.
    definitions: Mutex<HashMap<String, String>>,
    /// Held while one is registered, so that an array does not register one for each element.
    registering: tokio::sync::Mutex<()>,
    /// The default quotas of ECS.
    registrations: Pace,
    launches: Pace,
    stops: Pace,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Launched {
    tasks: Vec<Task>,
    failures: Vec<Value>,
}

#[derive(Deserialize)]
struct Stopping {
    task: Task,
}

impl Client {
    /// A client with the keys in a secret, or else with those that the tools of AWS would find.
    pub fn new(settings: Settings, keys: Option<SecretKeys>) -> Client {
        let api = Arc::new(Api::new(settings, keys));
        Client {
            inventory: Inventory::new(api.clone()),
            logs: Logs::new(api.clone()),
            api,
            definitions: Mutex::default(),
            registering: tokio::sync::Mutex::default(),
            registrations: Pace::new(1, 20),
            launches: Pace::new(20, 100),
            stops: Pace::new(20, 100),
        }
    }

    /// Checks what can be checked without starting a task, and says what to do if it fails.
    pub async fn check(&self) -> Result<(), Hinted> {
        let Settings { cluster, ecs, .. } = &self.api.settings;
        let region = &ecs.region;
        let group = &ecs.log_group;
        self.inventory.probe().await.map_err(|why| {
            Hinted::new(
                format!("cannot use the ECS cluster `{cluster}` in {region}: {why}"),
                "`windlass help cloud` says what it needs",
            )
        })?;
        // No task has this id. Without the right to stop, no cancel and no timeout would end one.
        let nothing = json!({ "cluster": cluster, "task": "0".repeat(32), "reason": STOP_REASON });
        let stopped = self.api.change::<Value>(&self.stops, "StopTask", &nothing).await;
        if let Err(why @ aws::Error::Denied { .. }) = stopped {
            return Err(Hinted::new(
                why.to_string(),
                "`windlass help cloud` lists the permissions",
            ));
        }
        self.logs.check_group().await.map_err(|why| {
            let hint = match why.code() {
                Some("ResourceNotFoundException") => format!(
                    "`aws logs create-log-group --region {region} --log-group-name '{group}'` creates it"
                ),
                _ if matches!(why, aws::Error::NotSent(_) | aws::Error::NoAnswer(_)) => {
                    "check the network connection to CloudWatch Logs, or `--aws-logs-endpoint`".to_owned()
                }
                _ => "`windlass help cloud` lists the permissions".to_owned(),
            };
            Hinted::new(format!("cannot use the log group `{group}`: {why}"), hint)
        })
    }

    fn definitions(&self) -> MutexGuard<'_, HashMap<String, String>> {
        self.definitions.lock().expect("nothing panics with this lock")
    }

    /// The ARN of a definition. Each leader registers its own; a task that an earlier one has
    /// started with another revision is a conflict, which names that task.
    async fn definition(&self, request: &Value) -> Result<String, aws::Error> {
        const NAME: &str = "RegisterTaskDefinition";
        let key = request.to_string();
        let turn = self.registering.try_lock();
        if let Some(arn) = self.definitions().get(&key) {
            return Ok(arn.clone());
        }
        let _turn = turn.map_err(|_| aws::Error::Throttled { action: NAME.to_owned() })?;
        let answer: Value = match self.api.change(&self.registrations, NAME, request).await {
            // Whatever has become of this, no task was asked for.
            Err(aws::Error::NoAnswer(why)) => return Err(aws::Error::NotSent(why)),
            answer => answer?,
        };
        let arn = answer["taskDefinition"]["taskDefinitionArn"].as_str();
        let arn = arn.ok_or_else(|| aws::Error::NotSent(format!("{NAME} names no definition")))?;
        let mut definitions = self.definitions();
        if definitions.len() >= DEFINITIONS_MAX {
            definitions.clear();
        }
        definitions.insert(key, arn.to_owned());
        Ok(arn.to_owned())
    }

    /// Sends `RunTask`, and records the task that has its token. Returns the reason if there is none.
    async fn launch(&self, name: String, request: Request) -> Result<Option<NotStarted>, Error> {
        let Request { definition, mut run } = request;
        let answer = async {
            run["taskDefinition"] = self.definition(&definition).await?.into();
            self.api.change(&self.launches, "RunTask", &run).await
        };

        let task = match answer.await {
            Ok(Launched { mut tasks, failures }) => match (tasks.pop(), failures.first()) {
                (Some(task), _) => task,
                (None, Some(failure)) => return failed(failure).map(Some),
                (None, None) => return Err(Error::Unknown("ECS returned no task".to_owned())),
            },
            Err(aws::Error::Refused { code, body, message, .. }) if code == "ConflictException" => {
                let body: Value = serde_json::from_slice(&body).unwrap_or_default();
                let arn = body["resourceIds"][0].as_str();
                let arn = arn
                    .ok_or_else(|| Error::Unknown(format!("ECS reports a conflict: {message}")))?;
                Task::named(arn.to_owned(), name)
            }
            Err(error) => {
                if error.code().is_some() {
                    // Somebody may have deregistered the task definition.
                    self.definitions().remove(&definition.to_string());
                }
                return refusal(error).map(Some);
            }
        };

        self.inventory.table().record(task, Instant::now());
        Ok(None)
    }

    /// Returns whether ECS ends the task.
    async fn stop(&self, arn: &str) -> Result<bool, Error> {
        // Another stop could replace the reason for which it ends.
        if self.inventory.table().is_stopping(arn) {
            return Ok(true);
        }
        let cluster = &self.api.settings.cluster;
        let request = json!({ "cluster": cluster, "task": arn, "reason": STOP_REASON });
        match self.api.change(&self.stops, "StopTask", &request).await {
            Ok(Stopping { task }) => self.inventory.table().record(task, Instant::now()),
            Err(aws::Error::Throttled { .. }) => return Err(Error::Busy),
            // It does not know the task yet, or any more.
            Err(error) if error.code() == Some("InvalidParameterException") => return Ok(false),
            Err(error) => return Err(failure(error)),
        }
        Ok(true)
    }

    /// The ARNs of the tasks that may have processes, and for which this holds.
    fn alive(&self, is_meant: impl Fn(&Task) -> bool) -> BTreeSet<String> {
        let table = self.inventory.table();
        table.alive().filter(|task| is_meant(task)).map(|task| task.task_arn.clone()).collect()
    }
}

impl Driver for Client {
    fn start<'a>(&'a self, job: &'a Job) -> Call<'a, Option<NotStarted>> {
        Box::pin(async move {
            let name = self.api.settings.name(&job.id);
            if self.inventory.table().arn(&name).is_some() {
                return Ok(None);
            }
            if !may_ask(job) {
                let why = "ECS has not accepted the task within 45 min of its placement";
                return Ok(Some(NotStarted::Transient(why.to_owned())));
            }
            match Request::of(&self.api.settings, job) {
                Ok(request) => self.launch(name, request).await,
                Err(why) => Ok(Some(NotStarted::Refused(why))),
            }
        })
    }

    fn status<'a>(&'a self, job: &'a Job) -> Call<'a, Status> {
        Box::pin(async move {
            let name = self.api.settings.name(&job.id);
            let task = match self.inventory.find(&name).await? {
                Some(arn) => self.inventory.look(&arn).await?,
                None => None,
            };
            let said = || format!("ECS shows no task that was started by `{name}`");
            Ok(match task {
                Some(task) => task.status(job, self.api.settings.is_fargate()),
                None if may_ask(job) => Status::NotFound(said()),
                None => Status::Forgotten(format!(
                    "{}, and forgets a task an hour after its end; `windlass cancel` gives that attempt up",
                    said()
                )),
            })
        })
    }

    fn kill<'a>(&'a self, job: &'a Job) -> Call<'a, bool> {
        Box::pin(async move {
            let name = self.api.settings.name(&job.id);
            if self.inventory.table().arn(&name).is_none() && may_ask(job) {
                // The job's own request would start its command, if only for a moment.
                self.launch(name.clone(), Request::instead_of(&self.api.settings, &job.id)).await?;
            }
            let Some(arn) = self.inventory.table().arn(&name) else { return Ok(false) };
            self.stop(&arn).await
        })
    }

    fn log<'a>(
        &'a self,
        id: &'a str,
        remote_id: Option<&'a str>,
        offset: u64,
    ) -> Call<'a, Vec<u8>> {
        Box::pin(async move {
            let arn = match remote_id {
                Some(arn) => Some(arn.to_owned()),
                None => self.inventory.find(&self.api.settings.name(id)).await?,
            };
            let Some(arn) = arn else { return Ok(Vec::new()) };
            self.logs.read(&log_stream(&arn), offset).await
        })
    }

    fn probe(&self) -> Call<'_, ()> {
        Box::pin(self.inventory.probe())
    }

    fn prune<'a>(&'a self, prune: Pruning<'a>) -> Call<'a, usize> {
        Box::pin(async move {
            let undescribed = self.inventory.list(List::Running).await?;
            if prune.is_thorough {
                self.inventory.list(List::Stopped).await?;
            }

            // A person may run one of the definitions by hand.
            let listed = self.alive(|task| task.started_by.starts_with("windlass-"));
            if listed.is_empty() {
                return Ok(undescribed);
            }

            let wanted = prune.wanted.await?;
            let wanted: BTreeSet<_> = wanted.iter().map(|id| self.api.settings.name(id)).collect();
            let is_stray =
                |task: &Task| listed.contains(&task.task_arn) && !wanted.contains(&task.started_by);
            // The task of another node may have ended with its attempt.
            self.inventory.describe(&Vec::from_iter(self.alive(is_stray))).await?;

            for arn in self.alive(|task| is_stray(task) && !task.is_stopping()) {
                match self.stop(&arn).await {
                    Ok(true) => {
                        tracing::info!(target: LOG_TARGET, arn, "stopping a task on ECS that has no attempt")
                    }
                    Ok(false) => {}
                    Err(Error::Busy) => break,
                    Err(error) => return Err(error),
                }
            }
            Ok(undescribed + self.alive(is_stray).len())
        })
    }

    fn traits(&self) -> Traits {
        let enforcement = Enforcement {
            controllers: Controllers::from_iter([Controllers::MEMORY, Controllers::CPU]).bits(),
            reason: "ECS has no such limits".to_owned(),
            engine: None,
        };
        Traits { refusals_are_final: true, enforcement: Some(enforcement) }
    }
}

/// Whether the token of an earlier request for the job is surely still known.
fn may_ask(job: &Job) -> bool {
    (system::now_us() / 1000).saturating_sub(job.placed_ms) < ASK_MS_MAX
}

/// What an entry of `failures` says about its job.
fn failed(failure: &Value) -> Result<NotStarted, Error> {
    let said = ["reason", "detail"].into_iter().filter_map(|field| failure[field].as_str());
    let said = printable(&said.collect::<Vec<_>>().join(": "));
    match no_room(&said) {
        Some(why) => Err(Error::Full(why)),
        None => Ok(NotStarted::Transient(format!("ECS has found no machine for it: {said}"))),
    }
}

/// What the failure of a request for a task says about its job.
fn refusal(error: aws::Error) -> Result<NotStarted, Error> {
    let why = error.to_string();
    match error {
        aws::Error::Throttled { .. } => Err(Error::Busy),
        aws::Error::NoAnswer(_) | aws::Error::NotSent(_) => Err(failure(error)),
        aws::Error::Denied { .. } => Ok(NotStarted::Refused(why)),
        aws::Error::Refused { code, message, .. } if INVALID.contains(&code.as_str()) => {
            let passes =
                ["inactive", "concurrent"].iter().any(|word| message.to_lowercase().contains(word));
            match no_room(&message) {
                Some(why) => Err(Error::Full(why)),
                None if passes => Ok(NotStarted::Transient(why)),
                None => Ok(NotStarted::Refused(why)),
            }
        }
        // Only a proxy answers without a code of AWS, and it may have passed the request on.
        aws::Error::Refused { code, .. } if code.parse::<u16>().is_ok() => Err(Error::Unknown(why)),
        aws::Error::Refused { .. } => Err(Error::Unreachable(why)),
    }
}
