//! Shows commands that contain words which are not UTF-8, such as names of files.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use model::words::{quoted_bytes, shell_line};
use proto::job::Task;

/// A word as text, in which bytes that are not UTF-8 are written as `\xNN`.
pub(crate) fn readable(word: &OsStr) -> String {
    let mut text = String::new();
    for chunk in word.as_bytes().utf8_chunks() {
        text.push_str(chunk.valid());
        for byte in chunk.invalid() {
            text.push_str(&format!("\\x{byte:02x}"));
        }
    }
    text
}

/// The command of a task, quoted for a shell, so that it can be copied and run.
pub(crate) fn line(task: &Task) -> String {
    let raw_words = task.process.as_ref().map_or(&[][..], |process| &process.raw_words);
    if raw_words.is_empty() {
        return shell_line(task.command.iter().map(String::as_str));
    }
    let word = |(position, word): (u32, &String)| match raw_words
        .iter()
        .find(|raw| raw.position == position)
    {
        Some(raw) => quoted_bytes(&raw.word),
        None => shell_line([word.as_str()]),
    };
    (0..).zip(&task.command).map(word).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use proto::job::{Process, RawWord};

    use super::*;

    #[test]
    fn bytes_that_are_not_text_are_readable_and_can_be_pasted() {
        let raw = b"it's\xe4\x317";
        assert_eq!(readable(OsStr::from_bytes(raw)), r"it's\xe417");
        assert_eq!(readable(OsStr::new("größe")), "größe");
        let words = ["ls", "a b", r"it's\xe417"].map(str::to_owned);
        let raw_words = vec![RawWord { position: 2, word: raw.to_vec() }];
        let process = Some(Box::new(Process { raw_words, ..Default::default() }));
        let task = Task { command: words.to_vec(), process, ..Default::default() };
        assert_eq!(line(&task), r"ls 'a b' $'it\'s\34417'");
        assert_eq!(line(&Task { process: None, ..task }), r"ls 'a b' 'it'\''s\xe417'");
    }
}
