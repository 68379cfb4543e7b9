//! Finds the pipes of a shell's script, to tell whether `pipefail` suits it.
//!
//! The writer of a pipe whose reader stops early ends with SIGPIPE. So with `pipefail`,
//! `if a | grep -q b` could be false although `b` is there. Without it, `tar … | gzip` hides a failure.

use std::mem::take;

use crate::shell_code::{KEYWORDS, after_line};

/// What a script has. Pipes before `|| true` are left out, since their status decides nothing.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Pipes {
    /// The line of the first pipe whose reader stops early.
    pub(crate) early_line: Option<usize>,
    /// The line of the first other pipe, unless it only passes on what `echo` or `printf` prints.
    pub(crate) fallible_line: Option<usize>,
    /// Whether the script turns `pipefail` on or off.
    pub(crate) sets_pipefail: bool,
}

impl Pipes {
    pub(crate) fn of(script: &str) -> Pipes {
        let mut scanner = Scanner { script, rest: script, ..Scanner::default() };
        while let Some(next) = scanner.next_char() {
            scanner.read(next);
        }
        scanner.end_pipe();
        scanner.found
    }
}

/// Whether a script may have a pipe, also in a text for `eval` or `trap`.
pub(crate) fn may_have_pipe(script: &str) -> bool {
    let lines = script.lines().filter(|line| !line.trim_start().starts_with('#'));
    lines.flat_map(|line| line.split("||")).any(|part| part.contains('|'))
}

#[derive(Default)]
struct Scanner<'a> {
    script: &'a str,
    rest: &'a str,
    level: Level,
    /// The levels around the current one.
    outer: Vec<Level>,
    /// The words that end the here-documents after the current line.
    here_ends: Vec<&'a str>,
    found: Pipes,
}

/// The script itself, a subshell or a substitution, as far as it has been read.
#[derive(Default)]
struct Level {
    /// What ends it.
    closer: Option<char>,
    /// Within double quotes.
    is_quoted: bool,
    /// Within a pattern of `case`.
    is_pattern: bool,
    /// Within `[[ … ]]`.
    is_test: bool,
    /// Without its quotes.
    word: String,
    /// The current command, from its program on.
    words: Vec<String>,
    /// The commands before it in its pipe.
    writers: Vec<Vec<String>>,
    /// The position of the first `|` of that pipe.
    pipe_start: usize,
}

impl Level {
    fn end_word(&mut self) {
        let word = take(&mut self.word);
        let is_first = self.words.is_empty();
        let is_assignment = word.contains('=');
        if word.is_empty() || (is_first && (is_assignment || KEYWORDS.contains(&word.as_str()))) {
            return;
        }

        match word.as_str() {
            "[[" if is_first => self.is_test = true,
            "]]" => self.is_test = false,
            "esac" if is_first => self.is_pattern = false,
            "in" if self.words.first().is_some_and(|first| first == "case") => {
                self.is_pattern = true;
                return self.words.clear();
            }
            // The body of a function begins.
            "{" => return self.words.clear(),
            _ => {}
        }
        self.words.push(word);
    }
}

impl Scanner<'_> {
    fn next_char(&mut self) -> Option<char> {
        let next = self.rest.chars().next()?;
        self.rest = &self.rest[next.len_utf8()..];
        Some(next)
    }

    /// Goes past this text if it comes next.
    fn skip(&mut self, text: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(text) else { return false };
        self.rest = rest;
        true
    }

    /// Goes past the bracket that closes the one just read.
    fn skip_brackets(&mut self, opener: char, closer: char) {
        let mut depth = 1_usize;
        while depth > 0
            && let Some(next) = self.next_char()
        {
            depth = depth + usize::from(next == opener) - usize::from(next == closer);
        }
    }

    /// Reads what has the same meaning within double quotes.
    fn read(&mut self, next: char) {
        match next {
            '\\' => {
                let escaped = self.next_char().filter(|escaped| *escaped != '\n');
                self.level.word.extend(escaped);
            }
            '$' => {
                self.level.word.push(next);
                if self.skip("{") {
                    self.skip_brackets('{', '}');
                } else if self.skip("(") {
                    self.open_parenthesis();
                }
            }
            '`' if self.level.closer == Some('`') => self.leave(),
            '`' => {
                self.level.word.push(next);
                self.enter('`');
            }
            '"' => self.level.is_quoted = !self.level.is_quoted,
            _ if self.level.is_quoted => self.level.word.push(next),
            _ => self.read_unquoted(next),
        }
    }

    fn read_unquoted(&mut self, next: char) {
        let is_operator = "|&;()<".contains(next);
        if is_operator && self.level.word == "]]" {
            self.level.end_word();
        }

        let before = &self.script[..self.script.len() - self.rest.len() - next.len_utf8()];
        let follows_redirection = before.ends_with(['<', '>']);
        match next {
            ' ' | '\t' => self.level.end_word(),
            '\n' => self.end_line(),
            '\'' => {
                let (quoted, rest) = self.rest.split_once('\'').unwrap_or((self.rest, ""));
                self.level.word.push_str(quoted);
                self.rest = rest;
            }
            '#' if self.level.word.is_empty() => {
                self.rest = &self.rest[self.rest.find('\n').unwrap_or(self.rest.len())..];
            }
            _ if !is_operator || self.level.is_test => self.level.word.push(next),
            '<' => self.read_input(),
            '|' | '&' if follows_redirection => self.level.word.push(next),
            '&' if self.rest.starts_with('>') => self.level.end_word(),
            // A pattern such as `@(a|b)`.
            '(' if self.level.word.ends_with(['@', '?', '*', '+', '!']) => {
                self.skip_brackets('(', ')');
            }
            '|' | '(' | ')' => self.read_pipe_or_parenthesis(next),
            _ => {
                self.end_pipe();
                if next == ';' && (self.skip(";") || self.skip("&")) {
                    self.level.is_pattern = true;
                }
            }
        }
    }

    fn read_pipe_or_parenthesis(&mut self, next: char) {
        self.level.end_word();
        if self.level.is_pattern {
            self.level.is_pattern = next != ')';
            self.level.words.clear();
        } else if next == '(' {
            self.level.word.push(next);
            self.open_parenthesis();
        } else if next == ')' {
            self.leave();
        } else if self.skip("|") {
            if begins_with_true(self.rest) {
                self.level.writers.clear();
            }
            self.end_pipe();
        } else {
            self.skip("&");
            if self.level.writers.is_empty() {
                self.level.pipe_start = self.script.len() - self.rest.len();
            }
            self.level.writers.push(take(&mut self.level.words));
        }
    }

    /// Reads what follows a `<`.
    fn read_input(&mut self) {
        if self.skip("<<") || !self.skip("<") {
            return self.level.word.push('<');
        }
        let word = self.rest.trim_start_matches(['-', ' ', '\'', '"', '\\']);
        let is_end = |c: char| c.is_whitespace() || "'\"|&;()<>".contains(c);
        self.here_ends.extend(word.split(is_end).next());
    }

    fn open_parenthesis(&mut self) {
        // In arithmetic, `|` is an operator.
        if self.rest.starts_with('(') {
            self.skip_brackets('(', ')');
        } else {
            self.enter(')');
        }
    }

    fn enter(&mut self, closer: char) {
        self.outer.push(take(&mut self.level));
        self.level.closer = Some(closer);
    }

    fn leave(&mut self) {
        self.end_pipe();
        self.level = self.outer.pop().unwrap_or_default();
    }

    fn end_line(&mut self) {
        for end in take(&mut self.here_ends) {
            self.rest = after_line(self.rest, end);
        }
        self.level.end_word();
        // After a `|`, the pipe goes on in the next line.
        if !self.level.words.is_empty() {
            self.end_pipe();
        }
    }

    fn end_pipe(&mut self) {
        self.level.end_word();
        let last = take(&mut self.level.words);
        self.found.sets_pipefail |=
            program(&last) == "set" && last.iter().any(|word| word == "pipefail");

        let writers = take(&mut self.level.writers);
        let Some((first, between)) = writers.split_first() else { return };
        let line = if between.iter().chain([&last]).any(|words| stops_early(words)) {
            &mut self.found.early_line
        } else if between.is_empty() && ["echo", "printf"].contains(&program(first)) {
            return;
        } else {
            &mut self.found.fallible_line
        };
        let before = &self.script[..self.level.pipe_start];
        line.get_or_insert_with(|| before.lines().count());
    }
}

fn program(words: &[String]) -> &str {
    words.first().and_then(|word| word.rsplit('/').next()).unwrap_or_default()
}

fn begins_with_true(text: &str) -> bool {
    let is_end = |c: char| c.is_whitespace() || ";)`".contains(c);
    matches!(text.trim_start().split(is_end).next(), Some("true" | ":"))
}

/// Whether a command is `head`, `grep -q` or `grep -m`. With a negative count, `head` reads everything.
fn stops_early(words: &[String]) -> bool {
    match program(words) {
        "head" => !words.windows(2).any(|pair| is_negative_count(&pair[0], &pair[1])),
        "grep" | "egrep" | "fgrep" => words.iter().any(|word| is_early_option(word)),
        _ => false,
    }
}

fn is_negative_count(before: &str, word: &str) -> bool {
    let is_value = ["-n", "-c", "--lines", "--bytes"].contains(&before) && word.starts_with('-');
    is_value || ["-n-", "-c-", "--lines=-", "--bytes=-"].iter().any(|start| word.starts_with(start))
}

fn is_early_option(word: &str) -> bool {
    match word.strip_prefix("--") {
        Some(long) => ["quiet", "silent", "max-count"].iter().any(|name| long.starts_with(name)),
        None => word.starts_with('-') && word.contains(['q', 'm']),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bar_that_hides_no_failure_is_left_out() {
        for script in [
            "a || b",
            "a 'b | c' \"d \\\" | head\" e\\|f # g | h",
            "case $1 in\n a|b) c;;\n (d | head) e ;;\n f|g) ;;\nesac",
            "f() { case \"$(a)\" in b|c) d;; esac; }",
            "cat <<'THE-END' <<-B\na | b\nTHE-END\nc | head\n\tB\n",
            "a $((1 | (2))) ${b//|/c} @(d|e) >| f; ((g |= 1 << h))",
            "[[ $a =~ ^(b|c)$ || $a =~ d|e ]]",
            "echo \"$a\" 2>&1 | b; c=$(printf %s d | e)",
            "a | head -1 || true; b=$(c | d || :)",
            "echo set -o pipefail",
        ] {
            assert_eq!(Pipes::of(script), Pipes::default(), "{script}");
        }
    }

    #[test]
    fn pipes_are_found_with_their_lines() {
        for script in [
            "a | b",
            "a |& b",
            "a 2>&1 \\\n  | b",
            "a | b || exit 1",
            "echo a | b | c",
            "echo \"it's $(a | b)\"",
            "a=`b | c`",
            "(a; echo b) | c",
            "[[ a ]]; b | c",
            "case a in b) c | d;; esac",
            "case a in b) c;; esac; d | e",
            "cat <<END | b\nit's\nEND",
            "a | head -n -1 | b",
            "a | head --lines=-1",
        ] {
            let pipes = Pipes::of(&format!("# é\nx | head\n{script}"));
            let line = 3 + script.matches("\\\n").count();
            assert_eq!((pipes.early_line, pipes.fallible_line), (Some(2), Some(line)), "{script}");
        }
    }

    #[test]
    fn readers_that_stop_early() {
        for script in [
            "a | /bin/head -n 1 | b",
            "a | # first\n  head -1",
            "if echo a | LC_ALL=C grep -Fq b; then c; fi",
            "a=\"$(b | grep --max-count=1 c)\"",
        ] {
            let expected = Pipes { early_line: Some(1), ..Pipes::default() };
            assert_eq!(Pipes::of(script), expected, "{script}");
        }
    }
}
