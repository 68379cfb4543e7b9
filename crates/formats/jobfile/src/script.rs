//! The command that runs a `script`: `/bin/sh`, its `shell`, or the program in its `#!` line.
//!
//! The choice is made when the file is read, and the result is an ordinary command. So a stored job
//! never changes its meaning, and nodes of any version, containers and processors can run it. The
//! script is always within the argument of a shell's `-c`, where references are refused.
//!
//! A shell stops at the first command that fails, unless its options say otherwise.

use model::job::launcher::PIPEFAIL;
use model::job::script_position;
use model::words::shell_line;
use serde_json::Value;

use crate::pipes::{Pipes, may_have_pipe};
use crate::shell_code::is_errexit;

const SHELL: &str = "/bin/sh";
/// The `shell` of a script that goes on after a failed command, as that of a crontab does.
pub(crate) const GOES_ON: &str = "/bin/sh +e";
/// The shells that have `-e`, and those of them that always have `pipefail` too.
const WITH_ERREXIT: [&str; 7] = ["sh", "dash", "ash", "bash", "ksh", "mksh", "zsh"];
const WITH_PIPEFAIL: [&str; 5] = ["ash", "bash", "ksh", "mksh", "zsh"];
/// Ends the here-document with the script, unless that contains it.
const END: &str = "END_OF_SCRIPT";

/// The command for a script.
pub(crate) fn command(script: &str) -> Vec<String> {
    command_of(interpreter(script).unwrap_or_else(|| vec![SHELL]), script)
}

/// What is wrong with the value of `shell`.
pub(crate) fn shell_problem(shell: &str) -> Option<&'static str> {
    let mut words = shell.split_whitespace();
    if shell.trim().is_empty() {
        Some("is empty; write a program with its options, such as `bash -euo pipefail`")
    } else if shell.contains(['"', '\'', '$']) {
        Some("is only split at spaces, so it cannot have quotes, variables or references")
    } else if words.any(|word| ["-c", "{0}"].contains(&word)) {
        Some("receives the script automatically; leave out `-c` and `{0}`")
    } else {
        None
    }
}

/// Changes the command of a script so that this shell runs it, or says why that cannot be.
pub(crate) fn give_to(shell: &str, command: &mut Value) -> Result<(), &'static str> {
    let words: Vec<String> = serde_json::from_value(command.clone()).unwrap_or_default();
    let script = of(&words).filter(|script| interpreter(script).is_none());
    let script = script.ok_or("cannot be used together with a `#!` line, which sets the same")?;
    *command = if shell == GOES_ON {
        [SHELL, "-c", script].to_vec().into()
    } else {
        command_of(shell.split_whitespace().collect(), script).into()
    };
    Ok(())
}

/// The script of a command that has the shell [`GOES_ON`].
pub(crate) fn that_goes_on(words: &[String]) -> Option<&str> {
    let [shell, option, script] = words else { return None };
    let is_plain = shell == SHELL && option == "-c" && !script.trim_start().starts_with("#!");
    is_plain.then_some(script.as_str())
}

/// The command that runs a script, and stops at its first failure if it is one for a shell.
fn command_of(mut interpreter: Vec<&str>, script: &str) -> Vec<String> {
    let Some(shell) = shell_that_stops(&interpreter) else {
        return plain_command(interpreter, script);
    };
    interpreter.retain(|word| !["-", "--"].contains(word));
    let options = Vec::from_iter(interpreter.iter().flat_map(|word| word.split_whitespace()));
    let names_pipefail = options.contains(&"pipefail");
    if !options.into_iter().any(is_errexit) {
        interpreter.push("-e");
    }

    let mut command = Vec::new();
    if !names_pipefail {
        let pipes = Pipes::of(script);
        let needs_pipefail = may_have_pipe(script) && pipes.early_line.is_none();
        if needs_pipefail && WITH_PIPEFAIL.contains(&shell) {
            interpreter.extend(["-o", "pipefail"]);
        } else if is_sh(interpreter[0]) && (needs_pipefail || pipes.sets_pipefail) {
            command.extend(PIPEFAIL.map(str::to_owned));
            // The launcher then only finds a shell that has the option.
            if !needs_pipefail {
                interpreter.extend(["+o", "pipefail"]);
            }
        }
    }
    command.extend(plain_command(interpreter, script));
    command
}

fn is_sh(program: &str) -> bool {
    ["sh", SHELL].contains(&program)
}

/// Why the command of a script would hide a failure in a pipe, if another pipe keeps `pipefail` from it.
pub(crate) fn pipe_problem(command: &[String]) -> Option<String> {
    let (script, before) = command.split_last()?;
    let (last_option, interpreter) = before.split_last()?;
    let interpreter = Vec::from_iter(interpreter.iter().map(String::as_str));
    let shell = shell_that_stops(&interpreter)?;
    let could_have_it = WITH_PIPEFAIL.contains(&shell) || is_sh(interpreter[0]);
    let names_pipefail = interpreter.iter().any(|word| word.contains("pipefail"));
    if last_option != "-c" || !could_have_it || names_pipefail {
        return None;
    }

    let pipes = Pipes::of(script);
    if pipes.sets_pipefail {
        return None;
    }
    let early = pipes.early_line?;
    let fallible = pipes.fallible_line?;
    Some(format!(
        "the pipe in its line {early} stops reading early, so a failure in that of line {fallible} would go unnoticed; put `set -o pipefail` before line {fallible} and `set +o pipefail` before line {early}, or only the latter to check no pipe"
    ))
}

/// The name of the shell among these words, if only options follow it, and none turns `-e` off.
fn shell_that_stops<'a>(interpreter: &[&'a str]) -> Option<&'a str> {
    let words = Vec::from_iter(interpreter.iter().flat_map(|&word| word.split_whitespace()));
    let name = |word: &'a str| word.rsplit('/').next().unwrap_or(word);
    let shell = words.iter().position(|word| WITH_ERREXIT.contains(&name(word)))?;

    let is_option =
        |pair: &[&str]| pair[1].starts_with(['-', '+']) || pair[0].ends_with(['o', 'O']);
    let goes_on = |pair: &[&str]| {
        pair == ["+o", "errexit"] || (pair[1].starts_with('+') && is_errexit(pair[1]))
    };
    if words[shell..].windows(2).any(goes_on) || !words[shell..].windows(2).all(is_option) {
        return None;
    }
    Some(name(words[shell]))
}

fn plain_command(mut interpreter: Vec<&str>, script: &str) -> Vec<String> {
    let shell_command = |shell: &[&str], text: &str| -> Vec<String> {
        shell.iter().copied().chain(["-c", text]).map(str::to_owned).collect()
    };
    // A shell needs no other program, which an image may lack. After `-`, `-c` would be a file.
    let direct = shell_command(&interpreter, script);
    let ends_options = interpreter.iter().any(|word| ["-", "--"].contains(word));
    if script_position(&direct) == Some(direct.len() - 1) && !ends_options {
        return direct;
    }
    // Node.js would look for the file behind the descriptor.
    if interpreter.iter().flat_map(|word| word.split([' ', '/'])).any(|name| name == "node") {
        interpreter.push("--preserve-symlinks-main");
    }
    // Others get a file, as from the kernel. It is a descriptor, so there is nothing to clean up.
    let underscores =
        script.split(END).skip(1).map(|rest| rest.bytes().take_while(|byte| *byte == b'_').count());
    let end = format!("{END}{}", "_".repeat(underscores.max().map_or(0, |most| most + 1)));
    let newline = if script.ends_with('\n') { "" } else { "\n" };
    let program = shell_line(interpreter);
    shell_command(&[SHELL], &format!("exec {program} /dev/fd/3 3<<'{end}'\n{script}{newline}{end}"))
}

/// The script that has this command, if there is one.
pub(crate) fn of(words: &[String]) -> Option<&str> {
    let last = words.last()?.as_str();
    let within = || Some(&last[last.find('\n')? + 1..=last.rfind('\n')?]);
    let within = last.starts_with("exec ").then(within).flatten();
    within.into_iter().chain([last]).find(|script| command(script) == words)
}

/// The program in the `#!` line of a script, and its arguments.
pub(crate) fn interpreter(script: &str) -> Option<Vec<&str>> {
    let line = script.trim_start().strip_prefix("#!")?.lines().next()?.trim();
    let words: Vec<&str> = line.split_whitespace().collect();
    match words[..] {
        [program, ..] if !program.starts_with('/') => None,
        // `env -S` splits the rest itself, with quotes.
        [program, option, ..] if program.ends_with("/env") && option.starts_with("-S") => {
            Some(vec![program, line[program.len()..].trim_start()])
        }
        _ => (!words.is_empty()).then_some(words),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Also checks that the script is found again in its command.
    #[track_caller]
    fn output(script: &str) -> String {
        let words = command(script);
        assert_eq!(of(&words), Some(script));
        let ran = std::process::Command::new(&words[0]).args(&words[1..]).output().unwrap();
        String::from_utf8([ran.stdout, ran.stderr].concat()).unwrap()
    }

    #[test]
    fn the_first_line_chooses_the_program() {
        let of_bash = "a=(x y); echo ${a[1]}\n";
        for line in
            ["#!/bin/bash", "#! /usr/bin/env bash", "\n#!/bin/bash -", "#!/usr/bin/env -S bash -u"]
        {
            assert_eq!(output(&format!("{line}\n{of_bash}")), "y\n", "{line}");
        }
        assert_eq!(output("#!/bin/bash -eo pipefail\necho a\nfalse | true\necho b\n"), "a\n");
        assert_eq!(output("#!/usr/bin/awk -f\nBEGIN { print 6 * 7 }\n"), "42\n");
    }

    #[test]
    fn another_program_gets_the_script_unchanged() {
        let script =
            format!("#!/bin/cat\n$HOME `a` \\\n'\n{END}\n{END}_\n{}\n", "b".repeat(100_000));
        assert_eq!(output(&script), script);
    }

    #[test]
    fn a_shell_stops_at_the_first_failure() {
        for line in [
            "",
            "#!/bin/sh",
            "# no | head here",
            "#!/bin/sh -e",
            "#!/bin/bash -eu",
            "#!/bin/bash -u",
            "#!/bin/bash -",
            "#!/usr/bin/env bash",
            "#!/usr/bin/env -S bash -u",
        ] {
            for failure in ["false", "false | cat", "x=\"$(false | cat)\""] {
                assert_eq!(
                    output(&format!("{line}\necho a\n{failure}\necho b\n")),
                    "a\n",
                    "{line}"
                );
            }
        }
    }

    #[test]
    fn a_script_can_choose_to_go_on() {
        for start in ["set +e\nfalse", "#!/bin/bash +e\nfalse", "false || true", "false | cat || :"]
        {
            assert_eq!(output(&format!("{start}\necho b")), "b\n", "{start}");
        }
    }

    #[test]
    fn a_reader_that_stops_early_is_no_failure() {
        assert_eq!(output("yes | head -n 1\necho b"), "y\nb\n");
        assert_eq!(output("if yes | grep -Fq y; then echo b; fi"), "b\n");
    }

    #[test]
    fn a_reader_that_hides_no_failure_leaves_other_pipes_checked() {
        for pipe in ["echo a | head -n -1", "yes | head -n 0 || true", ": 'a | head -1'"] {
            assert_eq!(output(&format!("{pipe}\necho a\nfalse | cat\necho b")), "a\n", "{pipe}");
        }
    }

    #[test]
    fn a_script_can_set_pipefail_itself() {
        for line in ["", "#!/bin/bash"] {
            let script = "yes | head -n 1\nset -o pipefail\nfalse | cat\necho b";
            assert_eq!(output(&format!("{line}\n{script}")), "y\n", "{line}");
            assert_eq!(output(&format!("{line}\nset +o pipefail\nfalse | cat\necho b")), "b\n");
        }
    }

    #[test]
    fn a_pipe_does_not_change_what_echo_prints() {
        let script = "echo -n a; echo 'b\\nc'";
        assert_eq!(output(&format!("{script} | cat")), output(script));
    }

    #[test]
    fn a_script_with_a_pipe_is_found_behind_its_launcher() {
        let words = command("a | b");
        assert_eq!(script_position(&words), Some(words.len() - 1));
    }

    #[test]
    fn a_script_for_sh_needs_no_other_program() {
        for script in ["a || b", "#!/bin/sh\necho a", "#!!! generated\necho a", "#!", "exec a\nb"] {
            assert_eq!(command(script), [SHELL, "-e", "-c", script]);
            assert_eq!(of(&command(script)), Some(script));
        }
    }

    #[test]
    fn a_stored_command_that_ignores_its_first_line_is_no_script() {
        assert_eq!(of(&[SHELL, "-c", "#!/bin/bash\necho a"].map(str::to_owned)), None);
    }
}
