//! Finds values that would become code, and placeholders that look as if they were filled in but are not.

use super::shell_variables::{Script, expands};
use crate::job::graph::reference;
use crate::job::sweep::{PATH_PARTS, WHOLE, blanks, field_variables, variable};
use crate::job::{ItemsKind, ProcessOptions, TaskSpec, slurm};
use crate::job::{other_language_position, script_position};

/// The variables that every task has, apart from those of Windlass.
const ALWAYS_SET: [&str; 7] = ["HOME", "LANG", "LOGNAME", "PATH", "PWD", "SHELL", "USER"];
const ITEM: &str = "WINDLASS_ITEM";

/// The first such problem in the command of a task. `text_params` are the parameters that may be any text.
pub(super) fn problem(task: &TaskSpec, text_params: &[&str]) -> Option<String> {
    let has_list = task.items.is_some() || task.graph.each.is_some();
    let mut names = Vec::from_iter(task.sweep.names().filter(|name| !PATH_PARTS.contains(name)));
    if names.is_empty() && (has_list || task.sweep.paths) {
        names.push(WHOLE);
    }
    if names.is_empty() {
        return reference_in_code(task, text_params);
    }

    reference_in_code(task, text_params)
        .or_else(|| value_in_code(task))
        .or_else(|| unset_in_script(task, &names))
        .or_else(|| names.iter().find_map(|name| misspelled(task, name)))
        .or_else(|| unknown_variable(task))
        .or_else(|| unknown_name(task))
        .or_else(|| empty_braces(task))
        .or_else(|| of_gnu_parallel(task))
        .or_else(|| numbered_braces(task))
}

/// Parameters and results are not known yet, so they are refused in code unless they cannot be any text.
fn reference_in_code(task: &TaskSpec, text_params: &[&str]) -> Option<String> {
    if !task.command.iter().any(|word| word.contains("${")) {
        return None;
    }

    task.code().into_iter().find_map(|code| {
        let text = task.command[code.position].replace("$${", "");
        let params = text_params.iter().map(|name| format!("${{params.{name}}}"));
        let results = reference::all(&text).into_iter();
        let results = results.filter(|one| task.graph.reads_results() && !one.ends_with(".state"));
        let mut references = params.chain(results.map(|one| format!("${{tasks.{one}}}")));
        let written = references.find(|written| text.contains(written))?;
        Some(format!(
            "`{written}` may be any text, and stands where `{}` runs it as code; pass it as data, or in a variable",
            code.program
        ))
    })
}

/// Checks the values that are written in the job. The node checks those of an uploaded list.
fn value_in_code(task: &TaskSpec) -> Option<String> {
    let sweep = &*task.sweep;
    task.placeholders_in_code().iter().find_map(|placeholder| {
        if task.graph.each.is_some() {
            return Some(format!(
                "`{}` may be any text, and stands where `{}` runs it as code; pass it as data, or read the variable {}",
                placeholder.written, placeholder.program, placeholder.variable
            ));
        }

        let of_matrix = sweep.matrix.iter().filter(|(name, _)| *name == placeholder.name);
        let of_matrix = of_matrix.flat_map(|(_, values)| values);
        let of_list = sweep.list.iter().filter_map(|item| sweep.values_of(item.as_bytes()).ok());
        of_matrix
            .map(|value| placeholder.check_value(value))
            .chain(of_list.map(|values| placeholder.check(&values)))
            .find_map(Result::err)
    })
}

/// Finds a name that the shell script uses as a variable, which would be empty.
fn unset_in_script(task: &TaskSpec, names: &[&str]) -> Option<String> {
    let text = &task.command[script_position(&task.command)?];
    // Such a script may make a variable of each field.
    if text.lines().any(|line| line.contains("eval ") && line.contains(ITEM)) {
        return None;
    }

    let script = Script::parse(text);
    let name = names.iter().find(|name| script.lacks(name) && !has_variable(task, name))?;
    let variable = variable(name, &task.sweep);
    Some(format!("`${name}` is not set in the script, and would be empty; write \"${variable}\""))
}

fn has_variable(task: &TaskSpec, name: &str) -> bool {
    let assignment = format!("{name}=");
    let is_among_all =
        task.secrets.iter().filter(|one| one.name == slurm::ENVIRONMENT).any(|all| {
            let mut variables = all.value.split(|byte| *byte == 0);
            all.key > 0 || variables.any(|one| one.starts_with(assignment.as_bytes()))
        });
    is_among_all
        || ALWAYS_SET.contains(&name)
        || task.env.iter().any(|(variable, _)| variable == name)
        || task.secrets.iter().any(|secret| secret.name == name)
        || task.named_secrets.iter().any(|(variable, _)| variable == name)
}

/// Finds a name whose value the task takes nowhere, and that is written as for another program.
fn misspelled(task: &TaskSpec, name: &str) -> Option<String> {
    let script = script_position(&task.command);
    let other_language = other_language_position(&task.command);
    let words = task.command.iter().enumerate().map(|(at, word)| (word, Some(at) == script));
    let texts = words.chain(task.env.iter().map(|(_, value)| (value, false)));

    let has_blank = |text: &str| blanks(text).any(|(_, blank)| blank == name);
    let is_filled_in = task.sweep.names().next().is_some()
        && texts.clone().any(|(text, is_script)| !is_script && has_blank(text));
    if is_filled_in || !task.process.replace.is_empty() {
        return None;
    }

    let templates = [format!("{{{{{name}}}}}"), format!("{{{{ {name} }}}}")];
    let is_misspelled = |(text, is_script): &(&String, bool)| {
        let is_assigned = [" =", "="].iter().any(|sign| text.contains(&format!("${name}{sign}")));
        let is_variable = expands(text, name) && !is_assigned && !has_variable(task, name);
        templates.iter().any(|template| text.contains(template))
            || if *is_script { other_language.is_some() && has_blank(text) } else { is_variable }
    };
    let (_, is_script) = texts.filter(|(text, _)| !text.contains(ITEM)).find(is_misspelled)?;

    let advice = if is_script || task.sweep.names().next().is_none() {
        format!("read the variable `{}`", variable(name, &task.sweep))
    } else {
        format!("write `{{{name}}}`")
    };
    Some(format!("the value of `{name}` is not filled in like that; {advice}"))
}

/// Finds a variable that is named like that of a field, and is none.
fn unknown_variable(task: &TaskSpec) -> Option<String> {
    let sweep = &*task.sweep;
    // The command of a child has names of its own.
    if sweep.names().next().is_none() || task.graph.children {
        return None;
    }

    let known = field_variables(sweep.field_names());
    let mut used = task.command.iter().flat_map(|word| {
        word.split("WINDLASS_ITEM_").skip(1).filter_map(|rest| {
            let end = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
            let (name, after) = rest.split_at(end.unwrap_or(rest.len()));
            (!name.is_empty() && !after.starts_with(":-")).then(|| format!("{ITEM}_{name}"))
        })
    });
    let unknown = used.find(|name| known.iter().all(|(_, own)| own != name))?;
    let known = Vec::from_iter(sweep.names().take(10).map(|name| variable(name, sweep)));
    Some(format!("`{unknown}` is not set; the values are in {}", known.join(", ")))
}

/// Finds a `{NAME}` in an argument for which the task has no value. In code, braces belong to the language.
fn unknown_name(task: &TaskSpec) -> Option<String> {
    if task.graph.children || !task.process.replace.is_empty() {
        return None;
    }

    let is_unknown = |name: &&str| {
        name.starts_with(char::is_alphabetic)
            && name.chars().all(|c| c.is_alphanumeric() || c == '_')
            && task.sweep.names().all(|known| known != *name)
            && !(task.process.port && *name == ProcessOptions::PORT)
    };
    let unknown = arguments(task).flat_map(blanks).map(|(_, name)| name).find(is_unknown)?;

    let names = Vec::from_iter(task.sweep.names().take(10).map(|name| format!("`{{{name}}}`")));
    let advice = if !names.is_empty() {
        format!("the names are {}", names.join(", "))
    } else if unknown == WHOLE {
        replace_advice(task, "{item}")
    } else if task.items.is_none_or(|items| items.kind == ItemsKind::Json) {
        format!("`--fields {unknown}` fills it in")
    } else {
        return None;
    };
    Some(format!(
        "`{{{unknown}}}` would not be filled in; {advice}. Braces that are meant as text stay within a script of `sh -c`"
    ))
}

/// How to have a text replaced by the item. Only a job file has `each`; a list may come from a flag or from a file.
fn replace_advice(task: &TaskSpec, text: &str) -> String {
    let field = format!("`process: {{replace: \"{text}\"}}`");
    if task.graph.each.is_some() {
        format!("{field} fills it in")
    } else {
        format!("`--replace {text}` fills it in, or {field} in a job file")
    }
}

/// Whether braces that stay as they are may be meant as text, since the task gets its item in another way.
fn takes_item(task: &TaskSpec) -> bool {
    let has_item = |word: &String| word.contains(ITEM) || task.sweep.name_in(word).is_some();
    let mut texts = task.command.iter().chain(task.env.iter().map(|(_, value)| value));
    task.graph.children || !task.process.replace.is_empty() || texts.any(has_item)
}

/// Finds the `{}` of `xargs` and GNU parallel in a command that takes its item in no other way.
fn empty_braces(task: &TaskSpec) -> Option<String> {
    if takes_item(task) {
        return None;
    }

    arguments(task).find(|word| word.contains("{}"))?;
    let advice = match task.sweep.names().next() {
        Some(name) => format!("write `{{{name}}}`"),
        None => replace_advice(task, "{}"),
    };
    Some(format!(
        "`{{}}` would not be filled in; {advice}. Braces that are meant as text stay within a script of `sh -c`"
    ))
}

/// The same for the `{1}` of GNU parallel. After other text it is more likely part of a regular expression, and
/// beside `{0}` of a format.
fn numbered_braces(task: &TaskSpec) -> Option<String> {
    if takes_item(task) || runs_parallel(task) {
        return None;
    }

    let is_first_column = |word: &str| word.starts_with("{1}") || word.contains("={1}");
    arguments(task).find(|word| is_first_column(word) && !word.contains("{0}"))?;
    let names = Vec::from_iter(task.sweep.names().take(10).map(|name| format!("`{{{name}}}`")));
    let advice = if names.is_empty() {
        replace_advice(task, "{1}")
    } else {
        format!("values go by name: write {}", names.join(", "))
    };
    Some(format!("`{{1}}` would not be filled in; {advice}"))
}

fn runs_parallel(task: &TaskSpec) -> bool {
    task.command.iter().any(|word| word.rsplit('/').next() == Some("parallel"))
}

/// Finds a placeholder of GNU parallel that would stay as it is written.
fn of_gnu_parallel(task: &TaskSpec) -> Option<String> {
    if task.graph.children || runs_parallel(task) {
        return None;
    }

    let has_empty_braces = task.sweep.paths || task.process.replace == "{}";
    arguments(task).find_map(|word| {
        blanks(word).find_map(|(_, name)| {
            if task.sweep.names().any(|own| own == name) || task.process.replace == format!("{{{name}}}") {
                return None;
            }
            // Within a longer word, digits in braces are more likely a regular expression.
            let is_column = has_empty_braces && word.len() == name.len() + 2 && name.starts_with(|c: char| c.is_ascii_digit())
                && PATH_PARTS.contains(&name.trim_start_matches(|c: char| c.is_ascii_digit()));
            let advice = match name {
                "." | "/" | "/." => "it is a part of a path, as with `--each-file`, `--each-line`, or `paths: true` in a job file",
                "#" => "the number of an element is in the variable WINDLASS_INDEX",
                "//" => "a script finds the directory with `dirname \"$WINDLASS_ITEM\"`",
                "%" => "elements have no slot numbers; `--gpus` and `--port` give each something of its own",
                _ if is_column => "`--matrix` and `--each-row` give values by name",
                _ if name.len() > 2 && name.starts_with('=') && name.ends_with('=') => "a script can compute it from \"$WINDLASS_ITEM\"",
                _ => return None,
            };
            Some(format!("`{{{name}}}` would not be filled in; {advice}"))
        })
    })
}

/// Finds the variable of a parameter that the job does not have, which would be empty in a script.
/// `known` are the variables of its parameters.
pub(super) fn unknown_param(task: &TaskSpec, known: &[String]) -> Option<String> {
    if known.is_empty() {
        return None;
    }

    let text = &task.command[script_position(&task.command)?];
    let script = Script::parse(text);
    let is_unknown = |name: &&str| {
        name.starts_with("PARAM_")
            && !known.iter().any(|variable| variable == name)
            && !has_default(text, name)
            && script.lacks(name)
            && !has_variable(task, name)
    };
    let unknown = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').find(is_unknown)?;
    Some(format!(
        "`${unknown}` is not set, and would be empty; the parameters are in {}",
        known.join(", ")
    ))
}

/// Finds Slurm's variable for the index in the script of an array that does not come from `sbatch`.
pub(super) fn index_of_slurm(task: &TaskSpec) -> Option<String> {
    task.array?;
    index_of_slurm_in(task, &task.command[script_position(&task.command)?])
}

/// The same for a shell script with this text that the task runs.
pub(super) fn index_of_slurm_in(task: &TaskSpec, text: &str) -> Option<String> {
    const INDEX: &str = "SLURM_ARRAY_TASK_ID";
    if task.array.is_none() || task.process.slurm.is_some() || has_variable(task, INDEX) {
        return None;
    }

    let is_empty =
        text.contains(INDEX) && !has_default(text, INDEX) && Script::parse(text).lacks(INDEX);
    is_empty.then(|| {
        format!("`${INDEX}` is only set by `sbatch`, and would be empty; write \"$WINDLASS_INDEX\"")
    })
}

/// Whether a script allows for the variable to be unset, as with `${NAME:-1}`.
fn has_default(script: &str, name: &str) -> bool {
    ["-", ":-", "+", ":+"].iter().any(|sign| script.contains(&format!("{{{name}{sign}")))
}

/// The words of the command that are no code.
fn arguments(task: &TaskSpec) -> impl Iterator<Item = &str> {
    let mut is_code = vec![false; task.command.len()];
    for at in task.code().iter().map(|code| code.position).chain(script_position(&task.command)) {
        is_code[at] = true;
    }
    task.command.iter().zip(is_code).filter(|(_, is_code)| !is_code).map(|(word, _)| word.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::Items;

    /// The words of the command are separated by `|`.
    fn task(command: &str, values: &[&str]) -> TaskSpec {
        let mut task = TaskSpec::new(command.split('|').map(str::to_owned).collect());
        let values = values.iter().map(|value| (*value).to_owned());
        task.sweep.matrix = vec![("lr".into(), values.collect())];
        task
    }

    #[track_caller]
    fn check(task: &TaskSpec, expected: &str) {
        let found = problem(task, &["p"]).unwrap_or_default();
        let is_right = found.contains(expected) && found.is_empty() == expected.is_empty();
        assert!(is_right, "{:?}: {found}", task.command);
    }

    #[test]
    fn each_value_in_code_is_checked() {
        check(&task("python|-c|print({lr})", &["1", "0.1"]), "");
        check(&task("python|-c|print({lr})", &["1", "f()"]), "`f()` is no number or plain word");
        check(&task("python|-c|pass|{lr}", &["f()"]), "");

        let mut list = TaskSpec::new(["ssh", "host", "ls {item}"].map(str::to_owned).into());
        list.sweep.list = vec!["a".into(), "a; b".into()];
        check(&list, "`a; b` is no number");
    }

    #[test]
    fn text_that_is_not_known_yet_is_refused_in_code() {
        let mut task = TaskSpec::new(["perl", "-e", ""].map(str::to_owned).into());
        task.graph.is_finally = true;
        for (code, expected) in [
            ("${params.p}", "`${params.p}` may be any text"),
            ("${tasks.a.result}", "`${tasks.a.result}` may be any text"),
            ("${params.number} $${params.p} ${tasks.a.state}", ""),
        ] {
            task.command[2] = code.to_owned();
            check(&task, expected);
        }
    }

    #[test]
    fn a_name_that_would_not_be_filled_in_is_refused() {
        for (command, expected) in [
            ("sh|-c|echo ${lr}", "write \"$WINDLASS_ITEM_LR\""),
            ("sh|-c|echo {{ lr }}", "read the variable `WINDLASS_ITEM_LR`"),
            ("sh|-c|echo $WINDLASS_ITEM_lr", "`WINDLASS_ITEM_lr` is not set"),
            ("train|${lr}", "write `{lr}`"),
            ("train|{{lr}}", "write `{lr}`"),
            ("train|{LR}", "the names are `{lr}`"),
            ("train|{}.log", "`{}` would not be filled in; write `{lr}`"),
            ("train|lr={lr}|out=${lr}|$lrs|{}|{\"a\":1}", ""),
            ("awk|{print}|{lr}", ""),
            ("echo|{1}", "`{1}` would not be filled in; values go by name: write `{lr}`"),
            ("train|--lr={1}", "write `{lr}`"),
            ("grep|-E|a{1}", ""),
            ("format|{1}-{0}", ""),
            ("format|{1}|{lr}", ""),
            ("perl|-e|my $lr = 1", ""),
            ("sh|-c|lr=$WINDLASS_ITEM_LR; echo $lr {x} ${WINDLASS_ITEM_X:-1}", ""),
        ] {
            check(&task(command, &["1"]), expected);
        }
    }

    #[test]
    fn a_misspelled_parameter_is_refused() {
        let found = |script: &str| {
            unknown_param(&task(&format!("sh|-c|{script}"), &[]), &["PARAM_DAY".into()])
        };
        assert!(found("load $PARAM_DYA").unwrap().contains("`$PARAM_DYA` is not set"));
        for script in ["load $PARAM_DAY", "PARAM_X=1; echo $PARAM_X", "echo ${PARAM_X:-1}"] {
            assert_eq!(found(script), None, "{script}");
        }
    }

    #[test]
    fn the_index_of_slurm_is_refused_where_it_is_not_set() {
        for (script, is_refused) in [
            ("echo id=$SLURM_ARRAY_TASK_ID", true),
            ("echo ${SLURM_ARRAY_TASK_ID:-$WINDLASS_INDEX}", false),
            ("SLURM_ARRAY_TASK_ID=$WINDLASS_INDEX; echo $SLURM_ARRAY_TASK_ID", false),
            ("sbatch --wrap 'echo $SLURM_ARRAY_TASK_ID'", false),
        ] {
            let mut task = task(&format!("sh|-c|{script}"), &["1"]);
            task.array = task.sweep.array(0);
            assert_eq!(index_of_slurm(&task).is_some(), is_refused, "{script}");
        }
    }

    #[test]
    fn a_variable_of_the_task_sets_a_name() {
        let mut task = task("sh|-c|echo $lr", &["1"]);
        task.env = vec![("lr".into(), "{lr}".into())];
        check(&task, "");
        task.env = vec![("lr".into(), "1".into()), ("OTHER".into(), "{{lr}}".into())];
        check(&task, "write `{lr}`");
    }

    #[test]
    fn the_item_of_a_list_is_no_placeholder_without_replace() {
        let mut task = TaskSpec::new(vec!["echo".into(), "{item}".into()]);
        task.items = Some(Items { blob_sha256: [0; 32], kind: ItemsKind::Lines });
        check(&task, "`--replace {item}` fills it in");
        task.process.replace = "{item}".into();
        check(&task, "");
    }

    #[test]
    fn the_advice_for_a_fan_out_names_the_field_of_the_job_file() {
        let mut task = TaskSpec::new(vec!["echo".into(), "{}".into()]);
        let each = crate::job::graph::Each { task: "list".into(), parallel_max: 0 };
        task.graph.each = Some(Box::new(each));
        check(&task, "; `process: {replace: \"{}\"}` fills it in");
    }
}
