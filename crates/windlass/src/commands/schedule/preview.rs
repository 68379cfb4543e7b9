//! `windlass schedule preview`: the next times of a cron expression, and what it means. It needs no node.

use calendar::{Calendar, ClockChange, Expression, Schedule, SyntaxError, Tick, Zone};
use clap_complete::{ArgValueCandidates, CompletionCandidate};
use json::SchedulePreview;

use crate::commands::filter::when;
use crate::failure::Failure;
use crate::settings::fault::closest;
use crate::show::table::{Align, Table, printable, width};
use crate::show::{out, time};

const EXAMPLES: &str = "\
Examples:
  windlass schedule preview '30 2 * * MON-FRI'
  windlass schedule preview '*/15 9-17 * * *' --zone Europe/Berlin -n 20
  windlass schedule preview 'H H(0-5) * * *' --name nightly
  windlass schedule preview '30 2 * * *' --zone Europe/Berlin --from 2026-03-28

The fields are minute, hour, day of month, month and day of week. Put them in
quotes, or the shell replaces `*` by the names of files.

`windlass help schedules` explains the syntax, and what happens when clocks are
changed.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(super) struct Args {
    /// Cron expression in quotes: `'30 2 * * *'`, `@daily`
    #[arg(value_name = "EXPR")]
    expression: String,
    /// What follows an expression without quotes
    #[arg(value_name = "WORD", hide = true)]
    unquoted: Vec<String>,
    /// Time zone of the schedule: `Europe/Berlin`
    #[arg(long, value_name = "ZONE", default_value = "UTC", value_parser = zone)]
    #[arg(add = ArgValueCandidates::new(zones))]
    zone: Zone,
    /// Show times after TIME: `2026-03-28`, `2h` (default: now)
    ///
    /// `2h` means two hours ago. Dates and times, such as `2026-03-28T16:50`, are in UTC.
    #[arg(long, value_name = "TIME", value_parser = when)]
    from: Option<u64>,
    /// Show the next N times
    #[arg(short = 'n', long, value_name = "N", default_value_t = 5)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=10_000))]
    limit: u32,
    /// Name of the schedule, which decides what `H` stands for
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Read a field for seconds before the others
    #[arg(long)]
    seconds: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) fn execute(args: &Args) -> Result<u8, Failure> {
    if !args.unquoted.is_empty() {
        return Err(Failure::usage("the expression consists of several words")
            .hint("put it in quotes: windlass schedule preview '30 2 * * *'"));
    }
    let expression = Expression::parse(&args.expression, args.seconds)
        .map_err(|error| refusal(&args.expression, args.seconds, &error))?;
    let resolved = expression.resolve(args.name.as_deref().unwrap_or_default());
    let calendar = Calendar {
        zone: args.zone.clone(),
        ..Calendar::new(Schedule::Expression(resolved.clone()))
    };
    let first = calendar.next(args.from.unwrap_or_else(time::now_ms));
    let ticks = std::iter::successors(first, |tick| calendar.next(tick.at_ms));
    let ticks: Vec<Tick> = ticks.take(args.limit as usize).collect();
    if args.json {
        out::json(&SchedulePreview {
            expression: expression.to_string(),
            resolved: resolved.to_string(),
            description: resolved.describe(),
            zone: args.zone.name().to_owned(),
            zone_data: Zone::data_version().to_owned(),
            ticks: ticks.iter().map(tick_json).collect(),
        })?;
    } else {
        out::data(format!("{}\n{}", facts(&expression, &resolved, &args.zone), table(&ticks)))?;
    }
    if expression.has_choice() && args.name.is_none() {
        out::note("`H` depends on the name of the schedule: give it with `--name`");
    }
    Ok(0)
}

/// An error that marks the part of the expression that is wrong.
fn refusal(text: &str, seconds: bool, error: &SyntaxError) -> Failure {
    let field = error.field.map(|field| format!("{field}: ")).unwrap_or_default();
    let [before, wrong] =
        [&text[..error.span.start], &text[error.span.clone()]].map(|part| width(&printable(part)));
    let (before, mark) = (" ".repeat(before), "^".repeat(wrong.max(1)));
    let problem = &error.problem;
    let failure =
        Failure::usage(format!("{field}{problem}\n  {}\n  {before}{mark}", printable(text)));
    if Expression::parse(text, !seconds).is_ok() {
        return failure.hint(match seconds {
            true => "leave out `--seconds`, or add a field for seconds before the others",
            false => "`--seconds` reads a field for seconds before the others",
        });
    }
    if error.advice.is_empty() { failure } else { failure.hint(&error.advice) }
}

fn facts(expression: &Expression, resolved: &Expression, zone: &Zone) -> String {
    let mut facts = vec![("expression", expression.to_string())];
    if expression.has_choice() {
        facts.push(("resolved", resolved.to_string()));
    }
    facts.push(("description", resolved.describe()));
    facts.push(("zone", format!("{} (data of {})", zone.name(), Zone::data_version())));
    facts.iter().map(|(name, value)| format!("{name:<13}{value}\n")).collect()
}

fn table(ticks: &[Tick]) -> String {
    let has_notes = ticks.iter().any(|tick| tick.clock_change.is_some());
    let has_seconds = ticks.iter().any(|tick| tick.at_ms % 60_000 != 0);
    // `2026-03-29 01:00`, or with seconds.
    let short = |time: &str| time[..if has_seconds { 19 } else { 16 }].replace('T', " ");
    let mut columns = vec![("UTC", Align::Left), ("LOCAL TIME", Align::Left)];
    columns.extend(has_notes.then_some(("NOTE", Align::Left)));
    let mut table = Table::new(&columns);
    for tick in ticks {
        let local = tick.to_string();
        let (date, offset) = (tick.local.date(), &local[19..]);
        let note = match tick.clock_change {
            Some(ClockChange::Moved { from }) => {
                let from = short(&from.to_string());
                // On some days even the date does not exist.
                let time = from.strip_prefix(&format!("{date} ")).unwrap_or(&from);
                format!("there is no {time}")
            }
            Some(ClockChange::First) => "comes twice: first time".to_owned(),
            Some(ClockChange::Second) => "comes twice: second time".to_owned(),
            None => String::new(),
        };
        let mut cells = vec![
            short(&model::instant::rfc3339_ms(tick.at_ms)),
            format!("{} {} {offset}", date.weekday(), short(&local)),
        ];
        cells.extend(has_notes.then_some(note));
        table.row(cells);
    }
    table.render()
}

fn tick_json(tick: &Tick) -> json::Tick {
    json::Tick {
        // Ticks are at whole seconds.
        at: model::instant::rfc3339_ms(tick.at_ms).replace(".000", ""),
        local: tick.to_string(),
        scheduled: tick.scheduled().to_string(),
        clock_change: tick.clock_change.map(|change| match change {
            ClockChange::Moved { .. } => json::ClockChange::Moved,
            ClockChange::First => json::ClockChange::First,
            ClockChange::Second => json::ClockChange::Second,
        }),
    }
}

fn zone(text: &str) -> Result<Zone, String> {
    Zone::find(text).ok_or_else(|| {
        let names: Vec<String> = Zone::names().map(str::to_owned).collect();
        let wanted = text.to_lowercase().replace(' ', "_");
        // `berlin` means `Europe/Berlin`, which is not similar as a whole.
        let of_city =
            names.iter().find(|name| name.to_lowercase().ends_with(&format!("/{wanted}")));
        match of_city.map(String::as_str).or_else(|| closest(text, &names)) {
            Some(name) => format!("there is no such time zone; did you mean `{name}`?"),
            None => "there is no such time zone; write a name such as `Europe/Berlin`".to_owned(),
        }
    })
}

fn zones() -> Vec<CompletionCandidate> {
    Zone::names().map(CompletionCandidate::new).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(expression: &str, zone: &str, from: &str) -> String {
        let expression = Expression::parse(expression, false).unwrap();
        let zone = Zone::find(zone).unwrap();
        let calendar = Calendar { zone, ..Calendar::new(Schedule::Expression(expression)) };
        let first = calendar.next(when(from).unwrap());
        let ticks = std::iter::successors(first, |tick| calendar.next(tick.at_ms)).take(3);
        table(&ticks.collect::<Vec<_>>())
    }

    #[test]
    fn changes_of_the_clock_are_explained() {
        insta::assert_snapshot!(shown("30 2 * * *", "Europe/Berlin", "2026-03-28"), @r"
        UTC               LOCAL TIME                   NOTE
        2026-03-28 01:30  Sat 2026-03-28 02:30 +01:00
        2026-03-29 01:00  Sun 2026-03-29 03:00 +02:00  there is no 02:30
        2026-03-30 00:30  Mon 2026-03-30 02:30 +02:00
        ");
        insta::assert_snapshot!(shown("0 * * * *", "Europe/Berlin", "2026-10-24T23:59"), @r"
        UTC               LOCAL TIME                   NOTE
        2026-10-25 00:00  Sun 2026-10-25 02:00 +02:00  comes twice: first time
        2026-10-25 01:00  Sun 2026-10-25 02:00 +01:00  comes twice: second time
        2026-10-25 02:00  Sun 2026-10-25 03:00 +01:00
        ");
        insta::assert_snapshot!(shown("0 12 * * FRI", "Pacific/Apia", "2011-12-24"), @r"
        UTC               LOCAL TIME                   NOTE
        2011-12-30 10:00  Sat 2011-12-31 00:00 +14:00  there is no 2011-12-30 12:00
        2012-01-05 22:00  Fri 2012-01-06 12:00 +14:00
        2012-01-12 22:00  Fri 2012-01-13 12:00 +14:00
        ");
    }

    #[test]
    fn zones_are_suggested() {
        let check = |text, wanted: &str| {
            let error = zone(text).unwrap_err();
            assert!(error.contains(wanted), "{text}: {error}");
        };
        check("berlin", "`Europe/Berlin`?");
        check("New York", "`America/New_York`?");
        check("Europe/Berln", "`Europe/Berlin`?");
        check("x", "such as `Europe/Berlin`");
    }
}
