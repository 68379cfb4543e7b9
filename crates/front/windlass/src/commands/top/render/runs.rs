//! The main view: nodes, and the runs below them.

use model::{Counted, text};
use proto::api::{NodeStatus, RunSummary};
use ratatui::buffer::Buffer;
use ratatui::layout::{Alignment, Constraint, Layout, Rect};
use ratatui::style::Modifier;
use ratatui::text::{Line, Span};
use ratatui::widgets::{Cell, Paragraph, Row, StatefulWidget, Table, TableState, Widget};

use super::super::state::State;
use super::style::{state_span, style};
use crate::commands::ps;
use crate::show::color::Tone;
use crate::show::table::{are_several, name_width, printable, truncate, width};

/// Nodes take at most this fraction of the screen.
const NODES_PART: u16 = 4;
const BAR: usize = 12;
/// Bars are drawn from this width on.
const BAR_FROM: u16 = 100;
/// A column that is only shown if a run has failed elements.
const FAILED: &str = "FAILED";

/// Which optional columns the table of runs has.
#[derive(Clone, Copy)]
struct OptionalColumns {
    failed: bool,
    gpus: bool,
    owner: bool,
}

pub(super) fn render(state: &State, area: Rect, buffer: &mut Buffer) {
    let nodes = state.snapshot.as_ref().map_or(&[][..], |snapshot| &snapshot.nodes);
    let height = u16::try_from(nodes.len()).unwrap_or(u16::MAX).min(area.height / NODES_PART);
    let rows = [Constraint::Length(height), Constraint::Length(1), Constraint::Fill(1)];
    let [top, _, rest] = Layout::vertical(rows).areas(area);
    let most = name_width(usize::from(area.width));
    let name = nodes.iter().map(|node| width(&node.name)).max().unwrap_or(0).min(most);
    let bars = area.width >= BAR_FROM;
    let lines: Vec<_> = nodes.iter().map(|one| node(one, name, bars)).collect();
    Paragraph::new(lines).render(top, buffer);
    runs(state, rest, buffer);
}

fn node(node: &NodeStatus, room: usize, bars: bool) -> Line<'_> {
    let mut name = truncate(&node.name, room);
    name.push_str(&" ".repeat(room.saturating_sub(width(&name)) + 2));

    let total = node.capacity.clone().unwrap_or_default();
    let taken = node.reserved.clone().unwrap_or_default();
    let bar = |taken: u64, total: u64| {
        let full = (BAR as u64 * taken).checked_div(total.max(taken)).unwrap_or(0) as usize;
        if bars {
            format!("[{}{}] ", "#".repeat(full), " ".repeat(BAR - full))
        } else {
            String::new()
        }
    };
    let gpus = match [&taken, &total].map(|of| Counted::from(of).get(model::gpus::NAME)) {
        [_, 0] => String::new(),
        // GPUs are counted in thousandths, like CPUs.
        [taken, total] => {
            format!("  gpus {}{}/{}", bar(taken, total), text::cpus(taken), text::cpus(total))
        }
    };

    Line::from(vec![
        Span::styled(name, Modifier::BOLD),
        state_span(&node.state),
        Span::raw(format!(
            "  cpus {}{}/{}{gpus}  memory {}/{}  running {}  waiting {}",
            bar(taken.cpu_milli, total.cpu_milli),
            text::cpus(taken.cpu_milli),
            text::cpus(total.cpu_milli),
            text::size(taken.memory_bytes),
            text::size(total.memory_bytes),
            node.running,
            node.waiting,
        )),
    ])
}

fn runs(state: &State, area: Rect, buffer: &mut Buffer) {
    let shown = state.runs();
    if shown.is_empty() {
        let why = if state.snapshot.is_none() {
            ""
        } else if state.filter.is_empty() {
            "no runs yet: `windlass run -- echo hello` makes one"
        } else {
            "no run has these words; esc shows all"
        };
        Line::styled(why, style(Tone::Quiet)).render(area, buffer);
        return;
    }

    let title = match state.filter.as_str() {
        "" => "COMMAND".to_owned(),
        filter => format!("COMMAND (only `{filter}`)"),
    };
    let optional = OptionalColumns {
        failed: shown.iter().any(|run| ps::some_have_failed(run)),
        gpus: shown.iter().any(|run| ps::has_gpus(run)),
        owner: are_several(shown.iter().map(|run| &run.owner)),
    };
    let names = name_width(usize::from(area.width));
    let widest = |cell: &dyn Fn(&RunSummary) -> String, head: &str| {
        let widths = shown.iter().map(|run| width(&cell(run)));
        Constraint::Length(widths.max().unwrap_or(0).max(head.len()) as u16)
    };

    let mut columns = vec![
        (right("RUN".into()), widest(&|run| run.run.to_string(), "RUN")),
        (Cell::from("NAME"), widest(&|run| name(run, names), "NAME")),
        (Cell::from("STATE"), Constraint::Length(9)),
        (right("DONE".into()), widest(&done, "DONE")),
        (right("TOOK".into()), Constraint::Length(8)),
    ];
    if optional.failed {
        columns.push((right(FAILED.into()), widest(&ps::failures, FAILED)));
    }
    if optional.gpus {
        columns.push((right("GPUS".into()), widest(&ps::gpus, "GPUS")));
    }
    if optional.owner {
        columns.push((Cell::from("OWNER"), widest(&|run| printable(&run.owner), "OWNER")));
    }
    columns.push((Cell::from(title), Constraint::Fill(1)));

    let (head, widths): (Vec<_>, Vec<_>) = columns.into_iter().unzip();
    let rows = shown.iter().map(|run| row(run, names, state.now_ms, optional));
    let table = Table::new(rows, widths)
        .header(Row::new(head).style(Modifier::BOLD))
        .row_highlight_style(Modifier::REVERSED);
    let mut at = TableState::default().with_selected(Some(state.position()));
    StatefulWidget::render(table, area, buffer, &mut at);
}

fn row(run: &RunSummary, names: usize, now_ms: u64, optional: OptionalColumns) -> Row<'_> {
    let mut cells = vec![
        right(run.run.to_string()),
        Cell::from(name(run, names)),
        Cell::from(state_span(json::shown_state(run))),
        right(done(run)),
        right(ps::took(run, now_ms)),
    ];
    if optional.failed {
        cells.push(right(ps::failures(run)));
    }
    if optional.gpus {
        cells.push(right(ps::gpus(run)));
    }
    if optional.owner {
        cells.push(Cell::from(printable(&run.owner)));
    }
    cells.push(Cell::from(printable(&crate::commands::ps::command(run))));
    Row::new(cells)
}

fn right(text: String) -> Cell<'static> {
    Cell::from(Line::from(text).alignment(Alignment::Right))
}

fn name(run: &RunSummary, most: usize) -> String {
    match crate::show::title::of(run).as_str() {
        "" => "-".to_owned(),
        name => truncate(name, most),
    }
}

fn done(run: &RunSummary) -> String {
    format!("{}/{}", ps::done(run), run.elements)
}
