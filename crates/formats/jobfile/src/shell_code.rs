//! Looks at the scripts of shells, just closely enough to choose options and to find mistakes.

use model::TaskSpec;
use model::job::launcher::without_launcher;
use model::job::script_position;

/// Commands of bash that `sh` lacks on Debian, Ubuntu and Alpine, or on some of them.
const BASH_COMMANDS: [&str; 9] =
    ["[[", "source", "function", "declare", "shopt", "pushd", "popd", "mapfile", "readarray"];
/// The same for what may stand anywhere in a line.
const BASH_SIGNS: [&str; 5] = ["<<<", "<(", "&>", "=(", "pipefail"];
/// Words after which a command begins.
pub(crate) const KEYWORDS: [&str; 9] =
    ["!", "{", "if", "then", "elif", "else", "while", "until", "do"];

/// Whether an option of a shell says what happens after a failure: `-eu`, `+e`, or `errexit` after `-o`.
pub(crate) fn is_errexit(word: &str) -> bool {
    let letters = word.strip_prefix(['-', '+']).filter(|rest| !rest.starts_with('-'));
    word == "errexit" || letters.is_some_and(|letters| letters.contains('e'))
}

/// The script of a task.
pub(crate) struct ShellScript<'a> {
    /// The name of the shell.
    shell: &'a str,
    options: &'a [String],
    /// Whether its command begins with the words that find a shell with `pipefail`.
    has_launcher: bool,
    /// The script without comments, here-documents and what is quoted.
    code: String,
}

impl ShellScript<'_> {
    /// The script of a task that runs one.
    pub(crate) fn of(task: &TaskSpec) -> Option<ShellScript<'_>> {
        let command = without_launcher(&task.command);
        let (before, script) = command.split_at(script_position(command)?);
        let at = before.iter().position(|word| word.ends_with("sh"))?;
        let shell = before[at].rsplit('/').next()?;
        let has_launcher = command.len() < task.command.len();
        Some(ShellScript {
            shell,
            options: &before[at + 1..],
            has_launcher,
            code: code(&script[0]),
        })
    }

    /// The first word of bash, if the script is for `sh`.
    pub(crate) fn word_of_bash(&self) -> Option<&'static str> {
        if !["sh", "dash"].contains(&self.shell) {
            return None;
        }

        let mut commands = self.commands().filter_map(|mut words| words.next());
        let command = commands.find_map(|name| BASH_COMMANDS.into_iter().find(|one| *one == name));
        let mut signs = BASH_SIGNS.into_iter().filter(|sign| self.code.contains(sign));
        command.or_else(|| signs.find(|sign| !self.has_launcher || *sign != "pipefail"))
    }

    /// Whether the shell has `-e`, as it has for a `script`. A line of a crontab lacks it.
    pub(crate) fn stops_at_failure(&self) -> bool {
        self.options.iter().any(|option| option.starts_with('-') && is_errexit(option))
    }

    /// The words of each command.
    fn commands(&self) -> impl Iterator<Item = impl Iterator<Item = &str>> {
        let commands = self.code.split(['\n', ';', '&', '|', '(']);
        commands.map(|text| text.split_whitespace().skip_while(|word| KEYWORDS.contains(word)))
    }
}

fn code(script: &str) -> String {
    let mut code = String::new();
    let mut rest = script;
    let mut here_end = None;

    while let Some(first) = rest.chars().next() {
        rest = &rest[first.len_utf8()..];
        match first {
            '\\' => rest = after_first(rest),
            '#' if code.chars().next_back().is_none_or(char::is_whitespace) => {
                rest = &rest[rest.find('\n').unwrap_or(rest.len())..];
            }
            '\'' | '"' => {
                rest = after_quote(rest, first);
                code.push_str("''");
            }
            '<' if rest.starts_with('<') && !rest.starts_with("<<") && !code.ends_with('<') => {
                let word = rest[1..].trim_start_matches(['-', ' ', '\'', '"', '\\']);
                let mut names = word.split(|c: char| !c.is_alphanumeric() && c != '_');
                // `<<` before a number is a shift, and begins no here-document.
                here_end = names.next().filter(|name| name.starts_with(|c: char| !c.is_numeric()));
                code.push(first);
            }
            '\n' => {
                if let Some(end) = here_end.take() {
                    rest = after_line(rest, end);
                }
                code.push(first);
            }
            _ => code.push(first),
        }
    }
    code
}

fn after_first(text: &str) -> &str {
    &text[text.chars().next().map_or(0, char::len_utf8)..]
}

/// What follows the closing quote.
fn after_quote(text: &str, quote: char) -> &str {
    let mut chars = text.chars();
    while let Some(next) = chars.next().filter(|next| *next != quote) {
        if next == '\\' && quote == '"' {
            chars.next();
        }
    }
    chars.as_str()
}

/// What follows the first line with only this word.
pub(crate) fn after_line<'a>(mut text: &'a str, word: &str) -> &'a str {
    while let Some((line, rest)) = text.split_once('\n') {
        if line.trim() == word {
            return rest;
        }
        text = rest;
    }
    ""
}
