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
    tag_set: Set<Tag>,
}

#[derive(Deserialize)]
struct InstanceState {
    name: String,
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

    pub(super) fn tag(&self, key: &str) -> Option<&str> {
        self.tag_set.item.iter().find(|tag| tag.key == key).map(|tag| tag.value.as_str())
    }
}
