//! Columns of a fixed width, and the formats of `squeue` and `sinfo` that describe them.

use client::failure::Failure;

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
        if self.is_right {
            line.extend(padding.chain(value.chars()))
        } else {
            line.extend(value.chars().chain(padding))
        }
    }
}

/// Parses `%.18i|%T`, in which only the letters that have a heading may be used.
fn parse(
    format: &str,
    heading: impl Fn(char) -> Option<&'static str>,
) -> Result<Vec<Piece>, String> {
    let mut pieces = Vec::new();
    let mut rest = format;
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

/// The fields of a command: the letter of each in `-o`, its name in `-O`, and its heading. A field that Slurm gives no
/// letter has one here that is not ASCII.
pub(crate) struct Fields(pub(crate) &'static [(char, &'static str, &'static str)]);

impl Fields {
    pub(crate) fn heading(&self, letter: char) -> Option<&'static str> {
        self.0.iter().find(|(own, ..)| *own == letter).map(|(.., heading)| *heading)
    }

    /// Each as `%i JobArrayID`.
    pub(crate) fn names(&self) -> Vec<String> {
        let name = |(letter, name, _): &(char, &str, &str)| {
            if letter.is_ascii() {
                format!("%{letter} {name}").trim_end().to_owned()
            } else {
                (*name).to_owned()
            }
        };
        self.0.iter().map(name).collect()
    }

    /// Parses the value of `-O`, or else that of `-o`.
    pub(crate) fn parse(
        &self,
        by_name: Option<&str>,
        by_letter: &str,
    ) -> Result<Vec<Piece>, Failure> {
        let pieces = match by_name {
            Some(fields) => self.by_name(fields),
            None if by_letter == "%all" => Err("the field `%all` is not supported".to_owned()),
            None => parse(
                by_letter,
                |letter| if letter.is_ascii() { self.heading(letter) } else { None },
            ),
        };
        pieces
            .map_err(|why| Failure::new(why).hint(format!("there are {}", self.names().join(", "))))
    }

    /// Parses `Name,State:.10|`. A column without a suffix ends with a space, and one without a width is not cut, since
    /// programs split these lines.
    fn by_name(&self, fields: &str) -> Result<Vec<Piece>, String> {
        let mut pieces = Vec::new();
        for field in fields.split(',').filter(|field| !field.is_empty()) {
            let (name, rest) =
                field.split_once(':').map_or((field, None), |(name, rest)| (name, Some(rest)));
            let suffix = rest
                .unwrap_or_default()
                .trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
            let width = rest.map(|rest| Width::parse(&rest[..rest.len() - suffix.len()]));
            let letter =
                self.0.iter().find(|(_, own, _)| !own.is_empty() && own.eq_ignore_ascii_case(name));
            pieces.push(match (letter.map(|(letter, ..)| *letter), width) {
                (Some(letter), None) => Piece::Padded(letter, 19),
                (Some(letter), Some(Some(width))) => Piece::Field(letter, width),
                _ => return Err(format!("the field `{field}` is not supported")),
            });
            pieces.push(Piece::Text(if suffix.is_empty() { " " } else { suffix }.to_owned()));
        }
        Ok(pieces)
    }

    /// Sorts by the letters of `--sort`, such as `P,-i`.
    pub(crate) fn sort<T>(
        &self,
        rows: &mut [T],
        keys: &str,
        value: impl Fn(&T, char) -> String,
    ) -> Result<(), Failure> {
        for key in keys.rsplit(',').filter(|key| !key.is_empty()) {
            let letter = key.chars().last().filter(|letter| self.heading(*letter).is_some());
            let letter = letter.ok_or_else(|| {
                Failure::new(format!("--sort: the field `{key}` is not supported"))
            })?;

            // A longer number or time is a larger one.
            let order = |row: &T| {
                let value = value(row, letter);
                let length = if value.starts_with(|c: char| c.is_ascii_digit()) {
                    value.split('_').next().map_or(0, str::len)
                } else {
                    usize::MAX
                };
                (length, value)
            };
            if key.starts_with('-') {
                rows.sort_by_cached_key(|row| std::cmp::Reverse(order(row)))
            } else {
                rows.sort_by_cached_key(order)
            }
        }
        Ok(())
    }
}

/// The letters of the fields among these pieces.
pub(crate) fn letters(pieces: &[Piece]) -> impl Iterator<Item = char> {
    pieces.iter().filter_map(|piece| match piece {
        Piece::Field(letter, _) | Piece::Padded(letter, _) => Some(*letter),
        Piece::Text(_) => None,
    })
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
