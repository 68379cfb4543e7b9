//! Processes that are spawned without a supervisor.

use model::{Element, Fence, ProcessOptions, RunId, Ulimit, UlimitResource};

use super::*;

fn template(command: &[&str], options: &ProcessOptions) -> ProcessTemplate {
    let command: Vec<String> = command.iter().map(|word| (*word).to_owned()).collect();
    let env = [("PATH".to_owned(), task_variables::PATH.to_owned())];
    ProcessTemplate::new(&command, &env, "", None, Fence(1), options).unwrap()
}

fn first_attempt(index: u32) -> Attempt {
    Attempt { element: Element { run: RunId(1), task: 0, index }, number: 1 }
}

/// Reaps a process; returns its exit code.
fn exit_code(pid: Pid) -> i32 {
    let mut status = 0;
    // SAFETY: the call writes the status.
    assert_eq!(unsafe { libc::waitpid(pid, &mut status, 0) }, pid);
    libc::WEXITSTATUS(status)
}

/// Starts a shell that prints a line and exits with 7.
fn check(spawner: &mut Spawner) {
    let command = ["sh", "-c", "echo $WINDLASS_INDEX $WINDLASS_ITEM; exit 7"];
    let template = template(&command, &ProcessOptions::default());
    let start = AttemptStart::new(first_attempt(41), Some(Box::from(b"an item".as_slice())));
    let spawned = spawner.spawn(&template, &start, CgroupEntry::NoCgroup, [-1; 4]).unwrap();
    assert_eq!(start.pid(), Some(spawned.pid));
    rustix::io::ioctl_fionbio(&spawned.stdout, false).unwrap();
    assert_eq!(io::read_to_string(File::from(spawned.stdout)).unwrap(), "41 an item\n");
    assert_eq!(exit_code(spawned.pid), 7);
}

#[test]
fn processes_are_spawned_with_clone3_and_with_clone() {
    let mut spawner = Spawner::new(false).unwrap();
    check(&mut spawner);
    spawner.has_clone3 = false;
    check(&mut spawner);
}

#[test]
fn a_failed_execution_names_its_step() {
    let mut spawner = Spawner::new(false).unwrap();
    let template = template(&["/"], &ProcessOptions::default());
    let start = AttemptStart::new(first_attempt(0), None);
    let failure = spawner.spawn(&template, &start, CgroupEntry::NoCgroup, [-1; 4]).unwrap_err();
    assert_eq!((start.attempt(), start.pid()), (first_attempt(0), failure.pid));
    assert_eq!(failure.step, Step::Exec);
    assert_eq!(failure.error.raw_os_error(), Some(libc::EACCES));
    assert_eq!(exit_code(failure.pid.unwrap()), 127);
}

#[test]
fn a_refused_limit_is_named() {
    let mut spawner = Spawner::new(false).unwrap();
    // Nobody may open more files than the kernel allows, not even root.
    let ulimits = ["core=0", "nofile=100:unlimited", "cpu=100"];
    let ulimits = ulimits.map(|text| Ulimit::parse(text).unwrap()).to_vec();
    let template = template(&["true"], &ProcessOptions { ulimits, ..ProcessOptions::default() });
    let start = AttemptStart::new(first_attempt(0), None);
    let failure = spawner.spawn(&template, &start, CgroupEntry::NoCgroup, [-1; 4]).unwrap_err();
    assert_eq!(failure.step, Step::Ulimit(UlimitResource::Nofile));
    assert_eq!(failure.error.raw_os_error(), Some(libc::EPERM));
    assert_eq!(exit_code(failure.pid.unwrap()), 127);
}
