//! The parts of EC2's answers that are used.

use serde::Deserialize;
use serde::de::IgnoredAny;

#[derive(Deserialize)]
struct Set<T> {
    #[serde(default = "Vec::new")]
    item: Vec<T>,
}

impl<T> Default for Set<T> {
    fn default() -> Set<T> {
        Set { item: Vec::new() }
    }
}

/// An answer to `DescribeInstances` or to `DescribeSpotInstanceRequests`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Page {
    /// Required, so that a page of some proxy is not taken for an empty list.
    #[serde(rename = "requestId")]
    _request_id: IgnoredAny,
    pub(super) next_token: Option<String>,
    #[serde(default)]
    reservation_set: Set<Reservation>,
    #[serde(default)]
    spot_instance_request_set: Set<SpotRequest>,
}

/// Also the answer to `RunInstances`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Reservation {
    #[serde(default)]
    instances_set: Set<Instance>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Instance {
    pub(super) instance_id: String,
    instance_state: InstanceState,
    #[serde(default)]
    state_reason: StateReason,
    #[serde(default)]
    tag_set: Set<Tag>,
}

#[derive(Deserialize)]
struct InstanceState {
    name: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct StateReason {
    code: String,
    message: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Tag {
    key: String,
    value: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct SpotRequest {
    instance_id: String,
    status: SpotStatus,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct SpotStatus {
    code: String,
}

impl Page {
    pub(super) fn instances(self) -> impl Iterator<Item = Instance> {
        self.reservation_set.item.into_iter().flat_map(Reservation::instances)
    }

    /// The id of the instance and the status of each request.
    pub(super) fn spot_requests(self) -> impl Iterator<Item = (String, String)> {
        let requests = self.spot_instance_request_set.item.into_iter();
        requests.map(|request| (request.instance_id, request.status.code))
    }
}

impl Reservation {
    pub(super) fn instances(self) -> impl Iterator<Item = Instance> {
        self.instances_set.item.into_iter()
    }
}

impl Instance {
    pub(super) fn state(&self) -> &str {
        &self.instance_state.name
    }

    /// Why it has left the state `running`, unless somebody has asked for that.
    pub(super) fn reason(&self) -> String {
        let StateReason { code, message } = &self.state_reason;
        let id = &self.instance_id;
        match code.as_str() {
            _ if matches!(self.state(), "pending" | "running") => String::new(),
            "" | "Client.UserInitiatedShutdown" => String::new(),
            "Client.InstanceInitiatedShutdown" => format!(
                "it has shut itself down, as it does if `--setup` or `windlass join` fails; `aws ec2 get-console-output --instance-id {id}` may show why"
            ),
            _ => format!("EC2 says of {id}: {message}"),
        }
    }

    pub(super) fn tag(&self, key: &str) -> Option<&str> {
        self.tag_set.item.iter().find(|tag| tag.key == key).map(|tag| tag.value.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_end_that_nobody_has_asked_for_has_a_reason() {
        let reason = |code: &str| {
            let item = format!(
                "<item><instanceId>i-1</instanceId><instanceState><name>terminated</name></instanceState>\
                 <stateReason><code>{code}</code><message>{code}: so it is</message></stateReason></item>"
            );
            aws::xml::<Instance>(item.as_bytes()).unwrap().reason()
        };
        assert_eq!(
            reason("Client.InvalidKMSKey"),
            "EC2 says of i-1: Client.InvalidKMSKey: so it is"
        );
        assert!(reason("Client.InstanceInitiatedShutdown").contains("get-console-output"));
        assert_eq!(reason("Client.UserInitiatedShutdown"), "");
    }
}
