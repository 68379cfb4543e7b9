//! Private images, logins, bad moments of a registry and full disks, each with Docker and with Podman.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use container::engine::{FailureKind, Images, Patience, Requester, Step, TaskUser};
use rustix::process::Signal;
use serde_json::json;
use testkit::{Mount, write_script};

use super::engine::Engine;
use super::mock_registry::{Mode, Registry};
use super::podman::Podman;
use super::*;
use crate::jobs::set_secret;
use crate::node::{Home, NOBODY};

const DENIED: &str = "access is denied";

/// An engine with a disk of 64 MiB, and a registry.
struct Site {
    socket: String,
    disk: PathBuf,
    registry: Registry,
}

fn with_docker(test: impl FnOnce(&Site)) {
    let engine = Engine::start_on_small_disk();
    let socket = engine.socket().display().to_string();
    test(&Site { socket, disk: engine.dir.path().join("data"), registry: Registry::start() });
}

/// The user who runs this Podman is logged in at the registry, which must not help tasks of other users.
fn with_podman(test: impl FnOnce(&Site)) {
    testkit::needs::root();
    let registry = Registry::start();
    let disk = tempfile::tempdir().unwrap();
    let _mount = Mount::small(disk.path(), 64);
    let dir = tempfile::tempdir().unwrap();
    symlink(disk.path(), dir.path().join("root")).unwrap();
    let registries = format!("[[registry]]\nlocation = '{}'\ninsecure = true\n", registry.address);
    fs::write(dir.path().join("registries"), registries).unwrap();
    store_logins(dir.path(), ".docker/config.json", &logins(&registry, "cy:other"));
    let podman = Podman::start_in(dir, false);
    test(&Site { socket: podman.socket(), disk: disk.path().to_owned(), registry });
}

impl Site {
    /// Starts a node that finds credential helpers in `bin` of its home.
    fn node(&self, home: Home) -> Node {
        fs::set_permissions(home.path(), fs::Permissions::from_mode(0o755)).unwrap();
        let path = format!("{}/bin:{}", home.path().display(), std::env::var("PATH").unwrap());
        home.up_with_env(&[("WINDLASS_UP_CONTAINER_ENGINE", &self.socket), ("PATH", &path)])
    }
}

fn logins(registry: &Registry, login: &str) -> String {
    let entry = json!({ "auth": BASE64_STANDARD.encode(login) });
    json!({ "auths": { registry.address.to_string(): entry } }).to_string()
}

fn store_logins(home: &Path, file: &str, logins: &str) {
    fs::create_dir_all(home.join(file).parent().unwrap()).unwrap();
    fs::write(home.join(file), logins).unwrap();
}

/// Prints the version of an image.
fn version(node: &Node, image: &str, flags: &str) -> CommandOutput {
    sh(node, &format!("--network none --image {image} {flags}"), "cat /version")
}

fn until_why_says(node: &Node, text: &str) {
    until(|| node.windlass(&["why", "last", "--json"]).stdout().contains(text).then_some(()));
}

fn a_private_image_serves_only_those_who_could_pull_it(site: &Site) {
    let private = site.registry.publish("private/tool:1", "secret", 0);
    let other_tag = site.registry.publish("private/tool:2", "secret", 0).tag;
    let public = site.registry.publish("public:1", "open", 0);
    let node = site.node(Home::new());
    for (name, login) in [("ann", "ann:sesame"), ("cy", "cy:other"), ("wrong", "ann:guess")] {
        set_secret(&node, name, login);
    }
    assert_eq!(done(version(&node, &private.tag, "--registry-secret ann")), "secret");
    assert_eq!(done(version(&node, &public.tag, "--registry-secret ann")), "open");

    let node = site.node(node.crash());
    for image in [&private.tag, &private.digest, &private.id] {
        for pull in ["missing", "always", "never"] {
            refused(version(&node, image, &format!("--run-as nobody --pull {pull}")), DENIED);
        }
    }
    let by_tag = version(&node, &private.tag, "--run-as nobody --pull never");
    assert!(!by_tag.to_string().contains("sha256:"), "{by_tag}");
    refused(version(&node, &other_tag, "--run-as nobody"), DENIED);
    refused(version(&node, &private.digest, "--registry-secret wrong"), DENIED);
    let elsewhere = private.digest.replace("private/tool", "public");
    refused(version(&node, &elsewhere, "--run-as nobody"), "there is no such image");
    assert_eq!(done(version(&node, &private.tag, "--registry-secret cy --pull never")), "secret");
    assert_eq!(done(version(&node, &public.tag, "--run-as nobody --pull never")), "open");

    site.registry.set(Mode::Proxy(503));
    for image in [&private.digest, &private.id] {
        assert_eq!(done(version(&node, image, "--registry-secret ann --pull always")), "secret");
    }
}

fn a_stored_login_serves_only_its_user(site: &Site) {
    let image =
        |version: &str| site.registry.publish(&format!("private/own:{version}"), version, 0).tag;
    let node = site.node(Home::new());
    let home = node.home().path();
    store_logins(&home, ".config/containers/auth.json", &logins(&site.registry, "ann:sesame"));
    assert_eq!(done(version(&node, &image("1"), "")), "1");
    refused(version(&node, &image("1"), "--run-as nobody"), DENIED);

    // The helper is asked for each pull, since its password expires.
    fs::remove_file(home.join(".config/containers/auth.json")).unwrap();
    let helpers = json!({ "credHelpers": { site.registry.address.to_string(): "mock" } });
    store_logins(&home, ".docker/config.json", &helpers.to_string());
    let set_password = |password| {
        let answer = json!({ "Username": "ann", "Secret": password });
        let script =
            format!("[ $1 = get ] && grep -qx {} && echo '{answer}'", site.registry.address);
        write_script(&home.join("bin/docker-credential-mock"), &script);
    };
    set_password("expired");
    refused(version(&node, &image("2"), ""), "with the login of `root`");
    assert_eq!(done(version(&node, &site.registry.publish("public:1", "open", 0).tag, "")), "open");
    set_password("sesame");
    assert_eq!(done(version(&node, &image("2"), "")), "2");

    logins_of_another_user_are_read_with_its_rights(site, &image("3"));
}

/// No user of the machine has a home that a test may change, so this calls the library.
fn logins_of_another_user_are_read_with_its_rights(site: &Site, image: &str) {
    let dir = tempfile::tempdir().unwrap();
    let home = dir.path();
    fs::set_permissions(home, fs::Permissions::from_mode(0o755)).unwrap();
    let images = Images::new(
        container::engine::Engine::new(&site.socket),
        container::StateDir::within(home),
    );
    let account = users::User {
        uid: NOBODY,
        gid: NOBODY,
        home: home.display().to_string(),
        ..Default::default()
    };
    let requester = Requester { secret: None, user: Some(TaskUser { account, is_other: true }) };
    let pull = || {
        let Ok(Step::Fetch(fetch)) = images.look(image, model::Pull::Missing, &requester) else {
            panic!("the image is there");
        };
        let patience =
            Patience { registry: Duration::from_secs(600), engine: Duration::from_secs(600) };
        images
            .fetch(&fetch, &requester, patience, &|_| ())
            .map(drop)
            .map_err(|failure| failure.kind)
    };

    let config = home.join(".docker/config.json");
    store_logins(home, ".docker/config.json", &logins(&site.registry, "ann:sesame"));
    fs::set_permissions(&config, fs::Permissions::from_mode(0o600)).unwrap();
    assert_eq!(pull(), Err(FailureKind::Denied), "only root can read that file");

    fs::write(&config, r#"{"credsStore": "mock"}"#).unwrap();
    std::os::unix::fs::chown(&config, Some(NOBODY), None).unwrap();
    let answer = json!({ "Username": "ann", "Secret": "sesame" });
    let script = format!("[ \"$(id -u) $(id -G)\" = '{NOBODY} {NOBODY}' ] && echo '{answer}'");
    write_script(&home.join("bin/docker-credential-mock"), &script);
    fs::set_permissions(home.join("bin"), fs::Permissions::from_mode(0o755)).unwrap();
    assert_eq!(pull(), Ok(()));
}

fn bad_moments_of_the_registry_are_waited_out(site: &Site) {
    let registry = &site.registry;
    let image = registry.publish("tool:1", "old", 0).tag;
    let node = site.node(Home::new());
    registry.set(Mode::Proxy(503));
    done(version(&node, &image, "-d"));
    until_why_says(&node, " 503");
    registry.set(Mode::Proxy(404));
    until_why_says(&node, " 404");
    registry.set(Mode::Up);
    done(node.windlass(&["wait", "last"]));
    refused(version(&node, &format!("{image}0"), ""), "there is no such image");

    registry.publish("tool:1", "new", 0);
    registry.set(Mode::Stall);
    done(version(&node, &image, "-d --pull always --cpus 0"));
    registry.until_stalled();
    assert_eq!(done(version(&node, &image, "")), "old");

    // Only the registry's word about another image keeps this one waiting.
    registry.set(Mode::RateLimit);
    done(version(&node, &registry.publish("first:1", "first", 0).tag, "-d --cpus 0"));
    until_why_says(&node, "rate limit");
    done(version(&node, &registry.publish("second:1", "second", 0).tag, "-d --cpus 0"));
    until_why_says(&node, "the node has reached the rate limit");
}

fn a_pull_that_lacks_room_removes_unused_images(site: &Site) {
    let node = site.node(Home::new());
    let old = ["old:1", "old:2"].map(|name| site.registry.publish(name, "old", 14));
    let used = site.registry.publish("used:1", "used", 0);
    for image in [&old[0], &old[1], &used] {
        done(version(&node, &image.tag, ""));
    }
    let record = old[0].id.replace(':', "%3A");
    let record = node.home().path().join("data/containers/images").join(record);
    // Too recent for the node's regular upkeep.
    let used_at = SystemTime::now() - Duration::from_secs(600);
    fs::File::open(record).unwrap().set_modified(used_at).unwrap();

    // With busybox it has 5 MiB, and its container needs two more copies.
    let new = site.registry.publish("new:1", "new", 3);
    let free = rustix::fs::statvfs(&site.disk).map(|disk| disk.f_bavail * disk.f_frsize).unwrap();
    fs::write(site.disk.join("filler"), vec![1; free as usize - (4 << 20)]).unwrap();
    assert_eq!(done(version(&node, &new.tag, "")), "new");
    refused(version(&node, &old[0].id, ""), "not on the node");
    done(version(&node, &used.tag, "--pull never"));
}

#[test]
fn docker_keeps_private_images_and_logins_apart() {
    with_docker(|site| {
        a_stored_login_serves_only_its_user(site);
        a_private_image_serves_only_those_who_could_pull_it(site);
    });
}

#[test]
fn podman_keeps_private_images_and_logins_apart() {
    with_podman(|site| {
        let image = site.registry.publish("private/engine:1", "engine", 0).tag;
        done(version(&site.node(Home::new()), &image, ""));
        a_stored_login_serves_only_its_user(site);
        a_private_image_serves_only_those_who_could_pull_it(site);
    });
}

#[test]
fn docker_waits_out_bad_moments() {
    with_docker(bad_moments_of_the_registry_are_waited_out);
}

#[test]
fn podman_waits_out_bad_moments() {
    with_podman(bad_moments_of_the_registry_are_waited_out);
}

#[test]
fn docker_makes_room_for_a_pull() {
    with_docker(a_pull_that_lacks_room_removes_unused_images);
}

#[test]
fn podman_makes_room_for_a_pull() {
    with_podman(a_pull_that_lacks_room_removes_unused_images);
}

#[test]
fn the_old_image_does_not_run_after_the_engine_has_died_in_a_pull() {
    let mut engine = Engine::start(&[]);
    let registry = Registry::start();
    let node = engine.node(Home::new(), &[]);
    let image = registry.publish("tool:1", "old", 0).tag;
    done(version(&node, &image, ""));

    registry.publish("tool:1", "new", 0);
    registry.set(Mode::Stall);
    done(version(&node, &image, "-d --pull always"));
    until_why_says(&node, "layers are complete");
    engine.restart(Signal::KILL);
    registry.set(Mode::Up);
    done(node.windlass(&["wait", "last"]));
    assert_eq!(done(node.windlass(&["logs", "last"])).trim(), "new");
}
