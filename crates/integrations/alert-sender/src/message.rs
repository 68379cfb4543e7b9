//! What an alert says to people. Its sizes fit the smallest limit of any receiver, that of Discord.

/// The most bytes of the title, of the details, and of the output.
const TITLE_BYTES_MAX: usize = 200;
const DETAILS_BYTES_MAX: usize = 300;
const OUTPUT_BYTES_MAX: usize = 1_200;
/// The most lines of output.
const LINES_MAX: usize = 20;

/// A message. It has no control characters but the line breaks of its details and its output.
#[derive(Clone, Debug, Default)]
pub struct Message {
    pub(crate) title: String,
    pub(crate) details: String,
    pub(crate) output: String,
    pub(crate) link: String,
}

impl Message {
    /// The longest link that fits.
    pub const LINK_BYTES_MAX: usize = 240;

    /// A message with the last lines of this output. All but the title may be empty.
    pub fn new(title: &str, details: &[String], output: &str, link: &str) -> Message {
        let details = Vec::from_iter(details.iter().map(|line| printable(line))).join("\n");
        Message {
            title: start(printable(title), TITLE_BYTES_MAX),
            details: start(details, DETAILS_BYTES_MAX),
            output: last_lines(output),
            link: if link.len() <= Self::LINK_BYTES_MAX { printable(link) } else { String::new() },
        }
    }

    /// Quotes the last lines of both streams instead, so that neither displaces the other. Only a mail has room for that.
    #[must_use]
    pub fn with_streams(self, stdout: &str, stderr: &str) -> Message {
        let mut ends = Vec::from([stdout, stderr].map(last_lines));
        // The note on dropped output is in both streams.
        ends.dedup();
        let output = Vec::from_iter(ends.into_iter().filter(|end| !end.is_empty())).join("\n\n");
        Message { output, ..self }
    }

    /// The last lines of the output, as a terminal would show them.
    pub fn output(&self) -> &str {
        &self.output
    }

    /// All of it as paragraphs of plain text.
    pub(crate) fn text(&self) -> String {
        let parts = [&self.title, &self.details, &self.output, &self.link];
        Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty()).map(String::as_str))
            .join("\n\n")
    }
}

/// A line without colors and other control characters.
fn printable(line: &str) -> String {
    let mut pieces = line.split("\x1b[");
    let first = pieces.next();
    let is_parameter = |c: char| ('0'..='?').contains(&c);
    let rest =
        pieces.map(|piece| piece.trim_start_matches(is_parameter).get(1..).unwrap_or_default());
    let all = first.into_iter().chain(rest).flat_map(str::chars);
    all.map(|c| if c.is_control() { ' ' } else { c }).collect()
}

fn start(mut text: String, bytes_max: usize) -> String {
    if text.len() > bytes_max {
        text.truncate(text.floor_char_boundary(bytes_max - '…'.len_utf8()));
        text.push('…');
    }
    text
}

fn last_lines(output: &str) -> String {
    let shown = |line: &str| printable(line.trim_end().rsplit('\r').next().unwrap_or_default());
    let mut rest = output.trim_end().lines().rev();
    let mut lines = Vec::from_iter(rest.by_ref().take(LINES_MAX).map(shown));
    if rest.next().is_some() {
        lines.push("…".to_owned());
    }
    lines.reverse();
    let text = lines.join("\n");
    match text.len() {
        ..=OUTPUT_BYTES_MAX => text,
        length => format!("…{}", &text[text.ceil_char_boundary(length - OUTPUT_BYTES_MAX + 3)..]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_both_streams_have_is_quoted_once() {
        let message = Message::new("title", &[], "", "").with_streams("note\n", "note\n");
        assert_eq!(message.output(), "note");
    }

    #[test]
    fn output_is_the_end_of_what_a_terminal_would_show() {
        assert_eq!(last_lines("5%\r100%\r\n\x1b[1;31merror\x1b[0m:\0x\n\n"), "100%\nerror: x");
        let numbers = String::from_iter((1..=99).map(|number| format!("{number}\n")));
        assert!(last_lines(&numbers).starts_with("…\n80\n"));
        let long = last_lines(&("ä".repeat(5_000) + "end"));
        assert!(long.len() <= OUTPUT_BYTES_MAX && long.ends_with("äend"));
    }
}
