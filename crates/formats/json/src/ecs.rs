//! The settings of a node that is a cluster of AWS ECS.

use proto::job;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::format::text;

/// How tasks are run on AWS ECS.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Ecs {
    /// The region of the cluster.
    #[schema(example = "eu-west-1")]
    pub region: String,
    /// `fargate` (the default), `fargate-spot` or `ec2`.
    pub launch_type: Option<String>,
    /// The subnets for tasks. Fargate needs at least one.
    pub subnets: Vec<String>,
    /// Their security groups; none for the default group of the VPC.
    pub security_groups: Vec<String>,
    /// Whether each task gets a public address.
    pub public_ip: bool,
    /// The role with which ECS pulls images and writes logs. Fargate needs one.
    pub execution_role: Option<String>,
    /// The role that tasks have.
    pub task_role: Option<String>,
    /// The log group in CloudWatch; `/windlass` by default.
    pub log_group: Option<String>,
    /// The image for tasks that name none. Without one, the node does not take those.
    pub default_image: Option<String>,
    /// Whether it also takes tasks that do not ask for it, if no other node has room for them.
    pub overflow: bool,
    /// Whether the control nodes may use the role of their machine, instead of a secret.
    pub machine_role: bool,
    /// A URL that takes the place of those of ECS and CloudWatch Logs.
    pub endpoint: Option<String>,
    /// A URL for CloudWatch Logs alone.
    pub logs_endpoint: Option<String>,
    /// The capacity provider that starts tasks, so that a cluster on EC2 grows for them.
    pub capacity_provider: Option<String>,
    /// The disk of each task on Fargate, from 21 to 200 GiB; 20 GiB by default.
    pub disk_bytes: Option<u64>,
}

impl From<Ecs> for job::Ecs {
    fn from(ecs: Ecs) -> job::Ecs {
        job::Ecs {
            region: ecs.region,
            launch_type: ecs.launch_type.unwrap_or_default(),
            subnets: ecs.subnets,
            security_groups: ecs.security_groups,
            public_ip: ecs.public_ip,
            execution_role: ecs.execution_role.unwrap_or_default(),
            task_role: ecs.task_role.unwrap_or_default(),
            log_group: ecs.log_group.unwrap_or_default(),
            default_image: ecs.default_image.unwrap_or_default(),
            overflow: ecs.overflow,
            machine_role: ecs.machine_role,
            endpoint: ecs.endpoint.unwrap_or_default(),
            logs_endpoint: ecs.logs_endpoint.unwrap_or_default(),
            capacity_provider: ecs.capacity_provider.unwrap_or_default(),
            disk_bytes: ecs.disk_bytes.unwrap_or_default(),
        }
    }
}

impl From<&job::Ecs> for Ecs {
    fn from(ecs: &job::Ecs) -> Ecs {
        Ecs {
            region: ecs.region.clone(),
            launch_type: text(&ecs.launch_type),
            subnets: ecs.subnets.clone(),
            security_groups: ecs.security_groups.clone(),
            public_ip: ecs.public_ip,
            execution_role: text(&ecs.execution_role),
            task_role: text(&ecs.task_role),
            log_group: text(&ecs.log_group),
            default_image: text(&ecs.default_image),
            overflow: ecs.overflow,
            machine_role: ecs.machine_role,
            endpoint: text(&ecs.endpoint),
            logs_endpoint: text(&ecs.logs_endpoint),
            capacity_provider: text(&ecs.capacity_provider),
            disk_bytes: (ecs.disk_bytes > 0).then_some(ecs.disk_bytes),
        }
    }
}
