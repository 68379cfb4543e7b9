//! Faults in the container of a task.

use super::Faults;
use crate::job::{Container, Pull, Rootfs, TaskSpec, normal_path};

impl Faults {
    pub(super) fn container(&mut self, task: &TaskSpec) {
        let Some(container) = task.container.get() else { return };
        let Container { image, rootfs, user, network, entrypoint, .. } = container;

        let has_one = image.is_empty() != rootfs.is_empty();
        self.check(has_one, "container", "needs one of `image` and `rootfs`");
        let is_image = image.is_empty() || (is_word(image, "._-/:@") && !image.contains(".."));
        let problem = format!("`{image}` is not the name of an image, such as `busybox:1.36`");
        self.check(is_image, "container.image", &problem);
        let is_path = rootfs.is_empty() || is_path(Rootfs::parse(rootfs).path());
        let problem =
            "must be DIR, FILE.tar or oci:DIR:TAG, with an absolute path of at most 512 bytes";
        self.check(is_path && is_text(rootfs), "container.rootfs", problem);

        let is_user = user.is_empty() || user.splitn(2, ':').all(|name| is_word(name, "._-"));
        self.check(is_user, "container.user", "must be USER or USER:GROUP, by name or number");
        let is_network = network.is_empty() || is_word(network, "._-");
        self.check(is_network, "container.network", "must be `host`, `none` or a network's name");
        let is_program = entrypoint.as_deref().is_none_or(is_text);
        self.check(is_program, "container.entrypoint", "must be a program of at most 512 bytes");

        self.volumes(container);
        if container.mounts_parts() {
            let problem = "a part of `$WINDLASS_WORKDIR` needs an `image`, and a job with `files` or `artifacts`";
            self.check(task.files.has_directory && !image.is_empty(), "container.volumes", problem);
            let problem = "must be absolute where only parts of `$WINDLASS_WORKDIR` are mounted";
            self.check(task.cwd.is_empty() || task.cwd.starts_with(['/', '$']), "cwd", problem);
        }

        if let Some(secret) = &container.registry_secret {
            self.secret_name("container.registry_secret", &secret.name);
        }
        if image.is_empty() {
            let is_local = container.pull == Pull::Missing && container.registry_secret.is_none();
            self.check(is_local, "container", "`pull` and `registry_secret` are for an `image`");
            let is_built_in = ["", "host", "none"].contains(&network.as_str());
            self.check(
                is_built_in,
                "container.network",
                "must be `host` or `none` with a `rootfs`",
            );
        } else {
            let problem = "cannot be set in an image; call `umask` in the command";
            self.check(task.process.umask.is_none(), "process.umask", problem);
            let problem = "must be UTF-8 for an image";
            self.check(task.process.raw_words.is_empty(), "command", problem);
        }
    }

    fn volumes(&mut self, container: &Container) {
        let field = "container.volumes";
        self.check(
            container.volumes.len() <= Container::VOLUMES_MAX,
            field,
            "there are at most 32",
        );
        for volume in container.volumes.iter().take(Container::VOLUMES_MAX) {
            let is_named = !container.image.is_empty() && is_word(&volume.source, "._-");
            let part = volume.part().filter(|part| is_text(part)).and_then(normal_path);
            let is_part = part.is_some_and(|part| !part.is_empty());
            let is_source = is_named || is_part || is_path(&volume.source);
            let is_target = is_path(&volume.target)
                && !volume.target.trim_matches('/').is_empty()
                && volume.target.split('/').all(|name| name != "..");
            let has_colon = volume.source.contains(':') || volume.target.contains(':');
            let problem = format!(
                "`{volume}` needs absolute paths of at most 512 bytes without `:`, and a target below `/`"
            );
            self.check(is_source && is_target && !has_colon, field, &problem);
        }
    }
}

fn is_text(text: &str) -> bool {
    text.len() <= Container::TEXT_BYTES_MAX && !text.contains(char::is_control)
}

fn is_path(text: &str) -> bool {
    is_text(text) && text.starts_with('/')
}

/// Whether it begins with a letter or a digit, and has only those and `marks`.
fn is_word(text: &str, marks: &str) -> bool {
    is_text(text)
        && text.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_')
        && text.chars().all(|c| c.is_ascii_alphanumeric() || marks.contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::Volume;

    fn faulty(change: impl FnOnce(&mut Container)) -> Vec<String> {
        let mut task = TaskSpec::new(Vec::new());
        task.container.image = "registry.example:5000/team/tool:1.2@sha256:0a".into();
        change(&mut task.container);
        let mut faults = Faults::default();
        faults.container(&task);
        faults.0.into_iter().map(|fault| fault.field).collect()
    }

    #[test]
    fn nothing_in_a_name_can_change_a_request_to_the_engine() {
        assert!(faulty(|_| ()).is_empty());
        for image in
            ["a b", "a?force=1", "a/../../containers/b", "-a", "a\r\nHost: b", "${params.a}"]
        {
            assert_eq!(faulty(|container| container.image = image.into()), ["container.image"]);
        }
        assert_eq!(faulty(|it| it.network = "container:other".into()), ["container.network"]);
        assert_eq!(faulty(|it| it.rootfs = "/srv/root".into()), ["container"]);
        for volume in ["/a:/", "/a:/b/..", "./a:/b"] {
            let volumes = vec![Volume::parse(volume).unwrap()];
            assert_eq!(faulty(|it| it.volumes = volumes), ["container.volumes"], "{volume}");
        }
    }

    #[test]
    fn a_part_of_the_directory_stays_within_it() {
        let is_valid = |part: &str, has_directory| {
            let mut task = TaskSpec::new(Vec::new());
            task.container.image = "tool".into();
            task.files.has_directory = has_directory;
            let volume = Volume::parse(&format!("$WINDLASS_WORKDIR/{part}:/a")).unwrap();
            task.container.volumes.push(volume);
            assert!(task.container.mounts_parts());
            let mut faults = Faults::default();
            faults.container(&task);
            faults.is_empty()
        };
        assert!(is_valid("a/b", true) && !is_valid("a/b", false));
        assert_eq!(["", ".", "a/../..", "/etc"].map(|part| is_valid(part, true)), [false; 4]);
    }
}
