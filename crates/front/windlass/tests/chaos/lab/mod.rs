//! The programs of a lab, unchanged, on a worker with GPUs that is behind NAT. None of them can reach the internet.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use browser::Browser;
use checker::Node as _;
use serde_json::Value;
use testkit::{CommandOutput, Home, find, needs};

use crate::machine::Machine;
use crate::network::Network;

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/chaos/lab");

struct Lab {
    control: Machine,
    _worker: Machine,
    network: Network,
    home: Home,
}

impl Lab {
    fn new() -> Lab {
        let (network, home) = (Network::new(), Home::new());
        let dir = home.path();
        for gpu in ["nvidia0", "nvidia1"] {
            std::fs::write(dir.join(gpu), "").unwrap();
        }
        let control = Machine::new("c", network.host(1), "control", &dir);
        let mut worker = Machine::new("w", network.host_behind_nat(11), "worker", &dir);
        worker.flags = vec![format!("--device-dir={}", dir.display())];
        control.start_first();
        worker.join(&control);
        Lab { control, _worker: worker, network, home }
    }

    /// The output of a script on the control node, with the programs and Slurm's commands in its `PATH`.
    #[track_caller]
    fn sh(&self, script: &str) -> String {
        let python = needs::python("lab");
        let directories =
            [&python, &testkit::binary()].map(|it| it.parent().unwrap().display().to_string());
        let script = format!(
            "set -e; PATH={}:$PWD/links:$PATH; windlass slurm link links >&2; {script}",
            directories.join(":")
        );
        let mut shell = testkit::command("/bin/bash".as_ref(), &self.home.path());
        shell
            .env("WINDLASS_NODE", checker::API)
            .env("WINDLASS_TOKEN", self.control.token().unwrap());
        let ran = CommandOutput(
            self.control.host.within(|| shell.args(["-c", &script]).output().unwrap()),
        );
        assert!(ran.0.status.success(), "{ran}");
        ran.stdout()
    }
}

#[test]
fn chromium_runs_a_cell_of_jupyter_on_a_gpu() {
    let lab = Lab::new();
    let cell = "import os; print('GPU', os.environ['CUDA_VISIBLE_DEVICES'], 'of', os.environ['WINDLASS_NODE_NAME'])";
    let cell = serde_json::json!({ "cell_type": "code", "id": "1", "metadata": {}, "source": cell, "outputs": [], "execution_count": null });
    let kernel =
        serde_json::json!({ "kernelspec": { "name": "python3", "display_name": "Python 3" } });
    let notebook = serde_json::json!({ "cells": [cell], "metadata": kernel, "nbformat": 4, "nbformat_minor": 5 });
    std::fs::write(lab.home.path().join("one.ipynb"), notebook.to_string()).unwrap();
    lab.sh("windlass run -d --gpus 1 --port -e PATH -e HOME -- jupyter lab --allow-root --port {port} --no-browser");
    let token = find(|| {
        let log = lab.sh("windlass logs --raw 1 2>&1");
        log.split_once("/lab?token=")
            .map(|(_, rest)| rest.split_whitespace().next().unwrap().to_owned())
            .ok_or(log.clone())
    });
    let mut forward = lab.control.windlass(&["port-forward", "--json", "1"]);
    forward.command.stdout(Stdio::piped());
    let (mut forward, mut line) = (forward.spawn().unwrap(), String::new());
    BufReader::new(forward.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
    let address = serde_json::from_str::<Value>(&line).unwrap()["address"].take();
    lab.control.host.within(|| {
        let browser = Browser::start().unwrap();
        browser.go(&format!("http://{}/lab/tree/one.ipynb?token={token}", address.as_str().unwrap())).unwrap();
        browser.until_shown("| Idle").unwrap();
        browser.run("document.querySelector('.jp-Cell .cm-content').focus()", &[]).unwrap();
        // Shift and Enter.
        for kind in ["rawKeyDown", "keyUp"] {
            let key = serde_json::json!({ "type": kind, "modifiers": 8, "key": "Enter", "windowsVirtualKeyCode": 13 });
            browser.devtools("Input.dispatchKeyEvent", &key).unwrap();
        }
        browser.until_shown("GPU 0 of w").unwrap();
    });
    lab.sh("windlass cancel 1");
    assert!(forward.wait().unwrap().success());
}

#[test]
fn pysqa_and_executorlib_submit_jobs_and_steps() {
    let lab = Lab::new();
    let program = format!("python {PROGRAMS}/with_pyiron.py");
    assert_eq!(lab.sh(&program), "['first'] last\n25\n");
    assert_eq!(
        lab.sh(&format!("sbatch -W -Q -n2 --gpus=2 -o out --wrap '{program}' || :; cat out")),
        "0\n"
    );
}

#[test]
fn toil_finds_the_partition_with_gpus() {
    let flags = "--batchSystem=slurm --defaultMemory=500Mi --defaultDisk=1Mi --disableCaching --disableChaining=true --retryCount=0";
    assert_eq!(
        Lab::new()
            .sh(&format!("cp {PROGRAMS}/with_toil.py .; python with_toil.py file:store {flags}")),
        "0\n"
    );
}

#[test]
fn open_mpi_5_makes_one_world_by_mpirun_and_no_lone_ranks_by_srun() {
    let (lab, bin) = (Lab::new(), needs::fetched("open-mpi-5/bin").display().to_string());
    let workers = [("m1", 21), ("m2", 22)].map(|(name, number)| {
        Machine::new(name, lab.network.host(number), "worker", &lab.home.path())
    });
    for worker in &workers {
        worker.join(&lab.control);
    }
    let program = "import os; from mpi4py import MPI\n\
        ranks = MPI.COMM_WORLD.gather(os.environ['WINDLASS_GANG_RANK'])\nif ranks: print(*sorted(ranks))";
    std::fs::write(lab.home.path().join("world.py"), program).unwrap();
    let world = format!("{bin}/python {}/world.py", lab.home.path().display());
    let mpirun =
        format!("{bin}/mpirun --allow-run-as-root --mca pml ob1 --mca btl self,tcp {world}");
    let batch = |command: &str| {
        lab.sh(&format!(
            "sbatch -W -Q -w m1,m2 -N2 -n4 -o out --wrap '{command}' || echo failed; cat out"
        ))
    };
    assert_eq!(batch(&mpirun), "0 0 1 1\n");
    let gang =
        format!("windlass run --raw --on m1 --on m2 --gang 2 --first-only --cpus 2 -- {mpirun}");
    assert_eq!(lab.sh(&gang), "0 0 1 1\n");
    let alone = batch(&format!("srun {world}"));
    assert!(alone.starts_with("failed") && alone.contains("use_mpirun"), "{alone}");
}
