//! Tests of what counts as the work of a person.

use model::{JobDefinition, Narrowing, TaskSpec};
use proto::record::command::Kind;
use proto::record::{self, change_access};

use super::*;
use crate::tests::World;

/// Records a Unix user in the group `lab`. `user` is empty if her account is gone.
fn record_user(world: &mut World, name: &str, user: &str) {
    let person = Person {
        id: user_id(name),
        name: name.into(),
        user: user.into(),
        groups: vec!["lab".into()],
        ..Person::default()
    };
    let kind = Some(change_access::Kind::SetPerson(person));
    world.apply(Kind::ChangeAccess(Box::new(record::ChangeAccess { kind, ..Default::default() })));
}

fn lab() -> World {
    let mut world = World::new();
    record_user(&mut world, "ann", "ann");
    record_user(&mut world, "bob", "bob");
    world
}

fn job(owner: &str, person: &str) -> JobSpec {
    JobSpec {
        namespace: "default".into(),
        owner: owner.into(),
        narrowing: Narrowing { person: person.into(), ..Narrowing::default() }.into(),
        tasks: vec![TaskSpec::new(vec!["true".into()])],
        ..JobSpec::default()
    }
}

fn register(world: &mut World, name: &str, owner: &str, author: &str) {
    let job = JobSpec { name: name.into(), ..job(owner, author) };
    world.register_as(author, &JobDefinition { job, ..JobDefinition::default() });
}

fn deny(world: &World, subject: &str) -> Work {
    let rule = AccessRule { subject: subject.into(), is_denied: true, ..AccessRule::default() };
    work_of_denied(&world.view().state, &rule)
}

fn lines(work: &Work) -> Vec<String> {
    let line = |item: &WorkItem| format!("{} {} {}", item.id, item.state, item.relation);
    work.listed.items.iter().map(line).collect()
}

#[test]
fn only_the_runs_that_she_has_started_end() {
    let mut world = lab();
    world.submit(&job("team", "user:ann"));
    world.submit(&job("team", "user:bob"));
    world.submit(&JobSpec { actor: "user:ann".into(), ..job("team", "") });
    world.submit(&job("ann", ""));
    world.submit(&JobSpec { run_as: "ann".into(), ..job("ci", "") });
    world.place(1, 0, 0);

    for account in ["ann", ""] {
        record_user(&mut world, "ann", account);
        let work = deny(&world, "user:ann");
        assert_eq!(
            lines(&work),
            ["1 running author", "3 waiting author", "4 waiting owner", "5 waiting user"]
        );
        assert_eq!(work.runs_to_cancel, [1, 3].map(RunId));
    }
    assert_eq!(deny(&world, "group:lab").runs_to_cancel, [1, 2, 3].map(RunId));
    assert!(lines(&deny(&world, "group:other")).is_empty());
}

#[test]
fn only_the_jobs_that_she_has_applied_and_owns_are_removed() {
    let mut world = lab();
    register(&mut world, "hers", "ann", "user:ann");
    register(&mut world, "his", "team", "user:bob");
    register(&mut world, "of-admin", "ann", "");
    register(&mut world, "shared", "team", "user:ann");

    let work = deny(&world, "user:ann");
    assert_eq!(
        lines(&work),
        ["hers paused author", "of-admin active owner", "shared paused author"]
    );
    assert_eq!(work.jobs_to_remove, [(JobId::new("default", "hers"), "ann".to_owned())]);
}

#[test]
fn tokens_are_listed_also_for_a_user_who_has_never_called() {
    let mut world = World::new();
    for (name, owner, user) in [("a", "cy", "nobody"), ("b", "ci", "cy"), ("c", "ci", "nobody")] {
        let token = Some(record::Token {
            id: name.into(),
            name: name.into(),
            role: "submitter".into(),
            owner: owner.into(),
            run_as: vec![user.into()],
            hash: vec![7; 32],
            ..Default::default()
        });
        world.apply(Kind::CreateToken(record::CreateToken { token, ..Default::default() }));
    }
    assert_eq!(lines(&deny(&world, "user:cy")), ["a valid owner", "b valid user"]);
}

#[test]
fn runs_beyond_the_list_end_too() {
    let mut world = lab();
    for _ in 0..=LISTED_MAX {
        world.submit(&job("ann", "user:ann"));
    }
    register(&mut world, "hers", "ann", "user:ann");

    let work = deny(&world, "user:ann");
    assert_eq!((work.runs_to_cancel.len(), work.listed.unlisted), (LISTED_MAX + 1, 1));
    assert_eq!(lines(&work)[LISTED_MAX], "hers paused author");
}

#[test]
fn the_author_of_a_job_without_a_schedule_is_looked_up_too() {
    let mut world = lab();
    register(&mut world, "hook", "ann", "user:ann");
    assert_eq!(Vec::from_iter(authors(&world.view().state).into_keys()), ["user:ann"]);
}
