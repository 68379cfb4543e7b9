//! A machine with a few users, and imports as text that tests can compare.

use import::{Context, Import, ImportedJob, User, Verdict};
use model::definition::Timing;
use model::{ScheduleSpec, TaskSpec};

fn find_user(name: &str) -> Option<User> {
    let home = match name {
        "root" => "/root".to_owned(),
        "nobody" => "/nonexistent".to_owned(),
        "ada" | "postgres" | "mail" => format!("/home/{name}"),
        _ => return None,
    };
    Some(User { name: name.to_owned(), home })
}

/// Ada's machine in Vienna, on 1 January 2027.
pub(crate) fn context() -> Context<'static> {
    Context {
        zone: "Europe/Vienna".to_owned(),
        user: User { name: "ada".to_owned(), home: "/home/ada".to_owned() },
        run_as: None,
        find_user: &find_user,
        prefix: "cron".to_owned(),
        now_ms: 1_798_761_600_000,
    }
}

/// Checks that the import shows this text. There must be no job if it expects a refusal, and no
/// warning or refusal unless it expects one.
#[track_caller]
pub(crate) fn check(import: &Import, input: &str, expected: &str) {
    let shown = show(import);
    assert!(shown.contains(expected), "{input}\nlacks {expected}\n{shown}");
    let worst = import.notes.iter().map(|note| note.verdict).max();
    let named = [Verdict::Refused, Verdict::Warning]
        .into_iter()
        .find(|one| expected.contains(&format!("{one:?} ")));
    assert_eq!(worst, named.or(Some(Verdict::Taken)), "{input}\n{shown}");
    assert_eq!(import.jobs.is_empty(), named == Some(Verdict::Refused), "{input}\n{shown}");
}

/// The notes, and then the jobs.
pub(crate) fn show(import: &Import) -> String {
    let mut shown = String::new();
    for note in &import.notes {
        shown += &format!(
            "{}:{} {:?} {}: {}\n",
            note.file, note.line, note.verdict, note.subject, note.text
        );
    }
    shown + &import.jobs.iter().map(show_job).collect::<String>()
}

fn show_job(imported: &ImportedJob) -> String {
    let job = &imported.definition.job;
    let (task, default) = (&job.tasks[0], TaskSpec::new(Vec::new()));
    let mut shown = format!("\n{} from line {}\n", imported.definition.id(), imported.line);
    shown.extend(imported.definition.schedules.iter().map(show_schedule));
    macro_rules! show_changed {
        ($($($field:ident).+),*) => {$(
            if task.$($field).+ != default.$($field).+ {
                shown += &format!("  {} {:?}\n", stringify!($($field).+), task.$($field).+);
            }
        )*};
    }
    show_changed!(
        command,
        cwd,
        env,
        array,
        resources,
        priority,
        timeout_ms,
        grace_ms,
        success_codes,
        on_lost
    );
    show_changed!(retries.attempts, retries.base_ms, process.nice, process.umask, process.ulimits);
    show_changed!(nodes.names, nodes.constraints, locks, container, limits.memory_bytes);
    if !job.run_as.is_empty() {
        shown += &format!("  run_as {}\n", job.run_as);
    }
    if let Some(stdin) = &imported.stdin {
        shown += &format!("  stdin {:?}\n", String::from_utf8_lossy(stdin));
    }
    shown
}

fn show_schedule(schedule: &ScheduleSpec) -> String {
    let ScheduleSpec { timing, exclude, zone, overlap, catch_up, dst_gap, dst_overlap, .. } =
        schedule;
    let timing = match timing {
        Timing::Cron { expression, .. } => expression.clone(),
        other => format!("{other:?}"),
    };
    let exclude: String = exclude.iter().map(|text| format!(" except <{text}>")).collect();
    let dst = dst_gap.zip(*dst_overlap).map(|dst| format!(", {dst:?}")).unwrap_or_default();
    format!("  <{timing}>{exclude} {zone}, overlap {overlap}, catch up {}{dst}\n", catch_up.policy)
}
