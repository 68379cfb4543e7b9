//! The binary that the tests start: a supervisor or a guard, as in the daemon's binary, or a task
//! whose first thread ends before the others.

use std::fs;
use std::process::ExitCode;

fn main() -> ExitCode {
    if let Some(code) = runner::supervisor::start(std::env::args_os().skip(1)) {
        return code;
    }
    match &Vec::from_iter(std::env::args_os().skip(1))[..] {
        [file] => headless(file.as_ref()),
        _ => ExitCode::FAILURE,
    }
}

/// Closes its output, ends its first thread, and then runs until it is killed. By then its pid is
/// in `file`.
fn headless(file: &std::path::Path) -> ExitCode {
    let own = std::process::id();
    let file = file.to_owned();
    std::thread::spawn(move || {
        let first = format!("/proc/self/task/{own}/stat");
        while !fs::read_to_string(&first).is_ok_and(|stat| stat.contains(") Z ")) {
            std::thread::yield_now();
        }
        for output in [1, 2] {
            // SAFETY: nothing here writes to them any more.
            unsafe { libc::close(output) };
        }
        fs::write(file, own.to_string()).expect("it can be written");
        loop {
            std::thread::park();
        }
    });
    // SAFETY: this ends only the current thread; the other one uses nothing on its stack.
    unsafe { libc::syscall(libc::SYS_exit, 0) };
    unreachable!("the thread has ended")
}
