//! Tells the lines of a script from those of its here-documents and strings, which may hold another script.
//!
//! This is no parser of any language. In doubt a line counts as text, so that no valid script is refused.

/// A text of several lines that has begun.
enum Text {
    /// It ends with this quote.
    Quoted(char),
    /// It ends with a line that has only this word.
    HereDocument(String),
}

/// The lines that begin outside of any text, with their numbers.
///
/// They end at a second `#!/`: the rest is another script, which a tool has wrapped or a command extracts.
pub(super) fn own_lines(script: &str) -> Vec<(usize, &str)> {
    let mut own = Vec::new();
    let mut open = None;
    for (line, number) in script.lines().zip(1..) {
        open = match open {
            Some(Text::HereDocument(end)) if line.trim() == end => None,
            Some(Text::HereDocument(end)) => Some(Text::HereDocument(end)),
            Some(Text::Quoted(quote)) => open_after(line, Some(quote)),
            None => {
                own.push((number, line));
                open_after(line, None)
            }
        };
        if number > 1 && open.is_none() && line.contains("#!/") {
            break;
        }
    }
    own
}

/// The text that goes on after a line which begins inside of `quote`.
fn open_after(line: &str, mut quote: Option<char>) -> Option<Text> {
    let mut letters = line.char_indices();
    while let Some((at, letter)) = letters.next() {
        let (before, rest) = line.split_at(at);
        match (letter, quote) {
            ('\\', None | Some('"')) => {
                letters.next();
            }
            (_, Some(open)) if letter == open => quote = None,
            ('"' | '\'', None) => quote = Some(letter),
            ('#', None) if before.is_empty() || before.ends_with(char::is_whitespace) => break,
            ('<', None) if !before.ends_with('<') => {
                if let Some(end) = end_of_here_document(rest) {
                    return Some(Text::HereDocument(end));
                }
            }
            _ => {}
        }
    }
    quote.map(Text::Quoted)
}

/// `END` for a text that begins with `<<END` or `<<- 'END'`.
fn end_of_here_document(text: &str) -> Option<String> {
    let word = text.strip_prefix("<<")?.trim_start_matches(['-', '~']).trim_start();
    let is_gap = |letter: char| letter.is_whitespace() || "<>|&;)".contains(letter);
    let end = word.split(is_gap).next()?.replace(['"', '\'', '\\'], "");
    if end.is_empty() { None } else { Some(end) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn here_documents_strings_and_a_second_script_are_left_out() {
        let check = |script: &str, expected: &[usize]| {
            let numbers: Vec<_> = own_lines(script).iter().map(|(number, _)| *number).collect();
            assert_eq!(numbers, expected, "{script}");
        };
        check("cat <<END > job.sh\n#!/bin/sh\nit's\nEND\nb", &[1, 5]);
        check("sbatch <<- 'END'\n\ta\n\tEND\nb", &[1, 4]);
        check("echo \"#!/bin/sh\n\\\" it's\n\" | sbatch\nb", &[1, 4]);
        check("text = '''\na\n'''\nb", &[1, 4]);
        check("a # it's\nread b <<< $c\necho $# '\ne'\nf", &[1, 2, 3, 5]);
        check("#!/bin/sh\n#! a comment\n#!/bin/sh\nb", &[1, 2, 3]);
    }
}
