//! A progress bar on stderr for long waits, if stderr is a terminal.
//!
//! It is redrawn a few times a second at most and leaves nothing behind. There is only one at a time, so that other
//! output to stderr can suspend it.

mod line;

use std::io::IsTerminal;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use line::BarLine;

/// The minimum time between two frames, to save bandwidth on slow lines.
const FRAME: Duration = Duration::from_millis(250);
/// How often the elapsed time is updated.
const TICK: Duration = Duration::from_secs(1);

/// The bar on the terminal.
static CURRENT_BAR: Mutex<Option<ProgressBar>> = Mutex::new(None);

fn current_bar() -> MutexGuard<'static, Option<ProgressBar>> {
    CURRENT_BAR.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Writes to the terminal with the bar suspended.
pub(crate) fn suspend_bar<T>(write: impl FnOnce() -> T) -> T {
    // `write` may itself print a note, so the lock must not be held meanwhile.
    let bar = current_bar().take();
    let Some(bar) = bar else { return write() };
    let written = bar.suspend(write);
    current_bar().get_or_insert(bar);
    written
}

/// A progress bar that appears with the first update.
pub(crate) struct Progress {
    terminal: bool,
    /// Kept when the bar is removed for a question and drawn again.
    started_at: Instant,
    bar: Option<ProgressBar>,
    last_drawn: Option<Instant>,
}

impl Progress {
    pub(crate) fn new() -> Progress {
        let dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        Progress::on(std::io::stderr().is_terminal() && !dumb)
    }

    fn on(terminal: bool) -> Progress {
        Progress { terminal, started_at: Instant::now(), bar: None, last_drawn: None }
    }

    /// Whether there is a terminal to show the bar on.
    pub(crate) fn is_visible(&self) -> bool {
        self.terminal
    }

    /// Shows `3 of 100 ended`, or only the elapsed time if there is just one.
    pub(crate) fn update(&mut self, what: &str, done: u64, total: u64) {
        self.draw(count_template(what, total), done, Some(total));
    }

    /// Shows the number of bytes, with the total if it is known.
    pub(crate) fn bytes(&mut self, what: &str, done: u64, total: Option<u64>) {
        self.draw(bytes_template(what, total), done, total);
    }

    /// Removes the bar; returns whether there was one.
    pub(crate) fn clear(&mut self) -> bool {
        self.last_drawn = None;
        let bar = self.bar.take();
        if bar.is_some() {
            current_bar().take();
        }
        bar.inspect(ProgressBar::finish_and_clear).is_some()
    }

    /// An update too soon after the last frame is shown with the next one.
    fn draw(&mut self, template: String, done: u64, total: Option<u64>) {
        let due = self.last_drawn.is_none_or(|last_drawn| last_drawn.elapsed() >= FRAME);
        let Some(bar) = self.bar(template) else { return };
        // With a steady tick this does not draw by itself.
        bar.set_position(done);
        if !due {
            return;
        }
        match total {
            Some(total) => bar.set_length(total),
            None => bar.unset_length(),
        }
        self.last_drawn = Some(Instant::now());
    }

    fn bar(&mut self, template: String) -> Option<&ProgressBar> {
        if !self.terminal {
            return None;
        }
        Some(self.bar.get_or_insert_with(|| {
            let target = ProgressDrawTarget::term_like(Box::new(BarLine::default()));
            let bar = ProgressBar::with_draw_target(None, target);
            let bar = bar.with_elapsed(self.started_at.elapsed());
            bar.set_style(style(&template));
            bar.enable_steady_tick(TICK);
            current_bar().replace(bar.clone());
            bar
        }))
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.clear();
    }
}

fn count_template(what: &str, total: u64) -> String {
    match total {
        0 | 1 => "waiting, {elapsed}".to_owned(),
        _ => format!("{{bar:24}} {{pos}} of {{len}} {what}, {{elapsed}}"),
    }
}

fn bytes_template(what: &str, total: Option<u64>) -> String {
    match total {
        Some(_) => format!("{{bar:24}} {{binary_bytes}} of {{binary_total_bytes}} {what}"),
        None => format!("{{binary_bytes}} {what}, {{elapsed}}"),
    }
}

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).expect("the templates are valid").progress_chars("=> ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn templates_are_valid() {
        for template in [
            count_template("ended", 1),
            count_template("ended", 7),
            bytes_template("sent", None),
            bytes_template("sent", Some(9)),
        ] {
            style(&template);
        }
    }

    #[test]
    fn without_a_terminal_there_is_no_bar() {
        let mut progress = Progress::on(false);
        progress.update("ended", 1, 2);
        progress.bytes("sent", 1, None);
        assert!(progress.bar.is_none() && !progress.clear());
    }
}
