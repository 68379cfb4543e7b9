//! Translates tones to styles of the terminal.

use ratatui::style::{Color, Modifier, Style};
use ratatui::text::Span;

use crate::show::color::{self, Tone};

/// A state in its color.
pub(super) fn state_span(state: &str) -> Span<'_> {
    Span::styled(state, style(color::of_state(state)))
}

pub(super) fn style(tone: Tone) -> Style {
    match tone {
        Tone::Good => Style::new().fg(Color::Green),
        Tone::Bad => Style::new().fg(Color::Red),
        Tone::Busy => Style::new().fg(Color::Cyan),
        Tone::Warning => Style::new().fg(Color::Yellow),
        Tone::Quiet => Style::new().add_modifier(Modifier::DIM),
        Tone::Normal => Style::new(),
    }
}
