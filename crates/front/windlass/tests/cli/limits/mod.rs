//! Limits, GPUs and measured load on real nodes. Limits need root.

mod cgroup_v2;

use std::process::Command;

use rustix::process::Signal;

use crate::jobs::{done, write};
use crate::node::{Home, Node, until};

const EAT: &str = "exec dd if=/dev/zero of=/dev/null bs=40M count=1 status=none";

fn attempts(node: &Node, id: &str) -> Vec<serde_json::Value> {
    node.windlass(&["status", id, "--json"]).json()["elements"][0]["attempts"]
        .as_array()
        .unwrap()
        .clone()
}

#[test]
fn a_task_beyond_its_memory_fails_or_gets_more() {
    testkit::needs::root();
    let node = Home::new().up();
    let killed = node.windlass(&["run", "--memory-max", "16M", "--", "sh", "-c", EAT]);
    assert_eq!(killed.0.status.code(), Some(137), "{killed}");
    assert!(killed.to_string().contains("failed: out of memory (limit 16 MiB)"), "{killed}");
    let status = done(node.windlass(&["status", "1/main"]));
    assert!(status.contains("16 MiB of 16 MiB allowed at its peak"), "{status}");

    let job = format!(
        "tasks:\n- script: {EAT}\n  limits: {{memory: 16MiB}}\n  on_oom: {{memory: x2, max: 1GiB}}"
    );
    write(&node, "job.yaml", &job);
    done(node.windlass(&["run", "--file", "job.yaml"]));
    let told = |attempt: &serde_json::Value| {
        let usage = &attempt["outcome"]["usage"];
        format!(
            "{} {}",
            usage["memory_limit_bytes"].as_u64().unwrap() >> 20,
            usage["out_of_memory"]
        )
    };
    let node = node.crash().up();
    assert_eq!(
        attempts(&node, "2").iter().map(told).collect::<Vec<_>>(),
        ["16 \"limit\"", "32 \"limit\"", "64 null"]
    );
    let history = node.windlass(&["history", "--json"]).json();
    assert!(history["runs"][0]["memory_peak_bytes"].as_u64() > Some(40 << 20), "{history}");
    let each = done(node.windlass(&["history", "--attempts", "-n", "1"]));
    let peaks: Vec<_> = each.lines().map(|line| line.split_whitespace().nth(5).unwrap()).collect();
    assert!(matches!(peaks[..], ["MEM", "16M", "32M", _]), "{each}");

    done(node.windlass(&["run", "--memory", "1G", "--", "true"]));
    let why = done(node.windlass(&["why", "3"]));
    assert!(why.contains("it reserved 1 GiB of memory, and its peak was"), "{why}");
}

#[test]
fn limits_hold_after_daemon_and_supervisor_were_killed() {
    testkit::needs::root();
    let node = Home::new().up();
    let script = format!("touch ready; until test -e go; do sleep 0.01; done; {EAT}");
    let (ready, go) = (node.home().path().join("ready"), node.home().path().join("go"));
    let submit = |node: &Node| {
        let _ = [&ready, &go].map(std::fs::remove_file);
        done(node.windlass(&["run", "-d", "--memory-max", "16M", "--", "sh", "-c", &script]));
        until(|| ready.exists().then_some(()));
    };
    let check = |node: &Node, count: usize| {
        assert_eq!(node.windlass(&["wait", "last"]).0.status.code(), Some(137));
        let attempts = attempts(node, "last");
        assert_eq!(attempts[count - 1]["summary"], "out of memory (limit 16 MiB)", "{attempts:?}");
    };
    submit(&node);
    let home = node.crash();
    std::fs::write(&go, "").unwrap();
    let node = home.up();
    check(&node, 1);

    submit(&node);
    let supervisor = node.ready["supervisor_pid"].as_i64().unwrap() as i32;
    let home = node.crash();
    rustix::process::kill_process(
        rustix::process::Pid::from_raw(supervisor).unwrap(),
        Signal::KILL,
    )
    .unwrap();
    let node = home.up();
    until(|| (attempts(&node, "last").len() == 2).then_some(()));
    std::fs::write(&go, "").unwrap();
    check(&node, 2);
}

#[test]
fn a_disk_is_written_no_faster_than_its_limit() {
    testkit::needs::root();
    let node = Home::new().up();
    let image = node.home().path().join("disk");
    std::fs::File::create(&image).unwrap().set_len(8 << 20).unwrap();
    let attached = Command::new("losetup").args(["--find", "--show"]).arg(&image).output().unwrap();
    let device = String::from_utf8(attached.stdout).unwrap().trim().to_owned();
    assert!(device.starts_with("/dev/loop"), "{}", String::from_utf8_lossy(&attached.stderr));
    let script = format!("dd if=/dev/zero of={device} bs=64K count=32 oflag=direct status=none");
    let begun = std::time::Instant::now();
    let ran = node.windlass(&[
        "run",
        "--io-max",
        &format!("{device}:wbps=1M"),
        "--",
        "sh",
        "-c",
        &script,
    ]);
    let took = begun.elapsed();
    assert!(Command::new("losetup").args(["--detach", &device]).status().unwrap().success());
    done(ran);
    assert!(took.as_millis() > 1_500, "{took:?}");
    assert!(attempts(&node, "1")[0]["outcome"]["usage"]["written_bytes"].as_u64() >= Some(2 << 20));
}

#[test]
fn a_node_without_the_rights_says_so() {
    let home = Home::new();
    let node = home.up_as_nobody(&[]);
    let says = |args: &[&str], text: &str| {
        let shown =
            node.windlass(args).to_string().split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(shown.contains(text), "{shown}");
    };
    says(&["node", "status"], "limits memory, pids; not cpu, io: it may not create cgroups");
    write(&node, "job.yaml", "name: j\ntasks:\n- {command: ['true'], limits: {cpus: 0.5}}");
    says(&["plan", "job.yaml"], "its limits are not enforced on");
    let warning = "limits of cpu are not enforced on node alpha: it may not create cgroups";
    let ran = node.windlass(&["run", "--cpus-max", "0.5", "--", "true"]);
    assert!(ran.0.status.success() && ran.to_string().contains(warning), "{ran}");
    says(&["rerun", "last"], warning);
    let submitted = node.windlass(&["run", "-d", "--json", "--file", "job.yaml"]).json();
    assert_eq!(submitted["warnings"], serde_json::json!([warning]));
    says(&["why", "1"], "it ran without its limits of cpu");
    done(node.windlass(&["run", "-d", "--cpus-max", "1", "--enforce", "required", "--", "true"]));
    says(&["why", "last"], "cannot enforce its limits of cpu: it may not create cgroups");
}

#[test]
fn a_node_without_the_rights_measures_memory() {
    let node = Home::new().up_as_nobody(&[]);
    // `dd` keeps its block while nothing reads it. The third attempt has enough memory, and does not wait.
    let hold =
        "dd if=/dev/zero bs=40M count=1 status=none | sleep $((WINDLASS_ATTEMPT < 3 ? 600 : 0))";
    let killed = node.windlass(&["run", "--memory-max", "16M", "--", "sh", "-c", hold]);
    assert_eq!(killed.0.status.code(), Some(137), "{killed}");
    assert!(killed.to_string().contains("failed: out of memory (limit 16 MiB)"), "{killed}");
    assert!(!killed.to_string().contains("not enforced"), "{killed}");

    let flags = ["run", "--memory-max=16M", "--on-oom=x2,max=1GiB"];
    done(node.windlass(&[&flags[..], &["--", "sh", "-c", hold]].concat()));
    assert_eq!(attempts(&node, "2/main")[2]["outcome"]["usage"]["memory_limit_bytes"], 64 << 20);
}

#[test]
fn a_task_is_told_only_its_own_gpus() {
    let home = Home::new();
    let devices = home.path().join("dev");
    std::fs::create_dir(&devices).unwrap();
    for name in ["nvidia0", "nvidia1", "nvidiactl"] {
        std::fs::write(devices.join(name), "").unwrap();
    }
    let node =
        home.up_with(&["--device-dir", devices.to_str().unwrap(), "--resource", "scratch=500GiB"]);
    let told = |flags: &[&str]| {
        let script =
            "echo ${WINDLASS_GPU-no}/${CUDA_VISIBLE_DEVICES-no}/${ROCR_VISIBLE_DEVICES-no}";
        node.windlass(&[&["run"], flags, &["--", "sh", "-c", script]].concat()).stdout()
    };
    assert_eq!([told(&[]), told(&["--reserve", "gpu=2"])], ["no//-1\n", "0,1/0,1/0,1\n"]);
    assert_eq!(told(&["--env", "CUDA_VISIBLE_DEVICES=0"]), "no//-1\n");
    let holds = [
        "run",
        "-d",
        "--cpus",
        "0",
        "--reserve",
        "gpu=0.5",
        "--reserve",
        "scratch=20GiB",
        "--",
        "sleep",
        "600",
    ];
    done(node.windlass(&holds));
    let listed = done(node.windlass(&["node", "ls"]));
    assert!(listed.contains("gpu 0.5/2, scratch 20GiB/500GiB"), "{listed}");
    assert_eq!(told(&["--reserve", "gpu=1", "--env", "CUDA_VISIBLE_DEVICES=0"]), "1/1/1\n");
    assert_eq!(told(&["--reserve", "gpu=0.25"]), "0/0/0\n");
}

#[test]
fn a_task_gets_a_slice_of_a_gpu_and_the_order_of_its_node() {
    let home = Home::new();
    let (dir, tool) = (home.path().display().to_string(), home.path().join("nvidia-smi"));
    let listed = "GPU 0: A100 (UUID: GPU-a)\n  MIG 1g Device 0: (UUID: MIG-b)\n  MIG 1g Device 1: (UUID: MIG-c)";
    testkit::write_script(&tool, &format!("echo '{listed}'"));
    std::fs::write(home.path().join("nvidia0"), "").unwrap();
    let node = home.up_with_env(&[
        ("PATH", &format!("{dir}:/usr/bin:/bin")),
        ("WINDLASS_UP_DEVICE_DIR", &dir),
        ("CUDA_DEVICE_ORDER", "FASTEST_FIRST"),
    ]);
    let script = "echo $CUDA_VISIBLE_DEVICES $CUDA_DEVICE_ORDER $WINDLASS_GPU_VENDOR";
    let ran = node.windlass(&["run", "--reserve", "gpu=2", "--", "sh", "-c", script]);
    assert!(ran.to_string().contains("may get MIG slices"), "{ran}");
    assert_eq!(done(ran), "MIG-b,MIG-c FASTEST_FIRST nvidia\n");

    let on_whole_cards = ["run", "--gpus=2", "--constraint=!windlass.mig", "--", "true"];
    crate::jobs::refused(node.windlass(&on_whole_cards), "`!windlass.mig`");
}

#[test]
fn a_node_reports_the_load_of_its_machine() {
    let node = Home::new().up();
    let load =
        until(|| node.windlass(&["node", "ls", "--json"]).json()["nodes"][0].get("load").cloned());
    let number = |name: &str| load[name].as_u64().unwrap();
    assert!(number("free_memory_bytes") > 1 << 20 && number("free_disk_bytes") > 1 << 20, "{load}");
    let cpus = rustix::thread::sched_getaffinity(None).unwrap().count();
    assert_eq!(number("busy_cpu_milli") + number("idle_cpu_milli"), u64::from(cpus) * 1000);
}
