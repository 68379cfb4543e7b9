//! Raw system calls for a child that has not executed its program yet, without the C library.
//!
//! The child shares the supervisor's memory, so it may neither allocate nor touch thread-local
//! state such as `errno`. Results are negative error numbers, as the kernel returns them.

use std::arch::asm;
use std::ffi::c_void;

/// The function that a child runs. It never returns, because its stack has no caller to return to.
pub(super) type ChildMain = unsafe extern "C" fn(*mut c_void) -> !;

/// A system call with up to five arguments.
///
/// # Safety
/// The same as for the system call: pointers must be valid for it.
#[cfg(target_arch = "x86_64")]
#[inline]
pub(super) unsafe fn call(number: i64, args: [usize; 5]) -> isize {
    let result;
    // SAFETY: the caller guarantees the arguments; the kernel clobbers only rcx and r11.
    unsafe {
        asm!(
            "syscall",
            inlateout("rax") number as isize => result,
            in("rdi") args[0], in("rsi") args[1], in("rdx") args[2],
            in("r10") args[3], in("r8") args[4],
            lateout("rcx") _, lateout("r11") _,
            options(nostack),
        );
    }
    result
}

/// A system call that creates a process, which runs `entry(arg)` on the new stack given in `args`.
///
/// # Safety
/// The arguments must request a new stack, and must suspend the caller if memory is shared. `entry`
/// must be able to run under these conditions.
#[cfg(target_arch = "x86_64")]
#[inline(never)]
pub(super) unsafe fn clone(
    number: i64,
    args: [usize; 5],
    entry: ChildMain,
    arg: *mut c_void,
) -> isize {
    let result;
    // SAFETY: the parent continues after label 2 with every register but rax, rcx and r11
    // unchanged. The child has a stack of its own, 16-byte aligned, and never returns to this code.
    unsafe {
        asm!(
            "syscall",
            "test rax, rax",
            "jnz 2f",
            "xor ebp, ebp",
            "mov rdi, r12",
            "call r13",
            "ud2",
            "2:",
            inlateout("rax") number as isize => result,
            in("rdi") args[0], in("rsi") args[1], in("rdx") args[2],
            in("r10") args[3], in("r8") args[4],
            in("r12") arg, in("r13") entry,
            lateout("rcx") _, lateout("r11") _,
        );
    }
    result
}

/// A system call with up to five arguments.
///
/// # Safety
/// The same as for the system call: pointers must be valid for it.
#[cfg(target_arch = "aarch64")]
#[inline]
pub(super) unsafe fn call(number: i64, args: [usize; 5]) -> isize {
    let result: isize;
    // SAFETY: the caller guarantees the arguments; the kernel keeps every register but x0.
    unsafe {
        asm!(
            "svc #0",
            in("x8") number,
            inlateout("x0") args[0] as isize => result,
            in("x1") args[1], in("x2") args[2], in("x3") args[3], in("x4") args[4],
            options(nostack),
        );
    }
    result
}

/// A system call that creates a process, which runs `entry(arg)` on the new stack given in `args`.
///
/// # Safety
/// The arguments must request a new stack, and must suspend the caller if memory is shared. `entry`
/// must be able to run under these conditions.
#[cfg(target_arch = "aarch64")]
#[inline(never)]
pub(super) unsafe fn clone(
    number: i64,
    args: [usize; 5],
    entry: ChildMain,
    arg: *mut c_void,
) -> isize {
    let result: isize;
    // SAFETY: the parent continues after label 2 with every register but x0 unchanged. The child
    // has a stack of its own, 16-byte aligned, and never returns to this code.
    unsafe {
        asm!(
            "svc #0",
            "cbnz x0, 2f",
            "mov x29, xzr",
            "mov x30, xzr",
            "mov x0, x20",
            "blr x21",
            "brk #1",
            "2:",
            in("x8") number,
            inlateout("x0") args[0] as isize => result,
            in("x1") args[1], in("x2") args[2], in("x3") args[3], in("x4") args[4],
            in("x20") arg, in("x21") entry,
        );
    }
    result
}

#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
compile_error!("the spawner knows the system calls of x86_64 and aarch64 only");
