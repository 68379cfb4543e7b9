//! How keys and responses change the state.

use proto::api::{ElementStatus, GetRunResponse, RunSummary};

use super::*;

fn run(run: u64, name: &str) -> RunSummary {
    RunSummary { run, name: name.into(), state: "running".into(), ..Default::default() }
}

fn apply_snapshot(state: &mut State, runs: &[(u64, &str)], open_run: Option<GetRunResponse>) {
    let runs = runs.iter().map(|(number, name)| run(*number, name)).collect();
    state.handle(Input::Polled(Box::new(Snapshot { runs, run: open_run, ..Default::default() })));
}

fn press(state: &mut State, keys: &[Key]) -> Vec<Effect> {
    keys.iter().flat_map(|key| state.handle(Input::Key(*key))).collect()
}

fn word(text: &str) -> Vec<Key> {
    text.chars().map(Key::Char).collect()
}

fn started() -> State {
    let mut state = State::new("127.0.0.1:7400".into());
    apply_snapshot(&mut state, &[(3, "c"), (2, "b"), (1, "a")], None);
    state
}

fn detail(number: u64, elements: usize) -> GetRunResponse {
    let id = |index| format!("{number}/main[{index}]");
    let element = |index| ElementStatus { id: id(index), ..Default::default() };
    GetRunResponse {
        run: Some(run(number, "")),
        elements: (1..=elements).map(element).collect(),
        ..Default::default()
    }
}

#[test]
fn the_selection_stays_when_new_runs_appear() {
    let mut state = started();
    press(&mut state, &[Key::Down]);
    assert_eq!((state.selected, state.position()), (Some(2), 1));
    apply_snapshot(&mut state, &[(5, ""), (4, ""), (3, "c"), (2, "b"), (1, "a")], None);
    assert_eq!((state.selected, state.position()), (Some(2), 3));
    press(&mut state, &[Key::Last, Key::Down]);
    assert_eq!(state.selected, Some(1));
    press(&mut state, &[Key::Char('k'), Key::First, Key::Up]);
    assert_eq!(state.selected, Some(5));
}

#[test]
fn unfinished_runs_come_first() {
    let ended = |number| RunSummary { ended_ms: 1, ..run(number, "") };
    let mut state = started();
    let runs = vec![ended(4), run(3, ""), ended(2), run(1, "")];
    state.handle(Input::Polled(Box::new(Snapshot { runs, ..Default::default() })));
    assert_eq!(Vec::from_iter(state.runs().iter().map(|run| run.run)), [3, 1, 4, 2]);
}

#[test]
fn runs_and_their_output_open_and_close() {
    let mut state = started();
    assert_eq!(press(&mut state, &[Key::Down, Key::Open]), [Effect::Refresh(Some(2))]);
    apply_snapshot(&mut state, &[(2, "b")], Some(detail(2, 3)));
    let effects = press(&mut state, &[Key::Down, Key::Open]);
    assert_eq!(effects, [Effect::Follow("2/main[2]".into())]);
    state.handle(Input::Output(OutputChunk { data: b"one\ntwo\n".to_vec(), ..Default::default() }));
    state.handle(Input::OutputEnded);
    let output = state.output.clone().unwrap();
    assert_eq!((output.lines.len(), output.ended), (2, true));
    assert_eq!(press(&mut state, &[Key::Back]), [Effect::Unfollow]);
    assert_eq!(state.open_run(), Some(2));
    press(&mut state, &[Key::Back]);
    assert_eq!((state.open_run(), state.selected), (None, Some(2)));
}

#[test]
fn a_late_response_for_another_run_is_ignored() {
    let mut state = started();
    press(&mut state, &[Key::Open]);
    apply_snapshot(&mut state, &[(3, "c")], Some(detail(2, 3)));
    assert!(state.run.as_ref().unwrap().detail.is_none());
}

#[test]
fn canceling_needs_confirmation() {
    let mut state = started();
    assert_eq!(press(&mut state, &word("cn")), []);
    assert_eq!(press(&mut state, &word("cy")), [Effect::Cancel("3".into()), Effect::Refresh(None)]);
    press(&mut state, &[Key::Open]);
    apply_snapshot(&mut state, &[(3, "c")], Some(detail(3, 2)));
    let effects = press(&mut state, &[&[Key::Down], word("cy").as_slice()].concat());
    assert_eq!(effects[0], Effect::Cancel("3/main[2]".into()));
    let mut empty = State::default();
    assert_eq!(press(&mut empty, &word("cy")), [], "there is nothing to cancel");
}

#[test]
fn a_filter_matches_all_columns_and_accepts_any_letter() {
    let mut state = State::default();
    apply_snapshot(&mut state, &[(12, "quick"), (3, "slow")], None);
    press(&mut state, &word("/QU"));
    press(&mut state, &[Key::Char('x'), Key::Erase, Key::Open]);
    assert_eq!(state.runs().iter().map(|run| run.run).collect::<Vec<_>>(), [12]);
    assert_eq!(press(&mut state, &[Key::Open]), [Effect::Refresh(Some(12))]);
    press(&mut state, &[Key::Back, Key::Back]);
    assert_eq!(state.runs().len(), 2);
    press(&mut state, &word("/").repeat(2 * FILTER_MAX));
    assert_eq!(state.filter.len(), FILTER_MAX);
}

#[test]
fn new_output_keeps_the_scroll_position() {
    let mut state = started();
    press(&mut state, &word("l"));
    let more = || Input::Output(OutputChunk { data: b"1\n2\n3\n".to_vec(), ..Default::default() });
    state.handle(more());
    press(&mut state, &[Key::Up]);
    let shown = |state: &State| {
        let output = state.output.as_ref().unwrap();
        output.lines.window(2, output.back)
    };
    assert_eq!(shown(&state), ["1", "2"]);
    state.handle(more());
    assert_eq!(shown(&state), ["1", "2"]);
    press(&mut state, &[Key::Last]);
    assert_eq!(shown(&state), ["2", "3"]);
}

#[test]
fn every_view_can_be_quit() {
    for keys in ["q", "lq", "?xq"] {
        assert_eq!(press(&mut started(), &word(keys)).last(), Some(&Effect::Quit), "{keys}");
    }
    let mut filtering = started();
    assert_eq!(press(&mut filtering, &[Key::Char('/'), Key::Quit]), [Effect::Quit]);
}
