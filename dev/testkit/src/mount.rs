//! File systems for tests: small enough to be filled, or read-only.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A mount point that is unmounted on drop.
pub struct Mount(PathBuf);

impl Mount {
    /// Creates the directory `at` and mounts a file system of `mib` MiB there.
    pub fn small(at: &Path, mib: u32) -> Mount {
        fs::create_dir_all(at).unwrap();
        let options = format!("size={mib}m,mode=0700");
        mount(&["-t", "tmpfs", "-o", &options, "tmpfs"], at)
    }

    /// A tmpfs without a size limit, which reports no capacity.
    pub fn unlimited(at: &Path) -> Mount {
        fs::create_dir_all(at).unwrap();
        mount(&["-t", "tmpfs", "-o", "size=0,mode=0700", "tmpfs"], at)
    }

    /// A real file system, which frees deleted blocks late and delays writes.
    pub fn ext4(at: &Path, mib: u32) -> Mount {
        fs::create_dir_all(at).unwrap();
        let image = at.with_extension("ext4");
        File::create(&image).unwrap().set_len(u64::from(mib) << 20).unwrap();
        // Without blocks reserved for root.
        let made = Command::new("mkfs.ext4").args(["-q", "-m", "0"]).arg(&image).status();
        assert!(made.expect("`mkfs.ext4` is missing: install e2fsprogs").success());
        mount(&["-o", "loop", image.to_str().unwrap()], at)
    }

    /// Remounts an existing directory read-only, even for root.
    pub fn read_only(at: &Path) -> Mount {
        let bound = mount(&["--bind", at.to_str().unwrap()], at);
        std::mem::forget(mount(&["-o", "remount,bind,ro", at.to_str().unwrap()], at));
        bound
    }

    /// Fills the file system completely; returns the file to delete to free it again.
    pub fn fill(&self) -> PathBuf {
        let path = self.0.join("filler");
        let mut file = File::create(&path).unwrap();
        for size in [1 << 20, 1] {
            let block = vec![0; size];
            while file.write_all(&block).is_ok() {}
        }
        path
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        // Lazily, because after a failed test files may still be open.
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}

fn mount(args: &[&str], at: &Path) -> Mount {
    let mut command = Command::new("mount");
    command.args(args);
    if !args.iter().any(|arg| arg.contains("remount")) {
        command.arg(at);
    }
    let output = command.output().unwrap();
    let why = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success(),
        "this test mounts a file system: run it as root with CAP_SYS_ADMIN: {why}"
    );
    Mount(at.to_owned())
}
