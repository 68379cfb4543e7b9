//! Rules, people and logins in the state.

use model::definition::Timing;
use model::{JobDefinition, JobSpec, ScheduleSpec, TaskSpec, level};
use proto::job::{AccessRule, SignOnProvider};
use proto::record::change_access::Kind as Change;
use proto::record::command::Kind;
use proto::record::{self, Batch, ChangeAccess, Command, Header, Login, Person, SignOn};
use state_machine::State;
use state_machine::snapshot::{Reader, encode};

fn apply(state: &mut State, level: u32, kind: Kind) {
    let incarnation = state.cluster().map_or(0, |cluster| cluster.incarnation.into());
    let header = Some(Header { level, incarnation, time_ms: 5, ..Default::default() });
    state.apply(
        state.applied() + 1,
        (0, 0),
        &Batch { header, commands: vec![Command { kind: Some(kind) }] },
    );
}

fn founded(level: u32) -> State {
    let mut state = State::new();
    apply(
        &mut state,
        level,
        Kind::CreateCluster(record::CreateCluster { cluster_id: vec![1; 16], incarnation: 1 }),
    );
    state
}

fn command(change: Change) -> Kind {
    Kind::ChangeAccess(Box::new(ChangeAccess { kind: Some(change), ..Default::default() }))
}

fn change(state: &mut State, change: Change) {
    apply(state, level::HIGHEST, command(change));
}

fn rule() -> Change {
    Change::SetRule(AccessRule {
        subject: "oidc-group:ops".into(),
        role: "admin".into(),
        ..Default::default()
    })
}

fn provider(issuer: &str) -> Change {
    let provider = SignOnProvider {
        issuer: issuer.into(),
        client_id: "windlass".into(),
        ..Default::default()
    };
    Change::SetSignOn(SignOn { provider: Some(provider), client_secret: None })
}

fn ann(seen_ms: u64, group: &str) -> Change {
    let (id, name, issuer) = ("oidc:1".into(), "ann".into(), "https://id".into());
    Change::SetPerson(Person {
        id,
        name,
        issuer,
        seen_ms,
        groups: vec![group.into()],
        ..Default::default()
    })
}

fn login(id: u64) -> Login {
    Login { id: id.to_string(), person: "oidc:1".into(), ends_ms: id, ..Default::default() }
}

fn with_login() -> State {
    let mut state = founded(level::HIGHEST);
    for one in [rule(), provider("https://id"), ann(10, "ops"), Change::BeginLogin(login(0))] {
        change(&mut state, one);
    }
    assert!(state.access().rights_by_id("oidc:1").is_some() && state.access().login("0").is_some());
    state
}

fn restored(state: &State) -> State {
    let mut reader = Reader::new();
    encode(state).for_each(|chunk| reader.push(&chunk).unwrap());
    reader.finish().unwrap()
}

#[test]
fn all_of_it_is_in_a_snapshot() {
    let mut state = with_login();
    let (id, name, role) = ("a".to_owned(), "ci".into(), "viewer".into());
    let token = record::Token {
        id: id.clone(),
        name,
        role,
        owner: "bob".into(),
        hash: vec![7; 32],
        ..Default::default()
    };
    apply(
        &mut state,
        level::HIGHEST,
        Kind::CreateToken(record::CreateToken { token: Some(token), ..Default::default() }),
    );
    apply(
        &mut state,
        level::HIGHEST,
        Kind::RevokeToken(record::RevokeToken { id, ..Default::default() }),
    );
    assert_ne!(state.access(), with_login().access());
    assert_eq!(restored(&state).access(), state.access());
}

#[test]
fn a_batch_that_older_nodes_apply_changes_no_rule() {
    let mut state = founded(level::NARROWING - 1);
    apply(&mut state, level::NARROWING - 1, command(rule()));
    assert_eq!(state.access().rules().count(), 0);
}

#[test]
fn a_batch_that_older_nodes_apply_stores_no_field_that_they_lack() {
    let denial = AccessRule { is_denied: true, denies_shown_name: true, ..Default::default() };
    let provider = SignOnProvider { user_domain: "example.org".into(), ..Default::default() };
    let sign_on = SignOn { provider: Some(provider), client_secret: None };

    let mut state = founded(level::SIGN_ON_NAMES - 1);
    for one in [Change::SetRule(denial), Change::SetSignOn(sign_on)] {
        apply(&mut state, level::SIGN_ON_NAMES - 1, command(one));
    }
    assert_eq!(state.access(), State::new().access());
}

#[test]
fn a_denial_holds_at_each_level_and_keeps_its_uid_from_14_on() {
    let denial = AccessRule { is_denied: true, denied_uid: Some(3003), ..Default::default() };
    for (level, uid) in [(level::SAFE_DEFAULTS - 1, None), (level::SAFE_DEFAULTS, Some(3003))] {
        let mut state = founded(level);
        apply(&mut state, level, command(Change::SetRule(denial.clone())));
        assert_eq!(Vec::from_iter(state.access().rules().map(|rule| rule.denied_uid)), [uid]);
    }
}

/// Registers a job with a schedule in the name of the person `oidc:1`.
fn apply_nightly(state: &mut State, level: u32) {
    apply_nightly_with(state, level, "oidc:1");
}

fn apply_nightly_with(state: &mut State, level: u32, token: &str) {
    let mut definition = JobDefinition::new(JobSpec {
        name: "nightly".into(),
        namespace: "default".into(),
        owner: "ann".into(),
        run_as: "ci".into(),
        tasks: vec![TaskSpec::new(vec!["true".into()])],
        ..JobSpec::default()
    });
    definition.schedules = vec![ScheduleSpec::new(Timing::Every(1_000))];
    let definition = proto::encode_definition(&definition);
    let jobs = vec![record::JobToApply { definition, digest: vec![0; 16], if_version: None }];
    let from = Some(record::RequestSource { token: token.into(), ..Default::default() });
    apply(state, level, Kind::ApplyJobs(record::ApplyJobs { jobs, from, ..Default::default() }));
}

#[test]
fn the_owner_of_a_removed_job_is_kept_from_level_14_on_if_a_rule_names_it() {
    let id = model::JobId::new("default", "nightly");
    for (level, named, owner) in [
        (level::SAFE_DEFAULTS, "nightly", Some("ann")),
        (level::SAFE_DEFAULTS, "other", None),
        (level::SAFE_DEFAULTS - 1, "nightly", None),
    ] {
        let mut state = founded(level);
        apply_nightly(&mut state, level);
        let narrowing = proto::job::Narrowing { jobs: vec![named.into()], ..Default::default() };
        let rule = AccessRule { narrowing: Some(narrowing), ..Default::default() };
        apply(&mut state, level, command(Change::SetRule(rule)));
        let remove =
            record::RemoveJob { job: "nightly".into(), owner: "ann".into(), ..Default::default() };
        apply(&mut state, level, Kind::RemoveJob(remove));
        assert_eq!(restored(&state).access().former_owner(&id), owner);

        apply_nightly(&mut state, level);
        assert_eq!(state.access().former_owner(&id), None);
    }
}

#[test]
fn a_later_rule_is_not_meant_for_the_former_owner_of_a_job() {
    let level = level::HIGHEST;
    let narrowing = proto::job::Narrowing { jobs: vec!["nightly".into()], ..Default::default() };
    let rule = AccessRule { narrowing: Some(narrowing), ..Default::default() };
    let remove =
        record::RemoveJob { job: "nightly".into(), owner: "ann".into(), ..Default::default() };
    let mut state = founded(level);
    apply_nightly(&mut state, level);

    apply(&mut state, level, command(Change::SetRule(rule.clone())));
    apply(&mut state, level, Kind::RemoveJob(remove));
    apply(&mut state, level, command(Change::RemoveRules(rule.subject.clone())));
    apply(&mut state, level, command(Change::SetRule(rule)));
    assert_eq!(state.access().former_owner(&model::JobId::new("default", "nightly")), None);
}

#[test]
fn a_job_for_a_replaced_user_pauses_until_a_rule_names_the_former_owner() {
    let mut state = founded(level::HIGHEST);
    apply_nightly_with(&mut state, level::HIGHEST, "");
    let applied_ms = state.jobs().iter().next().unwrap().1.current().applied_ms;
    let replace = |uid: u32, until_ms: u64| {
        let user = record::ReplacedUser {
            name: "ci".into(),
            uid: Some(uid),
            until_ms,
            owner: "ci".into(),
        };
        Change::ReplaceUser(user)
    };
    let allow = |owner: &str| {
        let rule =
            AccessRule { subject: "user:ci".into(), owner: owner.into(), ..Default::default() };
        Change::SetRule(rule)
    };

    for (one, is_paused) in [
        // The job is younger than this account.
        (replace(2010, applied_ms - 1), false),
        (replace(2011, applied_ms), true),
        (allow(""), true),
        (allow("ci2"), true),
        (allow("ci"), false),
        // Another control node reports the same.
        (replace(2011, applied_ms), false),
        (replace(2012, applied_ms), true),
    ] {
        let step = format!("{one:?}");
        change(&mut state, one);
        let (_, job) = state.jobs().iter().next().unwrap();
        assert_eq!(job.schedules[0].paused.is_some(), is_paused, "{step}");
        assert_eq!(restored(&state).is_authorized(job.current()), !is_paused, "{step}");
    }
}

#[test]
fn an_old_denial_of_an_unverified_address_takes_effect_at_level_14() {
    let old = level::SIGN_ON_NAMES - 1;
    let Change::SetRule(allowed) = rule() else { unreachable!() };
    let Change::SetPerson(person) = ann(10, "ops") else { unreachable!() };
    let subject = "oidc-user:ann@example.org".to_owned();
    let mut state = founded(old);
    for one in [
        provider("https://id"),
        Change::SetRule(AccessRule { run_as: "ci".into(), ..allowed }),
        Change::SetPerson(Person { name: "ann@example.org".into(), ..person }),
        Change::SetRule(AccessRule { subject, is_denied: true, ..Default::default() }),
    ] {
        apply(&mut state, old, command(one));
    }
    apply_nightly(&mut state, old);

    for (level, is_denied) in [(level::SAFE_DEFAULTS - 1, false), (level::SAFE_DEFAULTS, true)] {
        apply(&mut state, level, command(Change::EndLogin("none".into())));
        assert_eq!(state.access().rights_by_id("oidc:1").is_none(), is_denied);
        let (_, job) = state.jobs().iter().next().unwrap();
        assert_eq!(job.schedules[0].paused.is_some(), is_denied);
    }
}

#[test]
fn what_was_asked_earlier_brings_nothing_back() {
    let mut state = with_login();
    for one in [
        ann(20, "other"),
        ann(15, "ops"),
        Change::EndLogin("0".into()),
        Change::RenewLogin(login(0)),
    ] {
        change(&mut state, one);
    }
    assert!(state.access().rights_by_id("oidc:1").is_none() && state.access().login("0").is_none());
}

#[test]
fn another_provider_ends_all_logins_and_rights() {
    let mut state = with_login();
    change(&mut state, provider("https://id"));
    assert_eq!(state.access().logins().count(), 1);
    change(&mut state, provider("https://other"));
    assert!(
        state.access().rights_by_id("oidc:1").is_none() && state.access().logins().count() == 0
    );
}

#[test]
fn a_further_login_replaces_the_one_that_ends_first() {
    let (mut state, most) = (with_login(), state_machine::access::Access::LOGINS_OF_PERSON_MAX);
    (1..=most).for_each(|id| change(&mut state, Change::BeginLogin(login(id as u64))));
    assert!(state.access().logins().count() == most && state.access().login("0").is_none());
}
