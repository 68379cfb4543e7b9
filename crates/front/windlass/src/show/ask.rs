//! Asks the user for confirmation.

use std::io::{BufRead, IsTerminal, Write};

use crate::failure::Failure;

/// Whether the user can be asked.
pub(crate) fn is_possible() -> bool {
    std::io::stdin().is_terminal()
}

/// Returns whether the answer is yes; anything else means no.
pub(crate) fn confirm(question: &str) -> Result<bool, Failure> {
    let failed = |error| Failure::new(format!("cannot ask: {error}"));
    let mut stderr = std::io::stderr().lock();
    write!(stderr, "{question} [y/N] ").map_err(failed)?;
    stderr.flush().map_err(failed)?;
    let mut answer = String::new();
    std::io::stdin().lock().read_line(&mut answer).map_err(failed)?;
    Ok(matches!(answer.trim(), "y" | "Y" | "yes"))
}

/// Asks for a line that the terminal does not show.
pub(crate) fn hidden(question: &str) -> Result<String, Failure> {
    use crossterm::event::{self, KeyCode, KeyModifiers};
    let read = || {
        let mut line = String::new();
        loop {
            let Some(key) = event::read()?.as_key_press_event() else { continue };
            match (key.code, key.modifiers.contains(KeyModifiers::CONTROL)) {
                (KeyCode::Enter, _) | (KeyCode::Char('d' | 'j'), true) => return Ok(line),
                (KeyCode::Char('c'), true) => return Err(std::io::ErrorKind::Interrupted.into()),
                (KeyCode::Char('u'), true) => line.clear(),
                (KeyCode::Backspace, _) => _ = line.pop(),
                (KeyCode::Tab, _) => line.push('\t'),
                (KeyCode::Char(c), false) => line.push(c),
                _ => {}
            }
        }
    };
    // In raw mode Ctrl-C is a key, so the terminal is restored after it too.
    let line = crossterm::terminal::enable_raw_mode().and_then(|()| {
        eprint!("{question}");
        read()
    });
    let _ = crossterm::terminal::disable_raw_mode();
    eprintln!();
    line.map_err(|error| Failure::new(format!("cannot ask: {error}")))
}
