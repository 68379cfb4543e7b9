//! Reads a systemd timer and the service that it starts.
//!
//! Together they become one job, or none if any field is refused.

mod exec;
mod on_calendar;
mod service;
mod tables;
mod timer;
mod unit;
mod values;

use crate::context::Context;
use crate::fields::{Outcome, Table};
use crate::job::{Draft, kept_name};
use crate::report::{Import, Place, Verdict};
use service::Service;
use tables::{SERVICE, TIMER, UNIT};
use timer::Timer;
use unit::Field;
use values::Specifiers;

#[cfg(test)]
pub(crate) const TABLES: [Table; 3] = [TIMER, SERVICE, UNIT];

/// The file name of the service that a timer starts: that of `Unit=`, or else the timer's own.
pub fn service_of_timer(timer_file_name: &str, timer: &str) -> String {
    let fields = unit::parse(timer, 0, &mut Import::default());
    let named = fields.iter().rfind(|field| field.section == "Timer" && field.name == "Unit");
    let specifiers = Specifiers { unit: file_name(timer_file_name), user: None };
    match named.filter(|field| !field.value.is_empty()) {
        Some(field) => specifiers.expand(&field.value).unwrap_or_else(|_| field.value.clone()),
        None => format!("{}.service", stem(timer_file_name)),
    }
}

/// Imports a timer and its service.
pub fn systemd(timer_file_name: &str, timer: &str, service: &str, context: &Context<'_>) -> Import {
    if let Some(refusal) = Import::unreadable(&[timer, service]) {
        return refusal;
    }
    if stem(timer_file_name).ends_with('@') {
        return Import::refused(
            Place::FILE,
            "is a template; import an instance, such as `NAME@INSTANCE.timer`",
        );
    }
    let mut import = Import::default();
    let service_name = service_of_timer(timer_file_name, timer);
    let timer_fields = unit::parse(timer, 0, &mut import);
    let service_fields = unit::parse(service, 1, &mut import);
    let mut timer = Timer::new(context, &timer_fields);
    let mut service = Service::new(context, &service_name, &service_fields, Draft::new(context));
    for field in &timer_fields {
        read(&mut import, field, ("Timer", &TIMER), |field| match field.section.as_str() {
            "Timer" => timer.read(field),
            _ => timer::read_unit(field),
        });
    }
    for field in &service_fields {
        read(&mut import, field, ("Service", &SERVICE), |field| service.read(field));
    }
    if import.has_refusal() {
        return import.sorted();
    }
    match (timer.finish(), service.finish()) {
        (Err(text), _) => import.note(Place::FILE, "job", Verdict::Refused, text),
        (_, Err(text)) => import.note(Place { file: 1, line: 0 }, "job", Verdict::Refused, text),
        (Ok(schedules), Ok(draft)) => {
            if draft.run_as.is_empty() {
                let text = "is not set, so the job runs as the default user of jobs, which need not be root";
                import.note(Place { file: 1, line: 0 }, "User", Verdict::Warning, text);
            }
            let name = kept_name(stem(timer_file_name), context);
            Draft { name, schedules, ..draft }.finish(&mut import, 0, context.now_ms);
        }
    }
    import.sorted()
}

/// Reads a field of a file whose own section has this name and table.
fn read(
    import: &mut Import,
    field: &Field,
    own: (&str, &Table),
    read: impl FnOnce(&Field) -> Outcome,
) {
    let Field { place, section, name, .. } = field;
    if section.starts_with("X-") || name.starts_with("X-") {
        import.note(*place, name, Verdict::Taken, "is ignored, as by systemd");
    } else if section == own.0 {
        own.1.row(name).read(import, *place, name, || read(field));
    } else if section == "Unit" || section == "Install" {
        UNIT.row(name).read(import, *place, name, || read(field));
    } else {
        let text = format!("is not in `[Unit]`, `[{}]` or `[Install]`", own.0);
        import.note(*place, name, Verdict::Refused, text);
    }
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

fn stem(path: &str) -> &str {
    file_name(path).strip_suffix(".timer").unwrap_or(file_name(path))
}
