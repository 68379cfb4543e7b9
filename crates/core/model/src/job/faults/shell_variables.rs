//! Reads a shell script just closely enough to tell whether it uses a variable that it never sets.

/// Words that a command may follow.
const KEYWORDS: [&str; 10] =
    ["!", "{", "if", "then", "elif", "else", "while", "until", "do", "time"];
/// Commands that set the variables which their arguments name.
const SETTERS: &str =
    "declare env export getopts let local mapfile read readarray readonly set typeset";

/// The simple commands of a script as words, without comments and what the shell does not expand.
pub(super) struct Script(Vec<Vec<String>>);

impl Script {
    pub(super) fn parse(script: &str) -> Script {
        let mut commands = Vec::new();
        let mut words = Vec::new();
        let mut here_document = None;

        let mut rest = script;
        while let Some(first) = rest.chars().next() {
            if first == '#' {
                rest = &rest[rest.find('\n').unwrap_or(rest.len())..];
            } else if let Some(after) = rest.strip_prefix("<<<").or(rest.strip_prefix("\\\n")) {
                rest = after;
            } else if let Some(after) = rest.strip_prefix("<<") {
                let after = after.trim_start_matches(['-', ' ']);
                rest = word(after).1;
                here_document = Some(&after[..after.len() - rest.len()]);
            } else if ends_word(first) {
                rest = &rest[first.len_utf8()..];
                if !" \t<>".contains(first) {
                    commands.push(std::mem::take(&mut words));
                }
                if let Some(end) = here_document.take_if(|_| first == '\n') {
                    let (text, after) = here_text(rest, end);
                    commands.push(vec!["cat".to_owned(), text]);
                    rest = after;
                }
            } else {
                let (word, after) = word(rest);
                words.push(word);
                rest = after;
            }
        }
        commands.push(words);
        Script(commands)
    }

    /// Whether it uses this variable, and sets it nowhere.
    pub(super) fn lacks(&self, name: &str) -> bool {
        self.0.iter().flatten().any(|word| expands(word, name))
            && !self.0.iter().any(|words| sets(words, name))
    }
}

fn ends_word(c: char) -> bool {
    " \t\n;&|()`<>".contains(c)
}

/// The word at the beginning of a text without its quotes, and what follows it.
fn word(text: &str) -> (String, &str) {
    let mut word = String::new();
    let mut is_quoted = false;
    let mut rest = text;
    while let Some(first) = rest.chars().next().filter(|c| is_quoted || !ends_word(*c)) {
        let after = &rest[first.len_utf8()..];
        rest = match first {
            '\\' => {
                word.push(first);
                &after[after.chars().next().map_or(0, char::len_utf8)..]
            }
            '\'' if !is_quoted => {
                word.push(first);
                after.split_once('\'').map_or("", |(_, after)| after)
            }
            '"' => {
                is_quoted = !is_quoted;
                // A quote ends the name of a variable, as in `"$a"b`.
                if word.contains('$') {
                    word.push(first);
                }
                after
            }
            '$' if after.starts_with("((") => {
                let (arithmetic, after) = rest.split_once("))").unwrap_or((rest, ""));
                word.extend([arithmetic, "))"]);
                after
            }
            _ => {
                word.push(first);
                after
            }
        };
    }
    (word, rest)
}

/// What the shell expands of the here-document at the beginning of a text, and what follows it.
fn here_text<'a>(text: &'a str, end: &str) -> (String, &'a str) {
    let bare_end = end.replace(['\'', '"', '\\'], "");
    let mut expanded = String::new();
    let mut rest = text;
    while !rest.is_empty() {
        let (line, after) = rest.split_once('\n').unwrap_or((rest, ""));
        rest = after;
        if line.trim() == bare_end {
            break;
        }
        if bare_end == end {
            expanded.extend([&line.replace("\\$", ""), "\n"]);
        }
    }
    (expanded, rest)
}

/// Whether the text has `$name`, `${name}`, or the name within `$((…))`.
pub(super) fn expands(text: &str, name: &str) -> bool {
    let is_in_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let is_variable = name.chars().all(is_in_name) && !name.starts_with(|c: char| c.is_numeric());
    if !is_variable {
        return text.contains(&format!("${{{name}}}"));
    }

    let has_dollar = text.match_indices(name).any(|(at, _)| {
        ["$", "${"].iter().any(|opening| text[..at].ends_with(opening))
            && !text[at + name.len()..].starts_with(is_in_name)
    });
    let mut sums = text.split("$((").skip(1).filter_map(|rest| rest.split("))").next());
    has_dollar || sums.any(|sum| sum.split(|c| !is_in_name(c)).any(|word| word == name))
}

/// Whether a simple command gives the variable a value other than its own.
fn sets(words: &[String], name: &str) -> bool {
    let names_it = |word: &str| {
        let rest = word.strip_prefix(name);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['=', '+', '[']))
            && !expands(word, name)
    };

    let mut words = words.iter().map(String::as_str).skip_while(|word| KEYWORDS.contains(word));
    while let Some(word) = words.next() {
        match word {
            _ if word.contains('=') && names_it(word) => return true,
            _ if word.contains('=') => {}
            "for" | "select" => return words.next() == Some(name),
            "printf" => return words.next() == Some("-v") && words.next() == Some(name),
            _ => return SETTERS.split(' ').any(|setter| setter == word) && words.any(names_it),
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_that_is_only_used_is_lacking() {
        for script in [
            "echo $lr",
            "echo \"lr=${lr}\"",
            "train lr=$lr --x",
            "echo \"it's\" $lr",
            "echo \"a; lr=1\" $lr",
            "# lr=1\necho ${lr:-1}",
            "lr=$lr train",
            "echo $WINDLASS_ITEM_SEED > out/$lr",
            "echo $((lr + 1))",
            "x=$(train \"$lr\"x)",
            "cat <<END\nit's\nlr=$lr\nEND",
            "cat <<'END'\nit's\nEND\necho $lr",
        ] {
            assert!(Script::parse(script).lacks("lr"), "{script}");
        }
    }

    #[test]
    fn a_variable_that_is_set_or_not_expanded_is_not() {
        for script in [
            "lr=$WINDLASS_ITEM_LR; echo $lr",
            "a=1 lr=\"$1\"\necho $lr",
            "f() { echo $lr; }; if true; then export lr=1; fi; f",
            "for lr in 1 2; do echo $lr; done",
            "echo 1 2 | while IFS=' ' read -r a lr; do echo $lr; done",
            "case a in a) lr=1;; esac; echo $lr",
            "for ((lr=0; lr<2; lr++)); do echo $lr; done",
            "perl -e 'print $lr'",
            "echo \\$lr $lrs \"$l\"r # $lr",
            "cat <<'END'\n$lr\nEND",
            "echo \\",
            "cat <<",
        ] {
            assert!(!Script::parse(script).lacks("lr"), "{script}");
        }
    }
}
