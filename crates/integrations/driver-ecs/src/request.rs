//! The requests that start a task.
//!
//! What overrides cannot carry is in a task definition, which all tasks of the same kind share. A
//! definition for each task is out of the question: ECS registers one in a second.

use proto::foreign::FARGATE_GRACE_MS_MAX;
use proto::job::Container;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use task_driver::Job;

use crate::settings::{FARGATE_SPOT, Settings};
use crate::size::{Size, limit_mib};

/// The name of the only container of a task.
pub(crate) const CONTAINER: &str = "task";
const STREAM_PREFIX: &str = "windlass";
/// No registry has it, so a task with this image runs nothing.
pub(crate) const NO_IMAGE: &str = "windlass.invalid/nothing";
const OVERRIDES_CHARS_MAX: usize = 8192;
/// Fargate refuses a shorter grace.
const GRACE_SECONDS_MIN: u64 = 2;

/// What ECS is asked for, for one job.
pub(crate) struct Request {
    /// The request for `RegisterTaskDefinition`.
    pub(crate) definition: Value,
    /// The request for `RunTask`, which lacks its `taskDefinition`.
    pub(crate) run: Value,
}

impl Request {
    /// The request for a job, or why ECS would never take it.
    pub(crate) fn of(settings: &Settings, job: &Job) -> Result<Request, String> {
        let default =
            || Container { image: settings.ecs.default_image.clone(), ..Container::default() };
        let container = job.container.as_deref().cloned().unwrap_or_else(default);
        let size = Size::of(job, settings.is_fargate())
            .ok_or("Fargate has at most 16 CPUs and 120 GiB for one task")?;
        // ECS cannot remove an entry point, but only replace it.
        let (entrypoint, command) = match (container.entrypoint.as_deref(), &job.command[..]) {
            (Some(""), [program, arguments @ ..]) => (Some(program.as_str()), arguments),
            (entrypoint, command) => (entrypoint, command),
        };
        let variable = |(name, value)| json!({ "name": name, "value": value });
        let overrides = json!({ "containerOverrides": [without_empty(json!({
            "name": CONTAINER,
            "command": command,
            "environment": job.environment.iter().map(variable).collect::<Vec<_>>(),
        }))] });
        let length = overrides.to_string().chars().count();
        if length > OVERRIDES_CHARS_MAX {
            return Err(format!(
                "its command and variables have {length} characters as JSON, and ECS takes {OVERRIDES_CHARS_MAX}"
            ));
        }
        Ok(Request {
            definition: definition(settings, job, &container, entrypoint, size),
            run: run(settings, &job.id, overrides),
        })
    }

    /// A request with the token of a job that runs nothing. Whichever of the two arrives first counts.
    pub(crate) fn instead_of(settings: &Settings, id: &str) -> Request {
        let mut job = Job::new(id.to_owned(), Vec::new());
        job.container =
            Some(Box::new(Container { image: NO_IMAGE.into(), ..Container::default() }));
        Request::of(settings, &job).expect("it is as small as a task can be")
    }
}

/// The stream in which the task with this ARN has its output.
pub(crate) fn log_stream(arn: &str) -> String {
    format!("{STREAM_PREFIX}/{CONTAINER}/{}", arn.rsplit('/').next().unwrap_or(arn))
}

fn definition(
    settings: &Settings,
    job: &Job,
    container: &Container,
    entrypoint: Option<&str>,
    size: Size,
) -> Value {
    let ecs = &settings.ecs;
    let grace_seconds = job.grace_ms.min(FARGATE_GRACE_MS_MAX).div_ceil(1000);
    let container = without_empty(json!({
        "name": CONTAINER,
        "essential": true,
        "image": container.image,
        "entryPoint": entrypoint.as_slice(),
        "user": container.user,
        "workingDirectory": job.cwd,
        "memory": limit_mib(job),
        "stopTimeout": grace_seconds.max(GRACE_SECONDS_MIN),
        "linuxParameters": { "initProcessEnabled": !container.no_init },
        "logConfiguration": { "logDriver": "awslogs", "options": {
            "awslogs-group": ecs.log_group,
            "awslogs-region": ecs.region,
            "awslogs-stream-prefix": STREAM_PREFIX,
            // By default, lines are dropped without a trace when CloudWatch is slow.
            "mode": "blocking",
        } },
    }));

    without_empty(json!({
        "family": settings.family,
        "requiresCompatibilities": [if settings.is_fargate() { "FARGATE" } else { "EC2" }],
        "networkMode": if ecs.subnets.is_empty() { "bridge" } else { "awsvpc" },
        "cpu": size.cpu_units.to_string(),
        "memory": size.memory_mib.to_string(),
        "ephemeralStorage": (ecs.disk_bytes > 0).then(|| json!({ "sizeInGiB": ecs.disk_bytes.div_ceil(1 << 30) })),
        "executionRoleArn": ecs.execution_role,
        "taskRoleArn": ecs.task_role,
        "containerDefinitions": [container],
    }))
}

fn run(settings: &Settings, id: &str, overrides: Value) -> Value {
    let ecs = &settings.ecs;
    let name = settings.name(id);
    let provider = if ecs.launch_type == FARGATE_SPOT {
        Some("FARGATE_SPOT")
    } else {
        Some(ecs.capacity_provider.as_str()).filter(|name| !name.is_empty())
    };
    let network = json!({ "awsvpcConfiguration": without_empty(json!({
        "subnets": ecs.subnets,
        "securityGroups": ecs.security_groups,
        "assignPublicIp": if ecs.public_ip { "ENABLED" } else { "DISABLED" },
    })) });
    without_empty(json!({
        "cluster": settings.cluster,
        "count": 1,
        // A token has at most 64 characters, and a name may have more.
        "clientToken": hex::encode(Sha256::digest(format!("{}/{name}", settings.family))),
        "startedBy": name,
        "launchType": provider.is_none().then(|| ecs.launch_type.to_uppercase()),
        "capacityProviderStrategy": provider.map(|name| json!([{ "capacityProvider": name, "weight": 1 }])),
        "networkConfiguration": (!ecs.subnets.is_empty()).then_some(network),
        "overrides": overrides,
    }))
}

/// An object without the fields that say nothing, which ECS may refuse.
fn without_empty(mut object: Value) -> Value {
    if let Value::Object(fields) = &mut object {
        fields.retain(|_, value| !value.is_null() && *value != "" && *value != json!([]));
    }
    object
}

#[cfg(test)]
mod tests {
    use model::ClusterId;
    use proto::job::{Ecs, Processor};

    use super::*;

    fn request(ecs: Ecs) -> Result<Request, String> {
        let ecs = Ecs {
            region: "r".into(),
            execution_role: "e".into(),
            subnets: vec!["subnet-1".into()],
            ..ecs
        };
        let mut node =
            Processor { url: "ecs://c".into(), ecs: Some(ecs.into()), ..Default::default() };
        crate::complete(&mut node)?;
        let settings = Settings::new(&node, ClusterId::from_bytes(&[1; 16]).unwrap(), 1).unwrap();
        Request::of(&settings, &Job::new("1".into(), Vec::new()))
    }

    #[test]
    fn a_capacity_provider_replaces_the_launch_type_and_only_fargate_has_a_disk() {
        let scaled = Ecs { capacity_provider: "grows".into(), ..Ecs::default() };
        let Request { definition, run } = request(scaled.clone()).unwrap();
        assert_eq!(run["capacityProviderStrategy"][0]["capacityProvider"], "grows");
        assert!(
            run.get("launchType").is_none() && definition["requiresCompatibilities"][0] == "EC2"
        );

        let large = request(Ecs { disk_bytes: 50 << 30, ..Ecs::default() }).unwrap();
        assert_eq!(large.definition["ephemeralStorage"]["sizeInGiB"], 50);
        assert!(request(Ecs { disk_bytes: 50 << 30, ..scaled }).is_err());
        assert!(request(Ecs { disk_bytes: 20 << 30, ..Ecs::default() }).is_err());
    }
}
