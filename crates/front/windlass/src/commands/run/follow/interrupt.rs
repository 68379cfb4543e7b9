//! Asks the user what Ctrl-C is supposed to do.
//!
//! It reads a line rather than a key press, so the terminal mode stays unchanged and never has to be restored.

use std::io::{IsTerminal, Write};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::stdio;
use tokio::signal::unix::Signal;
use tokio::sync::mpsc::{self, Receiver};

/// The user's choice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    Cancel,
    Leave,
    Wait,
}

const QUESTION: &str = "cancel the run (c), leave it running (d), keep waiting (w)? ";

/// Whether the user can be asked. A background job must not read from the terminal.
pub(super) fn can_ask() -> bool {
    let foreground = || rustix::termios::tcgetpgrp(stdio::stdin()).ok();
    std::io::stdin().is_terminal()
        && std::io::stderr().is_terminal()
        && foreground() == Some(rustix::process::getpgrp())
}

/// Asks until there is a valid answer. Another Ctrl-C cancels the run, and end of input keeps waiting.
pub(super) async fn ask(interrupts: &mut Signal, line_is_empty: bool) -> Answer {
    // The terminal has printed `^C`, either on the line of the bar, which is cleared, or on a line of its own.
    say(&format!("{}{QUESTION}", if line_is_empty { "" } else { "\n" }));
    let mut lines = lines();
    loop {
        let line = tokio::select! {
            line = lines.recv() => line,
            _ = interrupts.recv() => {
                say("\n");
                return Answer::Cancel;
            }
        };
        match line.as_deref().map(parse_answer) {
            Some(Some(answer)) => return answer,
            Some(None) => say(QUESTION),
            None => {
                say("\n");
                return Answer::Wait;
            }
        }
    }
}

/// Reads lines from the terminal until it is closed or the receiver is dropped. Anything typed later is left for the
/// next program.
fn lines() -> Receiver<String> {
    let (sender, lines) = mpsc::channel(1);
    std::thread::spawn(move || {
        while !sender.is_closed() {
            if !is_readable() {
                continue;
            }
            let mut line = [0; 256];
            // A readable terminal has a complete line or has reached its end.
            let Ok(length @ 1..) = rustix::io::read(stdio::stdin(), &mut line) else { return };
            let line = String::from_utf8_lossy(&line[..length]).into_owned();
            if sender.blocking_send(line).is_err() {
                return;
            }
        }
    });
    lines
}

/// Waits a moment for input, so that the read does not block.
fn is_readable() -> bool {
    let moment = Timespec { tv_sec: 0, tv_nsec: 100_000_000 };
    let stdin = stdio::stdin();
    let mut fds = [PollFd::new(&stdin, PollFlags::IN)];
    poll(&mut fds, Some(&moment)).is_ok_and(|ready| ready > 0)
}

fn parse_answer(line: &str) -> Option<Answer> {
    match line.trim().to_lowercase().as_str() {
        "c" | "cancel" => Some(Answer::Cancel),
        "d" | "leave" | "detach" => Some(Answer::Leave),
        "w" | "wait" => Some(Answer::Wait),
        _ => None,
    }
}

fn say(text: &str) {
    let mut stderr = std::io::stderr().lock();
    let _ = stderr.write_all(text.as_bytes()).and_then(|()| stderr.flush());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_a_letter_or_a_word() {
        assert_eq!(parse_answer("c\n"), Some(Answer::Cancel));
        assert_eq!(parse_answer(" D \n"), Some(Answer::Leave));
        assert_eq!(parse_answer("wait\n"), Some(Answer::Wait));
        assert_eq!(parse_answer("\n"), None);
        assert_eq!(parse_answer("yes\n"), None);
    }
}
