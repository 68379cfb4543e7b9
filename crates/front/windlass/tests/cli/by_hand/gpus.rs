//! GPUs, with made-up devices: two more files for `/dev/zero` and `/dev/full`.

use crate::jobs::done;
use crate::node::{Home, Node};

fn node_with_gpus(flags: &[&str]) -> Node {
    let home = Home::new();
    let devices = home.path().join("dev");
    std::fs::create_dir(&devices).unwrap();
    for (name, target) in [("nvidia0", "/dev/zero"), ("nvidia1", "/dev/full")] {
        std::os::unix::fs::symlink(target, devices.join(name)).unwrap();
    }
    home.up_with(&[&["--device-dir", devices.to_str().unwrap()], flags].concat())
}

/// Its variables, and the GPUs that it can open.
fn seen(node: &Node, flags: &[&str]) -> String {
    let script = "echo ${WINDLASS_GPU-unset} ${CUDA_VISIBLE_DEVICES-unset} opens $(for n in 0 1; do head -c0 dev/nvidia$n 2>/dev/null && echo $n; done)";
    done(node.windlass(&[&["run", "--cpus=0.1"], flags, &["--", "sh", "-c", script]].concat()))
        .trim()
        .to_owned()
}

#[test]
fn a_node_closes_gpus_to_tasks_that_have_not_reserved_them() {
    testkit::needs::root();
    assert_eq!(seen(&node_with_gpus(&["--close-gpus"]), &[]), "unset opens");
    let node = node_with_gpus(&[]);
    assert_eq!(seen(&node, &[]), "unset opens");
    assert_eq!(seen(&node, &["--env=CUDA_VISIBLE_DEVICES=0"]), "unset opens");
    assert_eq!(seen(&node, &["--gpus=2"]), "0,1 0,1 opens 0 1");
    assert_eq!(seen(&node, &["--gpus=1"]), "0 0 opens 0");
    done(node.windlass(&["run", "-d", "--gpus=1", "--cpus=0.1", "--", "sleep", "600"]));
    assert_eq!(seen(&node, &["--gpus=1"]), "1 0 opens 1", "a driver counts what it can open");
}

#[test]
fn a_running_node_notices_that_its_gpus_have_changed() {
    let home = Home::new();
    let devices = home.path().to_owned();
    let add = |name| std::fs::write(devices.join(name), "").unwrap();
    add("nvidia0");
    let node = home.up_with(&["--device-dir", devices.to_str().unwrap()]);

    std::fs::remove_file(devices.join("nvidia0")).unwrap();
    add("nvidia1");
    add("nvidia2");
    testkit::until("it offers the two others", || {
        done(node.windlass(&["node", "ls"])).contains("gpu 0/2")
    });
    assert_eq!(seen(&node, &["--gpus=2"]), "0,1 0,1 opens");
}
