//! Reads crontabs line by line, as crontab(5) describes them.
//!
//! Only comments and blank lines get no note, and a refused line does not stop the others.
//! A line that was taken over is read again, and keeps the name of its job, which no other line may get.

mod advice;
mod entry;
mod mail;
mod name;
mod passwords;
mod shell;
mod times;
mod variables;

use std::collections::{BTreeMap, BTreeSet};

use calendar::Expression;
use model::ScheduleSpec;
use model::definition::{Alert, DstGap, DstOverlap, Overlap, Timing};

use crate::context::Context;
use crate::job::{Draft, NO_CATCH_UP, name_on_node};
use crate::report::{Import, ImportedJob, JOBS_MAX, Place, Verdict};
use entry::Entry;
use name::Fingerprint;
use variables::Variables;

/// The default of cronie. That of Debian's cron is its first half, so both find the same programs.
const PATH: &str = "/usr/bin:/bin:/usr/sbin:/sbin";

/// What is put before a line that is taken over, followed by the name of its job, a colon and a space.
const TAKEN_OVER: &str = "# taken over by the Windlass job ";

/// The program whose crontab it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cron {
    /// The cron of Debian and Ubuntu.
    Debian,
    /// The cron of Fedora, Red Hat, SUSE and Arch.
    Cronie,
}

/// The jobs that have taken lines over, each with what these lines say now.
type Claims = BTreeMap<String, BTreeSet<Fingerprint>>;

/// Imports a crontab. One of the system has a user before each command.
pub fn crontab(text: &str, is_system: bool, cron: Cron, context: &Context<'_>) -> Import {
    if let Some(refusal) = Import::unreadable(&[text]) {
        return refusal;
    }

    // The name of a line depends on those below it too, so a first reading collects their claims.
    let mut claims: Claims =
        taken_over_jobs(text).map(|name| (name.to_owned(), BTreeSet::new())).collect();
    if !claims.is_empty() {
        claims = read(text, is_system, cron, context, claims).claims;
    }
    read(text, is_system, cron, context, claims).import.finish(&context.choices)
}

/// The jobs that the comments of a crontab name as having taken a line over, even if that line is faulty.
pub fn taken_over_jobs(text: &str) -> impl Iterator<Item = &str> {
    let comments = text.lines().filter_map(|line| line.trim_start().strip_prefix(TAKEN_OVER));
    comments.filter_map(|rest| Some(rest.split_once(':')?.0))
}

fn read<'a>(
    text: &str,
    is_system: bool,
    cron: Cron,
    context: &'a Context<'a>,
    claims: Claims,
) -> Reader<'a> {
    let mut reader = Reader {
        context,
        is_system,
        cron,
        import: Import::default(),
        variables: Variables::new(&context.zone),
        of_machine: variables::of_machine(cron == Cron::Debian, context.disk),
        alerts: Vec::new(),
        names: BTreeMap::new(),
        claims,
        continued: None,
    };
    if text.trim().is_empty() {
        reader.import.note(Place::FILE, "file", Verdict::Warning, "is empty");
    }
    if text.contains("\r\n") {
        let text =
            "its lines end in CR LF; the CR is dropped, whereas cron passes it to the command";
        reader.import.note(Place::FILE, "file", Verdict::Warning, text);
    }
    for (number, line) in (1..).zip(text.split_inclusive('\n')) {
        reader.line(number, line);
    }
    reader
}

/// The same crontab with the lines of these jobs commented out, and every other byte unchanged.
pub fn comment_out(text: &str, jobs: &[ImportedJob]) -> String {
    let active = jobs.iter().filter(|job| !job.is_taken_over);
    let jobs: BTreeMap<_, _> = active.map(|job| (job.line, job.definition.id())).collect();
    let lines = text;
    let mut result = text[..text.len() - lines.len()].to_owned();
    for (number, line) in (1..).zip(lines.split_inclusive('\n')) {
        if let Some(id) = jobs.get(&number) {
            result += &format!("{TAKEN_OVER}{id}: ");
        }
        result += line;
    }
    result
}

struct Reader<'a> {
    context: &'a Context<'a>,
    is_system: bool,
    cron: Cron,
    import: Import,
    variables: Variables,
    /// The variables that cron gives to all jobs.
    of_machine: BTreeMap<String, String>,
    /// Those of the last `MAILTO`.
    alerts: Vec<Alert>,
    /// How many lines have been given each name.
    names: BTreeMap<String, u32>,
    claims: Claims,
    /// The line that the next one is meant to continue.
    continued: Option<u32>,
}

impl Reader<'_> {
    fn line(&mut self, number: u32, whole: &str) {
        let place = Place::line(number);
        let line = whole.trim_matches([' ', '\t', '\r', '\n']);
        let continued = self.continued.take();
        let continues = line.chars().rev().take_while(|c| *c == '\\').count() % 2 == 1;

        if line.contains('\r') {
            let text = "has a CR in its middle; save the file with LF";
            return self.import.note(place, "line", Verdict::Refused, text);
        }
        if let Some((name, line)) = line.strip_prefix(TAKEN_OVER).and_then(|it| it.split_once(": "))
        {
            if let Err(text) = self.job(number, line.trim_start_matches([' ', '\t']), Some(name)) {
                self.import.note(place, "job", Verdict::Refused, text);
            }
            return;
        }
        if line.trim().is_empty() || line.starts_with('#') {
            return;
        }
        if let Some(first) = continued
            && times::read(line).is_err()
        {
            self.continued = continues.then_some(first);
            let text = format!("is not a job, but seems to continue line {first}");
            return self.import.note(place, "line", Verdict::Refused, text);
        }

        if let Some((name, value)) = variables::assignment(line) {
            return self.assign(number, name, value);
        }

        if continues {
            self.continued = Some(number);
            let text = "ends in `\\`, but a crontab has no continuation lines; join the lines";
            return self.import.note(place, "job", Verdict::Refused, text);
        }

        match self.job(number, line, None) {
            Err(text) => {
                let subject = if times::begins(line) { "job" } else { "line" };
                self.import.note(place, subject, Verdict::Refused, text);
            }
            Ok(()) if !whole.ends_with('\n') => {
                let text =
                    "has no newline at its end, so cron may have ignored it or the whole file";
                self.import.note(place, "line", Verdict::Warning, text);
            }
            Ok(()) => {}
        }
    }

    /// Reads a line that sets a variable.
    fn assign(&mut self, number: u32, name: &str, value: &str) {
        let (mut verdict, mut text) = self.variables.set(name, value, number);
        if name == "MAILTO" {
            (self.alerts, (verdict, text)) = mail::alerts(value, self.context);
        }
        if name == "CRON_TZ" && verdict == Verdict::Taken && self.cron == Cron::Debian {
            text += ", as under cronie; Debian's cron ignores `CRON_TZ`";
            verdict = Verdict::Warning;
        }
        self.import.note(Place::line(number), name, verdict, text);
    }

    /// Reads a line with a command. `taken_by` is the job that has taken it over.
    fn job(&mut self, number: u32, line: &str, taken_by: Option<&str>) -> Result<(), String> {
        let mut entry = Entry::parse(line, self.is_system, self.context)?;
        let zone = self.variables.zone()?.to_owned();
        if self.import.jobs.len() == JOBS_MAX {
            return Err("a file may have at most 1,000 jobs".to_owned());
        }

        let user = entry.user.clone().unwrap_or_else(|| self.context.user.clone());
        let mut draft = Draft::new(self.context);
        draft.env = self.variables.env()?.clone();
        let fingerprint = name::fingerprint(&user.name, &zone, &entry, &draft.env);
        if let Some(name) = taken_by {
            self.claim(name, fingerprint)?;
            name.clone_into(&mut draft.name);
        } else {
            let usual = name::of(self.context, &user.name, &zone, &entry, &draft.env);
            draft.name = self.free_name(&usual, &fingerprint);
            draft.avoid_taken_name(&mut self.import, number, self.context);
        }

        // A program that manages the crontab writes a line again once it is commented out.
        let is_same = |job: &ImportedJob| job.definition.job.name == draft.name;
        if taken_by.is_some() && self.import.jobs.iter().any(is_same) {
            return Ok(());
        }
        self.import.jobs.retain(|job| !(job.is_taken_over && is_same(job)));

        if entry.user.is_some() || draft.run_as.is_empty() {
            draft.run_as = user.name.clone();
        }

        entry.follow(self.cron);
        self.complete_variables(&mut draft);
        let shell = draft.env["SHELL"].clone();
        let advice = advice::on(&entry.command, &shell);
        draft.task.command = vec![shell, "-c".to_owned(), entry.command];
        // Cron leaves them alone, and any script may start some.
        draft.task.process.wait_for_background = true;
        let home = draft.env.get("HOME").unwrap_or(&user.home);
        // Debian gives this home to users who have none, and its cron starts their jobs anyway.
        draft.task.cwd = if home == "/nonexistent" { "/".to_owned() } else { home.clone() };
        draft.stdin = entry.input.map(String::into_bytes);

        let schedule = ScheduleSpec { alerts: self.alerts.clone(), ..schedule(&entry.expression) };
        draft.schedules =
            vec![ScheduleSpec { zone, overlap: Overlap::Allow, catch_up: NO_CATCH_UP, ..schedule }];
        draft.limit_wait_for_node(self.context);

        if draft.finish(&mut self.import, number, self.context) {
            let added = self.import.jobs.last_mut().expect("it was just added");
            added.is_taken_over = taken_by.is_some();
            let warnings = entry.warnings.into_iter().map(|text| ("job", text));
            for (subject, text) in warnings.chain(advice.into_iter().map(|text| ("advice", text))) {
                self.import.note(Place::line(number), subject, Verdict::Warning, text);
            }
        }
        Ok(())
    }

    /// Refuses all lines that differ and name the same job, since nothing tells the original from its copies.
    fn claim(&mut self, name: &str, fingerprint: Fingerprint) -> Result<(), String> {
        let lines = self.claims.entry(name.to_owned()).or_default();
        lines.insert(fingerprint);
        if lines.len() > 1 {
            return Err(format!(
                "`{name}` is not updated: different lines name it; uncomment each copy to give it a job of its own"
            ));
        }
        Ok(())
    }

    /// The usual name, with a number if an earlier line has got it, or if a different line claims it.
    fn free_name(&mut self, usual: &str, fingerprint: &Fingerprint) -> String {
        let count = self.names.entry(usual.to_owned()).or_default();
        loop {
            *count += 1;
            let name = if *count == 1 { usual.to_owned() } else { format!("{usual}-{count}") };
            let registered_as = match &self.context.node {
                Some(node) if self.context.taken_names.contains(&name) => name_on_node(&name, node),
                _ => name.clone(),
            };
            if self.claims.get(&registered_as).is_none_or(|lines| lines.contains(fingerprint)) {
                return name;
            }
        }
    }

    /// Adds the variables that the crontab does not set, and hides its passwords.
    fn complete_variables(&self, draft: &mut Draft) {
        let own = std::mem::replace(&mut draft.env, self.of_machine.clone());
        draft.env.insert("PATH".to_owned(), PATH.to_owned());
        for (name, value) in own {
            let is_secret = variables::is_secret(&name, &value);
            draft.env.insert(name.clone(), value);
            if is_secret {
                draft.make_secret(&name);
            }
        }
    }
}

/// When clocks are changed, cron treats a job as one for certain times unless its minute or its hour
/// begins with `*`. For Windlass a step is enough to make it a periodic one.
fn schedule(expression: &str) -> ScheduleSpec {
    let has_star = expression.split(' ').take(2).any(|field| field.starts_with('*'));
    let differs = !has_star && Expression::parse(expression, false).is_ok_and(|it| !it.is_fixed());
    ScheduleSpec {
        dst_gap: differs.then_some(DstGap::RunAfter),
        dst_overlap: differs.then_some(DstOverlap::First),
        ..ScheduleSpec::new(Timing::cron(expression))
    }
}
