//! A machine with a few users, and imports as text that tests can compare.

use import::{Choices, Content, Context, Disk, Entry, Flag, Import, ImportedJob, User, Verdict};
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

/// Paths with their texts. Those with `private` in them are not for all to read.
pub(crate) struct Files<'a>(pub(crate) &'a [(&'a str, &'a str)]);

impl Disk for Files<'_> {
    fn read(&self, path: &str) -> Result<Option<Content>, String> {
        let found = self.0.iter().find(|(own, _)| *own == path);
        let is_private = path.contains("private");
        Ok(found.map(|(_, text)| Content { text: (*text).to_owned(), is_private }))
    }

    fn list(&self, directory: &str) -> Result<Vec<String>, String> {
        let start = format!("{}/", directory.trim_end_matches('/'));
        Ok(self.0.iter().filter_map(|(path, _)| Some(path.strip_prefix(&start)?.into())).collect())
    }
}

/// The context with one flag.
pub(crate) fn choosing(flag: Flag, name: &str, value: &str) -> Context<'static> {
    let mut context = context();
    context.choices.add(flag, name, value);
    context
}

/// Ada's machine in Vienna, on 1 January 2027.
pub(crate) fn context() -> Context<'static> {
    Context {
        zone: "Europe/Vienna".to_owned(),
        user: User { name: "ada".to_owned(), home: "/home/ada".to_owned() },
        run_as: None,
        find_user: &find_user,
        disk: &Files(&[]),
        directory: "/tmp".to_owned(),
        choices: Choices::default(),
        secrets: Some(Vec::new()),
        mail_domains: Some(Vec::new()),
        node: None,
        taken_names: Vec::new(),
        registered_names: Vec::new(),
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
            "{}:{} {:?} {}: {}",
            note.file, note.line, note.verdict, note.subject, note.text
        );
        shown += &note.flag.as_ref().map_or("\n".to_owned(), |flag| format!(" [{flag}]\n"));
    }
    shown + &import.jobs.iter().map(show_job).collect::<String>()
}

fn show_job(imported: &ImportedJob) -> String {
    let job = &imported.definition.job;
    let task = job.tasks.last().expect("it is there");
    let default = TaskSpec::new(Vec::new());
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
    shown.extend(task.container.volumes.iter().map(|volume| format!("  mounts {volume}\n")));
    shown
        .extend(task.named_secrets.iter().map(|(name, it)| format!("  {name} from {}\n", it.name)));
    for (path, entry) in &imported.files {
        if let Entry::File { bytes, is_executable } = entry {
            let kind = if *is_executable { "program" } else { "file" };
            shown += &format!("  {kind} {path} {:?}\n", String::from_utf8_lossy(bytes));
        }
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
