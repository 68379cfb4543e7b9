//! Histories that the checker must accept or reject.

use super::*;
use crate::wire::Status;

const SUBMIT: Request = Request::Submit { name: 1 };
const CANCEL: Request = Request::Cancel { run: 7 };
const NAMED: Request = Request::Named { name: 1 };
const STATUS: Request = Request::Status { run: 7 };
const FIRST: Reply = Reply::Submitted { run: 7, repeated: false };
const AGAIN: Reply = Reply::Submitted { run: 7, repeated: true };
const OPEN: Reply = Reply::Unknown;
const GOES_ON: Reply = Reply::Run { run: 7, status: Status::GoesOn };
const ENDED: Reply = Reply::Run { run: 7, status: Status::Ended };

/// Checks a history without concurrent requests.
fn violations(steps: &[(Request, Reply)]) -> usize {
    let mut history = History::default();
    for (request, reply) in steps {
        let open_request = history.record_request(1, *request);
        history.record_reply(open_request, *reply);
    }
    history.violations().len()
}

#[test]
fn a_run_exists_until_it_is_canceled() {
    let all = [
        (NAMED, Reply::NotThere),
        (SUBMIT, FIRST),
        (STATUS, GOES_ON),
        (NAMED, GOES_ON),
        (SUBMIT, AGAIN),
        (CANCEL, Reply::Canceled),
        (STATUS, ENDED),
        (NAMED, ENDED),
        (CANCEL, Reply::HadEnded),
        (SUBMIT, AGAIN),
    ];
    assert_eq!(violations(&all), 0);
    assert_eq!(violations(&[(SUBMIT, FIRST), (NAMED, Reply::NotThere)]), 1, "a stale reply");
    assert_eq!(violations(&[(SUBMIT, FIRST), (STATUS, Reply::NotThere)]), 1, "it is lost");
    assert_eq!(violations(&[(SUBMIT, FIRST), (CANCEL, Reply::Canceled), (STATUS, GOES_ON)]), 1);
    assert_eq!(
        violations(&[(SUBMIT, FIRST), (CANCEL, Reply::Canceled), (STATUS, Reply::NotThere)]),
        1
    );
    assert_eq!(violations(&[(SUBMIT, FIRST), (SUBMIT, FIRST)]), 1, "a key makes one run");
    assert_eq!(violations(&[(SUBMIT, FIRST), (STATUS, ENDED)]), 1, "it was not canceled");
    let twice = [(SUBMIT, FIRST), (CANCEL, Reply::Canceled), (CANCEL, Reply::Canceled)];
    assert_eq!(violations(&twice), 1, "it ends once");
}

#[test]
fn an_open_request_may_take_effect_at_any_time_or_never() {
    let (there, none) = ((NAMED, GOES_ON), (NAMED, Reply::NotThere));
    assert_eq!(violations(&[(SUBMIT, OPEN), none, there]), 0);
    assert_eq!(violations(&[(SUBMIT, OPEN), none, none]), 0);
    assert_eq!(violations(&[(SUBMIT, OPEN), there, none]), 1);
    let canceled = [(SUBMIT, OPEN), there, (CANCEL, OPEN), there, (NAMED, ENDED), (SUBMIT, AGAIN)];
    assert_eq!(violations(&canceled), 0);
    assert_eq!(
        violations(&[(SUBMIT, Reply::NotDone), there]),
        1,
        "a refused request has no effect"
    );
}

#[test]
fn concurrent_requests_may_take_effect_in_either_order() {
    let overlap = |reply| {
        let mut history = History::default();
        let submit = history.record_request(1, SUBMIT);
        let named = history.record_request(1, NAMED);
        history.record_reply(named, reply);
        history.record_reply(submit, FIRST);
        history.violations().len()
    };
    assert_eq!(overlap(Reply::NotThere), 0);
    assert_eq!(overlap(GOES_ON), 0);
    assert_eq!(overlap(Reply::Run { run: 8, status: Status::GoesOn }), 1, "it is another one");
}

#[test]
fn a_run_number_belongs_to_one_job() {
    let mut history = History::default();
    for name in [1, 2] {
        let open_request = history.record_request(name, Request::Submit { name });
        history.record_reply(open_request, FIRST);
    }
    assert_eq!(history.violations().len(), 1);
}

#[test]
fn replies_are_counted_by_kind() {
    let mut history = History::default();
    for reply in [FIRST, AGAIN, Reply::Canceled, GOES_ON, Reply::NotThere, Reply::NotDone, OPEN] {
        let open_request = history.record_request(1, SUBMIT);
        history.record_reply(open_request, reply);
    }
    let counted = "2 submitted, 1 canceled, 2 told, 1 refused, 1 unknown";
    assert_eq!(history.tally().to_string(), counted);
}
