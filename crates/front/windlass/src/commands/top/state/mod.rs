//! The state of the view, and how keys and responses change it. There is no clock, socket or terminal here.

use proto::api::{GetRunResponse, GetServerResponse, NodeStatus, OutputChunk, RunSummary};

use super::lines::Lines;

/// The longest filter.
const FILTER_MAX: usize = 60;
/// Rows per page key.
const PAGE: usize = 15;

/// An input that changes the state.
#[derive(Clone, Debug)]
pub(super) enum Input {
    Key(Key),
    /// The terminal size has changed.
    Resized,
    /// The current Unix time in milliseconds.
    Now(u64),
    Polled(Box<Snapshot>),
    /// The node did not respond, and why.
    Lost(String),
    Output(OutputChunk),
    OutputEnded,
    /// A message for the user.
    Message(String),
}

/// The result of one poll.
#[derive(Clone, Debug, Default)]
pub(super) struct Snapshot {
    pub(super) server: GetServerResponse,
    /// Latest first.
    pub(super) runs: Vec<RunSummary>,
    pub(super) nodes: Vec<NodeStatus>,
    /// The run that is open, if any.
    pub(super) run: Option<GetRunResponse>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Key {
    Up,
    Down,
    PageUp,
    PageDown,
    First,
    Last,
    Open,
    Back,
    Erase,
    Char(char),
    Quit,
}

/// An action requested by the state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    Quit,
    /// Poll the node now, including the open run.
    Refresh(Option<u64>),
    /// Follow the output of this id instead of any other.
    Follow(String),
    Unfollow,
    Cancel(String),
}

/// A run that is open.
#[derive(Clone, Debug, Default)]
pub(super) struct RunView {
    pub(super) run: u64,
    /// `None` until the node has responded.
    pub(super) detail: Option<GetRunResponse>,
    pub(super) selected: usize,
}

/// Output that is being followed.
#[derive(Clone, Debug, Default)]
pub(super) struct OutputView {
    pub(super) id: String,
    pub(super) lines: Lines,
    /// The number of lines below the screen.
    pub(super) back: usize,
    pub(super) ended: bool,
}

/// What the bottom line asks for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Prompt {
    #[default]
    None,
    Filter,
    Cancel(String),
    Help,
}

/// Everything that is displayed.
#[derive(Clone, Debug, Default)]
pub(super) struct State {
    pub(super) addr: String,
    pub(super) now_ms: u64,
    /// `None` until the node has responded.
    pub(super) snapshot: Option<Box<Snapshot>>,
    pub(super) lost: Option<String>,
    /// A run number and not an index, so that the selection does not move when new runs appear.
    pub(super) selected: Option<u64>,
    pub(super) filter: String,
    pub(super) prompt: Prompt,
    pub(super) run: Option<RunView>,
    pub(super) output: Option<OutputView>,
    pub(super) message: Option<String>,
}

impl State {
    pub(super) fn new(addr: String) -> State {
        State { addr, ..Default::default() }
    }

    /// Handles an input; returns the actions to perform.
    pub(super) fn handle(&mut self, input: Input) -> Vec<Effect> {
        match input {
            Input::Key(key) => return self.key(key),
            Input::Resized => {}
            Input::Now(now_ms) => self.now_ms = now_ms,
            Input::Polled(snapshot) => self.apply_snapshot(snapshot),
            Input::Lost(why) => self.lost = Some(why),
            Input::Message(what) => self.message = Some(what),
            Input::Output(chunk) => {
                if let Some(output) = &mut self.output {
                    let before = output.lines.len();
                    output.lines.add(&chunk);
                    // Keep the position of a user who has scrolled up.
                    if output.back > 0 {
                        output.back += output.lines.len().saturating_sub(before);
                    }
                }
            }
            Input::OutputEnded => {
                if let Some(output) = &mut self.output {
                    output.ended = true;
                }
            }
        }
        Vec::new()
    }

    /// The number of the open run.
    pub(super) fn open_run(&self) -> Option<u64> {
        self.run.as_ref().map(|open_run| open_run.run)
    }

    /// The runs that match the filter: unfinished ones before the others, each latest first.
    pub(super) fn runs(&self) -> Vec<&RunSummary> {
        let wanted = self.filter.to_lowercase();
        let matches = |run: &&RunSummary| {
            wanted.is_empty()
                || [&run.name, &run.command, &run.state, &run.run.to_string()]
                    .iter()
                    .any(|text| text.to_lowercase().contains(&wanted))
        };
        let all = self.snapshot.iter().flat_map(|snapshot| &snapshot.runs);
        let mut runs: Vec<_> = all.filter(matches).collect();
        runs.sort_by_key(|run| run.ended_ms > 0);
        runs
    }

    /// The index of the selected run in the filtered list.
    pub(super) fn position(&self) -> usize {
        let selected = self.selected;
        self.runs().iter().position(|run| Some(run.run) == selected).unwrap_or(0)
    }

    fn apply_snapshot(&mut self, mut snapshot: Box<Snapshot>) {
        self.lost = None;
        let detail = snapshot.run.take();
        self.snapshot = Some(snapshot);
        if let (Some(open_run), Some(detail)) = (&mut self.run, detail)
            && detail.run.as_ref().is_some_and(|run| run.run == open_run.run)
        {
            open_run.selected = open_run.selected.min(detail.elements.len().saturating_sub(1));
            open_run.detail = Some(detail);
        }
    }

    fn key(&mut self, key: Key) -> Vec<Effect> {
        self.message = None;
        match (&mut self.prompt, key) {
            (_, Key::Quit) => vec![Effect::Quit],
            (Prompt::Filter, key) => {
                self.filter_key(key);
                Vec::new()
            }
            (Prompt::Cancel(id), key) => {
                let id = std::mem::take(id);
                self.prompt = Prompt::None;
                match key {
                    Key::Char('y') => vec![Effect::Cancel(id), Effect::Refresh(self.open_run())],
                    _ => Vec::new(),
                }
            }
            (Prompt::Help, _) => {
                self.prompt = Prompt::None;
                Vec::new()
            }
            (Prompt::None, key) => self.command_key(key),
        }
    }

    /// Handles a key while no prompt is open.
    fn command_key(&mut self, key: Key) -> Vec<Effect> {
        match key {
            Key::Char('q') => vec![Effect::Quit],
            Key::Char('?') => {
                self.prompt = Prompt::Help;
                Vec::new()
            }
            Key::Char('/') if self.run.is_none() && self.output.is_none() => {
                self.prompt = Prompt::Filter;
                Vec::new()
            }
            Key::Char('c') => {
                self.prompt = self.selected_id().map_or(Prompt::None, Prompt::Cancel);
                Vec::new()
            }
            Key::Char('l') => self.follow(),
            Key::Open => self.open(),
            Key::Back => self.back(),
            key => {
                self.move_cursor(key);
                Vec::new()
            }
        }
    }

    fn filter_key(&mut self, key: Key) {
        match key {
            Key::Char(c) if self.filter.chars().count() < FILTER_MAX => self.filter.push(c),
            Key::Erase => drop(self.filter.pop()),
            Key::Back => {
                self.filter.clear();
                self.prompt = Prompt::None;
            }
            Key::Open => self.prompt = Prompt::None,
            _ => {}
        }
    }

    /// The id of the selected run or element.
    fn selected_id(&self) -> Option<String> {
        match (&self.output, &self.run) {
            (Some(output), _) => Some(output.id.clone()),
            (None, Some(open_run)) => {
                let elements = open_run.detail.as_ref().map(|detail| detail.elements.as_slice());
                let element = elements.and_then(|elements| elements.get(open_run.selected));
                Some(element.map_or(open_run.run.to_string(), |element| element.id.clone()))
            }
            (None, None) => self.runs().get(self.position()).map(|run| run.run.to_string()),
        }
    }

    fn open(&mut self) -> Vec<Effect> {
        if self.output.is_some() {
            return Vec::new();
        }
        if self.run.is_some() {
            return self.follow();
        }
        let Some(run) = self.runs().get(self.position()).map(|run| run.run) else {
            return Vec::new();
        };
        self.selected = Some(run);
        self.run = Some(RunView { run, ..Default::default() });
        vec![Effect::Refresh(Some(run))]
    }

    fn follow(&mut self) -> Vec<Effect> {
        match (self.output.is_some(), self.selected_id()) {
            (false, Some(id)) => {
                self.output = Some(OutputView { id: id.clone(), ..Default::default() });
                vec![Effect::Follow(id)]
            }
            _ => Vec::new(),
        }
    }

    fn back(&mut self) -> Vec<Effect> {
        if self.output.take().is_some() {
            return vec![Effect::Unfollow];
        }
        if self.run.take().is_none() {
            self.filter.clear();
        }
        Vec::new()
    }

    fn move_cursor(&mut self, key: Key) {
        if let Some(output) = &mut self.output {
            let most = output.lines.len().saturating_sub(1);
            // `back` counts from the end, so moving up increases it.
            output.back =
                moved(most - output.back.min(most), most, key).map_or(output.back, |at| most - at);
            return;
        }
        if let Some(open_run) = &mut self.run {
            let most = open_run
                .detail
                .as_ref()
                .map_or(0, |detail| detail.elements.len())
                .saturating_sub(1);
            open_run.selected = moved(open_run.selected, most, key).unwrap_or(open_run.selected);
            return;
        }
        let numbers: Vec<_> = self.runs().iter().map(|run| run.run).collect();
        if let Some(at) = moved(self.position(), numbers.len().saturating_sub(1), key) {
            self.selected = numbers.get(at).copied();
        }
    }
}

/// The new row after a key press; `most` is the last row.
fn moved(at: usize, most: usize, key: Key) -> Option<usize> {
    let to = match key {
        Key::Up | Key::Char('k') => at.saturating_sub(1),
        Key::Down | Key::Char('j') => at + 1,
        Key::PageUp => at.saturating_sub(PAGE),
        Key::PageDown => at + PAGE,
        Key::First | Key::Char('g') => 0,
        Key::Last | Key::Char('G') => most,
        _ => return None,
    };
    Some(to.min(most))
}

#[cfg(test)]
mod tests;
