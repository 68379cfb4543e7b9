//! Limits with cgroup v2 alone, in an emulated machine that boots Debian's kernel with busybox.
//!
//! `cargo xtask test` installs QEMU and unpacks the kernel below the target directory.

use std::path::Path;
use std::process::{Command, Stdio};

#[test]
fn limits_hold_on_a_machine_with_only_cgroup_v2() {
    if !cfg!(target_arch = "x86_64") {
        return testkit::skip("needs x86-64, as the emulated machine is one");
    }
    let program = Path::new(env!("CARGO_BIN_EXE_windlass"));
    testkit::needs::programs(&["qemu-system-x86_64", "busybox"]);
    let kernel = testkit::needs::fetched("kernel");
    assert!(kernel.join("boot").exists(), "there is no kernel; `cargo xtask test` fetches one");
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cli/limits");
    let dir = tempfile::tempdir().unwrap();
    let mut boot = Command::new("sh");
    boot.arg(scripts.join("boot.sh")).arg(kernel).arg(program).arg(scripts.join("guest.sh"));
    let booted = boot.current_dir(dir.path()).stdin(Stdio::null()).output().unwrap();
    let console = String::from_utf8_lossy(&booted.stdout) + String::from_utf8_lossy(&booted.stderr);
    assert!(console.contains("all checks were made") && !console.contains("FAILED"), "{console}");
}
