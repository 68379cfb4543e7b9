//! Root file systems in namespaces of Windlass's own, with and without root.

use std::process::Stdio;
use std::time::{Duration, SystemTime};

use serde_json::json;

use super::*;
use crate::node::Home;

fn home() -> Home {
    let home = Home::new();
    fs::set_permissions(home.path(), fs::Permissions::from_mode(0o755)).unwrap();
    make_root(&home.path().join("root"));
    home
}

#[test]
fn a_rootfs_keeps_the_promises_of_a_process() {
    let (node, kind) = (home().up(), "--rootfs root");
    streams_and_codes_pass_through(&node, kind);
    files_and_results_come_back(&node, kind);
    a_stop_ends_all_of_it(&node, kind);
    memory_is_limited(&node, kind);
    crate::exec::a_command_runs_inside(&node, kind);
    crate::by_hand::terminals::a_shell_has_a_real_terminal(&node, kind);
    crate::by_hand::ports::a_port_inside_is_reached(&node, kind);
    crate::checkpoints::a_task_continues_from_its_checkpoint(&node, kind);
    crate::checkpoints::a_pipe_does_not_hide_the_answer(&node, kind);
    assert!(!node.home().path().join("root/left").exists());
    assert_eq!(
        done(sh(
            &node,
            "--rootfs root --container-user app",
            "id -u; id -G; echo $HOME > /dev/stdout"
        )),
        "700\n701 44\n/srv\n"
    );
    assert_eq!(
        done(sh(
            &node,
            "--rootfs root --network none",
            "grep -c '^ *\\(lo\\|e.*\\):' /proc/net/dev"
        )),
        "1\n"
    );
    let outlives = "echo early; (while kill -0 $$ 2>/dev/null; do :; done; echo late) &";
    assert_eq!(done(sh(&node, kind, outlives)), "early\nlate\n");
    assert!(
        !fs::read_to_string("/proc/mounts").unwrap().contains(node.home().path().to_str().unwrap())
    );

    let mark = start_stubborn(&node, "--rootfs root --grace 0s");
    super::kills::kill_all(&mark, "task-shim");
    until_printed(&node, "ready 2");
    let node = node.crash().up();
    assert!(!processes_with(&mark).is_empty() && attempts(&node).len() == 2);
    done(node.windlass(&["down"]));
}

#[test]
fn a_node_without_root_runs_a_rootfs() {
    let node = home().up_as_nobody(&[]);
    let kind = "--rootfs root.tar";
    streams_and_codes_pass_through(&node, kind);
    files_and_results_come_back(&node, kind);
    a_stop_ends_all_of_it(&node, kind);
    crate::exec::a_command_runs_inside(&node, kind);
    crate::by_hand::terminals::a_shell_has_a_real_terminal(&node, kind);
    crate::by_hand::ports::a_port_inside_is_reached(&node, kind);
    crate::checkpoints::a_task_continues_from_its_checkpoint(&node, kind);
    assert_eq!(done(sh(&node, kind, "rm -r /etc && mkdir /etc && ls /etc; id -u")), "0\n");
    assert_eq!(done(sh(&node, "--rootfs root", "echo ran")), "ran\n");
    let own = node.home().path().join("data/containers/users/65534");
    until(|| (fs::read_dir(&own).unwrap().count() == 1).then_some(()));
}

#[test]
fn another_user_reaches_only_what_it_could_reach_anyway() {
    testkit::needs::root();
    let (node, nobody) = (home().up(), "--run-as nobody --rootfs root.tar");
    assert_eq!(
        done(sh(&node, nobody, "id -u > /dev/stdout; echo 1 > $WINDLASS_RESULT")),
        "65534\n"
    );
    assert_eq!(element(&node)["result"], "1");
    refused(
        sh(&node, &format!("{nobody} --volume ./data/token:/token"), "true"),
        "Permission denied",
    );
    refused(
        sh(&node, &format!("{nobody} --container-user root --volume .:/in"), "cat /in/data/token"),
        "Permission denied",
    );
    fs::rename(node.home().path().join("root.tar"), node.home().path().join("data/root.tar"))
        .unwrap();
    refused(sh(&node, "--run-as nobody --rootfs data/root.tar", "true"), "Permission denied");
}

#[test]
fn another_user_runs_in_a_directory_of_root() {
    testkit::needs::root();
    let node = home().up();
    let root = node.home().path().join("root");
    for dir in ["run", "var/tmp", "srv", "secret"] {
        fs::create_dir_all(root.join(dir)).unwrap();
    }
    symlink("/run", root.join("var/run")).unwrap();
    fs::write(root.join("etc/hosts"), "of the image").unwrap();
    fs::write(root.join("secret/key"), "hidden").unwrap();
    fs::set_permissions(root.join("secret"), fs::Permissions::from_mode(0o700)).unwrap();
    write(&node, "word", "hello\n");
    let flags = "--run-as nobody --rootfs root --volume ./word:/var/run/in/word:ro";
    let script =
        "touch here /tmp/a /var/tmp/b && echo 1 > $WINDLASS_RESULT && cat /run/in/word /etc/hosts";
    let shown = done(sh(&node, &format!("{flags} --cwd /srv/new"), script));
    assert_eq!(shown, format!("hello\n{}", fs::read_to_string("/etc/hosts").unwrap()));
    assert_eq!(element(&node)["result"], "1");
    refused(sh(&node, &format!("{flags} --cwd /secret"), "cat key"), "Permission denied");
    assert_eq!(fs::read_dir(root.join("run")).unwrap().count(), 0);
}

/// Adds a file to the layout, and returns its descriptor.
fn blob(layout: &Path, file: &Path) -> Value {
    let sum = Command::new("sha256sum").arg(file).output().unwrap().stdout;
    let hash = String::from_utf8_lossy(&sum[..64]).into_owned();
    fs::rename(file, layout.join("blobs/sha256").join(&hash)).unwrap();
    json!({ "digest": format!("sha256:{hash}") })
}

#[test]
fn an_oci_image_has_its_layers_and_its_settings() {
    let node = home().up();
    let (home, layout) = (node.home().path(), node.home().path().join("oci"));
    fs::create_dir_all(layout.join("blobs/sha256")).unwrap();
    let document = |value: Value| {
        fs::write(home.join("blob"), value.to_string()).unwrap();
        blob(&layout, &home.join("blob"))
    };
    let layer = |name: &str, compression: &str, script: &str| {
        fs::create_dir(home.join(name)).unwrap();
        assert!(
            Command::new("sh")
                .args(["-c", script])
                .current_dir(home.join(name))
                .status()
                .unwrap()
                .success()
        );
        let packed = home.join(format!("blob.tar.{compression}"));
        pack(&home.join(name), &packed, "-caf");
        fs::rename(packed, home.join("blob")).unwrap();
        blob(&layout, &home.join("blob"))
    };
    let layers = [
        blob(&layout, &home.join("root.tar")),
        layer("one", "gz", "mkdir -p srv/dir; touch srv/gone srv/kept srv/dir/old"),
        layer(
            "two",
            "zst",
            "mkdir -p srv/dir; touch srv/.wh.gone srv/dir/new srv/dir/.wh..wh..opq",
        ),
    ];
    let settings = json!({ "Env": ["A=image", "B=image"], "Entrypoint": ["sh", "-c"], "Cmd": ["echo $A $B * */*; id -u"], "WorkingDir": "/srv", "User": "app" });
    let mut manifest =
        document(json!({ "layers": layers, "config": document(json!({ "config": settings })) }));
    manifest["annotations"] = json!({ "org.opencontainers.image.ref.name": "v1" });
    fs::write(layout.join("index.json"), json!({ "manifests": [manifest] }).to_string()).unwrap();

    let ran = node.windlass(&["run", "--rootfs", "oci:oci:v1", "--env", "B=job"]);
    assert_eq!(done(ran), "image job dir kept dir/new\n700\n");
    refused(node.windlass(&["run", "--rootfs", "oci:oci:v2"]), "it has `v1`");
    refused(sh(&node, "--rootfs data.ready", "true"), "nor a tar file");

    let state = container::StateDir::within(&home.join("data"));
    let removed = |days: u64| {
        container::remove_unused_rootfs(
            &state,
            SystemTime::now() + Duration::from_secs(days * 86_400),
        )
    };
    done(node.windlass(&["run", "-d", "--rootfs", "oci:oci", "--", "echo ready; exec sleep 600"]));
    until_printed(&node, "ready");
    assert_eq!(removed(8), 0, "it is in use");
    done(node.windlass(&["cancel", "last"]));
    node.windlass(&["wait", "last"]);
    assert_eq!((removed(0), removed(8)), (0, 1));
    done(node.windlass(&["run", "--rootfs", "oci:oci"]));
}

#[test]
fn no_name_in_a_tar_file_leads_out_of_it() {
    let node = home().up();
    let script = "mkdir outside a b b/link; ln -s $PWD/outside a/link; touch b/link/file
        tar -C a -rf root.tar link; tar -C b -rf root.tar link/file
        tar -C b -P --transform \"s,link,../../../../../../../..$PWD/outside,\" -rf root.tar link/file";
    assert!(
        Command::new("sh")
            .args(["-ec", script])
            .current_dir(node.home().path())
            .status()
            .unwrap()
            .success()
    );
    sh(&node, "--rootfs root.tar", "true");
    assert_eq!(fs::read_dir(node.home().path().join("outside")).unwrap().count(), 0);
}

#[test]
fn a_cancel_ends_a_container_while_the_data_disk_hangs() {
    let node = home().up_with(&["--peer", "127.0.0.1:0"]);
    let data = node.home().path().join("beta");
    let disk = testkit::Mount::ext4(&data, 300);
    fs::remove_dir(data.join("lost+found")).unwrap();
    fs::set_permissions(&data, fs::Permissions::from_mode(0o700)).unwrap();
    let _beta = crate::node::join(&node, "true", "worker", &[]);
    let flags = "--on beta --cpus 0 --rootfs root --grace 1s";
    done(sh(&node, &format!("-d {flags}"), "echo 7 > $WINDLASS_RESULT; echo ready; sleep 600"));
    until_printed(&node, "ready");
    start_stubborn(&node, flags);

    // The first hangs as it notes its end, the second as it unmounts its files.
    let frozen = disk.freeze();
    done(node.windlass(&["cancel", "1", "2"]));
    until(|| node.windlass(&["node", "ls"]).stdout().contains("degraded"));
    for id in ["1", "2"] {
        node.until(&["status", id, "--json"], |status| status["run"]["state"] == "canceled");
        assert!(node.windlass(&["logs", id]).stdout().starts_with("ready"));
    }

    drop(frozen);
    until(|| fs::read_dir(data.join("containers/attempts")).unwrap().count() == 0);
    done(sh(&node, flags, "true"));
}

#[test]
fn a_command_of_rsh_in_a_container_outlasts_the_daemon() {
    let node = home().up_at(testkit::unique_addr());
    let api = node.api().to_owned();
    let shared = node.home().path().join("shared");
    fs::create_dir(&shared).unwrap();
    let flags = "-d --gang 2 --share-nodes --cpus 0 --rootfs root --volume ./shared:/in --cwd /in";
    done(sh(&node, flags, "echo $WINDLASS_GANG_TOKEN > token$WINDLASS_GANG_RANK; sleep 600"));
    let token = until(|| {
        fs::read_to_string(shared.join("token0")).ok()?.strip_suffix('\n').map(str::to_owned)
    });

    // The root file system has no Windlass, so the test acts as the first member.
    let script = "pwd; touch begun; until test -e go; do sleep 0.05; done; echo late; exit 7";
    let mut rsh = node.command(&["rsh", "1", script]);
    rsh.env("WINDLASS_GANG_TOKEN", token).env("WINDLASS_RUN", "1").env("WINDLASS_TASK", "main");
    let mut rsh = rsh.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
    until(|| shared.join("begun").exists());

    let _node = node.crash().up_listening_at(&api, &[]);
    fs::write(shared.join("go"), "").unwrap();
    until(|| rsh.try_wait().unwrap());
    let ended = CommandOutput(rsh.wait_with_output().unwrap());
    assert_eq!((ended.0.status.code(), ended.stdout().as_str()), (Some(7), "/in\nlate\n"));
}
