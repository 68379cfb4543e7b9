//! The settings of a node on ECS, and which of them are valid.

use model::{ClusterId, Container};
use proto::job::{Ecs, Processor};

/// Begins the URL of such a node.
pub const SCHEME: &str = "ecs://";

pub(crate) const FARGATE: &str = "fargate";
pub(crate) const FARGATE_SPOT: &str = "fargate-spot";
pub(crate) const EC2: &str = "ec2";
const LOG_GROUP_DEFAULT: &str = "/windlass";
/// The most that Fargate has for a CPU.
const SLOT_MEMORY_BYTES: u64 = 8 << 30;
/// The limits of `ephemeralStorage`.
const DISK_GIB: std::ops::RangeInclusive<u64> = 21..=200;
/// The limits of `awsvpcConfiguration`.
const SUBNETS_MAX: usize = 16;
const SECURITY_GROUPS_MAX: usize = 5;

/// Everything that the requests of a driver depend on, apart from its keys.
#[derive(Clone, Debug)]
pub struct Settings {
    pub(crate) cluster: String,
    pub(crate) ecs: Ecs,
    /// The family of all task definitions. It tells the tasks of this cluster of Windlass from others.
    pub(crate) family: String,
    incarnation: u16,
}

impl Settings {
    /// The settings for a node that [`complete`] has accepted, in an incarnation of its cluster.
    pub fn new(processor: &Processor, owner: ClusterId, incarnation: u16) -> Option<Settings> {
        Some(Settings {
            cluster: processor.url.strip_prefix(SCHEME)?.to_owned(),
            ecs: processor.ecs.as_deref()?.clone(),
            family: format!("windlass-{}", owner.0.simple()),
            incarnation,
        })
    }

    /// The `startedBy` of a job. A restored cluster uses the numbers of attempts again.
    pub(crate) fn name(&self, id: &str) -> String {
        format!("windlass-{}-{id}", self.incarnation)
    }

    pub(crate) fn is_fargate(&self) -> bool {
        self.ecs.launch_type != EC2
    }
}

/// Checks what a user wants to add as a node on ECS, and fills in the defaults.
pub fn complete(processor: &mut Processor) -> Result<(), String> {
    let Some(cluster) = processor.url.strip_prefix(SCHEME) else {
        return Err("`--region` and the other settings of ECS are for `ecs://CLUSTER`".to_owned());
    };
    if !is_word(cluster, "-_") {
        return Err("expected `ecs://CLUSTER`, with the name of the cluster and not its ARN".into());
    }
    if !processor.ca.is_empty() {
        return Err(
            "a CA certificate applies only to a processor with `https`, not to ECS".to_owned()
        );
    }
    if processor.memory_bytes == 0 {
        processor.memory_bytes = u64::from(processor.slots) * SLOT_MEMORY_BYTES;
    }
    let ecs = processor.ecs.get_or_insert_default();
    let launch_type = if ecs.capacity_provider.is_empty() { FARGATE } else { EC2 };
    for (value, default) in
        [(&mut ecs.launch_type, launch_type), (&mut ecs.log_group, LOG_GROUP_DEFAULT)]
    {
        if value.is_empty() {
            default.clone_into(value);
        }
    }
    fault(ecs, processor.secret.is_some()).map_or(Ok(()), |fault| Err(fault.to_owned()))
}

fn fault(ecs: &Ecs, has_secret: bool) -> Option<&'static str> {
    let is_fargate = ecs.launch_type != EC2;
    let are_ids = |ids: &[String], prefix: &str, most: usize| {
        ids.len() <= most && ids.iter().all(|id| id.starts_with(prefix) && is_word(id, "-"))
    };
    let is_role = |role: &String| role.is_empty() || is_word(role, "+=,.@_-:/");
    let image = &ecs.default_image;
    let is_endpoint_or_empty = |url: &String| url.is_empty() || is_endpoint(url);

    Some(if !is_word(&ecs.region, "-") {
        "ECS needs `--region`, such as `eu-west-1`"
    } else if ![FARGATE, FARGATE_SPOT, EC2].contains(&ecs.launch_type.as_str()) {
        "the launch type is `fargate`, `fargate-spot` or `ec2`"
    } else if is_fargate && ecs.subnets.is_empty() {
        "Fargate needs at least one `--subnet`"
    } else if is_fargate && ecs.execution_role.is_empty() {
        "Fargate needs an `--execution-role`, with which it pulls images and writes logs"
    } else if !are_ids(&ecs.subnets, "subnet-", SUBNETS_MAX) {
        "expected at most 16 subnets, each as its id: `subnet-…`"
    } else if !are_ids(&ecs.security_groups, "sg-", SECURITY_GROUPS_MAX) {
        "expected at most 5 security groups, each as its id: `sg-…`"
    } else if ecs.subnets.is_empty() && !ecs.security_groups.is_empty() {
        "a security group needs a `--subnet`"
    } else if ecs.public_ip && !is_fargate {
        "only Fargate gives tasks a public address; leave out `--public-ip`"
    } else if !is_role(&ecs.execution_role) || !is_role(&ecs.task_role) {
        "expected a role as its name or its ARN"
    } else if !is_word(&ecs.log_group, "_-/.#") {
        "the name of a log group has up to 512 letters, digits and `_-/.#`"
    } else if !image.is_empty() && !is_word(image, "_-/.:@") {
        "expected a default image such as `debian:13`"
    } else if ecs.machine_role && has_secret {
        "the keys come either from `--secret` or from `--machine-role`"
    } else if !ecs.capacity_provider.is_empty()
        && (is_fargate || !is_word(&ecs.capacity_provider, "-_"))
    {
        "a capacity provider is given by its name, and is for the launch type `ec2`"
    } else if ecs.disk_bytes > 0
        && (!is_fargate || !DISK_GIB.contains(&ecs.disk_bytes.div_ceil(1 << 30)))
    {
        "only Fargate has a `--disk`, from 21GiB to 200GiB"
    } else if !is_endpoint_or_empty(&ecs.endpoint) || !is_endpoint_or_empty(&ecs.logs_endpoint) {
        "expected an endpoint such as `https://HOST`, without a password, a path or a query"
    } else {
        return None;
    })
}

fn is_word(text: &str, signs: &str) -> bool {
    (1..=Container::TEXT_BYTES_MAX).contains(&text.len())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || signs.contains(c))
}

fn is_endpoint(url: &str) -> bool {
    let host = url.strip_prefix("https://").or(url.strip_prefix("http://"));
    host.is_some_and(|host| is_word(host.trim_end_matches('/'), "-_.:[]"))
        && url.parse::<http::Uri>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn completed(change: impl FnOnce(&mut String, &mut Ecs)) -> Result<Processor, String> {
        let mut url = "ecs://batch".to_owned();
        let mut ecs = Ecs {
            region: "eu-west-1".into(),
            subnets: vec!["subnet-1".into()],
            execution_role: "arn:aws:iam::1:role/pull".into(),
            ..Ecs::default()
        };
        change(&mut url, &mut ecs);
        let mut processor =
            Processor { url, slots: 2, ecs: Some(ecs.into()), ..Processor::default() };
        complete(&mut processor).map(|()| processor)
    }

    #[test]
    fn defaults_are_stored() {
        let Processor { memory_bytes, ecs, .. } = completed(|_, _| ()).unwrap();
        let Ecs { launch_type, log_group, .. } = *ecs.unwrap();
        assert_eq!((memory_bytes, &*launch_type, &*log_group), (16 << 30, "fargate", "/windlass"));
    }

    #[test]
    fn each_fault_says_what_is_expected() {
        let check = |change: fn(&mut String, &mut Ecs), text| {
            let fault = completed(change).unwrap_err();
            assert!(fault.contains(text), "{fault}");
        };
        check(|url, _| *url = "http://host".into(), "are for `ecs://CLUSTER`");
        check(|url, _| *url = "ecs://arn:aws:ecs:x:1:cluster/a".into(), "not its ARN");
        // It becomes a part of the host that gets the requests.
        check(|_, ecs| ecs.region = "a.invalid/".into(), "`--region`");
        check(|_, ecs| ecs.launch_type = "FARGATE".into(), "the launch type is");
        check(|_, ecs| ecs.subnets.clear(), "`--subnet`");
        check(|_, ecs| ecs.subnets = vec!["private".into()], "`subnet-…`");
        check(|_, ecs| ecs.security_groups = vec!["sg-1".into(); 6], "at most 5");
        check(|_, ecs| ecs.execution_role.clear(), "`--execution-role`");
        check(|_, ecs| (ecs.launch_type, ecs.public_ip) = (EC2.into(), true), "only Fargate");
        check(|_, ecs| ecs.log_group = "a b".into(), "log group");
        check(|_, ecs| ecs.endpoint = "https://ann:sesame@host".into(), "without a password");
    }
}
