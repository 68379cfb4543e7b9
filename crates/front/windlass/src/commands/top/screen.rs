//! Takes over the terminal, draws changes, and restores the terminal on every way out.

use std::io;

use ratatui::DefaultTerminal;
use ratatui::buffer::Buffer;
use ratatui::layout::Rect;

use super::render;
use super::state::State;
use crate::failure::Failure;
use crate::show::{color, out};

/// The exit code of a Rust process after a panic.
const PANICKED: i32 = 101;

/// The alternate screen of the terminal. It is left on drop and after a panic.
pub(super) struct Screen {
    terminal: DefaultTerminal,
    shown: Option<Buffer>,
    colored: bool,
}

impl Screen {
    pub(super) fn open() -> Result<Screen, Failure> {
        let terminal = ratatui::try_init()
            .map_err(|error| Failure::new(format!("cannot use the terminal: {error}")))?;
        exit_on_panic();
        out::set_full_screen(true);
        Ok(Screen { terminal, shown: None, colored: color::on_stdout() })
    }

    /// Draws changes; sends nothing if there are none.
    pub(super) fn draw(&mut self, state: &State) -> io::Result<()> {
        let area = Rect::from((ratatui::layout::Position::ORIGIN, self.terminal.size()?));
        let wanted = picture(state, area, self.colored);
        if self.shown.as_ref() == Some(&wanted) {
            return Ok(());
        }
        self.terminal.draw(|frame| {
            let area = frame.area();
            let picture = if area == wanted.area {
                wanted.clone()
            } else {
                picture(state, area, self.colored)
            };
            frame.buffer_mut().merge(&picture);
        })?;
        self.shown = Some(wanted);
        Ok(())
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        ratatui::restore();
        out::set_full_screen(false);
    }
}

/// Restores the terminal and exits on a panic in any thread. Otherwise the other threads would continue and draw over
/// the restored screen.
fn exit_on_panic() {
    let previous_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        previous_hook(panic);
        std::process::exit(PANICKED);
    }));
}

/// The complete content of the screen.
fn picture(state: &State, area: Rect, colored: bool) -> Buffer {
    let mut buffer = Buffer::empty(area);
    render::render(state, area, &mut buffer);
    if !colored {
        for cell in &mut buffer.content {
            cell.fg = ratatui::style::Color::Reset;
        }
    }
    buffer
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::io::Read;
    use std::process::Command;

    use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
    use rustix::termios::{LocalModes, Winsize, tcgetattr, tcsetwinsize};

    use super::*;

    /// Set if this test runs inside the terminal.
    const INSIDE: &str = "WINDLASS_TEST_PANIC";
    const OWN_SCREEN: &str = "\x1b[?1049l";

    /// The test starts itself in a new terminal, because the panic hook affects the whole process.
    #[test]
    fn a_panic_restores_the_terminal() {
        if std::env::var_os(INSIDE).is_some() {
            let mut screen = Screen::open().expect("a terminal is there");
            screen.draw(&State::new("127.0.0.1:1".into())).unwrap();
            // A panic in the test's own thread would only end the test.
            let beside = std::thread::spawn(|| panic!("on purpose"));
            drop(beside.join());
            loop {
                std::thread::park();
            }
        }
        let master = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
        grantpt(&master).unwrap();
        unlockpt(&master).unwrap();
        let size = Winsize { ws_row: 24, ws_col: 80, ws_xpixel: 0, ws_ypixel: 0 };
        tcsetwinsize(&master, size).unwrap();
        let name = ptsname(&master, Vec::new()).unwrap().into_string().unwrap();
        let slave = || File::options().read(true).write(true).open(&name).unwrap();
        // Keep it open to inspect the terminal modes after the process has exited.
        let own = slave();
        let cooked = LocalModes::ECHO | LocalModes::ICANON | LocalModes::ISIG;
        assert!(tcgetattr(&own).unwrap().local_modes.contains(cooked));

        let this = format!("{}::a_panic_restores_the_terminal", module_path!());
        let (_, this) = this.split_once("::").unwrap();
        let mut command = Command::new("setsid");
        command.arg("--ctty").arg(std::env::current_exe().unwrap());
        command.args(["--exact", this, "--nocapture"]).env(INSIDE, "1").env("TERM", "xterm");
        let mut inside = command.stdin(slave()).stdout(slave()).stderr(slave()).spawn().unwrap();
        // `command` holds the terminal open.
        drop(command);
        let shown = std::thread::spawn(move || {
            let mut master = File::from(master);
            let mut shown = Vec::new();
            let mut piece = [0; 4096];
            while let Ok(length @ 1..) = master.read(&mut piece) {
                shown.extend_from_slice(&piece[..length]);
            }
            String::from_utf8_lossy(&shown).into_owned()
        });
        assert_eq!(inside.wait().unwrap().code(), Some(PANICKED));
        let modes = tcgetattr(&own).unwrap().local_modes;
        drop(own);
        let shown = shown.join().unwrap();
        assert!(modes.contains(cooked), "{modes:?} {shown:?}");
        let back = shown.find(OWN_SCREEN).unwrap_or_else(|| panic!("not restored: {shown:?}"));
        assert!(shown[..back].contains("windlass top"), "{shown:?}");
        // The panic message is printed on the normal screen.
        assert!(shown[back..].contains("on purpose"), "{shown:?}");
    }
}
