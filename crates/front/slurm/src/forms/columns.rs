//! Columns of a fixed width, and the formats of `squeue` and `sinfo` that describe them.

/// Slurm's clients ask for at most 256.
const WIDTH_MAX: usize = 4_096;

/// A piece of a line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Piece {
    Text(String),
    Field(char, Width),
    /// A field that is at least this wide.
    Padded(char, usize),
}

/// How a value is padded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Width {
    /// 0 for that of the value.
    pub(crate) chars: usize,
    pub(crate) is_right: bool,
}

impl Width {
    /// Parses `.18`, `20` or nothing.
    pub(crate) fn parse(text: &str) -> Option<Width> {
        let digits = text.strip_prefix('.').unwrap_or(text);
        let chars = if digits.is_empty() {
            0
        } else {
            digits.parse().ok().filter(|chars| *chars <= WIDTH_MAX)?
        };
        Some(Width { chars, is_right: text.starts_with('.') })
    }

    /// Appends the value. A longer one is cut, and then ends with `mark`.
    pub(crate) fn write(self, line: &mut String, value: &str, mark: &str) {
        let length = value.chars().count();
        if self.chars > 0 && length > self.chars {
            line.extend(value.chars().take(self.chars - mark.len()).chain(mark.chars()));
            return;
        }
        let padding = std::iter::repeat_n(' ', self.chars.saturating_sub(length));
        match self.is_right {
            true => line.extend(padding.chain(value.chars())),
            false => line.extend(value.chars().chain(padding)),
        }
    }
}

/// Parses `%.18i|%T`, in which only the letters that have a heading may be used.
pub(crate) fn parse(
    format: &str,
    heading: fn(char) -> Option<&'static str>,
) -> Result<Vec<Piece>, String> {
    let (mut pieces, mut rest) = (Vec::new(), format);
    while let Some((before, after)) = rest.split_once('%') {
        let mut letters =
            after.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.').chars();
        let width = &after[..after.len() - letters.as_str().len()];
        pieces.push(Piece::Text(before.to_owned()));
        pieces.push(match (letters.next(), Width::parse(width)) {
            (Some('%'), _) => Piece::Text("%".to_owned()),
            (Some(letter), Some(width)) if heading(letter).is_some() => Piece::Field(letter, width),
            (letter, _) => {
                return Err(format!(
                    "the field `%{width}{}` is not supported",
                    String::from_iter(letter)
                ));
            }
        });
        rest = letters.as_str();
    }
    pieces.push(Piece::Text(rest.to_owned()));
    Ok(pieces)
}

/// Appends a line with these values.
pub(crate) fn write(text: &mut String, pieces: &[Piece], value: impl Fn(char) -> String) {
    for piece in pieces {
        match piece {
            Piece::Text(piece) => text.push_str(piece),
            Piece::Field(letter, width) => width.write(text, &value(*letter), ""),
            Piece::Padded(letter, chars) => text.push_str(&format!("{:chars$}", value(*letter))),
        }
    }
    text.push('\n');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_padded_and_cut() {
        let pieces =
            parse("\"%i\"|%.6i|%6i|%.2i 5%%", |letter| (letter == 'i').then_some("")).unwrap();
        let mut text = String::new();
        write(&mut text, &pieces, |_| "äbc".to_owned());
        assert_eq!(text, "\"äbc\"|   äbc|äbc   |äb 5%\n");
        assert_eq!(parse("%.3q", |_| None), Err("the field `%.3q` is not supported".to_owned()));
    }
}
