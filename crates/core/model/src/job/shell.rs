//! Finds the script of a shell among the words of a command.

use super::launcher::without_launcher;

/// Programs that run the argument after `-c` as a script.
const SHELLS: [&str; 8] = ["sh", "ash", "bash", "dash", "fish", "ksh", "mksh", "zsh"];

/// Whether this is the name or the path of a shell.
pub fn is_shell(program: &str) -> bool {
    SHELLS.contains(&program.rsplit('/').next().unwrap_or(program))
}

/// The position of the word that a shell in this command runs as a script.
pub fn script_position(command: &[String]) -> Option<usize> {
    let launcher_words = command.len() - without_launcher(command).len();
    let shell =
        launcher_words + command[launcher_words..].iter().position(|word| is_shell(word))?;
    let takes_script = |word: &str| {
        word.strip_prefix('-').is_some_and(|flags| !flags.starts_with('-') && flags.contains('c'))
    };
    let flag = (shell..command.len()).find(|at| takes_script(&command[*at]))?;
    // Further options may stand between `-c` and the script, and `-o` has a value.
    let is_option = |word: &str| word.starts_with(['-', '+']) && !word.contains([' ', '$', '{']);
    let has_value = |word: &str| is_option(word) && word.ends_with(['o', 'O']);
    (flag + 1..command.len()).find(|at| !is_option(&command[*at]) && !has_value(&command[at - 1]))
}

/// The position of a script that only passes a text on to another program, as for a `#!` line. Braces in it
/// belong to that program's language.
pub fn other_language_position(command: &[String]) -> Option<usize> {
    let passes_on = |first: &str| first.starts_with("exec ") && first.contains(" /dev/fd/3 3<<'");
    script_position(command).filter(|at| command[*at].lines().next().is_some_and(passes_on))
}
