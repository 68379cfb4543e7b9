//! The parts of an image's name, as Docker reads them.

/// The registry of a name that has none.
pub const DOCKER_HUB: &str = "docker.io";

/// A name such as `registry.example:5000/team/tool:1@sha256:…`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reference {
    /// The host of the registry, with its port.
    pub registry: String,
    /// The name without tag and digest, in full: `docker.io/library/busybox`.
    pub repository: String,
    /// Its tag, if it names one.
    pub tag: Option<String>,
    /// Its digest, if it names one: `sha256:…`.
    pub digest: Option<String>,
}

impl Reference {
    /// Splits a name. The engine decides whether it is valid.
    pub fn parse(image: &str) -> Reference {
        let (name, digest) = match image.split_once('@') {
            Some((name, digest)) => (name, Some(digest.to_owned())),
            None => (image, None),
        };
        let (name, tag) = match name.rsplit_once(':') {
            Some((name, tag)) if !tag.contains('/') => (name, Some(tag.to_owned())),
            _ => (name, None),
        };

        let (registry, path) = match name.split_once('/') {
            Some(("index.docker.io", path)) => (DOCKER_HUB, path),
            Some((host, path)) if host.contains(['.', ':']) || host == "localhost" => (host, path),
            _ => (DOCKER_HUB, name),
        };
        let library = if registry == DOCKER_HUB && !path.contains('/') { "library/" } else { "" };
        let repository = format!("{registry}/{library}{path}");
        Reference { registry: registry.to_owned(), repository, tag, digest }
    }

    /// The name that means the same to all engines. Without a tag, Docker would pull all of them.
    pub fn in_full(&self) -> String {
        match &self.digest {
            Some(digest) => format!("{}@{digest}", self.repository),
            None => format!("{}:{}", self.repository, self.tag.as_deref().unwrap_or("latest")),
        }
    }

    /// Whether a name is the whole id of an image, which no registry knows.
    pub fn is_id(image: &str) -> bool {
        let hex = image.strip_prefix("sha256:").unwrap_or(image);
        hex.len() == 64 && hex.bytes().all(|byte| byte.is_ascii_hexdigit())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_completed_as_docker_does() {
        for (image, repository, tag, digest) in [
            ("busybox", "docker.io/library/busybox", None, None),
            ("index.docker.io/busybox:1", "docker.io/library/busybox", Some("1"), None),
            ("team/tool@sha256:0a", "docker.io/team/tool", None, Some("sha256:0a")),
            ("localhost/tool", "localhost/tool", None, None),
            ("host:5000/tool", "host:5000/tool", None, None),
            ("a.example/b/c:1@sha256:0a", "a.example/b/c", Some("1"), Some("sha256:0a")),
        ] {
            let parsed = Reference::parse(image);
            assert_eq!(parsed.repository, repository);
            assert_eq!(Some(parsed.registry.as_str()), repository.split('/').next());
            assert_eq!((parsed.tag.as_deref(), parsed.digest.as_deref()), (tag, digest));
        }
    }
}
