//! Batch scripts: their first line, and their `#SBATCH` lines.

use std::collections::BTreeSet;
use std::ffi::OsString;

use client::failure::Failure;
use model::Hinted;

use super::own_lines::own_lines;

const DIRECTIVE: &str = "#SBATCH";
/// Slurm still reads this older form. Without a flag after it, it is a comment here.
const OLD_DIRECTIVE: &str = "#SLURM";

/// The flags in a script, unless it cannot run.
pub(super) fn directives(script: &[u8]) -> Result<Vec<OsString>, String> {
    if script.trim_ascii().is_empty() {
        return Err("Batch script is empty!".to_owned());
    }

    if !script.starts_with(b"#!") {
        let has_mark = script.starts_with(b"\xef\xbb\xbf")
            || script.starts_with(b"\xff\xfe")
            || script.starts_with(b"\xfe\xff");
        let why = "This does not look like a batch script.  The first\nline must start with #! followed by the path to an interpreter.\nFor instance: #!/bin/sh";
        if has_mark {
            let hint = "it begins with a byte-order mark; save it as UTF-8 without one";
            return Err(Hinted::new(why, hint).into());
        }
        return Err(why.to_owned());
    }

    if script.windows(2).any(|pair| pair == b"\r\n")
        || !script.contains(&b'\n') && script.contains(&b'\r')
    {
        return Err("Batch script contains DOS line breaks (\\r\\n)\ninstead of expected UNIX line breaks (\\n).".to_owned());
    }

    let mut words = Vec::new();
    for (line, number) in script.split(|byte| *byte == b'\n').map(String::from_utf8_lossy).zip(1..)
    {
        let old =
            line.strip_prefix(OLD_DIRECTIVE).filter(|rest| rest.trim_start().starts_with('-'));
        match line.strip_prefix(DIRECTIVE).or(old) {
            Some(rest) => words.extend(
                split(rest).ok_or_else(|| format!("line {number}: a quote is not closed"))?,
            ),
            None if is_command(&line) => break,
            None => {}
        }
    }
    Ok(words)
}

/// Refuses an `#SBATCH` line that Slurm would ignore, since the job would run without what it asks for.
pub(super) fn refuse_ignored_directive(script: &[u8]) -> Result<(), Failure> {
    let script = String::from_utf8_lossy(script);
    let mut counted: BTreeSet<&str> = BTreeSet::new();
    let mut is_late = false;
    for (number, line) in own_lines(&script) {
        is_late |= is_command(line);
        if !is_late && line.starts_with(DIRECTIVE) {
            counted.insert(line.trim());
        }
        if !is_directive(line) || counted.contains(line.trim()) {
            continue;
        }

        let (why, remedy) = if is_late {
            ("follows a command", "move it above the first command")
        } else {
            ("is indented", "remove the space before it")
        };
        let message = format!("line {number}: `#SBATCH` {why}, where it has no effect");
        let hint = format!("{remedy}, or write `##SBATCH` to leave it out");
        return Err(Failure::new(message).hint(hint));
    }
    Ok(())
}

/// Whether a script has `#SBATCH` lines of its own, as opposed to those of a script that it writes.
pub fn has_directives(script: &[u8]) -> bool {
    let script = String::from_utf8_lossy(script);
    own_lines(&script).into_iter().any(|(_, line)| is_directive(line))
}

/// Whether a line is meant as a directive, wherever it stands. Without a flag, it is a comment.
fn is_directive(line: &str) -> bool {
    let rest = line.trim_start().strip_prefix(DIRECTIVE);
    rest.is_some_and(|rest| rest.trim_start().starts_with('-'))
}

fn is_command(line: &str) -> bool {
    !line.trim().is_empty() && !line.trim_start().starts_with('#')
}

/// Splits a line at spaces, with quotes and backslashes, up to a comment. Nothing is expanded.
pub(super) fn split(line: &str) -> Option<Vec<OsString>> {
    let mut words = Vec::new();
    let mut word = None::<String>;
    let mut quote = None;
    let mut chars = line.chars();
    while let Some(c) = chars.next() {
        match (c, quote) {
            ('\\', _) => word.get_or_insert_default().extend(chars.next()),
            ('"' | '\'', None) => {
                // Even empty quotes make a word.
                word.get_or_insert_default();
                quote = Some(c);
            }
            (_, Some(open)) if c == open => quote = None,
            ('#', None) => break,
            (_, None) if c.is_whitespace() => words.extend(word.take()),
            _ => word.get_or_insert_default().push(c),
        }
    }

    if quote.is_some() {
        return None;
    }
    Some(words.into_iter().chain(word).map(OsString::from).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directives_count_in_the_first_column_and_before_the_first_command() {
        let script = "#!/bin/sh\n\n#SBATCH -J \"two words\" -c2 # why\n  #SBATCH -n3\n#SLURM settings\n#SLURM -H\n#SBATCH\t--comment='' -o $HOME/a\\ b\ntrue\n#SBATCH -N2\n";
        assert_eq!(
            directives(script.as_bytes()).unwrap(),
            ["-J", "two words", "-c2", "-H", "--comment=", "-o", "$HOME/a b"]
        );
    }

    #[test]
    fn an_indented_or_late_directive_is_refused() {
        let refusal = |lines: &str| {
            let checked = refuse_ignored_directive(format!("#!/bin/sh\n{lines}").as_bytes());
            checked.err().map(|failure| failure.message)
        };
        assert!(refusal(" #SBATCH -n2\n").unwrap().starts_with("line 2: `#SBATCH` is indented"));
        assert!(refusal("true\n#SBATCH -n2\n").unwrap().starts_with("line 3: `#SBATCH` follows"));
        for harmless in [
            "#SBATCH -n2\n##SBATCH -n3\ntrue\n# SBATCH -n4\n#SBATCH lines end above\n",
            "#SBATCH -n2\ntrue\n#SBATCH -n2\n",
            "sbatch <<END\n#!/bin/sh\n#SBATCH -n2\nEND\n",
            "echo '\n#SBATCH -n2' >> next.sh\n",
        ] {
            assert_eq!(refusal(harmless), None, "{harmless}");
        }
    }

    #[test]
    fn a_script_that_would_not_run_is_refused_with_the_reason() {
        for (script, why) in [
            (" \n", "empty"),
            ("echo hi\n", "#!"),
            ("\u{feff}#!/bin/sh\n", "byte-order mark"),
            ("#!/bin/sh\r\ntrue\r\n", "DOS line breaks"),
            ("#!/bin/sh\n#SBATCH -J 'a\n", "line 2"),
        ] {
            assert!(
                directives(script.as_bytes()).is_err_and(|found| found.contains(why)),
                "{script}"
            );
        }
    }
}
