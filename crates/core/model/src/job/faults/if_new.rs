//! Faults that earlier versions let pass. A job that is registered or has run goes on in spite of them.

use std::collections::BTreeMap;

use super::{Fault, Faults, placeholders};
use crate::job::code::programs;
use crate::job::graph::reference;
use crate::job::output::{is_kept, is_shared};
use crate::job::sweep::{may_name, path_part_in, variable};
use crate::job::{JobSpec, TaskFiles, TaskSpec, Upload, normal_path};

/// Programs that hand the value of `-c` to a shell.
const CALL_A_SHELL: [&str; 5] = ["flock", "runuser", "script", "sg", "su"];

impl JobSpec {
    /// The faults for which only a new job is refused.
    pub fn faults_if_new(&self) -> Vec<Fault> {
        self.faults_if_new_with(&[], &[])
    }

    /// The same for the job of a definition. `param_variables` are the variables of its parameters,
    /// and `text_params` the parameters whose value may be any text.
    pub(crate) fn faults_if_new_with(
        &self,
        param_variables: &[String],
        text_params: &[&str],
    ) -> Vec<Fault> {
        let has_params = !param_variables.is_empty();
        let mut faults = Faults::default();
        for (at, task) in self.tasks.iter().enumerate() {
            let of_values = placeholders::problem(task, text_params)
                .or_else(|| placeholders::unknown_param(task, param_variables))
                .or_else(|| placeholders::index_of_slurm(task))
                .map(|one| ("command", one));
            for (field, problem) in problems(task, has_params).chain(of_values) {
                faults.add(&format!("{}.{field}", self.task_field(at)), &problem);
            }
        }
        faults.into()
    }
}

impl TaskSpec {
    /// What would go wrong in a file with this shell script that it runs. Only its submitter can read that.
    pub fn problem_of_script(&self, text: &str) -> Option<String> {
        // Such a script is made for both, or writes another for Slurm.
        if text.contains("WINDLASS_INDEX") || text.contains("sbatch") {
            return None;
        }
        placeholders::index_of_slurm_in(self, text)
    }
}

fn problems(task: &TaskSpec, has_params: bool) -> impl Iterator<Item = (&'static str, String)> {
    let output = &task.process.output;
    let files = [("process.output", &output.stdout), ("process.error", &output.stderr)];
    let of_files = files.into_iter().filter_map(|(field, file)| {
        let replace = Some(&task.process.replace).filter(|text| !text.is_empty() && file.contains(*text));
        let blank = task.sweep.name_in(file).map(|name| format!("{{{name}}}")).or(replace.cloned())?;
        Some((field, format!("`{blank}` is only replaced in arguments and variables; `%a` gives each element a file of its own")))
    });
    let has_list = task.each_node.is_some() && !task.lacks_nodes();
    let of_nodes = has_list
        .then(|| ("each_node", "cannot be used with `each`; `nodes` chooses the nodes".to_owned()));
    of_files
        .chain(unfilled_in_files(task))
        .chain(files.into_iter().filter_map(|(field, file)| Some((field, lost_file(task, file)?))))
        .chain(shared_stdout(task).map(|problem| ("process.output", problem)))
        .chain(uploads_with_one_name(task).map(|problem| ("files", problem)))
        .chain(of_nodes)
        .chain(value_in_script(task, has_params).map(|problem| ("command", problem)))
}

/// Finds a placeholder in the path of an upload or an artifact that would stay as it is written.
fn unfilled_in_files(task: &TaskSpec) -> Option<(&'static str, String)> {
    task.array?;
    let replace = task.process.replace.as_str();
    let uploads = task.files.uploads.iter().map(|upload| ("files", &upload.path));
    let artifacts = task.files.artifacts.iter().enumerate();
    let artifacts = artifacts.map(|(at, path)| (task.files.artifact_field(at), path));
    uploads.chain(artifacts).find_map(|(field, path)| {
        let written = match path_part_in(path) {
            Some(name) if !task.sweep.paths => format!("{{{name}}}"),
            _ if !replace.is_empty() && path.contains(replace) => replace.to_owned(),
            _ => return None,
        };
        Some((field, format!("`{written}` would not be filled in here; paths take the names of a sweep, and `{{}}` with `--each-file` or `--each-line`")))
    })
}

/// Says so if a file for the output would be removed with the task's directory.
fn lost_file(task: &TaskSpec, file: &str) -> Option<String> {
    if file.is_empty() || !task.files.has_directory || file.starts_with(['/', '~']) {
        return None;
    }

    let dir = normal_path(&task.cwd).filter(|dir| !dir.starts_with('~'))?;
    let path = normal_path(&format!("./{dir}/{file}"))?;
    let keeps = |text: &String| {
        text == TaskFiles::CHANGED || normal_path(text).is_some_and(|text| may_name(&text, &path))
    };
    (!task.files.artifacts.iter().any(keeps)).then(|| {
        format!("`{file}` would be removed with the task's directory; name it in `--get` or `artifacts` too, or give an absolute path")
    })
}

/// Says so if elements would share the file for their stdout, and nothing says that it is a log.
///
/// No element can tell its own rows or those of its run from the others, so none can remove any. The scripts of
/// `sbatch` have to run unchanged, and Slurm keeps no data in such a file either.
fn shared_stdout(task: &TaskSpec) -> Option<String> {
    let files = &task.process.output;
    let file = &files.stdout;
    if files.append || task.process.slurm.is_some() || !is_kept(file) || !is_shared(file) {
        return None;
    }

    let has_siblings = if task.each_node.is_some() {
        !files.differ_between_nodes()
    } else {
        task.indices().count() > 1 || task.items.is_some() || task.graph.each.is_some()
    };
    has_siblings.then(|| {
        format!("the elements would share `{file}`, which would keep the rows of earlier runs and of repeated attempts; put `%a` into the name, use `run --keep-order > FILE` for one file of data, or give `--append` for a log")
    })
}

/// Finds two uploads from different places of which one would hide the other, though no `=DEST` says so.
fn uploads_with_one_name(task: &TaskSpec) -> Option<String> {
    let mut sources = BTreeMap::new();
    let plain = task.files.uploads.iter().filter(|upload| !upload.path.contains('='));
    plain.filter_map(|upload| Upload::parts(&upload.path).ok()).find_map(|(path, to)| {
        let names = |path: &str| {
            Vec::from_iter(
                path.split('/').filter(|name| !matches!(*name, "" | ".")).map(str::to_owned),
            )
        };
        let other = sources.insert(to.clone(), path)?;
        (!to.is_empty() && names(other) != names(path)).then(|| {
            format!(
                "`{other}` and `{path}` would both be `{to}`; give one a place, as in `{path}=NAME`"
            )
        })
    })
}

fn value_in_script(task: &TaskSpec, has_params: bool) -> Option<String> {
    let (program, script) = script_of_another(&task.command)?;
    let replace = task.process.replace.as_str();
    let (what, advice) = match task.sweep.name_in(script) {
        Some(name) => {
            (format!("{{{name}}}"), format!("write \"${}\" there", variable(name, &task.sweep)))
        }
        None if !replace.is_empty() && script.contains(replace) => {
            (replace.to_owned(), "write \"$WINDLASS_ITEM\" there".to_owned())
        }
        None if has_params && script.contains("${params.") => {
            ("${params.…}".to_owned(), "write \"$PARAM_NAME\" there".to_owned())
        }
        None if task.graph.reads_results() && script.contains(reference::OPENING) => {
            ("${tasks.…}".to_owned(), "put it into a variable, and use that".to_owned())
        }
        None => return None,
    };
    Some(format!(
        "`{what}` would become part of the shell script of `{program} -c`, which could then run a value as code; {advice}"
    ))
}

/// Finds a program such as `su` or `flock` that passes a script to a shell. Returns its name and the script.
fn script_of_another(command: &[String]) -> Option<(&str, &str)> {
    let (at, program) = programs(command).find(|(_, name)| CALL_A_SHELL.contains(name))?;
    let script = script_argument(program, &command[at + 1..])?;
    Some((program, script))
}

/// The argument that contains the script which `program` passes to a shell.
fn script_argument<'a>(program: &str, arguments: &'a [String]) -> Option<&'a str> {
    if program == "sg"
        && let [_group, script] = arguments
    {
        return script.contains(' ').then_some(script.as_str());
    }

    let mut operands = 0;
    let mut words = arguments.iter().map(String::as_str);
    while let Some(word) = words.next() {
        if word.starts_with("-c") && word.len() > 2 {
            return Some(word);
        }
        let flag = word.split_once('=').map_or(word, |(flag, _)| flag);
        let is_short = !flag.starts_with("--") && flag.starts_with('-') && flag.ends_with('c');
        if is_short || ["--command", "--session-command"].contains(&flag) {
            return if word.contains('=') { Some(word) } else { words.next() };
        }

        // After its file or user and another word, a `-c` belongs to the command that it runs.
        let is_value = word.parse::<f64>().is_ok() || word.starts_with('-');
        operands += usize::from(!is_value);
        // `su` passes what follows `--` to the shell.
        if (word == "--" && program != "su") || (operands > 1 && program == "flock") {
            return None;
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn task(command: &str) -> TaskSpec {
        let mut task = TaskSpec::new(command.split(' ').map(str::to_owned).collect());
        task.sweep.fields = vec!["v".into()];
        task
    }

    #[test]
    fn an_output_file_that_would_be_removed_is_refused() {
        for (cwd, file, artifact, is_refused) in [
            ("", "log", "model", true),
            ("sub", "log", "log", true),
            ("sub", "./log", "./sub/", false),
            ("", "log-%a", "log-*", false),
            ("", "log", "@changed", false),
            ("", "log", ".", false),
            ("", "/tmp/log", "model", false),
            ("/tmp", "log", "model", false),
        ] {
            let mut task = task("true");
            task.cwd = cwd.into();
            task.files.artifacts = vec![artifact.into()];
            task.files.has_directory = true;
            assert_eq!(lost_file(&task, file).is_some(), is_refused, "{cwd} {file} {artifact}");
        }
    }

    #[test]
    fn elements_share_the_file_for_their_stdout_only_as_a_log() {
        let is_refused = |file: &str, change: fn(&mut TaskSpec)| {
            let mut task = task("true");
            task.array = crate::ArraySpec::parse("1-2").ok();
            task.process.output.stdout = file.into();
            change(&mut task);
            problems(&task, false).any(|(field, _)| field == "process.output")
        };
        for file in ["rows", "%A.csv", "%N.csv"] {
            assert!(is_refused(file, |_| {}), "{file}");
        }
        for file in ["", "/dev/null", "%a.csv", "%j.csv"] {
            assert!(!is_refused(file, |_| {}), "{file}");
        }
        assert!(!is_refused("rows", |task| task.array = None));
        assert!(!is_refused("rows", |task| task.process.output.append = true));
        assert!(!is_refused("rows", |task| {
            task.process.slurm = Some(crate::job::slurm::SlurmJob::default());
        }));
        assert!(is_refused("rows", |task| task.each_node = Some(Box::default())));
        assert!(!is_refused("%N.csv", |task| task.each_node = Some(Box::default())));
    }

    #[test]
    fn uploads_that_would_hide_each_other_are_refused() {
        for (paths, is_refused) in [
            (["/a/data", "../b/data/"], true),
            (["data", "/a/data"], true),
            (["data", "./data/"], false),
            (["data", "/a/data=data"], false),
            ([".", "data"], false),
        ] {
            let mut task = task("true");
            task.files.uploads =
                paths.map(|path| Upload { path: path.into(), ..Upload::default() }).into();
            assert_eq!(uploads_with_one_name(&task).is_some(), is_refused, "{paths:?}");
        }
    }

    #[test]
    fn no_value_becomes_the_script_of_a_program_that_calls_a_shell() {
        for (command, is_refused) in [
            ("flock lock -c {v}", true),
            ("nice /bin/flock -w 1.5 lock --command {v}", true),
            ("su - ann -s /bin/rbash -c {v}", true),
            ("runuser -l ann --command={v}", true),
            ("script -qc ${params.p}", true),
            ("su ann -- -c {v}", true),
            ("su -c{v}", true),
            ("sudo sg staff -c {v}", true),
            ("deploy --region sg -c {v}", false),
            ("flock {v} -c true", false),
            ("flock lock grep -c {v}", false),
            ("runuser -u ann -- wc -c {v}", false),
            ("grep -c {v}", false),
        ] {
            assert_eq!(
                problems(&task(command), true).count(),
                usize::from(is_refused),
                "{command}"
            );
        }
    }
}
