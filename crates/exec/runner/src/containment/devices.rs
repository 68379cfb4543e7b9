//! Closes device files to the processes of a cgroup.
//!
//! Cgroup v2 has no files for this, only a program of eBPF that the kernel asks at each `open` and `mknod`: see "Device
//! controller" in its documentation. It is too short to need a compiler or a library.

use std::io;
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd};

const PROG_LOAD: libc::c_long = 5;
const PROG_ATTACH: libc::c_long = 8;
const PROG_TYPE_CGROUP_DEVICE: u32 = 15;
const CGROUP_DEVICE: u32 = 6;
/// The programs of the cgroups above still count, and a task may add its own below.
const ALLOW_MULTI: u32 = 2;
const CHARACTER_DEVICE: i32 = 2;

/// The operations: a word from memory, a constant, a mask, a jump unless equal to a constant, and the end.
const LOAD: u8 = 0x61;
const SET: u8 = 0xb7;
const AND: u8 = 0x57;
const UNLESS: u8 = 0x55;
const EXIT: u8 = 0x95;

/// `struct bpf_insn`: the operation, the registers with the source in the high half, an offset and a constant.
#[derive(Clone, Copy)]
#[repr(C)]
struct Instruction(u8, u8, i16, i32);

/// Whether this process may load such programs, as root may.
pub(super) fn can_close() -> bool {
    load(&[]).is_ok()
}

/// Closes these character devices, by their major and minor numbers, for as long as the cgroup exists.
pub(super) fn close(cgroup: BorrowedFd<'_>, devices: &[(u32, u32)]) -> io::Result<()> {
    let program = load(devices)?;
    let [cgroup, program] = [cgroup.as_raw_fd(), program.as_raw_fd()].map(i32::cast_unsigned);
    bpf(PROG_ATTACH, &[cgroup, program, CGROUP_DEVICE, ALLOW_MULTI]).map(drop)
}

fn load(devices: &[(u32, u32)]) -> io::Result<OwnedFd> {
    // Register 1 points to the access with the type, the major and the minor number. They go to 2, 3 and 4.
    let mut program = vec![
        Instruction(LOAD, 0x12, 0, 0),
        Instruction(AND, 2, 0, 0xffff),
        Instruction(LOAD, 0x13, 4, 0),
        Instruction(LOAD, 0x14, 8, 0),
    ];
    let answer = |allows: bool| [Instruction(SET, 0, 0, allows.into()), Instruction(EXIT, 0, 0, 0)];
    for (major, minor) in devices {
        program.extend([
            Instruction(UNLESS, 2, 4, CHARACTER_DEVICE),
            Instruction(UNLESS, 3, 3, major.cast_signed()),
            Instruction(UNLESS, 4, 2, minor.cast_signed()),
        ]);
        program.extend(answer(false));
    }
    program.extend(answer(true));
    #[repr(C)]
    struct Load(u32, u32, u64, u64);
    let count = program.len() as u32;
    let license = c"Apache-2.0".as_ptr();
    let fd = bpf(
        PROG_LOAD,
        &Load(PROG_TYPE_CGROUP_DEVICE, count, program.as_ptr() as u64, license as u64),
    )?;
    // SAFETY: the kernel has just made this descriptor.
    Ok(unsafe { OwnedFd::from_raw_fd(fd) })
}

/// The kernel takes the fields after those of `attributes` as zero.
fn bpf<T>(command: libc::c_long, attributes: &T) -> io::Result<i32> {
    // SAFETY: these two commands only read the attributes, and what they point to, which outlives the call.
    match unsafe {
        libc::syscall(libc::SYS_bpf, command, std::ptr::from_ref(attributes), size_of::<T>())
    } {
        ..0 => Err(io::Error::last_os_error()),
        result => Ok(result as i32),
    }
}
