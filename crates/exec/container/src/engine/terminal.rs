//! The terminal of this process, as the other end of the one that an engine makes.

use std::io;

use rustix::termios::{self, OptionalActions};
use serde_json::Value;

use super::client::Engine;

/// Passes keys on as they are. The engine's terminal echoes and edits.
pub(super) fn make_raw() -> io::Result<()> {
    let mut settings = termios::tcgetattr(io::stdin())?;
    settings.make_raw();
    Ok(termios::tcsetattr(io::stdin(), OptionalActions::Now, &settings)?)
}

/// Its rows and columns.
pub(super) fn size() -> Option<[u16; 2]> {
    termios::tcgetwinsize(io::stdin()).ok().map(|size| [size.ws_row, size.ws_col])
}

/// Gives its size to the terminal of `/containers/ID` or `/exec/ID`.
pub(super) fn resize(engine: &Engine, path: &str) {
    if let Some([rows, columns]) = size() {
        let _ = engine.call(&format!("POST {path}/resize?h={rows}&w={columns}"), &Value::Null);
    }
}
