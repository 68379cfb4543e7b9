//! Finds the words of a command that a program runs as code, such as the one after `python -c`.
//!
//! A value may stand in such a word only if it is a number or a plain word. It is never quoted instead: the right
//! quoting depends on the language, and on where the placeholder stands.

use super::sweep::{Values, WHOLE, blanks, variable};
use super::{TaskSpec, script_position};

/// Programs that start a command which follows their own arguments.
const WRAPPERS: &str = "apptainer busybox chroot chrt conda doas docker env flock gcloud ionice kubectl nice nohup \
    podman runuser setsid singularity srun sshpass stdbuf sudo taskset time timeout uv windlass xargs";
/// Names of programs that are ordinary arguments too, as in `systemctl restart ssh`.
const ALSO_WORDS: &str = "parallel rsh script sg ssh watch";
/// Programs in whose code a slash begins or ends a pattern.
const WITH_PATTERNS: &str = "awk bun deno gawk mawk nawk node nodejs perl ruby sed";

/// How many programs within one command are looked at, since each reads all words after it.
const PROGRAMS_MAX: usize = 16;

/// How some programs take their code. Each text is a list of words.
struct Syntax {
    programs: &'static str,
    /// The options whose value is code.
    code: &'static str,
    /// Other options with a value. One that has two values is listed twice.
    valued: &'static str,
    operands: Operands,
}

/// What the words are that are no options.
#[derive(Clone, Copy)]
enum Operands {
    /// A script and its arguments, so the options end at the first.
    Script,
    /// Data, with options in between.
    Data,
    /// The first is code, unless an option has given that.
    FirstIsCode,
    /// All are code, except so many at the beginning.
    CodeAfter(usize),
}

const SYNTAXES: [Syntax; 20] = {
    use Operands::{CodeAfter, Data, FirstIsCode, Script};
    const fn row(
        programs: &'static str,
        code: &'static str,
        valued: &'static str,
        operands: Operands,
    ) -> Syntax {
        Syntax { programs, code, valued, operands }
    }
    [
        row("python pypy ipython", "-c", "-W -X", Script),
        row("perl raku", "-e -E", "-I", Script),
        row("ruby lua luajit", "-e", "-C -E -I -r", Script),
        row("node nodejs bun", "-e -p --eval --print", "-C -r", Script),
        row("R Rscript julia", "-e -E --eval --print", "-J -L -p -t", Script),
        row("php", "-r -B -R -E", "-c -d", Script),
        row("sh ash bash csh dash fish ksh mksh rbash tcsh zsh expect", "-c", "-o -O", Script),
        row("pwsh", "-c -Command -command", "", Data),
        row("matlab octave gnuplot", "-e -r -batch --eval", "", Data),
        row("psql duckdb", "-c --command", "", Data),
        row("mysql mariadb mongosh", "-e --execute --eval", "", Data),
        row("sbatch", "--wrap", "", Data),
        row("env", "-S --split-string", "-C -u", Script),
        row("awk gawk mawk nawk", "-e --source", "-f -F -v --file --assign", FirstIsCode),
        row("sed", "-e --expression", "-f -l --file", FirstIsCode),
        row(
            "jq",
            "",
            "-f --indent --arg --arg --argjson --argjson --rawfile --rawfile",
            FirstIsCode,
        ),
        row("ssh rsh", "-o", "-b -c -D -E -F -i -J -l -L -m -p -R -S -W", CodeAfter(1)),
        row("sqlite", "-cmd", "-init -separator", CodeAfter(1)),
        row("watch parallel tmux", "", "", CodeAfter(0)),
        row("deno", "eval", "", Data),
    ]
};

fn lists(list: &str, word: &str) -> bool {
    list.split_whitespace().any(|one| one == word)
}

/// The words that may be programs, each with its position and without its directory.
pub(super) fn programs(command: &[String]) -> impl Iterator<Item = (usize, &str)> {
    let names = command.iter().map(|word| word.rsplit('/').next().unwrap_or(word));
    let is_wrapped = names.clone().next().is_some_and(|first| lists(WRAPPERS, first));
    names.enumerate().filter(move |(at, name)| *at == 0 || is_wrapped || !lists(ALSO_WORDS, name))
}

/// A word of a command that a program runs as code.
pub(super) struct Code {
    pub(super) position: usize,
    pub(super) program: String,
}

impl Syntax {
    /// The positions of the arguments that are code.
    fn code_in(&self, arguments: &[String]) -> Vec<usize> {
        let mut found = Vec::new();
        let mut operands = 0;
        let mut has_file = false;
        let mut has_options = true;

        let mut at = 0;
        while let Some(word) = arguments.get(at) {
            if has_options && word == "--" {
                has_options = false;
            } else if has_options && (word.starts_with('-') || lists(self.code, word)) {
                let values = self.valued.split_whitespace().filter(|one| ends_with(word, one));
                has_file |= ends_with(word, "-f") || ends_with(word, "--file");
                if self.code.split_whitespace().any(|option| ends_with(word, option)) {
                    at += 1;
                    found.push(at);
                } else if self.code.split_whitespace().any(|option| has_value_of(word, option)) {
                    found.push(at);
                } else {
                    at += values.count();
                }
            } else {
                // Interpreters have too many long options to list those with a value.
                let may_be_value = arguments[..at]
                    .last()
                    .is_some_and(|before| before.starts_with("--") && !before.contains('='));
                match self.operands {
                    Operands::Script if !may_be_value => break,
                    Operands::FirstIsCode if found.is_empty() && !has_file => found.push(at),
                    Operands::CodeAfter(count) if operands >= count => {
                        found.extend(at..arguments.len());
                        break;
                    }
                    _ => operands += 1,
                }
            }
            at += 1;
        }
        found.retain(|at| *at < arguments.len());
        found
    }
}

/// Whether the word is this option, or letters that end with it, such as `-ne` for `-e`.
fn ends_with(word: &str, option: &str) -> bool {
    let is_letters = word.len() <= 6 && word.chars().skip(1).all(|c| c.is_ascii_alphanumeric());
    word == option || (option.len() == 2 && is_letters && word.ends_with(&option[1..]))
}

/// Whether the word is this option with its value, such as `--eval=1` or `-neprint`.
fn has_value_of(word: &str, option: &str) -> bool {
    if option.len() > 2 {
        return word.strip_prefix(option).is_some_and(|rest| rest.starts_with('='));
    }
    // What follows `-v` or `-F` of awk, and `-i` of sed, is their own value.
    let is_letter = |c: &char| c.is_ascii_alphanumeric() && !"vFi".contains(*c);
    word.chars().skip(1).take_while(is_letter).any(|letter| option.ends_with(letter))
}

/// A placeholder that stands in code.
#[derive(Debug)]
pub struct PlaceholderInCode {
    /// The name of its value.
    pub(super) name: String,
    /// As it is written: `{name}`.
    pub(super) written: String,
    pub(super) program: String,
    /// The variable that has the same value.
    pub(super) variable: String,
}

impl PlaceholderInCode {
    /// Fails unless its value among these is a number or a plain word.
    pub fn check(&self, values: &Values<'_>) -> Result<(), String> {
        let own = values.0.iter().find(|(name, _)| *name == self.name);
        own.map_or(Ok(()), |(_, value)| self.check_value(value))
    }

    pub(super) fn check_value(&self, value: &str) -> Result<(), String> {
        let Self { written, program, variable, name: _ } = self;
        let marks = if lists(WITH_PATTERNS, program) { "_.+-:" } else { "_.+-:/" };
        if value.chars().all(|c| c.is_alphanumeric() || marks.contains(c)) {
            return Ok(());
        }
        let shown = String::from_iter(value.chars().take(40)).replace(char::is_control, "?");
        Err(format!(
            "`{written}` stands in text that `{program}` runs as code, and `{shown}` is no number or plain word; pass it as data, or read the variable {variable}"
        ))
    }
}

impl TaskSpec {
    /// The words of the command that are code, except the script of its shell, which takes no values at all.
    pub(super) fn code(&self) -> Vec<Code> {
        let entrypoint = self.container.entrypoint.iter().filter(|program| !program.is_empty());
        let line = Vec::from_iter(entrypoint.chain(&self.command).cloned());
        let shift = line.len() - self.command.len();
        let script = script_position(&self.command);

        let known = programs(&line).filter_map(|(at, name)| {
            let program = name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
            Some((at, program, SYNTAXES.iter().find(|one| lists(one.programs, program))?))
        });
        let mut found = Vec::new();
        for (at, program, syntax) in known.take(PROGRAMS_MAX) {
            for argument in syntax.code_in(&line[at + 1..]) {
                let position = at + 1 + argument - shift;
                if Some(position) != script {
                    found.push(Code { position, program: program.to_owned() });
                }
            }
        }
        found
    }

    /// The placeholders for items that stand in code, each once.
    pub fn placeholders_in_code(&self) -> Vec<PlaceholderInCode> {
        let replace = &self.process.replace;
        let mut placeholders =
            Vec::from_iter(self.sweep.names().map(|name| (name, format!("{{{name}}}"))));
        if !replace.is_empty() {
            placeholders.push((WHOLE, replace.clone()));
        }
        if placeholders.is_empty() {
            return Vec::new();
        }

        let code = self.code();
        let in_code = |(name, written): (&str, String)| {
            let is_in = |text: &str| {
                if *replace == written {
                    text.contains(replace)
                } else {
                    blanks(text).any(|(_, blank)| blank == name)
                }
            };
            let program =
                code.iter().find(|one| is_in(&self.command[one.position]))?.program.clone();
            let variable = variable(name, &self.sweep);
            Some(PlaceholderInCode { name: name.to_owned(), written, program, variable })
        };
        placeholders.into_iter().filter_map(in_code).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_code(command: &str) -> Vec<PlaceholderInCode> {
        let mut task = TaskSpec::new(command.split(' ').map(str::to_owned).collect());
        task.sweep.fields = vec!["v".into()];
        task.placeholders_in_code()
    }

    #[test]
    fn code_is_found_in_each_spelling() {
        for command in [
            "python3 -c {v}",
            "uv run /usr/bin/python3.12 -W ignore -uc {v}",
            "python -cprint({v})",
            "perl -Mstrict -I lib -e 1 -lne {v}",
            "perl -pi.bak -e {v}",
            "ruby -r json -e {v}",
            "node --input-type module --eval={v}",
            "node -pe {v}",
            "R --slave -e {v}",
            "php -r {v}",
            "awk -F , -v a=1 {v} file",
            "sed -i s/a/{v}/ file",
            "sed -n -e p -e {v}",
            "jq --arg a b {v}",
            "ssh -p 22 host ls -l {v}",
            "timeout 5 ssh host sh -c true sh {v}",
            "sqlite3 db {v}",
            "psql db -c {v}",
            "deno eval {v}",
            "tcsh -c {v}",
            "sh -c exec sh bash -c {v}",
            "watch ls {v}",
        ] {
            assert_eq!(in_code(command).len(), 1, "{command}");
        }
    }

    #[test]
    fn arguments_are_no_code() {
        for command in [
            "python3 -c pass {v}",
            "python3 -u a.py -c {v}",
            "python3 -m pytest -c {v}",
            "python3 a.py eval {v}",
            "perl a.pl -e {v}",
            "awk -v a={v} 1 {v}",
            "awk -vname={v} 1",
            "awk -f a.awk {v}",
            "sed -e p {v}",
            "jq --arg a {v} . {v}",
            "ssh -i {v} {v} uptime",
            "systemctl restart ssh a {v}",
            "sh -c true sh {v}",
            "grep -e {v}",
            "python3 -c",
        ] {
            assert!(in_code(command).is_empty(), "{command}");
        }
    }

    #[test]
    fn the_entry_point_of_a_container_is_the_program() {
        let mut task = TaskSpec::new(vec!["-c".into(), "print(@)".into()]);
        task.process.replace = "@".into();
        assert!(task.placeholders_in_code().is_empty());
        task.container.entrypoint = Some("python3".into());
        assert_eq!(task.placeholders_in_code()[0].variable, "WINDLASS_ITEM");
    }

    #[test]
    fn only_numbers_and_plain_words_may_stand_in_code() {
        let is_allowed = |command, value| in_code(command)[0].check_value(value).is_ok();
        for value in ["-1.5e+3", "resnet_50", "Zürich", "2026-12-24T18:00", "data/a.csv"] {
            assert!(is_allowed("python -c {v}", value), "{value}");
        }
        for value in ["a'b", "a\"", "a b", "f()", "$a", "a;b", "a\n", "a\\", "`a`", "1,5", "*"] {
            assert!(!is_allowed("python -c {v}", value), "{value}");
        }
        assert!(!is_allowed("sed s/a/{v}/", "b/e"));
    }
}
