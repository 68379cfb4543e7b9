//! Single calls to ECS and CloudWatch Logs, with the current keys and at their pace.

use std::sync::Mutex;
use std::time::Duration;

use aws::{Access, Credentials, Keys, Service};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::Instant;

use crate::pace::Pace;
use crate::settings::Settings;

/// For how long a read is repeated while it is throttled.
const THROTTLED_MAX: Duration = Duration::from_secs(30);

/// Gives the current text of the secret with the keys, or says why there is none.
pub type SecretKeys = Box<dyn Fn() -> Result<String, String> + Send + Sync>;

/// What is called.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Ecs(&'static str),
    Logs(&'static str),
}

pub(crate) struct Api {
    pub(crate) settings: Settings,
    keys: Option<SecretKeys>,
    /// ECS and CloudWatch Logs. They keep what the chain has found, and are replaced when the secret changes.
    services: Mutex<Option<(Credentials, [Service; 2])>>,
}

impl Api {
    pub(crate) fn new(settings: Settings, keys: Option<SecretKeys>) -> Api {
        Api { settings, keys, services: Mutex::default() }
    }

    fn service(&self, action: Action) -> Result<Service, aws::Error> {
        let ecs = &self.settings.ecs;
        let credentials = match &self.keys {
            None => Credentials::Chain { role: ecs.machine_role },
            Some(keys) => {
                let keys = Keys::parse(&keys().map_err(aws::Error::NotSent)?);
                let malformed = || aws::Error::NotSent(format!("its secret is not {}", Keys::FORM));
                Credentials::Keys(keys.ok_or_else(malformed)?)
            }
        };
        let mut services = self.services.lock().expect("nothing panics with this lock");
        services.take_if(|(used, _)| *used != credentials);
        let (_, both) = services.get_or_insert_with(|| {
            let service = |name, urls: &[&String]| {
                let endpoint = urls.iter().find(|url| !url.is_empty()).map(|url| (*url).clone());
                Service::new(
                    name,
                    &Access {
                        region: ecs.region.clone(),
                        endpoint,
                        credentials: credentials.clone(),
                    },
                )
            };
            let logs = service("logs", &[&ecs.logs_endpoint, &ecs.endpoint]);
            (credentials.clone(), [service("ecs", &[&ecs.endpoint]), logs])
        });
        Ok(both[usize::from(matches!(action, Action::Logs(_)))].clone())
    }

    async fn send<Answer: DeserializeOwned>(
        &self,
        action: Action,
        request: &Value,
    ) -> Result<Answer, aws::Error> {
        let target = match action {
            Action::Ecs(name) => format!("AmazonEC2ContainerServiceV20141113.{name}"),
            Action::Logs(name) => format!("Logs_20140328.{name}"),
        };
        self.service(action)?.json(&target, request).await
    }

    /// Sends a request that changes something, once. It does not wait for its turn, so that its
    /// caller can still change its mind; that counts as throttled.
    pub(crate) async fn change<Answer: DeserializeOwned>(
        &self,
        pace: &Pace,
        name: &'static str,
        request: &Value,
    ) -> Result<Answer, aws::Error> {
        pace.take(Instant::now()).map_err(|_| aws::Error::Throttled { action: name.to_owned() })?;
        let answer = self.send(Action::Ecs(name), request).await;
        match answer {
            Err(aws::Error::Throttled { .. }) => _ = pace.throttled(Instant::now()),
            _ => pace.passed(),
        }
        answer
    }

    /// Sends a request that changes nothing when it is its turn, and again if it is throttled.
    pub(crate) async fn read<Answer: DeserializeOwned>(
        &self,
        pace: &Pace,
        action: Action,
        request: &Value,
    ) -> Result<Answer, aws::Error> {
        loop {
            pace.wait().await;
            let answer = self.send(action, request).await;
            if !matches!(answer, Err(aws::Error::Throttled { .. })) {
                pace.passed();
                return answer;
            }
            if pace.throttled(Instant::now()) >= THROTTLED_MAX {
                return answer;
            }
        }
    }
}

/// The failure of a call whose refusal says nothing about a job.
pub(crate) fn failure(error: aws::Error) -> task_driver::Error {
    match error {
        aws::Error::NotSent(why) => task_driver::Error::Unreachable(why),
        error => task_driver::Error::Unknown(error.to_string()),
    }
}
