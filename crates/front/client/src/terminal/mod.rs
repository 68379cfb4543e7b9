//! The caller's terminal, as the other end of one in a task.

mod session;

use std::io::{self, IsTerminal, Read};

use proto::job::{ExecInput, TerminalSize, exec_input};
use rustix::termios::{self, OptionalActions, Termios};
pub use session::Session;

use crate::failure::Failure;

/// The command that opens the user's shell, or in a container whichever it has.
pub const SHELL: [&str; 3] = [
    "/bin/sh",
    "-c",
    r#"case $SHELL in */nologin|*/false) SHELL=;; esac; exec "$(command -v "$SHELL" || command -v bash || echo /bin/sh)""#,
];

/// Whether standard input and output are a terminal.
pub fn is_there() -> bool {
    io::stdin().is_terminal() && io::stdout().is_terminal()
}

/// Its size.
pub fn size() -> TerminalSize {
    match termios::tcgetwinsize(io::stdin()).ok().filter(|size| size.ws_col > 0) {
        Some(size) => TerminalSize { rows: size.ws_row.into(), columns: size.ws_col.into() },
        None => TerminalSize { rows: 24, columns: 80 },
    }
}

/// Passes keys on as they are typed, until it is dropped.
pub struct RawMode(Termios);

impl RawMode {
    /// Turns it on.
    pub fn enter() -> Result<RawMode, Failure> {
        let before = termios::tcgetattr(io::stdin()).map_err(unusable)?;
        let mut raw = before.clone();
        raw.make_raw();
        termios::tcsetattr(io::stdin(), OptionalActions::Now, &raw).map_err(unusable)?;
        Ok(RawMode(before))
    }
}

impl Drop for RawMode {
    fn drop(&mut self) {
        let _ = termios::tcsetattr(io::stdin(), OptionalActions::Now, &self.0);
    }
}

/// The failure of a call about the terminal.
pub fn unusable(error: impl Into<io::Error>) -> Failure {
    Failure::new(format!("cannot use the terminal: {}", error.into()))
}

/// Reads standard input on a thread that ends with the process. The last piece is empty, unless `send` refuses one.
pub fn read_stdin(mut send: impl FnMut(ExecInput) -> bool + Send + 'static) {
    std::thread::spawn(move || {
        let mut buffer = vec![0; 32 << 10];
        loop {
            let length = io::stdin().read(&mut buffer).unwrap_or(0);
            let kind = Some(exec_input::Kind::Stdin(buffer[..length].to_vec()));
            if !send(ExecInput { kind }) || length == 0 {
                return;
            }
        }
    });
}

/// The message that tells the other end of the size.
pub fn resized() -> ExecInput {
    ExecInput { kind: Some(exec_input::Kind::Resize(size())) }
}
