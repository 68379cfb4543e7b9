//! The provider for AWS EC2.
//!
//! The id of a machine is the client token of its `RunInstances` and one of its tags. It is always
//! looked for by that tag, since the answer with its instance id may have been lost.

mod answers;
mod settings;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use model::ClusterId;
use model::pool::{CallError, Listed, ListedState};
use proto::job::ProviderEc2;
use serde::de::{DeserializeOwned, IgnoredAny};

use answers::{Instance, Page, Reservation};

const VERSION: &str = "2016-11-15";
const TAG_CLUSTER: &str = "windlass:cluster";
const TAG_POOL: &str = "windlass:pool";
const TAG_MACHINE: &str = "windlass:machine";
/// The statuses of a Spot request during its two minutes of warning.
const MARKED: [&str; 3] = ["marked-for-termination", "marked-for-stop", "marked-for-hibernation"];
/// The units of cloud-init do not delegate their cgroups, so a node inside of them could enforce no limits.
const OWN_CGROUP: &str = r#"if [ -d /run/systemd/system ]; then
    windlass() { systemd-run --scope --quiet -p Delegate=yes windlass "$@"; }
fi
"#;
const NO_INSTANCE: &str = "i-00000000000000000";
const PAGES_MAX: usize = 100;

type Parameters = Vec<(String, String)>;

pub(crate) struct Ec2 {
    service: aws::Service,
    cluster: String,
    pool: String,
    settings: ProviderEc2,
}

impl Ec2 {
    pub(crate) fn new(
        cluster: ClusterId,
        pool: &str,
        settings: &ProviderEc2,
        secret: Option<&str>,
    ) -> Result<Ec2, String> {
        settings::check(settings)?;
        let service = aws::Service::new("ec2", &settings::access(settings, secret)?);
        Ok(Ec2 {
            service,
            cluster: cluster.to_string(),
            pool: pool.to_owned(),
            settings: settings.clone(),
        })
    }

    pub(crate) async fn dry_run(&self) -> Result<(), CallError> {
        // Machines that cannot be ended cost money for ever.
        let nothing = vec![pair("InstanceId.1", NO_INSTANCE), pair("DryRun", "true")];
        let ended = self.call::<IgnoredAny>("TerminateInstances", nothing).await;
        if let Err(why @ aws::Error::Denied { .. }) = ended {
            return Err(CallError::Refused(format!(
                "{why}; a policy that goes by tags has to allow it for the instance `{NO_INSTANCE}` too, which does not exist"
            )));
        }
        let mut parameters = self.launch(&self.pool, "");
        parameters.push(pair("DryRun", "true"));
        match self.call::<IgnoredAny>("RunInstances", parameters).await {
            Err(error) if error.code() != Some("DryRunOperation") => Err(call_error(error)),
            _ if self.settings.spot => self.interrupted().await.map(drop),
            _ => Ok(()),
        }
    }

    pub(crate) async fn start(&self, id: &str, script: &str) -> Result<String, CallError> {
        let mut parameters = self.launch(id, script);
        parameters.push(pair("ClientToken", id));
        let started = self.call::<Reservation>("RunInstances", parameters).await;
        let instance = started.map_err(call_error)?.instances().next();
        let none = || CallError::TryAgain("the answer to ec2:RunInstances has no instance".into());
        Ok(instance.ok_or_else(none)?.instance_id)
    }

    pub(crate) async fn list(&self) -> Result<Vec<Listed>, CallError> {
        let instances = self.instances(None).await?;
        let interrupted = if self.settings.spot && !instances.is_empty() {
            self.interrupted().await?
        } else {
            Vec::new()
        };
        let listed = |instance: Instance| {
            let reason = instance.reason();
            // A stopped instance still costs money for its volumes.
            let state = match instance.state() {
                "terminated" if reason.is_empty() => return None,
                "terminated" => ListedState::Gone,
                "shutting-down" => ListedState::Stopping,
                _ if interrupted.contains(&instance.instance_id) => ListedState::Interrupted,
                _ => ListedState::Running,
            };
            let id = instance.tag(TAG_MACHINE)?.to_owned();
            Some(Listed { id, state, instance: instance.instance_id, reason })
        };
        Ok(instances.into_iter().filter_map(listed).collect())
    }

    pub(crate) async fn stop(&self, id: &str) -> Result<(), CallError> {
        let all = self.instances(Some(id)).await?;
        for instance in all.into_iter().filter(|one| one.state() != "terminated") {
            let parameters = vec![pair("InstanceId.1", instance.instance_id)];
            self.call::<IgnoredAny>("TerminateInstances", parameters).await.map_err(call_error)?;
        }
        Ok(())
    }

    /// The parameters of `RunInstances`. They depend on nothing but the settings and the arguments:
    /// a client token only holds for the same ones, and within one zone.
    fn launch(&self, id: &str, script: &str) -> Parameters {
        let ProviderEc2 { launch_template, instance_type, subnets, spot, .. } = &self.settings;
        let (template, version) = settings::template(launch_template);
        let by = if settings::is_template_id(template) { "Id" } else { "Name" };
        // In the background, so that cloud-init can finish. A machine without its node is of no use.
        let user_data =
            format!("#!/bin/sh\n{OWN_CGROUP}{{\n(\n{script})\nshutdown -h now\n}} < /dev/null &\n");
        let mut parameters = vec![
            pair("MinCount", "1"),
            pair("MaxCount", "1"),
            pair(format!("LaunchTemplate.LaunchTemplate{by}"), template),
            pair("UserData", STANDARD.encode(user_data)),
            pair("InstanceInitiatedShutdownBehavior", "terminate"),
            pair("TagSpecification.1.ResourceType", "instance"),
        ];

        parameters.extend(version.map(|version| pair("LaunchTemplate.Version", version)));
        if !instance_type.is_empty() {
            parameters.push(pair("InstanceType", instance_type));
        }
        let turn = id.bytes().map(usize::from).sum::<usize>().checked_rem(subnets.len());
        parameters.extend(turn.map(|turn| pair("SubnetId", &subnets[turn])));
        if *spot {
            parameters.push(pair("InstanceMarketOptions.MarketType", "spot"));
            // A persistent request would start the instance again.
            parameters.push(pair("InstanceMarketOptions.SpotOptions.SpotInstanceType", "one-time"));
        }

        self.add_tags(&mut parameters, id);
        parameters
    }

    /// Adds the tags that identify the machine, and those of the pool's settings.
    fn add_tags(&self, parameters: &mut Parameters, id: &str) {
        let tags = &self.settings.tags;
        let identity = [(TAG_CLUSTER, &*self.cluster), (TAG_POOL, &self.pool), (TAG_MACHINE, id)];
        let name = tags.iter().all(|tag| tag.key != "Name").then_some(("Name", id));
        let tags = tags.iter().map(|tag| (tag.key.as_str(), tag.value.as_str()));
        for ((key, value), number) in identity.into_iter().chain(name).chain(tags).zip(1..) {
            parameters.push(pair(format!("TagSpecification.1.Tag.{number}.Key"), key));
            parameters.push(pair(format!("TagSpecification.1.Tag.{number}.Value"), value));
        }
    }

    /// The instances of the pool, or of one of its machines. EC2 shows them for an hour after their end.
    async fn instances(&self, id: Option<&str>) -> Result<Vec<Instance>, CallError> {
        let mut tags = vec![(TAG_CLUSTER, self.cluster.as_str()), (TAG_POOL, &self.pool)];
        tags.extend(id.map(|id| (TAG_MACHINE, id)));
        let mut parameters = Parameters::new();
        for ((key, value), number) in tags.iter().zip(1..) {
            parameters.extend(filter(number, &format!("tag:{key}"), &[value]));
        }
        let pages = self.pages("DescribeInstances", parameters).await?;
        let all = pages.into_iter().flat_map(Page::instances);
        // What is found here may be terminated, so the filters alone are not trusted with it.
        let has_tags = |one: &Instance| tags.iter().all(|(key, value)| one.tag(key) == Some(value));
        Ok(all.filter(has_tags).collect())
    }

    /// The Spot instances that EC2 is about to take away.
    async fn interrupted(&self) -> Result<Vec<String>, CallError> {
        let parameters = filter(1, "status-code", &MARKED);
        let pages = self.pages("DescribeSpotInstanceRequests", parameters).await?;
        let requests = pages.into_iter().flat_map(Page::spot_requests);
        Ok(requests.filter(|(_, status)| MARKED.contains(&&**status)).map(|(id, _)| id).collect())
    }

    async fn pages(&self, action: &str, parameters: Parameters) -> Result<Vec<Page>, CallError> {
        let mut pages = Vec::new();
        let mut next = None;
        while pages.len() < PAGES_MAX {
            let mut parameters = parameters.clone();
            parameters.push(pair("MaxResults", "1000"));
            parameters.extend(next.map(|token| pair("NextToken", token)));
            let mut page: Page = self.call(action, parameters).await.map_err(call_error)?;
            next = page.next_token.take().filter(|token| !token.is_empty());
            pages.push(page);
            if next.is_none() {
                return Ok(pages);
            }
        }
        Err(CallError::TryAgain(format!("ec2:{action} has more than {PAGES_MAX} pages")))
    }

    async fn call<Answer: DeserializeOwned>(
        &self,
        action: &str,
        mut parameters: Parameters,
    ) -> Result<Answer, aws::Error> {
        parameters.push(pair("Version", VERSION));
        self.service.query(action, &parameters).await
    }
}

fn pair(name: impl Into<String>, value: impl Into<String>) -> (String, String) {
    (name.into(), value.into())
}

fn filter(number: u32, name: &str, values: &[&str]) -> Parameters {
    let value = |(value, at): (&&str, u32)| pair(format!("Filter.{number}.Value.{at}"), *value);
    let name = pair(format!("Filter.{number}.Name"), name);
    [name].into_iter().chain(values.iter().zip(1..).map(value)).collect()
}

fn call_error(error: aws::Error) -> CallError {
    let text = error.to_string();
    match error {
        aws::Error::Denied { .. } | aws::Error::Refused { .. } => CallError::Refused(text),
        // EC2 counts a lack of capacity as an error of the server. Another zone or pool may have it.
        aws::Error::NoAnswer(_) if text.contains("InsufficientInstanceCapacity") => {
            CallError::Refused(text)
        }
        _ => CallError::TryAgain(text),
    }
}
