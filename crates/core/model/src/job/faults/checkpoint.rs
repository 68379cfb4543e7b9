//! Faults in how a task takes checkpoints.

use super::{Faults, limits};
use crate::gpus;
use crate::job::{Checkpoint, Runner, TaskSpec};

/// KILL and STOP cannot be handled, and 32 and 33 belong to the C library. PIPE, CHLD and CONT also
/// arrive when nobody has asked for a checkpoint.
const UNFIT_SIGNALS: [u32; 7] = [9, 13, 17, 18, 19, 32, 33];

impl Faults {
    pub(super) fn checkpoint(&mut self, task: &TaskSpec, run_as: &str) {
        let Some(checkpoint) = task.checkpoint.as_deref() else { return };
        let Checkpoint { signal, criu, every_ms } = *checkpoint;
        if criu {
            self.check(signal == 0, "checkpoint.signal", "cannot be used together with `criu`");
            self.criu(task, run_as);
        } else {
            let is_fit = (1..=64).contains(&signal) && !UNFIT_SIGNALS.contains(&signal);
            let problem = "must be a signal that a program can handle as a checkpoint request, such as `USR1`; a program without one needs `criu`";
            self.check(is_fit, "checkpoint.signal", problem);
            let is_free = !task.success_codes.contains(&Checkpoint::EXIT_CODE);
            let problem =
                "cannot have 85, with which the task says that it has written a checkpoint";
            self.check(is_free, "success_codes", problem);
        }
        let is_own =
            task.warn.is_none_or(|warn| warn.signal.unsigned_abs() != checkpoint.request_signal());
        self.check(is_own, "checkpoint.signal", "must be another signal than that of `warn`");
        let intervals = Checkpoint::EVERY_MS_MIN..=limits::DURATION_MS_MAX;
        let is_sane = every_ms == 0 || intervals.contains(&every_ms);
        self.check(is_sane, "checkpoint.every_ms", "must be between one second and ten years");
        let has_process = task.runner == Runner::Process && !task.is_gate();
        self.check(has_process, "checkpoint", "needs a command to run");
    }

    fn criu(&mut self, task: &TaskSpec, run_as: &str) {
        let container = &task.container;
        for (is_used, what) in [
            (task.graph.children, "`children`: the token in a dump would outlive its attempt"),
            (task.at_most_once, "`at_most_once`: it starts anew if a restore fails"),
            (!["", "root"].contains(&run_as), "`run_as`: a restore opens its files again as root"),
            (task.process.stdin.is_some(), "standard input: upload the file instead"),
            (task.counted.get(gpus::NAME) > 0, "GPUs: a dump lacks their memory"),
            (!container.rootfs.is_empty(), "`rootfs`: use an image"),
            (
                !container.image.is_empty() && container.network != "host",
                "an image unless its `network` is `host`: Docker restores no other",
            ),
        ] {
            self.check(!is_used, "checkpoint", &format!("`criu` cannot be used with {what}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::Warn;

    #[test]
    fn a_checkpoint_needs_a_signal_and_an_exit_code_of_its_own() {
        let check = |signal, every_ms, change: fn(&mut TaskSpec), expected: &[&str]| {
            let mut task = TaskSpec::new(vec!["count".into()]);
            task.checkpoint = Some(Box::new(Checkpoint { signal, criu: false, every_ms }));
            change(&mut task);
            let mut faults = Faults::default();
            faults.checkpoint(&task, "");
            assert!(faults.0.iter().map(|fault| &fault.field).eq(expected), "{:?}", faults.0);
        };
        check(10, 0, |_| {}, &[]);
        check(15, 1_000, |_| {}, &[]);
        for signal in [0, 9, 19, 65] {
            check(signal, 0, |_| {}, &["checkpoint.signal"]);
        }
        check(10, 999, |_| {}, &["checkpoint.every_ms"]);
        let warns = |task: &mut TaskSpec| task.warn = Some(Warn { signal: 10, ..Warn::default() });
        check(10, 0, warns, &["checkpoint.signal"]);
        check(10, 0, |task| task.runner = Runner::Noop, &["checkpoint"]);
        check(10, 0, |task| task.success_codes = vec![85], &["success_codes"]);
    }

    #[test]
    fn criu_is_refused_with_what_a_dump_cannot_carry() {
        let faults = |run_as, change: fn(&mut TaskSpec)| {
            let mut task = TaskSpec::new(vec!["count".into()]);
            task.checkpoint = Some(Box::new(Checkpoint { criu: true, ..Checkpoint::default() }));
            change(&mut task);
            let mut faults = Faults::default();
            faults.checkpoint(&task, run_as);
            format!("{:?}", faults.0)
        };
        assert_eq!(faults("root", |task| task.success_codes = vec![85]), "[]");
        assert!(faults("ann", |_| {}).contains("`run_as`"));
        assert!(faults("", |task| task.graph.children = true).contains("`children`"));
        assert!(faults("", |task| task.at_most_once = true).contains("`at_most_once`"));
        assert!(faults("", |task| task.container.image = "tool".into()).contains("`network`"));
    }
}
