//! The resource attributes that all spans share: which node sends them.

use otlp::{Resource, text};

/// Attributes taken from the environment, and bytes of each.
const ATTRIBUTES_MAX: usize = 64;
const ATTRIBUTE_BYTES_MAX: usize = 1024;

/// The standard variables of OpenTelemetry that describe this service.
#[derive(Clone, Debug, Default)]
pub(crate) struct OtelVariables {
    /// `OTEL_SERVICE_NAME`.
    pub(crate) service: Option<String>,
    /// `OTEL_RESOURCE_ATTRIBUTES`: `key=value,key=value`, each part percent-encoded.
    pub(crate) attributes: Option<String>,
}

impl OtelVariables {
    pub(crate) fn from_environment() -> OtelVariables {
        let set = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
        OtelVariables {
            service: set("OTEL_SERVICE_NAME"),
            attributes: set("OTEL_RESOURCE_ATTRIBUTES"),
        }
    }
}

/// The attributes of this node. Variables take precedence, except for the node's and the cluster's
/// id.
pub(crate) fn resource(
    info: &node_services::Info,
    host: &str,
    variables: &OtelVariables,
) -> Resource {
    let mut all: Vec<(String, String)> = Vec::new();
    let mut set = |key: &str, value: &str| match all.iter_mut().find(|(one, _)| one == key) {
        Some((_, old)) => value.clone_into(old),
        None => all.push((key.to_owned(), value.to_owned())),
    };
    set("service.name", "windlass");
    set("service.version", &info.version);
    set("host.name", host);
    set("windlass.node.name", &info.name);
    for (key, value) in pairs(variables.attributes.as_deref().unwrap_or_default()) {
        set(&key, &value);
    }
    if let Some(name) = &variables.service {
        set("service.name", name);
    }
    set("service.instance.id", &info.node.to_string());
    set("windlass.cluster", &info.cluster.to_string());
    let attributes = all.into_iter().map(|(key, value)| text(&key, value)).collect();
    Resource { attributes }
}

fn pairs(text: &str) -> impl Iterator<Item = (String, String)> {
    let pair = |part: &str| {
        let (key, value) = part.split_once('=')?;
        let key = decoded(key.trim())?;
        let value = decoded(value.trim())?;
        (!key.is_empty()).then_some((key, value))
    };
    text.split(',')
        .filter(|part| part.len() <= ATTRIBUTE_BYTES_MAX)
        .filter_map(pair)
        .take(ATTRIBUTES_MAX)
}

/// Decodes percent encoding; `None` if it is malformed.
fn decoded(text: &str) -> Option<String> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let [first, more @ ..] = rest {
        rest = more;
        if *first != b'%' {
            bytes.push(*first);
            continue;
        }
        let digits = std::str::from_utf8(more.get(..2)?).ok()?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        rest = &more[2..];
    }
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_from_the_environment_are_parsed() {
        let read = |text| pairs(text).collect::<Vec<_>>();
        let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        assert_eq!(
            read("deployment.environment=test, team=a%2Cb"),
            [pair("deployment.environment", "test"), pair("team", "a,b")]
        );
        assert_eq!(read("=x,y,z=%zz,a=%"), []);
        assert_eq!(read(""), []);
    }
}
