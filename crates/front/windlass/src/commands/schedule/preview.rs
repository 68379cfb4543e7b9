//! `windlass schedule preview`: the next times of a schedule, and what it means. A cron expression needs no node.

use calendar::{ClockChange, Expression, SyntaxError, Tick, Zone};
use clap_complete::ArgValueCandidates;
use client::{Client, Target};
use json::SchedulePreview;
use model::{JobId, ScheduleSpec};
use timetable::{Preview, Timetable, Zones};

use super::list;
use crate::commands::filter::when;
use crate::failure::Failure;
use crate::show::out;
use crate::show::table::{Align, Table, printable, width};
use crate::{complete, zone};

const EXAMPLES: &str = "\
Examples:
  windlass schedule preview nightly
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
    /// Name of a schedule, or a cron expression in quotes: `'30 2 * * *'`
    #[arg(value_name = "NAME|EXPR", add = ArgValueCandidates::new(complete::schedules))]
    expression: String,
    /// What follows an expression without quotes
    #[arg(value_name = "WORD", hide = true)]
    unquoted: Vec<String>,
    /// Time zone: `Europe/Berlin` (default: that of the schedule, or UTC)
    #[arg(long, value_name = "ZONE", value_parser = zone::parse)]
    #[arg(add = ArgValueCandidates::new(zone::candidates))]
    zone: Option<Zone>,
    /// Show times after TIME: `2026-03-28`, `2h` (default: now)
    ///
    /// `2h` means two hours ago. Dates and times, such as `2026-03-28T16:50`, are in UTC.
    #[arg(long, value_name = "TIME", value_parser = when)]
    from: Option<u64>,
    /// Show the next N times
    #[arg(short = 'n', long, value_name = "N", default_value_t = 5)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=10_000))]
    limit: u32,
    /// Name of the job, which decides what `H` stands for
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Read the first field of the expression as seconds
    #[arg(long)]
    seconds: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) async fn execute(args: &Args, target: &Target) -> Result<u8, Failure> {
    if !args.unquoted.is_empty() {
        return Err(Failure::usage("the expression consists of several words")
            .hint("put it in quotes: windlass schedule preview '30 2 * * *'"));
    }
    let subject = match JobId::parse_with_schedule(&args.expression) {
        Ok((job, _)) => registered(args, &job, target).await.map_err(|failure| {
            if std::path::Path::new(&args.expression).is_file() && failure.hint.is_none() {
                failure.hint("register a job file with `windlass apply`, and give the job's name")
            } else {
                failure
            }
        })?,
        Err(_) => written(args)?,
    };
    let ticks = subject.ticks(args.from.unwrap_or_else(system::now_ms), args.limit as usize);
    if !args.json {
        return out::data(format!("{}\n{}", facts(&subject), table(&ticks))).map(|()| 0);
    }
    out::json(&SchedulePreview::new(subject, &ticks)).map(|()| 0)
}

fn written(args: &Args) -> Result<Preview, Failure> {
    let expression = Expression::parse(&args.expression, args.seconds)
        .map_err(|error| refusal(&args.expression, args.seconds, &error))?;
    if expression.has_choice() && args.name.is_none() {
        out::note("`H` depends on the name of the job: give it with `--name`");
    }
    let name = args.name.as_deref();
    let zone = args.zone.clone();
    Ok(Preview::of_expression(&expression, name.unwrap_or_default(), zone.unwrap_or_default()))
}

async fn registered(args: &Args, job: &JobId, target: &Target) -> Result<Preview, Failure> {
    if args.name.is_some() || args.seconds {
        return Err(Failure::usage("`--name` and `--seconds` are only for an expression")
            .hint(format!("the job `{job}` has its own; leave them out")));
    }
    let schedules = list::fetch(&Client::connect(target).await?, &args.expression).await?;
    let [status] = &schedules[..] else {
        let ids: Vec<_> = schedules.iter().map(|one| one.id.as_str()).collect();
        return Err(Failure::usage(format!("the job `{job}` has several schedules"))
            .hint(format!("name one of `{}`", ids.join("`, `"))));
    };
    let unknown = || Failure::new(format!("this version cannot read the schedule `{}`", status.id));
    let mut spec = ScheduleSpec::try_from(status.schedule.clone().unwrap_or_default())
        .map_err(|_| unknown())?;
    spec.zone = args.zone.as_ref().map_or(spec.zone, |zone| zone.name().to_owned());
    let timetable =
        Timetable::new(&spec, job.name(), status.first_applied_ms, &mut Zones::default());
    Ok(Preview::of_schedule(&spec.timing, &timetable.map_err(|_| unknown())?))
}

/// An error that marks the part of the expression that is wrong.
fn refusal(text: &str, seconds: bool, error: &SyntaxError) -> Failure {
    let field = error.field.map(|field| format!("{field}: ")).unwrap_or_default();
    let [before, wrong] =
        [&text[..error.span.start], &text[error.span.clone()]].map(|part| width(&printable(part)));
    let before = " ".repeat(before);
    let mark = "^".repeat(wrong.max(1));
    let problem = &error.problem;
    let failure =
        Failure::usage(format!("{field}{problem}\n  {}\n  {before}{mark}", printable(text)));
    if Expression::parse(text, !seconds).is_ok() {
        return failure.hint(if seconds {
            "leave out `--seconds`, or add a field for seconds before the others"
        } else {
            "`--seconds` reads a field for seconds before the others"
        });
    }
    if error.advice.is_empty() { failure } else { failure.hint(&error.advice) }
}

fn facts(Preview { expression, resolved, description, calendar }: &Preview) -> String {
    let mut facts = Vec::new();
    if expression != description {
        facts.push(("expression", expression.clone()));
    }
    if resolved != expression {
        facts.push(("resolved", resolved.clone()));
    }
    facts.push(("description", description.clone()));
    facts.push(("zone", format!("{} (data of {})", calendar.zone.name(), Zone::data_version())));

    facts.iter().map(|(name, value)| format!("{name:<13}{value}\n")).collect()
}

fn table(ticks: &[Tick]) -> String {
    let has_notes = ticks.iter().any(|tick| tick.clock_change.is_some());
    let has_seconds = ticks.iter().any(|tick| tick.at_ms % 60_000 != 0);
    // `2026-03-29 01:00`, or with seconds.
    let short = |time: &str| time[..if has_seconds { 19 } else { 16 }].replace('T', " ");

    let mut columns = vec![("UTC", Align::Left), ("LOCAL TIME", Align::Left)];
    if has_notes {
        columns.push(("NOTE", Align::Left));
    }

    let mut table = Table::new(&columns);
    for tick in ticks {
        let local = tick.to_string();
        let date = tick.local.date();
        let offset = &local[19..];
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
        if has_notes {
            cells.push(note);
        }
        table.row(cells);
    }
    table.render()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(expression: &str, zone: &str, from: &str) -> String {
        let expression = Expression::parse(expression, false).unwrap();
        let zone = Zone::find(zone).unwrap();
        table(&Preview::of_expression(&expression, "", zone).ticks(when(from).unwrap(), 3))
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
}
