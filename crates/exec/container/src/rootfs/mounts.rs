//! Builds what a container sees, in namespaces that end with it.

use std::ffi::CString;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use model::NotStarted;
use rustix::fs::{CWD, FileType, Mode};
use rustix::mount::{
    self, MountFlags, MountPropagationFlags, MoveMountFlags, OpenTreeFlags, UnmountFlags,
};
use rustix::thread::UnshareFlags;

use super::writable;
use crate::fork;
use crate::launch::{RESULTS_DIR, Task, cannot};
use crate::state;

const DEVICES: [&str; 6] = ["null", "zero", "full", "random", "urandom", "tty"];
/// Copied from the node, so that names resolve as they do there.
const NETWORK_FILES: [&str; 2] = ["/etc/resolv.conf", "/etc/hosts"];
/// Where every program expects that it can write.
const SHARED_DIRS: [&str; 2] = ["/tmp", "/var/tmp"];
/// Where the node's root is for a moment.
const OLD_ROOT: &str = ".windlass-node";

/// A part of the node, to be attached once paths mean those of the container.
struct Detached {
    tree: OwnedFd,
    target: PathBuf,
}

/// Makes an overlay of `lower` the root of this process, which is the first of its namespace. Changes go to `scratch`.
/// The command will run in `cwd`.
pub(super) fn enter(
    task: &Task,
    lower: &Path,
    scratch: &Path,
    cwd: &Path,
) -> Result<(), NotStarted> {
    let has_network = task.container.network != "none";
    let network = if has_network { UnshareFlags::empty() } else { UnshareFlags::NEWNET };
    fork::unshare(UnshareFlags::NEWNS | UnshareFlags::NEWIPC | network)
        .map_err(cannot("make its namespaces"))?;
    mount::mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC)
        .map_err(cannot("separate its mounts from the node's"))?;

    let results =
        state::make_results_dir(scratch).map_err(cannot("make a directory for its results"))?;
    rustix::process::umask(Mode::from_raw_mode(0o022));

    // The node's files are out of reach after the pivot, so they are collected first.
    let parts = detach_all(task, &results)?;
    let mut copies = Vec::new();
    if has_network {
        copies.extend(
            NETWORK_FILES.into_iter().filter_map(|path| Some((path, fs::read(path).ok()?))),
        );
    }

    let targets = parts.iter().filter_map(|part| part.target.parent());
    let dirs: Vec<_> = targets.chain(SHARED_DIRS.map(Path::new)).chain([cwd]).collect();
    let files: Vec<_> = copies.iter().map(|(path, _)| Path::new(path)).collect();
    let root = overlay(lower, scratch, &dirs, &files)
        .map_err(cannot("mount a writable overlay on its root file system"))?;
    pivot(&root).map_err(cannot("enter its root file system"))?;

    for (path, content) in copies {
        // There may be no `/etc`, and the task may well do without.
        let _ = fs::remove_file(path);
        let _ = fs::write(path, content);
    }
    for part in parts {
        attach(&part).map_err(cannot(format!("mount on `{}`", part.target.display())))?;
    }
    if !has_network {
        start_loopback().map_err(cannot("start its loopback interface"))?;
    }
    Ok(())
}

/// The devices, `/sys`, the volumes and the results directory, in the order in which to attach them.
fn detach_all(task: &Task, results: &Path) -> Result<Vec<Detached>, NotStarted> {
    let mut parts = Vec::new();
    for device in devices(task.variable(task_variables::gpus::IDS).is_some()) {
        parts.extend(detach(&device, &device, false).ok());
    }
    parts.extend(detach(Path::new("/sys"), Path::new("/sys"), true).ok());

    let mut volumes: Vec<_> = task.container.volumes.iter().collect();
    volumes.sort_by_key(|volume| Path::new(&volume.target).components().count());
    for volume in volumes {
        let part = detach(volume.source.as_ref(), volume.target.as_ref(), volume.read_only);
        parts.push(part.map_err(cannot(format!("mount `{}`", volume.source)))?);
    }

    let part = detach(results, Path::new(RESULTS_DIR), false);
    parts.push(part.map_err(cannot("mount its results"))?);
    Ok(parts)
}

fn devices(with_gpus: bool) -> Vec<PathBuf> {
    let standard = DEVICES.iter().map(|name| Path::new("/dev").join(name));
    if !with_gpus {
        return standard.collect();
    }

    let all = fs::read_dir("/dev").into_iter().flatten().flatten();
    let is_gpu = |name: &str| name.starts_with("nvidia") || ["kfd", "dri"].contains(&name);
    let gpus = all
        .filter(|entry| entry.file_name().to_str().is_some_and(is_gpu))
        .map(|entry| entry.path());
    standard.chain(gpus).collect()
}

fn detach(source: &Path, target: &Path, read_only: bool) -> io::Result<Detached> {
    let flags = OpenTreeFlags::OPEN_TREE_CLONE
        | OpenTreeFlags::OPEN_TREE_CLOEXEC
        | OpenTreeFlags::AT_RECURSIVE;
    let tree = mount::open_tree(CWD, source, flags)?;
    // `struct mount_attr`, whose first field has the attributes to set.
    let attributes: [u64; 4] = [libc::MOUNT_ATTR_RDONLY, 0, 0, 0];
    let fd = tree.as_raw_fd();
    let scope = libc::AT_EMPTY_PATH | libc::AT_RECURSIVE;
    // SAFETY: the path and the attributes are valid for the call.
    let set = || unsafe {
        libc::syscall(
            libc::SYS_mount_setattr,
            fd,
            c"".as_ptr(),
            scope,
            &attributes,
            size_of_val(&attributes),
        )
    };
    if read_only && set() < 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(Detached { tree, target: target.to_owned() })
}

fn attach(Detached { tree, target }: &Detached) -> io::Result<()> {
    if FileType::from_raw_mode(rustix::fs::fstat(tree)?.st_mode).is_dir() {
        fs::create_dir_all(target)?;
    } else if !target.exists() {
        target.parent().map(fs::create_dir_all).transpose()?;
        File::create(target)?;
    }
    let flags = MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH | MoveMountFlags::MOVE_MOUNT_T_SYMLINKS;
    Ok(mount::move_mount(tree, "", CWD, target, flags)?)
}

/// Mounts the overlay, and returns where. A disk that cannot take its changes is replaced by memory.
/// Whoever owns `lower`, files can be added to `dirs`, and `files` can be replaced.
fn overlay(lower: &Path, scratch: &Path, dirs: &[&Path], files: &[&Path]) -> io::Result<PathBuf> {
    // The path may have the commas and colons that separate options.
    let lower = File::open(lower)?;
    let is_root = fs::read_to_string("/proc/self/uid_map")?.contains("4294967295");

    let mount_in = |dir: &Path| {
        ["upper", "work", "root"].iter().try_for_each(|name| fs::create_dir(dir.join(name)))?;
        if !is_root {
            writable::prepare(&lower, &dir.join("upper"), dirs, files)?;
        }
        let fd = lower.as_raw_fd();
        let path = dir.display();
        let rights = if is_root { "" } else { ",userxattr" };
        // Without `volatile`, the end of each container would sync the whole disk.
        let options = format!(
            "lowerdir=/proc/self/fd/{fd},upperdir={path}/upper,workdir={path}/work,volatile{rights}"
        );
        mount::mount(
            "overlay",
            dir.join("root"),
            "overlay",
            MountFlags::NODEV,
            CString::new(options)?.as_c_str(),
        )?;
        Ok(dir.join("root"))
    };

    mount_in(scratch).or_else(|_: io::Error| {
        let memory = scratch.join("memory");
        fs::create_dir(&memory)?;
        mount::mount("tmpfs", &memory, "tmpfs", MountFlags::empty(), None)?;
        mount_in(&memory)
    })
}

fn pivot(root: &Path) -> io::Result<()> {
    std::env::set_current_dir(root)?;
    fs::create_dir(OLD_ROOT)?;
    rustix::process::pivot_root(".", OLD_ROOT)?;
    std::env::set_current_dir("/")?;

    let harmless = MountFlags::NOSUID | MountFlags::NOEXEC;
    // Without root, `/proc` can only be mounted while the node's is still there.
    for (kind, dir, options) in [
        ("proc", "/proc", c""),
        ("tmpfs", "/dev", c"mode=755"),
        ("devpts", "/dev/pts", c"newinstance,ptmxmode=0666,mode=0620"),
    ] {
        fs::create_dir_all(dir)?;
        mount::mount(kind, dir, kind, harmless, options)?;
    }
    mount::unmount(OLD_ROOT, UnmountFlags::DETACH)?;
    fs::remove_dir(OLD_ROOT)?;

    for (target, name) in [
        ("pts/ptmx", "ptmx"),
        ("/proc/self/fd", "fd"),
        ("fd/0", "stdin"),
        ("fd/1", "stdout"),
        ("fd/2", "stderr"),
    ] {
        symlink(target, Path::new("/dev").join(name))?;
    }
    for shared in ["/dev/shm", "/tmp"].into_iter().filter(|dir| fs::create_dir(dir).is_ok()) {
        fs::set_permissions(shared, fs::Permissions::from_mode(0o1777))?;
    }
    Ok(())
}

fn start_loopback() -> io::Result<()> {
    let socket = rustix::net::socket(
        rustix::net::AddressFamily::INET,
        rustix::net::SocketType::DGRAM,
        None,
    )?;
    // SAFETY: all zeros is a valid request, which is valid for the call.
    let result = unsafe {
        let mut request: libc::ifreq = std::mem::zeroed();
        request.ifr_name[..2].copy_from_slice(&b"lo".map(|byte| byte as libc::c_char));
        request.ifr_ifru.ifru_flags = libc::IFF_UP as libc::c_short;
        libc::ioctl(socket.as_raw_fd(), libc::SIOCSIFFLAGS as _, &request)
    };
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
