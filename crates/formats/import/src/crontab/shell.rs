//! Splits a shell command roughly into its simple commands.
//!
//! This is enough for advice and for a readable name. It must never decide what runs: the shell
//! gets the text as it is.

/// A command line.
pub(super) struct Script {
    pub(super) commands: Vec<Command>,
    /// Whether all quotes and parentheses are closed.
    pub(super) is_complete: bool,
}

/// A program with its arguments.
#[derive(Default)]
pub(super) struct Command {
    pub(super) words: Vec<String>,
    /// The files that its output is redirected to.
    pub(super) outputs: Vec<String>,
    /// The operator after it, such as `&&`; empty for the last one.
    pub(super) operator: &'static str,
    /// Whether it has bash's `&>`.
    pub(super) redirects_both: bool,
}

const OPERATORS: [&str; 6] = ["&&", "||", "|&", "|", ";", "&"];
const REDIRECTIONS: [&str; 8] = ["&>>", "&>", ">>", ">&", ">|", ">", "<&", "<"];

pub(super) fn parse(text: &str) -> Script {
    let mut script = Script { commands: Vec::new(), is_complete: true };
    let mut command = Command::default();
    let mut redirection = None;
    let mut rest = text.trim_start();

    while !rest.is_empty() && !rest.starts_with('#') {
        let unnumbered = rest.trim_start_matches(|c: char| c.is_ascii_digit());
        if let Some(sign) = REDIRECTIONS.into_iter().find(|sign| unnumbered.starts_with(sign)) {
            command.redirects_both |= sign.starts_with('&');
            redirection = Some(sign);
            rest = &unnumbered[sign.len()..];
        } else if let Some(operator) = OPERATORS.into_iter().find(|sign| rest.starts_with(sign)) {
            script.commands.push(Command { operator, ..std::mem::take(&mut command) });
            rest = &rest[operator.len()..];
        } else {
            let length = word_length(rest);
            script.is_complete &= length.is_some();
            let (word, after) = rest.split_at(length.unwrap_or(rest.len()));
            match redirection.take() {
                Some(sign) if sign.starts_with('<') || sign.ends_with('&') => {}
                Some(_) => command.outputs.push(word.replace(['"', '\''], "")),
                None => command.words.push(word.replace(['"', '\''], "")),
            }
            rest = after;
        }
        rest = rest.trim_start();
    }

    if !command.words.is_empty() {
        script.commands.push(command);
    }
    script
}

/// The length of the first word; `None` if a quote or a parenthesis stays open.
fn word_length(text: &str) -> Option<usize> {
    let mut closers = Vec::new();
    let mut chars = text.char_indices();
    while let Some((at, c)) = chars.next() {
        match (closers.last().copied(), c) {
            (Some(closer), _) if closer == c => drop(closers.pop()),
            (Some('\''), _) => {}
            (_, '\\') => drop(chars.next()),
            (_, '(') if text[..at].ends_with(['$', '(']) => closers.push(')'),
            (_, '{') if text[..at].ends_with('$') => closers.push('}'),
            (_, '`') => closers.push(c),
            (Some('"'), _) => {}
            (_, '"' | '\'') => closers.push(c),
            (None, ' ' | '\t' | '&' | '|' | ';' | '<' | '>') => return Some(at),
            _ => {}
        }
    }
    closers.is_empty().then_some(text.len())
}

/// The last part of a path.
pub(super) fn base_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}
