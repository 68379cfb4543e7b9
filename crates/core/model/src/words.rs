//! Quotes words for a shell: in scripts, and in commands that are shown so that they can be copied and run.

/// Joins words into a shell command: `sh -c 'echo oops >&2; exit 3'`. The result contains no
/// control characters. They are written as `$'\n'`, which bash, zsh and recent POSIX shells
/// understand.
pub fn shell_line<'a>(words: impl IntoIterator<Item = &'a str>) -> String {
    let mut line = String::new();
    for word in words {
        // In the first word, `=` would make the shell read an assignment.
        let is_first = line.is_empty();
        if !is_first {
            line.push(' ');
        }
        line.push_str(&quoted(word, is_first));
    }
    line
}

/// The word as every POSIX shell reads it back, also with line breaks.
pub fn single_quoted(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// The same, but without quotes if it needs none as an argument.
pub fn literal(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/._-=:,@%+".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        word.to_owned()
    } else {
        single_quoted(word)
    }
}

/// A word that is not UTF-8 as `$'…'`, with all but printable ASCII escaped.
pub fn quoted_bytes(word: &[u8]) -> String {
    let escaped = |byte: &u8| match byte {
        b'\'' | b'\\' => format!("\\{}", char::from(*byte)),
        b' '..=b'~' => char::from(*byte).to_string(),
        byte => octal(*byte),
    };
    format!("$'{}'", word.iter().map(escaped).collect::<String>())
}

/// Always three digits, so that a following digit is not read as part of the escape.
fn octal(byte: u8) -> String {
    format!("\\{byte:03o}")
}

fn quoted(word: &str, is_first: bool) -> String {
    let needs_no_quotes = |c: char| c.is_alphanumeric() || "@%_-+:,./".contains(c);
    let needs_no_quotes = |c: char| needs_no_quotes(c) || (c == '=' && !is_first);
    if !word.is_empty() && word.chars().all(needs_no_quotes) {
        return word.to_owned();
    }
    if !word.chars().any(char::is_control) {
        return single_quoted(word);
    }
    let mut text = String::from("$'");
    for c in word.chars() {
        match c {
            '\'' | '\\' => text.extend(['\\', c]),
            '\n' => text.push_str("\\n"),
            '\t' => text.push_str("\\t"),
            c if c.is_control() => text.extend(c.encode_utf8(&mut [0; 4]).bytes().map(octal)),
            c => text.push(c),
        }
    }
    text.push('\'');
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    const WORDS: [&[&str]; 6] = [
        &["sh", "-c", "echo oops >&2; exit 3"],
        &["printf", "%s", "it's", "", "~", "$HOME", "a\\b", "*", "#x", "über"],
        &["env", "A=1", "B=x y", "sh", "-c", "echo \"$B\""],
        &["A=1", "--", "!x", "{a,b}", "a=~", "<", "[x]"],
        &["printf", "a\nb\tc'd\\e\u{1b}[31m7\u{85}"],
        &["./make", "--jobs=4", "user@host:/tmp/x,y", "50%"],
    ];

    #[test]
    fn words_are_quoted_only_if_necessary() {
        let lines = WORDS.map(|words| shell_line(words.iter().copied()));
        assert_eq!(lines[0], "sh -c 'echo oops >&2; exit 3'");
        assert_eq!(lines[1], r"printf %s 'it'\''s' '' '~' '$HOME' 'a\b' '*' '#x' über");
        assert_eq!(lines[2], r#"env A=1 'B=x y' sh -c 'echo "$B"'"#);
        assert_eq!(lines[3], "'A=1' -- '!x' '{a,b}' 'a=~' '<' '[x]'");
        assert_eq!(lines[4], r"printf $'a\nb\tc\'d\\e\033[31m7\302\205'");
        assert_eq!(lines[5], "./make --jobs=4 user@host:/tmp/x,y 50%");
    }

    /// Checks the quoting with a real shell.
    #[test]
    fn a_shell_parses_the_same_words() {
        for words in WORDS {
            let line = shell_line(words.iter().copied());
            let script = format!("printf '%s\\0' {line}");
            #[expect(clippy::disallowed_methods, reason = "a test asks the shell")]
            let output = std::process::Command::new("bash").args(["-c", &script]).output().unwrap();
            let read = String::from_utf8(output.stdout).unwrap();
            let read: Vec<&str> = read.split_terminator('\0').collect();
            assert_eq!(read, words, "{line}");
        }
    }
}
