//! Faults in the options of a process, and in what a task requires of its node.

use std::collections::BTreeSet;

use super::{Faults, is_scoped_name, limits};
use crate::job::{ExpectedFile, NodeSelection, ProcessOptions, TaskSpec, script_position};
use crate::{counted, gpus};

impl Faults {
    pub(super) fn process(&mut self, task: &TaskSpec) {
        let ProcessOptions {
            umask,
            nice,
            ulimits,
            replace,
            raw_words,
            stdin: _,
            merge_output: _,
            output: _,
            slurm: _,
            terminal: _,
            port,
            wait_for_background,
            expected_files,
        } = &*task.process;

        if *port {
            self.port(task);
        }
        if *wait_for_background {
            let has_criu = task.checkpoint.as_ref().is_some_and(|checkpoint| checkpoint.criu);
            let is_plain = task.container.get().is_none() && !has_criu;
            let problem =
                "cannot be used in a container or with `criu`; `wait` in the command instead";
            self.check(is_plain, "process.wait_for_background", problem);
        }
        let is_path = |file: &ExpectedFile| {
            file.path.len() <= ExpectedFile::PATH_BYTES_MAX && !file.path.contains('\0')
        };
        let are_few = expected_files.len() <= ExpectedFile::COUNT_MAX;
        let problem = "must be at most 4 paths of at most 255 bytes";
        self.check(
            are_few && expected_files.iter().all(is_path),
            "process.expected_files",
            problem,
        );
        let is_umask = umask.is_none_or(|umask| umask <= 0o777);
        self.check(is_umask, "process.umask", "must be 0 to 0777");
        let is_nice = nice.is_none_or(|nice| (-20..=19).contains(&nice));
        self.check(is_nice, "process.nice", "must be -20 to 19");

        let mut limited = BTreeSet::new();
        for ulimit in ulimits {
            let at = "process.ulimits";
            let name = ulimit.resource.name();
            self.check(limited.insert(ulimit.resource), at, &format!("`{name}` is set twice"));
            let problem = format!("`{name}`: the soft limit is above the hard limit");
            self.check(ulimit.soft <= ulimit.hard, at, &problem);
        }

        let mut last = None;
        for word in raw_words {
            let exists =
                (word.position as usize) < task.command.len() && last < Some(word.position);
            last = Some(word.position);
            let is_word = exists && !word.bytes.contains(&0);
            let problem = "must replace words of the command, in order, without a NUL byte";
            self.check(is_word, "process.raw_words", problem);
        }

        self.item_placeholder(replace, &task.command);
    }

    fn port(&mut self, task: &TaskSpec) {
        let is_item_name = task.sweep.names().any(|name| name == ProcessOptions::PORT);
        if is_item_name || task.process.replace == "{port}" {
            self.add("process.port", "`{port}` stands for a value of its items already");
        }
        if task.checkpoint.as_ref().is_some_and(|checkpoint| checkpoint.criu) {
            self.add("process.port", "cannot be used with CRIU, which restores the old port");
        }
    }

    /// Checks `replace`, the text in the command that stands for an item.
    fn item_placeholder(&mut self, replace: &str, command: &[String]) {
        if replace.is_empty() {
            return;
        }

        let field = "process.replace";
        let is_text =
            replace.len() <= limits::NAME_BYTES_MAX && !replace.contains(char::is_control);
        self.check(is_text, field, "must be at most 200 bytes without control characters");
        let occurs = command.iter().any(|word| word.contains(replace));
        self.check(occurs, field, &format!("`{replace}` does not occur in the command"));

        if script_position(command).is_some_and(|at| command[at].contains(replace)) {
            let problem = format!(
                "`{replace}` would become part of a shell script, which could then run an item as code; write \"$WINDLASS_ITEM\" there"
            );
            self.add(field, &problem);
        }
    }

    pub(super) fn requirements(&mut self, task: &TaskSpec) {
        let NodeSelection { constraints, prefer, names, allow_drained } = &*task.nodes;
        for (name, count) in
            [("nodes.constraints", constraints.len()), ("nodes.prefer", prefer.len())]
        {
            self.check(count <= limits::NODE_RULES_MAX, name, "has more than 64 entries");
        }
        self.check(
            names.len() <= limits::NAMED_NODES_MAX,
            "nodes.names",
            "has more than 1,024 entries",
        );
        let is_short = |text: &str| !text.is_empty() && text.len() <= limits::NAME_BYTES_MAX;
        let short = names.iter().all(|name| is_short(name) && !name.contains(char::is_control))
            && constraints.iter().chain(prefer).all(|one| is_short(&one.to_string()));
        self.check(short, "nodes", "must have entries of 1 to 200 bytes");
        self.check(
            !allow_drained || !names.is_empty() || task.each_node.is_some(),
            "nodes.allow_drained",
            "is only for a task that names its nodes, or runs on each node",
        );

        let few = task.counted.iter().count() <= limits::COUNTED_MAX;
        self.check(few, "resources.counted", "has more than 16 resources");
        for (name, _) in task.counted.iter().take(limits::COUNTED_MAX) {
            let problem = format!("`{name}` is not the name of a counted resource");
            self.check(counted::is_name(name), "resources.counted", &problem);
        }
        let gpu_milli = task.counted.get(gpus::NAME);
        let is_whole = gpu_milli < gpus::WHOLE || gpu_milli.is_multiple_of(gpus::WHOLE);
        self.check(
            is_whole,
            "resources.counted",
            "`gpu` must be a whole number, or a share of one",
        );

        let few = task.locks.iter().count() <= limits::LOCKS_MAX;
        self.check(few, "locks", "has more than 16 locks");
        for (name, _) in task.locks.iter().take(limits::LOCKS_MAX) {
            let problem = format!("`{name}` is not the name of a lock");
            self.check(is_scoped_name(name), "locks", &problem);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::job::faults::tests::check;
    use crate::job::{RawWord, Ulimit};
    use crate::{Constraint, Counted};

    #[test]
    fn a_container_cannot_wait_for_background_processes() {
        check(
            |task| {
                task.process.wait_for_background = true;
                task.container.image = "busybox".into();
            },
            &["tasks[0].process.wait_for_background"],
        );
    }

    #[test]
    fn options_of_the_process_are_validated() {
        check(
            |task| {
                task.process.umask = Some(0o1000);
                task.process.nice = Some(20);
                let ulimit = Ulimit::parse("core=0").unwrap();
                task.process.ulimits = vec![ulimit, Ulimit { soft: 1, ..ulimit }];
                task.process.raw_words = vec![RawWord { position: 1, bytes: vec![0xff] }];
            },
            &[
                "tasks[0].process.umask",
                "tasks[0].process.nice",
                "tasks[0].process.ulimits",
                "tasks[0].process.ulimits",
                "tasks[0].process.raw_words",
            ],
        );
    }

    #[test]
    fn items_never_become_part_of_a_script() {
        let one = |command: &[&str], replace: &str, faults: &[&str]| {
            check(
                |task| {
                    task.command = command.iter().map(|word| (*word).to_owned()).collect();
                    task.process.replace = replace.to_owned();
                },
                faults,
            );
        };
        let fault = &["tasks[0].process.replace"];
        one(&["convert", "{}", "out/{}"], "{}", &[]);
        one(&["convert", "a"], "{}", fault);
        one(&["sh", "-c", "rm {}"], "{}", fault);
        one(&["sudo", "/bin/bash", "-ec", "rm {}"], "{}", fault);
        one(&["sh", "-c", "rm \"$1\"", "sh", "{}"], "{}", &[]);
        one(&["sh", "{}", "--colour"], "{}", &[]);
    }

    #[test]
    fn requirements_are_validated() {
        check(
            |task| {
                task.nodes.constraints = vec![Constraint::parse("gpu").unwrap(); 65];
                task.nodes.names = vec![String::new()];
                task.counted = [("memory".to_owned(), 1)].into_iter().collect::<Counted>();
            },
            &["tasks[0].nodes.constraints", "tasks[0].nodes", "tasks[0].resources.counted"],
        );
    }
}
