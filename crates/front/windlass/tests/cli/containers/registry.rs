//! Pulls from a real registry that wants a password.

use std::io::Read;
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Stdio};

use super::engine::Engine;
use super::*;
use crate::jobs::set_secret;
use crate::node::{Home, unique_addr};

/// The user `ann` with the password `sesame`.
const USERS: &str = "ann:$2b$04$7vP5eGeh.k12743s4.chieTnQhEfo4D6IXrkF4Ni4gbybQp9S4t76\n";

pub(super) struct Registry(Child);

impl Drop for Registry {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts a registry that has `ADDRESS/team/tool:1`, which the engine then lacks.
pub(super) fn registry(engine: &Engine) -> (Registry, String) {
    let (dir, address) =
        (engine.dir.path(), TcpListener::bind(unique_addr()).unwrap().local_addr().unwrap());
    fs::write(dir.join("users"), USERS).unwrap();
    let settings = format!(
        "version: 0.1\nstorage: {{filesystem: {{rootdirectory: {}/images}}}}\nhttp: {{addr: '{address}'}}\nauth: {{htpasswd: {{realm: test, path: users}}}}\n",
        dir.display()
    );
    fs::write(dir.join("registry.yaml"), settings).unwrap();
    let mut command = testkit::needs::command("docker-registry");
    command.args(["serve", "registry.yaml"]).current_dir(dir).stderr(Stdio::null());
    let registry =
        Registry(command.stdout(fs::File::create(dir.join("requests")).unwrap()).spawn().unwrap());
    until(|| TcpStream::connect(address).ok());
    let image = format!("{address}/team/tool:1");
    engine.docker(&["login", "-u", "ann", "-p", "sesame", &address.to_string()]);
    engine.docker(&["tag", "tool", &image]);
    engine.docker(&["push", &image]);
    engine.docker(&["rmi", "tool", &image]);
    (registry, image)
}

#[test]
fn an_image_is_pulled_once_and_a_wrong_name_or_password_ends_at_once() {
    let engine = Engine::start(&[]);
    let (_registry, image) = registry(&engine);
    let node = engine.node(Home::new(), &[]);
    set_secret(&node, "right", "ann:sesame\n");
    set_secret(&node, "wrong", "ann:guess");
    for (flags, why) in [
        (format!("--image {image}"), "access is denied"),
        (format!("--image {image} --registry-secret wrong"), "access is denied"),
        (format!("--image {image}0 --registry-secret right"), "there is no such image"),
    ] {
        refused(sh(&node, &flags, "true"), why);
        assert_eq!(attempts(&node).len(), 1);
    }
    let pulls = || {
        let requests = fs::read_to_string(engine.dir.path().join("requests")).unwrap();
        requests.matches("HEAD /v2/team/tool/manifests/1 HTTP/1.1\" 200").count()
    };
    let (before, flags) = (pulls(), format!("--image {image} --registry-secret right --array 1-6"));
    assert!(!done(sh(&node, &flags, "env")).contains("sesame"));
    done(sh(&node, &flags, "true"));
    assert_eq!(pulls() - before, 1);
    done(sh(&node, &format!("{flags} --pull always"), "true"));
    assert_eq!(pulls() - before, 2);
    refused(node.windlass(&["run", "--image", "a", "--registry-secret", "other"]), "`other`");
}

#[test]
fn a_pull_is_explained_and_does_not_count_as_the_start() {
    let engine = Engine::start(&[]);
    let node = engine.node(Home::new(), &[]);
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let image = format!("{}/tool", silent.local_addr().unwrap());
    done(sh(&node, &format!("-d --image {image} --start-timeout 1ms"), "true"));
    let (mut first, _) = silent.accept().unwrap();
    first.read_exact(&mut [0]).unwrap();
    let says = |text: &str| {
        let why = || node.windlass(&["why", "last", "--json"]).stdout();
        until(|| why().contains(text).then_some(()));
    };
    says(&format!("is pulling its image `{image}`: it waits for the registry"));
    drop((first, silent));
    says("it will try again, after this error");
    done(node.windlass(&["cancel", "last"]));
    assert_eq!(node.windlass(&["wait", "last"]).0.status.code(), Some(130));
}

#[test]
fn only_images_that_the_node_has_pulled_go_when_the_disk_is_low() {
    let engine = Engine::start_on_small_disk();
    let disk = engine.dir.path().join("data");
    let (_registry, image) = registry(&engine);
    let node = engine.node(Home::new(), &[]);
    set_secret(&node, "right", "ann:sesame");
    done(sh(&node, &format!("--image {image} --registry-secret right"), "true"));
    engine.docker(&["import", "root.tar", "tool"]);
    done(sh(&node, "--image tool", "true"));
    let state = container::StateDir::within(&node.home().path().join("data"));
    let records: Vec<_> = fs::read_dir(state.path().join("images")).unwrap().flatten().collect();
    let images = container::engine::Images::new(
        container::engine::Engine::new(engine.dir.path().join("sock")),
        state,
    );
    let set_use = |time| {
        for record in &records {
            fs::File::open(record.path()).unwrap().set_modified(time).unwrap();
        }
    };
    let removed = || images.remove_unused().unwrap().len();
    set_use(std::time::UNIX_EPOCH);
    assert_eq!(removed(), 0, "there is room");
    set_use(std::time::SystemTime::now());
    let free = rustix::fs::statvfs(&disk).map(|disk| disk.f_bavail * disk.f_frsize).unwrap();
    fs::write(disk.join("filler"), vec![1; free as usize - (2 << 20)]).unwrap();
    assert_eq!(removed(), 0, "it was used lately");
    set_use(std::time::UNIX_EPOCH);
    assert_eq!(
        (removed(), engine.docker(&["images", "--format", "{{.Repository}}"]).as_str()),
        (1, "tool\n")
    );
}
