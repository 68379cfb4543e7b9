//! What tests, packages and the site need beside Rust, and installs it after it has said so.
//!
//! A test names what it lacks through `testkit::needs`: a program, or a path below the target directory. Nothing here
//! fails a run. What cannot be installed only has its tests skipped.

mod debian;
mod fetch;
mod run;

use std::fs;
use std::path::Path;

use anyhow::Result;
pub(crate) use run::run_program;
use testkit::needs;

use crate::workspace;

/// Programs with their Debian packages.
const PROGRAMS: [(&str, &str); 26] = [
    // The examples of REST, and uploads from a repository.
    ("curl", "curl"),
    ("git", "git"),
    // Old clients, and the environments below.
    ("python3", "python3"),
    // Networks that fail, wrong clocks, and the journal on a full disk.
    ("ip", "iproute2"),
    ("nft", "nftables"),
    ("faketime", "faketime"),
    ("mkfs.ext4", "e2fsprogs"),
    ("mkfs.btrfs", "btrfs-progs"),
    // An emulated machine with only cgroup v2. Busybox is also the image of containers, and serves processors.
    ("qemu-system-x86_64", "qemu-system-x86"),
    ("busybox", "busybox-static"),
    // Containers, and packed root file systems.
    ("dockerd", "docker.io"),
    ("docker", "docker.io"),
    ("docker-registry", "docker-registry"),
    ("podman", "podman"),
    ("catatonit", "catatonit"),
    ("newuidmap", "uidmap"),
    ("zstd", "zstd"),
    ("xz", "xz-utils"),
    ("bzip2", "bzip2"),
    // Terminals, and what a forwarded port is measured beside.
    ("tmux", "tmux"),
    ("ssh", "openssh-client"),
    // Gangs.
    ("mpirun", "openmpi-bin"),
    // The dashboard.
    ("chromedriver", "chromium-driver"),
    ("npm", "npm"),
    // What benchmarks compare with.
    ("parallel", "parallel"),
    ("rsync", "rsync"),
];

/// A directory below the target directory.
struct Fetched {
    dir: &'static str,
    /// The file that pins what is in it; empty if there is none. It is made again when that changes.
    list: &'static str,
    make: fn(&Path, &str) -> Result<()>,
}

const fn python(dir: &'static str, list: &'static str) -> Fetched {
    Fetched { dir, list, make: fetch::python }
}

/// Those that only long tests use.
const FOR_LONG_TESTS: [&str; 9] = [
    "cpython",
    "python/uv",
    "debian-13",
    "python/lab",
    "python/wheels",
    "python/workflows",
    "slurm",
    "open-mpi-5",
    "sshd",
];

/// Those that no test uses. Each benchmark installs what it needs.
const FOR_BENCHMARKS: [&str; 3] = ["parallel", "rsync", "target/python/peers"];

const FETCHED: [Fetched; 30] = [
    python("python/client", "docs/examples/python/requirements.txt"),
    python("python/etcd3", "xtask/src/tools/etcd3.txt"),
    python("python/lab", "xtask/src/tools/lab.txt"),
    python("python/moto", "xtask/src/tools/moto.txt"),
    python("python/otlp", "xtask/src/tools/otlp.txt"),
    python("python/package", "xtask/src/tools/package.txt"),
    python("python/peers", "xtask/src/tools/peers.txt"),
    python("python/smtp", "xtask/src/tools/smtp.txt"),
    python("python/strangers", "xtask/src/tools/requirements.txt"),
    python("python/submitit", "xtask/src/tools/submitit.txt"),
    python("python/uv", "xtask/src/tools/uv.txt"),
    python("python/wheels", "xtask/src/tools/wheels.txt"),
    python("python/workflows", "xtask/src/tools/workflows.txt"),
    Fetched { dir: "npm", list: "crates/front/dashboard/package-lock.json", make: fetch::npm },
    Fetched { dir: "kernel", list: "", make: fetch::kernel },
    Fetched { dir: "debian-12", list: "xtask/src/tools/bootstrap.sh", make: fetch::debian_12 },
    Fetched { dir: "debian-13", list: "xtask/src/tools/bootstrap.sh", make: fetch::debian_13 },
    Fetched { dir: "cpython", list: "", make: fetch::cpython },
    Fetched { dir: "criu", list: "", make: fetch::criu },
    Fetched { dir: "etcd", list: "", make: fetch::etcd },
    Fetched { dir: "rsyslog", list: "", make: fetch::rsyslog },
    Fetched { dir: "ldap", list: "", make: fetch::ldap },
    Fetched { dir: "nginx", list: "", make: fetch::nginx },
    Fetched { dir: "prometheus", list: "", make: fetch::prometheus },
    Fetched { dir: "minio", list: "", make: fetch::minio },
    Fetched { dir: "mdbook", list: "", make: fetch::mdbook },
    Fetched { dir: "actionlint", list: "", make: fetch::actionlint },
    Fetched { dir: "slurm", list: "", make: fetch::slurm },
    Fetched { dir: "open-mpi-5", list: "", make: fetch::open_mpi_5 },
    Fetched { dir: "sshd", list: "", make: fetch::sshd },
];

impl Fetched {
    fn wanted(&self) -> Option<Vec<u8>> {
        fs::read(workspace::root().join(self.list)).ok()
    }

    fn is_in(&self, target: &Path) -> bool {
        let dir = target.join(self.dir);
        dir.exists() && fs::read(dir.join(fetch::INSTALLED)).ok() == self.wanted()
    }

    /// Leaves nothing behind if it fails, since tests would take that for the whole.
    fn make_in(&self, target: &Path) -> Result<()> {
        let dir = target.join(self.dir);
        let _ = fs::remove_dir_all(&dir);
        (self.make)(&dir, self.list).inspect_err(|_| _ = fs::remove_dir_all(&dir))?;
        Ok(self.wanted().map_or(Ok(()), |list| fs::write(dir.join(fetch::INSTALLED), list))?)
    }
}

/// Everything, as tests name it.
pub(crate) fn all(with_long: bool) -> Vec<String> {
    let fetched = FETCHED.iter().filter(|it| with_long || !FOR_LONG_TESTS.contains(&it.dir));
    let programs = PROGRAMS.iter().map(|(program, _)| (*program).to_owned());
    let all = programs.chain(fetched.map(|it| format!("target/{}", it.dir)));
    all.filter(|name| !FOR_BENCHMARKS.contains(&name.as_str())).collect()
}

fn package_of(name: &str) -> Option<&'static str> {
    PROGRAMS.iter().find(|(program, _)| *program == name).map(|(_, package)| *package)
}

fn fetched_for(name: &str) -> Option<&'static Fetched> {
    let path = Path::new(name.strip_prefix("target/")?);
    FETCHED.iter().find(|it| path.starts_with(it.dir))
}

/// Installs those of these that are missing, and returns whether anything is new.
pub(crate) fn install(names: &[impl AsRef<str>]) -> Result<bool> {
    let (target, names) = (workspace::target_directory()?, names.iter().map(AsRef::as_ref));
    let missing = names.clone().filter(|name| !needs::is_in_path(name));
    let mut packages: Vec<_> = missing.filter_map(package_of).collect();
    packages.sort_unstable();
    packages.dedup();
    let mut fetched: Vec<_> =
        names.filter_map(fetched_for).filter(|it| !it.is_in(&target)).collect();
    fetched.sort_by_key(|it| it.dir);
    fetched.dedup_by_key(|it| it.dir);

    if !packages.is_empty() && debian::may_install() {
        eprintln!("installing into the system, with apt-get: {}", packages.join(" "));
    } else if !packages.is_empty() {
        let packages = std::mem::take(&mut packages).join(" ");
        eprintln!("not installing, since that takes root and apt-get: {packages}");
    }
    if !fetched.is_empty() {
        let dirs: Vec<_> = fetched.iter().map(|it| it.dir).collect();
        eprintln!("installing below {}: {}", target.display(), dirs.join(" "));
    }
    let is_done = |what: &str, done: Result<()>| {
        done.inspect_err(|error| eprintln!("warning: cannot install {what}: {error:#}")).is_ok()
    };
    // One at a time, so that a package which this system lacks does not keep the others out.
    let installed = packages.iter().filter(|it| is_done(it, debian::install(&[it]))).count();
    Ok(installed + fetched.iter().filter(|it| is_done(it.dir, it.make_in(&target))).count() > 0)
}

/// What would let tests run that have given this reason.
pub(crate) fn remedy(reason: &str) -> Option<String> {
    let name = reason.split('`').nth(1).unwrap_or_default();
    match (package_of(name), fetched_for(name)) {
        (Some(package), _) if reason.contains("root") => {
            Some(format!("run them as root, with Debian's `{package}`"))
        }
        _ if reason.starts_with(needs::ROOT) => Some("run them as root".to_owned()),
        (Some(package), _) => Some(format!("install it; Debian has it in `{package}`")),
        (_, Some(fetched)) => {
            let tier = if FOR_LONG_TESTS.contains(&fetched.dir) { "all" } else { "integration" };
            Some(format!("`cargo xtask test --{tier}` fetches it, or warns why it cannot"))
        }
        (None, None) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_test_lacks_has_a_remedy() {
        assert!(remedy("needs `nft`").unwrap().contains("`nftables`"));
        assert_eq!(fetched_for("target/python/moto/bin/python").unwrap().dir, "python/moto");
        assert!(
            fetched_for("target/etcd-of-old").is_none() && remedy("needs file leases").is_none()
        );
        assert!(all(true).iter().all(|name| remedy(&format!("needs `{name}`")).is_some()));
        assert!(FETCHED.iter().all(|it| it.list.is_empty() || it.wanted().is_some()));
    }

    #[test]
    fn a_directory_is_there_only_whole_and_from_the_current_list() {
        let target = tempfile::tempdir().unwrap();
        let target = target.path();
        let good =
            Fetched { dir: "a", list: "Cargo.toml", make: |dir, _| Ok(fs::create_dir(dir)?) };
        good.make_in(target).unwrap();
        assert!(good.is_in(target) && !Fetched { list: "README.md", ..good }.is_in(target));
        let half = |dir: &Path, _: &str| {
            fs::create_dir(dir).map_or(Ok(()), |()| anyhow::bail!("no network"))
        };
        assert!(
            Fetched { make: half, ..good }.make_in(target).is_err() && !target.join("a").exists()
        );
    }
}
