//! Faults in what a node does before and beside the command: files for output, signals to some of
//! its processes, and the jobs of Slurm's commands.

use super::Faults;
use crate::job::output::Placeholders;
use crate::job::slurm::{ENVIRONMENT, ENVIRONMENT_BYTES_MAX, SCRIPT_BYTES_MAX};
use crate::job::{Secret, SignalTarget, TaskSpec};

/// The secrets of a task that are one variable each.
pub(super) fn own_secrets(task: &TaskSpec) -> impl Iterator<Item = &Secret> {
    task.secrets.iter().filter(|secret| secret.name != ENVIRONMENT)
}

impl Faults {
    pub(super) fn prologue(&mut self, task: &TaskSpec) {
        self.exported(task);

        let has_shim = task.has_shim();
        let not_with_shim = "cannot be used with a container or with CRIU";
        let warns_only_some = task.warn.is_some_and(|warn| warn.to != SignalTarget::All);
        self.check(!(has_shim && warns_only_some), "warn.to", not_with_shim);

        let Some(process) = task.process.get() else { return };
        let output = &process.output;
        for (field, name) in [("process.output", &output.stdout), ("process.error", &output.stderr)]
        {
            self.check(name.is_empty() || !has_shim, field, not_with_shim);
            let is_path = name.len() <= 4_096 && !name.contains('\0');
            self.check(is_path, field, "must be a path of at most 4,096 bytes");
            if let Err(invalid) = Placeholders::default().expand(name) {
                self.add(field, &invalid.to_string());
            }
        }
        let is_apart = output.stderr.is_empty() || !process.merge_output;
        self.check(is_apart, "process.error", "cannot be used with `merge_output`");
        let problem = "needs a file to append to";
        self.check(output.has_any() || !output.append, "process.append", problem);

        let Some(slurm) = &process.slurm else { return };
        let field = "process.slurm";
        self.check(!has_shim, field, not_with_shim);
        self.check(!task.graph.children, field, "cannot be used with `children`");
        self.check(
            slurm.script.len() <= SCRIPT_BYTES_MAX,
            field,
            "the script is larger than 4 MiB",
        );
        let is_array = task.array.is_some()
            && task.gang.is_none()
            && task.indices().bounds().last < crate::job::slurm::INDICES_MAX;
        self.check(
            is_array || !slurm.numbers_elements,
            field,
            "only an array with indices below 10,000,000 numbers its elements",
        );
        let is_script = slurm.script.is_empty() || slurm.script.starts_with(b"#!");
        self.check(is_script, field, "the script must begin with `#!`");
    }

    fn exported(&mut self, task: &TaskSpec) {
        let slurm = task.process.slurm.as_ref();
        let field = if slurm.is_some() { "process.slurm" } else { "secrets" };
        let names: usize = slurm.iter().flat_map(|slurm| &slurm.exported).map(String::len).sum();
        let all = task.secrets.iter().filter(|one| one.name == ENVIRONMENT);
        self.check(all.clone().count() <= 1, field, "the exported variables are given twice");
        // A sealed value was checked before it was sealed.
        let plain = all.filter(|one| one.key == 0);
        let values: usize = plain.clone().map(|one| one.value.len()).sum();
        let problem = "the exported variables are larger than 1 MiB";
        self.check(names.max(values) <= ENVIRONMENT_BYTES_MAX, field, problem);
        let is_text = plain.into_iter().all(|one| std::str::from_utf8(&one.value).is_ok());
        self.check(is_text, field, "the exported variables must be UTF-8");
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::check;
    use super::*;
    use crate::job::slurm::SlurmJob;

    #[test]
    fn output_needs_a_valid_name_and_a_plain_process() {
        check(|task| task.process.output.stdout = "out-%A-%a".into(), &[]);
        check(|task| task.process.output.stdout = "100%".into(), &["tasks[0].process.output"]);
        check(|task| task.process.output.append = true, &["tasks[0].process.append"]);
        let in_container = |task: &mut TaskSpec| {
            task.process.output.stderr = "err".into();
            task.container.image = "alpine".into();
        };
        check(in_container, &["tasks[0].process.error"]);
    }

    #[test]
    fn variables_in_one_secret_have_a_limit_of_their_own() {
        let with = |bytes: usize, is_slurm: bool| {
            move |task: &mut TaskSpec| {
                task.secrets =
                    vec![Secret { name: ENVIRONMENT.into(), key: 0, value: vec![b'a'; bytes] }];
                task.process.slurm = is_slurm.then(SlurmJob::default);
            }
        };
        check(with(ENVIRONMENT_BYTES_MAX, true), &[]);
        check(with(ENVIRONMENT_BYTES_MAX + 1, true), &["tasks[0].process.slurm"]);
        check(with(ENVIRONMENT_BYTES_MAX, false), &[]);
        check(with(ENVIRONMENT_BYTES_MAX + 1, false), &["tasks[0].secrets"]);
    }
}
