//! Each fault is added to the evidence of a healthy cluster with the voters a, b and c.

use std::sync::Arc;

use model::job::alerts::{AlertTarget, Trouble};
use model::{Controllers, Load, NodeId, Resources, Roles, level};
use model::{FaultKind, NodeFault};
use node_cluster::peers::status::{MemberStatus, Vote};
use node_cluster::repair::Gap;
use proto::api::Diagnosis;
use proto::job::Forwarding;
use proto::peer::{FailedCall, Vitals};
use proto::record::{
    self, Batch, Command, CreateCluster, CreateToken, DrainNode, EndWebhook, FailWebhook, Header,
    RegisterNode, SetReceiver, TestAlert, Token, command::Kind,
};
use query::{Heard, View};
use reactor::control::Connection;

use super::evidence::Evidence;
use super::examine;

const NOW_S: u64 = 2_000_000_000;
const MARKER: &str = "MARKER";

fn id(name: char) -> NodeId {
    NodeId::from_bytes(&[name as u8; 16]).unwrap()
}

fn apply(view: &mut View, incarnation: u32, kind: Kind) {
    apply_at(view, incarnation, 0, kind);
}

fn apply_at(view: &mut View, incarnation: u32, time_ms: u64, kind: Kind) {
    let header = Some(Header { level: level::HIGHEST, incarnation, time_ms, ..Header::default() });
    let commands = vec![Command { kind: Some(kind) }];
    let index = view.state.applied() + 1;
    view.state.apply(index, (0, 0), &Batch { header, commands });
}

fn healthy() -> Evidence {
    with_registration_of_b(|_| {})
}

fn with_registration_of_b(change: fn(&mut RegisterNode)) -> Evidence {
    let mut evidence = Evidence {
        this_node: id('a'),
        leader: Some(id('a')),
        survives: Some("the loss of any one machine".to_owned()),
        ..Evidence::default()
    };
    evidence.survey.unix_ms = NOW_S * 1000;

    let mut view = View::default();
    let create = CreateCluster { cluster_id: vec![7; 16], incarnation: 1 };
    apply(&mut view, 0, Kind::CreateCluster(create));
    for name in ['a', 'b', 'c'] {
        let mut register = RegisterNode {
            node_id: id(name).to_bytes(),
            name: name.to_string(),
            capacity: Some(Resources { cpu_milli: 1000, memory_bytes: 0 }.into()),
            supervisor_id: id(name).to_bytes(),
            ..RegisterNode::default()
        };
        if name == 'b' {
            change(&mut register);
        }
        apply(&mut view, 1, Kind::RegisterNode(register));

        let mut connection = Connection { ready: true, ..Connection::default() };
        connection.enforcement.controllers = Controllers::ALL.bits();
        view.connections.insert(id(name), connection);
        evidence.members.push(voter(name));
        evidence.survey.vitals.insert(id(name), healthy_vitals());
    }
    evidence.names = view.state.unique_names();
    evidence.view = Arc::new(view);
    evidence
}

fn voter(name: char) -> MemberStatus {
    MemberStatus {
        node: id(name),
        name: name.to_string(),
        roles: Roles::BOTH,
        address: MARKER.to_owned(),
        api_address: MARKER.to_owned(),
        joined_ms: 0,
        vote: Vote::Voter,
        behind: Some(0),
        silent_ms: Some(0),
        clock_ahead_ms: None,
        lost: false,
        drained: false,
    }
}

fn healthy_vitals() -> Vitals {
    Vitals {
        unix_ms: NOW_S * 1000,
        certificate_renew_at_s: NOW_S + 1_000,
        certificate_until_s: NOW_S + 2_000,
        api_certificate_until_s: NOW_S + 8 * 86_400,
        inodes: 1_000,
        free_inodes: 500,
        ..Vitals::default()
    }
}

fn with_connection_of_b(change: impl FnOnce(&mut Connection)) -> Evidence {
    let mut evidence = healthy();
    let mut connection = evidence.view.connections.get(&id('b')).cloned().unwrap();
    change(&mut connection);
    Arc::make_mut(&mut evidence.view).connections.insert(id('b'), connection);
    evidence
}

fn with_vitals_of_b(change: impl FnOnce(&mut Vitals)) -> Evidence {
    let mut evidence = healthy();
    change(evidence.survey.vitals.get_mut(&id('b')).unwrap());
    evidence
}

fn failed_call(to: char, is_out_of_date: bool) -> FailedCall {
    FailedCall {
        node_id: id(to).to_bytes(),
        why: MARKER.to_owned(),
        is_out_of_date,
        is_removed: false,
    }
}

/// Compares the kinds and nodes of all findings. Each needs a repair, and none may show a marker.
#[track_caller]
fn assert_finds(evidence: &Evidence, expected: &[&str]) {
    let mut diagnosis = Diagnosis { findings: examine(evidence).into_list(), ..Default::default() };
    diagnosis.remove_details();
    assert!(!format!("{diagnosis:?}").contains(MARKER), "{diagnosis:?}");

    let mut found = Vec::new();
    for finding in diagnosis.findings {
        assert!(!finding.repair.is_empty() && !finding.command.is_empty(), "{finding:?}");
        found.push(match finding.node {
            Some(node) => format!("{} {node}", finding.kind),
            None => finding.kind,
        });
    }
    assert_eq!(found, expected);
}

/// Whether b has the trouble, if that is known.
fn has_trouble(evidence: &Evidence, trouble: Trouble) -> Option<bool> {
    let troubles = examine(evidence).into_troubles(evidence);
    troubles.get(&(trouble, "b".to_owned())).map(Result::is_err)
}

#[test]
fn a_healthy_cluster_has_no_finding() {
    assert_finds(&healthy(), &[]);
}

#[test]
fn a_missing_status_does_not_pass_for_health() {
    assert_finds(&Evidence { survives: None, ..healthy() }, &["not_examined"]);
}

#[test]
fn drains_are_a_problem_once_no_node_takes_work() {
    let mut evidence = healthy();
    for (name, expected) in [('a', "nodes_drained"), ('b', "nodes_drained"), ('c', "all_drained")] {
        let drain = DrainNode { node_id: id(name).to_bytes(), ..DrainNode::default() };
        apply(Arc::make_mut(&mut evidence.view), 1, Kind::DrainNode(drain));
        assert_finds(&evidence, &[expected]);
    }
}

/// Submits a task of `ann` that needs all of b.
fn submit_to_b(actor: &str) -> Kind {
    let mut task = model::TaskSpec::new(vec!["true".to_owned()]);
    task.nodes.names = vec!["b".to_owned()];
    task.resources = Resources { cpu_milli: 1000, memory_bytes: 0 };
    let (owner, actor) = ("ann".to_owned(), actor.to_owned());
    let job = model::JobSpec { owner, actor, tasks: vec![task], ..Default::default() };
    let job = proto::encode_job(&job);
    Kind::SubmitJob(record::SubmitJob { job, ..Default::default() })
}

fn drain_b() -> Kind {
    Kind::DrainNode(DrainNode { node_id: id('b').to_bytes(), ..DrainNode::default() })
}

fn limit_cpus(cpu_milli: u64) -> Kind {
    let quota = Some(model::Quota { cpu_milli: Some(cpu_milli), ..Default::default() }.into());
    let set = record::SetQuota { owner: "ann".into(), quota, ..Default::default() };
    Kind::SetQuota(set.into())
}

#[test]
fn any_run_that_only_a_drained_node_suits_is_a_problem() {
    for actor in [model::Actor::Webhook, model::Actor::Schedule, model::Actor::parse("user:ann")] {
        let mut evidence = healthy();
        apply(Arc::make_mut(&mut evidence.view), 1, submit_to_b(&actor.to_string()));
        assert_finds(&evidence, &[]);

        apply(Arc::make_mut(&mut evidence.view), 1, drain_b());
        assert_finds(&evidence, &["runs_stranded", "nodes_drained"]);
    }
}

#[test]
fn a_run_is_stranded_by_a_long_drain_or_a_lowered_quota_and_not_by_a_reboot() {
    let submit = || submit_to_b("user:ann");
    // Each command has the number of minutes that have passed since.
    for (commands, expected) in [
        ([(90, submit()), (61, drain_b())], Some("no node can take it")),
        ([(90, submit()), (59, drain_b())], None),
        ([(90, drain_b()), (59, submit())], None),
        ([(61, submit()), (1, limit_cpus(999))], Some("quota")),
        ([(59, submit()), (1, limit_cpus(999))], None),
        ([(61, submit()), (1, limit_cpus(1000))], None),
    ] {
        let mut evidence = healthy();
        for (minutes, kind) in commands {
            let time_ms = (NOW_S - minutes * 60) * 1000;
            apply_at(Arc::make_mut(&mut evidence.view), 1, time_ms, kind);
        }

        let troubles = examine(&evidence).into_troubles(&evidence);
        let found = &troubles[&(Trouble::RunsStranded, "cluster".to_owned())];
        match expected {
            Some(words) => {
                assert!(found.as_ref().is_err_and(|text| text.contains(words)), "{found:?}")
            }
            None => assert!(found.is_ok(), "{found:?}"),
        }
    }
}

#[test]
fn a_run_that_is_stranded_later_is_named_an_hour_after_the_first_alert() {
    let at_ms = |minutes_ago: u64| (NOW_S - minutes_ago * 60) * 1000;
    let mut evidence = healthy();
    let view = Arc::make_mut(&mut evidence.view);
    let receiver = Some((&AlertTarget::mail("ops@example.org")).into());
    let set = SetReceiver { name: "ops".into(), receiver, for_cluster: true, ..Default::default() };
    for kind in [Kind::SetReceiver(Box::new(set)), submit_to_b("user:ann"), drain_b()] {
        apply_at(view, 1, at_ms(200), kind);
    }
    apply_at(view, 1, at_ms(170), submit_to_b("user:ann"));

    for (minutes_ago, expected) in
        [(130, Some("run 1 ")), (71, None), (70, Some("run 2 ")), (1, None)]
    {
        let note = super::note_of_stranded_runs(&view.state, at_ms(minutes_ago));
        assert_eq!(note.as_ref().map(|note| &note.summary[..6]), expected, "{note:?}");
        if let Some(note) = note {
            apply_at(view, 1, at_ms(minutes_ago), Kind::NoteTrouble(note));
        }
    }
    assert_eq!(view.state.webhooks().after(0).count(), 2);
}

/// Applies the job `deploy`, with a webhook.
fn apply_deploy(in_order: bool, change: fn(&mut model::JobSpec)) -> Kind {
    let mut task = model::TaskSpec::new(vec!["true".to_owned()]);
    task.resources = Resources { cpu_milli: 1000, memory_bytes: 0 };
    let (name, namespace, owner) = ("deploy".into(), "default".into(), "ann".into());
    let mut job =
        model::JobSpec { name, namespace, owner, tasks: vec![task], ..Default::default() };
    change(&mut job);

    let mut definition = model::JobDefinition::new(job);
    let webhook = model::definition::IncomingWebhook { in_order, ..Default::default() };
    definition.webhook = Some(Box::new(webhook));
    let definition = proto::encode_definition(&definition);
    let jobs = vec![record::JobToApply { definition, digest: vec![0; 16], if_version: None }];
    Kind::ApplyJobs(record::ApplyJobs { jobs, ..Default::default() })
}

fn deliver(key: u8) -> Kind {
    let event = Some(proto::job::TriggerEvent::default());
    let delivery = record::Delivery { version: 1, key: vec![key; 16], event, ..Default::default() };
    let kind = Some(record::change_triggers::Kind::Delivery(delivery));
    let change = record::ChangeTriggers { job: "deploy".to_owned(), kind, offset_s: 0 };
    Kind::ChangeTriggers(Box::new(change))
}

/// Whether runs are stranded if the first was placed, and later ones were delivered, so many minutes ago.
fn is_stranded(job: Kind, placed: u64, delivered: &[u64]) -> bool {
    let mut evidence = healthy();
    let view = Arc::make_mut(&mut evidence.view);
    apply(view, 1, job);
    apply(view, 1, deliver(0));

    let ordinals = vec![record::Range { first: 0, last: 0 }];
    let picks = vec![record::Pick { run: 1, ordinals, ..Default::default() }];
    let epoch = view.state.node(id('b')).unwrap().epoch;
    let place = Kind::Place(record::Place { node_id: id('b').to_bytes(), epoch, picks });
    let deliveries = delivered.iter().zip(1..).map(|(minutes, key)| (*minutes, deliver(key)));
    for (minutes, kind) in [(placed, place)].into_iter().chain(deliveries) {
        apply_at(view, 1, (NOW_S - minutes * 60) * 1000, kind);
    }
    assert_eq!(view.state.node(id('b')).unwrap().assigned.len(), 1);

    let troubles = examine(&evidence).into_troubles(&evidence);
    troubles[&(Trouble::RunsStranded, "cluster".to_owned())].is_err()
}

#[test]
fn triggered_runs_are_stranded_by_a_hung_run_and_not_by_a_backlog() {
    let ordered = || apply_deploy(true, |_| {});
    assert!(is_stranded(ordered(), 90, &[80, 61]));
    assert!(!is_stranded(ordered(), 90, &[80, 59]));
    assert!(!is_stranded(ordered(), 23 * 60, &[23 * 60; 5]));
    assert!(is_stranded(ordered(), 24 * 60, &[24 * 60]));

    let limited = apply_deploy(true, |job| job.tasks[0].timeout_ms = 7_200_000);
    assert!(!is_stranded(limited, 90, &[80, 61]));
    assert!(!is_stranded(apply_deploy(false, |_| {}), 90, &[80, 61]));
}

#[test]
fn triggered_runs_are_stranded_by_a_hung_run_with_their_lock() {
    fn lock() -> model::Counted {
        [("db".to_owned(), 1)].into_iter().collect()
    }
    assert!(is_stranded(apply_deploy(false, |job| job.hold_locks(&lock())), 90, &[80, 61]));
    assert!(is_stranded(apply_deploy(false, |job| job.tasks[0].locks = lock()), 90, &[80, 61]));
}

#[test]
fn a_single_voter_is_named_only_among_several_nodes() {
    let mut evidence = healthy();
    for member in &mut evidence.members[1..] {
        member.vote = Vote::None;
    }
    assert_finds(&evidence, &["single_voter a"]);

    evidence.members.truncate(1);
    assert_finds(&evidence, &[]);
}

#[test]
fn each_token_that_reaches_more_than_its_role_is_named() {
    let mut evidence = healthy();
    for (name, role, users) in [
        ("a-plain", "submitter", &[][..]),
        ("b-root", "operator", &["ci-bot", "root"]),
        ("confined", "submitter", &["ci-bot"]),
        ("reader", "viewer", &[]),
        ("boss", "admin", &[]),
    ] {
        let token = Token {
            id: name.to_owned(),
            name: name.to_owned(),
            role: role.to_owned(),
            run_as: users.iter().map(|user| (*user).to_owned()).collect(),
            hash: vec![7; 32],
            ..Token::default()
        };
        let create = CreateToken { token: Some(token), ..CreateToken::default() };
        apply(Arc::make_mut(&mut evidence.view), 1, Kind::CreateToken(create));
    }

    assert_finds(&evidence, &["token_exceeds_role"; 2]);
    let found = examine(&evidence).into_list();
    assert!(found[0].summary.contains("a-plain") && found[1].summary.contains("b-root"));
}

#[test]
fn each_fault_in_the_vitals_names_its_node() {
    let check = |change: fn(&mut Vitals), expected: &str| {
        assert_finds(&with_vitals_of_b(change), &[expected]);
    };
    check(|b| b.unix_ms -= 60_000, "clock_wrong b");
    check(|b| b.free_inodes = 3, "inodes_low b");
    check(|b| b.is_read_only = true, "disk_failed b");
    check(|b| b.lacks_authority = true, "certificate_expiring b");
    check(|b| b.certificate_renew_at_s = NOW_S - 60, "certificate_expiring b");
    check(|b| b.certificate_until_s = NOW_S - 1, "certificate_invalid b");
    check(|b| b.certificate_from_s = NOW_S + 1, "certificate_invalid b");
    check(|b| b.api_certificate_until_s = NOW_S - 1, "api_certificate_expired b");
    check(|b| b.api_certificate_until_s = NOW_S + 86_400, "api_certificate_expiring b");
    check(|b| b.failed_calls = vec![failed_call('c', false)], "unreachable c");
    check(|b| b.failed_calls = vec![failed_call('c', true)], "certificate_invalid c");
    check(
        |b| b.failed_calls = vec![failed_call('a', true), failed_call('c', true)],
        "certificate_invalid b",
    );
}

#[test]
fn a_wrong_clock_of_the_examining_node_is_not_blamed_on_the_others() {
    let mut evidence = healthy();
    evidence.survey.unix_ms += 60_000;
    evidence.members[0].clock_ahead_ms = Some(60_000);
    assert_finds(&evidence, &["clock_wrong a"]);
}

#[test]
fn versions_names_and_gpus_are_checked() {
    let check = |change: fn(&mut RegisterNode), expected: &str| {
        assert_finds(&with_registration_of_b(change), &[expected]);
    };
    check(|b| b.version = "0.1.0".to_owned(), "versions_differ");
    check(|b| b.name = "a".to_owned(), &format!("duplicate_name a@{}", id('b')));
    check(|b| b.missing_gpus = 1, "gpu_missing b");
}

#[test]
fn a_silent_voter_is_named_with_and_without_a_leader() {
    let mut evidence = with_connection_of_b(|b| b.ready = false);
    evidence.members[1].silent_ms = Some(60_000);
    evidence.survey.silent.insert(id('b'));
    evidence.survey.vitals.get_mut(&id('a')).unwrap().failed_calls = vec![failed_call('b', false)];
    assert_finds(&evidence, &["node_disconnected b", "majority_at_risk"]);

    evidence.leader = None;
    evidence.survives = None;
    evidence.survey.silent.insert(id('c'));
    evidence.members[2].drained = true;
    assert_finds(&evidence, &["no_leader", "node_disconnected b", "node_disconnected c"]);
}

fn commands(evidence: &Evidence) -> Vec<String> {
    examine(evidence).into_list().into_iter().map(|finding| finding.command).collect()
}

#[test]
fn a_silent_voter_is_to_be_started_unless_others_have_heard_from_it_since() {
    let mut evidence = with_connection_of_b(|b| b.ready = false);
    evidence.members[1].silent_ms = Some(10_000);
    for (age_ms, expected) in [
        (10_000, ["systemctl start windlass", "systemctl start windlass"]),
        (1_000, ["windlass doctor", "windlass cluster status"]),
    ] {
        let heard = Heard { is_alive: true, age_ms: Some(age_ms), ..Heard::default() };
        evidence.heard.insert(id('b'), heard);
        assert_eq!(commands(&evidence), expected);
    }
}

#[test]
fn the_former_node_of_a_reinstalled_machine_is_to_be_removed() {
    let mut evidence = with_registration_of_b(|b| b.name = "c".to_owned());
    Arc::make_mut(&mut evidence.view).connections.remove(&id('b'));
    let remove = format!("windlass node rm {}", id('b'));
    assert_eq!(commands(&evidence), [remove.clone(), remove]);
}

#[test]
fn a_hung_disk_is_named_without_a_leader_and_not_taken_for_a_firewall() {
    let mut evidence =
        with_vitals_of_b(|b| b.faults = vec![(&NodeFault::from(FaultKind::DiskHangs)).into()]);
    evidence.survey.vitals.get_mut(&id('a')).unwrap().failed_calls = vec![failed_call('b', false)];
    evidence.leader = None;
    evidence.survives = None;
    assert_finds(&evidence, &["no_leader", "node_degraded b"]);
}

#[test]
fn a_full_disk_is_one_problem_with_two_alerts() {
    let evidence = with_connection_of_b(|b| {
        b.condition = NodeFault::from(FaultKind::DiskFull).into();
        b.load = Some(Load { free_disk_bytes: 1, disk_bytes: 100, ..Load::default() });
    });
    assert_finds(&evidence, &["node_degraded b"]);
    assert_eq!(has_trouble(&evidence, Trouble::DiskLow), Some(true));
}

#[test]
fn foreign_text_is_only_in_the_details() {
    let marker = || MARKER.to_owned();
    let mut evidence = with_connection_of_b(|b| {
        let cause = format!("failed: {MARKER}; its data disk is full");
        b.condition = NodeFault::new(FaultKind::HealthCommand, cause).into();
        b.forwarding = vec![Forwarding { url: marker(), failure: marker(), ..Default::default() }];
        b.enforcement.controllers = 0;
        b.enforcement.reason = marker();
    });
    evidence.disk_fault = Some(marker());
    evidence.etcd_outage = Some(marker());
    let what = "lacks 3 MiB of files that `a` has".to_owned();
    evidence.missing_copies = vec![Gap { node: id('c'), what, failure: marker() }];
    evidence.hook_failure = marker();

    let expected = [
        "disk_failed a",
        "etcd_failing",
        "node_degraded b",
        "copies_missing c",
        "forwarding_behind b",
        "hook_failing",
        "limits_not_enforced",
    ];
    assert_finds(&evidence, &expected);
    let findings = examine(&evidence).into_list();
    assert!(findings.iter().all(|finding| finding.text().contains(MARKER)));
    assert_eq!(findings[2].summary, "node b is degraded by its health command");
}

#[test]
fn a_mass_silence_does_not_delay_the_alert_about_a_node() {
    let mut evidence = healthy();
    assert_eq!(has_trouble(&evidence, Trouble::NodeLost), Some(false));
    evidence.spared.insert(id('b'));
    assert_eq!(has_trouble(&evidence, Trouble::NodeLost), Some(true));
}

#[test]
fn a_disk_near_the_limit_does_not_flap_and_forwarding_may_lag_a_little() {
    let is_low = |free_disk_bytes: u64| {
        let load = Some(Load { free_disk_bytes, disk_bytes: 100, ..Load::default() });
        has_trouble(&with_connection_of_b(|b| b.load = load), Trouble::DiskLow)
    };
    assert_eq!([9, 11, 12].map(is_low), [Some(true), None, Some(false)]);

    let is_behind = |behind_bytes: u64| {
        let forwarding = vec![Forwarding { behind_bytes, ..Forwarding::default() }];
        has_trouble(&with_connection_of_b(|b| b.forwarding = forwarding), Trouble::ForwardingBehind)
    };
    assert_eq!([1 << 20, 1 << 30].map(is_behind), [Some(false), Some(true)]);
}

#[test]
fn the_manual_lists_each_kind() {
    let page = include_str!("../../../../../docs/guides/troubleshooting.md");
    for kind in model::FindingKind::ALL {
        assert!(page.contains(&format!("`{kind}`")), "{kind}");
    }
}

#[test]
fn a_control_node_from_before_a_restore_is_to_be_replaced_and_not_started() {
    let mut evidence = healthy();
    let view = Arc::make_mut(&mut evidence.view);
    let recover =
        record::Recover { incarnation: 2, how: "restore".to_owned(), ..Default::default() };
    apply(view, 1, Kind::Recover(recover));
    view.connections.remove(&id('b'));

    let found = format!("{:?}", examine(&evidence).into_list());
    assert!(found.contains(&format!("windlass node rm --force {}", id('b'))), "{found}");
}

#[test]
fn a_default_receiver_is_named_from_a_failed_try_until_a_delivery() {
    let mut evidence = healthy();
    let mut commit = |kind, expected: &[&str]| {
        apply(Arc::make_mut(&mut evidence.view), 1, kind);
        assert_finds(&evidence, expected);
    };
    let ops = AlertTarget::webhook("https://example.org/hook");
    let name = "ops".to_owned();
    let set =
        SetReceiver { name, receiver: Some((&ops).into()), for_jobs: true, ..Default::default() };
    commit(Kind::SetReceiver(Box::new(set)), &[]);

    let receiver = Some((&AlertTarget::Receiver("ops".to_owned())).into());
    let test = |test| {
        Kind::TestAlert(Box::new(TestAlert {
            test,
            receiver: receiver.clone(),
            ..Default::default()
        }))
    };
    let end = |id, error: &str| Kind::EndWebhook(EndWebhook { id, error: error.to_owned() });
    commit(test(7), &[]);
    commit(
        Kind::FailWebhook(FailWebhook { id: 1, error: MARKER.to_owned() }),
        &["receiver_failing"],
    );
    commit(end(1, MARKER), &["receiver_failing"]);
    commit(test(8), &["receiver_failing"]);
    commit(end(2, ""), &[]);
}

#[test]
fn a_gpu_that_is_only_paused_is_not_missing() {
    let mut evidence = with_registration_of_b(|register| register.missing_gpus = 1);
    assert_finds(&evidence, &["gpu_missing b"]);

    let paused = NodeFault::from(FaultKind::GpuFails).keeping_away(model::UnfitFor::Gpu(0));
    let connections = &mut Arc::make_mut(&mut evidence.view).connections;
    let mut connection = connections.get(&id('b')).cloned().unwrap();
    connection.condition = [paused].into_iter().collect();
    connections.insert(id('b'), connection);
    assert_finds(&evidence, &["node_degraded b"]);
}
