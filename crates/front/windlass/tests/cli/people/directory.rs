//! Tasks of users that only LDAP knows.

use testkit::site::{LAB, uid};
use testkit::{Daemon, until};

use super::*;

const WHO: &str = "echo $(id -u) $(id -G) $USER $HOME";

fn who(site: &Site, name: &str) -> String {
    format!("{0} {0} {LAB} {name} {1}", uid(name), site.home(name).display())
}

#[test]
fn a_task_runs_as_a_user_of_the_directory_with_its_groups() {
    let site = Site::start();
    let node = up(&site);
    // The second one finds the user remembered.
    for _ in 0..2 {
        assert_eq!(admin(&node, "run --run-as ann", WHO), who(&site, "ann"));
    }
    std::fs::write(node.home().path().join("input"), "").unwrap();
    let owner = ["run", "--run-as=bob", "--upload=input", "--", "stat", "-c%u", "input"];
    assert_eq!(done(node.windlass(&owner)), format!("{}\n", uid("bob")));

    let unknown = said(node.windlass(&words("run --run-as anne", "true")));
    assert!(unknown.contains("dead: this node has no user `anne`"), "{unknown}");
    let by_id = said(node.windlass(&words("run --run-as 5001", "true")));
    assert!(by_id.contains("no user `5001`"), "{by_id}");
}

#[test]
fn a_task_of_a_local_user_has_the_groups_of_the_directory() {
    let site = Site::start();
    site.change("dn: cn=lab,dc=lab\nchangetype: modify\nadd: memberUid\nmemberUid: nobody\n");
    let node = up(&site);
    // A local user does not wait for a slow lookup.
    until("it has the group", || {
        admin(&node, "run --run-as nobody", "id -G") == format!("65534 {LAB}")
    });
}

#[test]
fn a_container_runs_as_a_user_of_the_directory() {
    let site = Site::start();
    let node = up(&site);
    let root = site.home("eve");
    std::fs::create_dir(root.join("bin")).unwrap();
    testkit::needs::programs(&["busybox"]);
    std::fs::copy("/bin/busybox", root.join("bin/id")).unwrap();
    let run = ["run", "--run-as=ann", "--rootfs", root.to_str().unwrap(), "--", "/bin/id", "-u"];
    assert_eq!(done(node.windlass(&run)), format!("{}\n", uid("ann")));
}

#[test]
fn a_node_that_such_a_user_starts_knows_her() {
    let site = Site::start();
    let mut up = site.command_of("ann", &site.program());
    let mut up = site.enter_as("ann", up.args(["up", "--api=127.0.0.1:0"]));
    let node = Daemon::start(site.home("ann").join("data"), &mut up);
    let run = |line| {
        let mut run = site.command_of("ann", &site.program());
        CommandOutput(
            run.args(["-N", node.api()]).args(words(line, "echo $USER $HOME")).output().unwrap(),
        )
    };
    for line in ["run", "run --run-as ann"] {
        assert_eq!(done(run(line)), format!("ann {}\n", site.home("ann").display()));
    }
    assert!(said(run("run --run-as bob")).contains("this node runs as `ann`"));
}

#[test]
fn a_directory_that_is_away_or_slow_delays_only_its_users() {
    let mut site = Site::start();
    let node = up(&site);
    let waits = |run: &str, why: &str| {
        until(why, || admin(&node, &format!("why {run} --json"), "").contains(why));
        // The others get all CPUs.
        assert_eq!(admin(&node, "run --cpus 4 --run-as nobody", "id -un"), "nobody");
    };
    site.stop_server();
    let away = admin(&node, "run -d --cpus 4 --losses-max 0 --run-as ann", WHO);
    waits(
        &away,
        "the user `ann` cannot be looked up: the directory of users (`ldap`) does not answer",
    );
    site.start_server();
    admin(&node, &format!("wait {away}"), "");
    assert_eq!(admin(&node, &format!("logs {away}"), ""), who(&site, "ann"));

    site.set_frozen(true);
    let slow = admin(&node, "run -d --cpus 4 --run-as bob", WHO);
    waits(&slow, "the directory of users is slow to answer");
    site.set_frozen(false);
    admin(&node, &format!("wait {slow}"), "");
}
