//! Reads a systemd timer and the service that it starts, each with its drop-ins.
//!
//! Together they become one job, or none if any field is refused.

mod environment;
mod exec;
mod manager;
mod on_calendar;
mod service;
mod tables;
mod timer;
mod unit;
mod values;

use crate::context::Context;
use crate::fields::Table;
use crate::job::{Draft, kept_name};
use crate::outcome::Outcome;
use crate::report::{BYTES_MAX, Import, Place, Verdict};
use manager::{Kind, Manager, file_name};
use service::Service;
use tables::{SERVICE, TIMER, UNIT};
use timer::Timer;
use unit::Field;
use values::{Specifiers, boolean};

#[cfg(test)]
pub(crate) const TABLES: [Table; 3] = [TIMER, SERVICE, UNIT];

/// The service as a whole.
const SERVICE_FILE: Place = Place { file: 1, line: 0 };

/// The file of a timer or a service.
#[derive(Clone, Copy, Debug)]
pub struct UnitFile<'a> {
    /// Where it is. That of a timer ends in its name, even if the text is that of its template.
    pub path: &'a str,
    /// What it contains.
    pub text: &'a str,
}

/// The path of the service that a timer starts. If there is no such file, it is one beside the timer.
///
/// A timer is a user's if `is_of_user` says so, or if it lies where those of users do.
pub fn service_of_timer(timer: UnitFile<'_>, is_of_user: bool, context: &Context<'_>) -> String {
    let manager = Manager::of(timer.path, is_of_user, context);
    let unit = file_name(timer.path);
    let fields = load(unit, 0, timer, &manager, &mut Import::default(), context);
    let name = service_name(unit, &fields, &manager, context);
    manager
        .find(&name, context)
        .unwrap_or_else(|| format!("{}{name}", &timer.path[..timer.path.len() - unit.len()]))
}

/// Imports a timer and its service.
pub fn systemd(
    timer: UnitFile<'_>,
    service: UnitFile<'_>,
    is_of_user: bool,
    context: &Context<'_>,
) -> Import {
    if let Some(refusal) = Import::unreadable(&[timer.text, service.text]) {
        return refusal;
    }
    let manager = Manager::of(timer.path, is_of_user, context);
    let unit = file_name(timer.path);
    if stem(unit).ends_with('@') {
        let text = "is a template; import an instance, such as `NAME@INSTANCE.timer`";
        return Import::refused(Place::FILE, text);
    }

    let mut import = Import::default();
    let timer_fields = load(unit, 0, timer, &manager, &mut import, context);
    let service_name = service_name(unit, &timer_fields, &manager, context);
    let service_fields = load(&service_name, 1, service, &manager, &mut import, context);

    let mut timer = Timer::new(context, &timer_fields);
    let mut service = Service::new(context, &manager, &service_name, &service_fields);
    for field in &timer_fields {
        read(&mut import, context, field, "Timer", &TIMER, || match field.section.as_str() {
            "Timer" => timer.read(field),
            _ => timer::read_unit(field, context),
        });
    }
    for field in &service_fields {
        read(&mut import, context, field, "Service", &SERVICE, || service.read(field));
    }

    match (timer.finish(), service.finish()) {
        _ if import.has_refusal() => {}
        (Err(text), _) => import.note(Place::FILE, "job", Verdict::Refused, text),
        (_, Err(text)) => import.note(SERVICE_FILE, "job", Verdict::Refused, text),
        (Ok(schedules), Ok(draft)) => {
            note_user(&mut import, &draft, &manager);
            let name = kept_name(stem(unit), context);
            let mut draft = Draft { name, schedules, ..draft };
            draft.limit_wait_for_node(context);
            draft.avoid_taken_name(&mut import, 0, context);
            draft.finish(&mut import, 0, context);
        }
    }
    import.finish(&context.choices)
}

fn note_user(import: &mut Import, draft: &Draft, manager: &Manager) {
    if manager.kind == Kind::User {
        let text = format!(
            "is a service of `{}`, so it starts in `{}`, but without the variables of a session, such as `XDG_RUNTIME_DIR`",
            manager.user.name, draft.task.cwd
        );
        import.note(SERVICE_FILE, "User", Verdict::Warning, text);
    }
}

/// The fields that count in the file of a unit and in its drop-ins.
fn load(
    unit: &str,
    file: usize,
    main: UnitFile<'_>,
    manager: &Manager,
    import: &mut Import,
    context: &Context<'_>,
) -> Vec<Field> {
    let place = Place { file, line: 0 };
    let mut fields = unit::parse(main.text, file, import);

    let differs = |path: &String| matches!(context.disk.read(path), Ok(Some(found)) if found.text != main.text);
    if let Some(path) = manager.find(unit, context).filter(differs) {
        let text = format!("systemd would load `{path}` instead, which differs");
        if let Err(objection) = context.choices.unless_ignored(&path, text) {
            objection.note(import, place, "file");
        }
    }

    let paths = manager.drop_ins(unit, main.path, context);
    if let Err(why) = paths.and_then(|paths| add_drop_ins(paths, &mut fields, import, context)) {
        import.note(place, "file", Verdict::Refused, why);
    }
    unit::in_effect(fields, import)
}

/// Appends the fields of these drop-ins, up to the first one that is refused.
fn add_drop_ins(
    paths: Vec<String>,
    fields: &mut Vec<Field>,
    import: &mut Import,
    context: &Context<'_>,
) -> Result<(), String> {
    let mut bytes = 0;
    for path in paths {
        let text = context.disk.read(&path)?.map(|content| content.text).unwrap_or_default();
        bytes += text.len();
        if bytes > BYTES_MAX {
            return Err("its drop-ins are larger than 1 MiB together".to_owned());
        }
        if text.contains('\r') && !text.contains('\n') {
            return Err(format!("`{path}` has lines that end in CR alone; save it with LF"));
        }

        import.more_files.push(path);
        fields.extend(unit::parse(&text, SERVICE_FILE.file + import.more_files.len(), import));
    }
    Ok(())
}

/// The name of the service: that of `Unit=`, or else the timer's own.
fn service_name(timer: &str, fields: &[Field], manager: &Manager, context: &Context<'_>) -> String {
    let specifiers = Specifiers { unit: timer, manager, choices: &context.choices };
    match unit::last(fields, "Unit") {
        Some(name) => specifiers.expand(name).unwrap_or_else(|_| name.to_owned()),
        None => format!("{}.service", stem(timer)),
    }
}

/// Reads a field of a unit file. `table` has the fields of its `main_section`.
fn read(
    import: &mut Import,
    context: &Context<'_>,
    field: &Field,
    main_section: &str,
    table: &Table,
    read: impl FnOnce() -> Outcome,
) {
    let Field { place, section, name, value } = field;
    if section.starts_with("X-") || name.starts_with("X-") {
        import.note(*place, name, Verdict::Taken, "is ignored, as by systemd");
    } else if table.row(name).is_sandboxing() && matches!(boolean(value), Ok(false)) {
        import.note(*place, name, Verdict::Taken, "is turned off");
    } else if section == main_section {
        table.row(name).read(import, &context.choices, *place, name, read);
    } else if section == "Unit" || section == "Install" {
        UNIT.row(name).read(import, &context.choices, *place, name, read);
    } else {
        let text = format!("is not in `[Unit]`, `[{main_section}]` or `[Install]`");
        import.note(*place, name, Verdict::Refused, text);
    }
}

fn stem(timer: &str) -> &str {
    timer.strip_suffix(".timer").unwrap_or(timer)
}
