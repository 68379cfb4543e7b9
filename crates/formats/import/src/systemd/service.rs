//! The fields of a service, which become the task.

use std::collections::{BTreeMap, VecDeque};

use model::job::parse_umask;
use model::words::literal;
use model::{Retries, Ulimit, UlimitResource};

use super::environment::{Files, assignments};
use super::exec::{Replacements, Steps};
use super::manager::{Kind, Manager};
use super::unit::{self, Field};
use super::values::{Specifiers, boolean, span_ms};
use crate::context::{Context, User};
use crate::job::Draft;
use crate::outcome::{Outcome, all, refusal, warn};
use crate::text::has_url_with_password;

/// The names of the exit codes from 64 on, as in sysexits.h.
const EXIT_NAMES: [&str; 15] = [
    "USAGE",
    "DATAERR",
    "NOINPUT",
    "NOUSER",
    "NOHOST",
    "UNAVAILABLE",
    "SOFTWARE",
    "OSERR",
    "OSFILE",
    "CANTCREAT",
    "IOERR",
    "TEMPFAIL",
    "PROTOCOL",
    "NOPERM",
    "CONFIG",
];

/// The conditions on paths, with the option of `test` for each.
const PATH_TESTS: [(&str, &str); 4] = [
    ("PathExists", "-e"),
    ("PathIsDirectory", "-d"),
    ("FileNotEmpty", "-s"),
    ("FileIsExecutable", "-x"),
];

pub(super) struct Service<'a> {
    context: &'a Context<'a>,
    draft: Draft,
    /// `None` if this machine does not know the user.
    user: Option<User>,
    /// What came of each `EnvironmentFile=`.
    of_files: VecDeque<Outcome>,
    is_oneshot: bool,
    replacements: Replacements<'a>,
    steps: Steps,
}

impl<'a> Service<'a> {
    /// Looks ahead for the type, the user and the variables, which hold for the fields above them too.
    pub(super) fn new(
        context: &'a Context<'a>,
        manager: &'a Manager,
        name: &'a str,
        fields: &[Field],
    ) -> Service<'a> {
        let specifiers = Specifiers { unit: name, manager, choices: &context.choices };
        let mut draft = Draft::new(context);

        let mut files = Files::default();
        let mut of_files = VecDeque::new();
        for field in fields.iter().filter(|field| field.section == "Service") {
            if field.name == "Environment" {
                draft.env.extend(assignments(&field.value, &specifiers).unwrap_or_default());
            } else if field.name == "EnvironmentFile" {
                of_files.push_back(files.read(&field.value, &specifiers, context));
            }
        }
        // The files override `Environment=`, wherever that stands.
        draft.env.extend(files.values);
        let urls = draft.env.iter().filter(|(name, value)| has_url_with_password(name, value));
        files.secrets.extend(urls.map(|(name, _)| name.clone()));

        if draft.run_as.is_empty() {
            draft.run_as = manager.user.name.clone();
        }
        let mut named = unit::last(fields, "User").and_then(|name| specifiers.expand(name).ok());
        if manager.kind == Kind::User {
            draft.run_as = manager.user.name.clone();
            draft.task.cwd = manager.user.home.clone();
            named.get_or_insert_with(|| manager.user.name.clone());
        }
        let user = match &named {
            Some(name) if *name != manager.user.name => (context.find_user)(name),
            _ => Some(manager.user.clone()),
        };

        let mut variables = BTreeMap::new();
        if let Some(name) = &named {
            variables.extend(["USER", "LOGNAME"].map(|variable| (variable.into(), name.clone())));
            variables.extend(user.as_ref().map(|user| ("HOME".to_owned(), user.home.clone())));
        }
        variables.extend(draft.env.clone());
        for name in &files.secrets {
            draft.make_secret(name);
        }

        draft.task.grace_ms = 90_000;
        Service {
            context,
            draft,
            user,
            of_files,
            is_oneshot: unit::last(fields, "Type") == Some("oneshot"),
            replacements: Replacements {
                specifiers,
                variables,
                secrets: files.secrets,
                remarks: Vec::new(),
                // The manager of a user has no more rights to give.
                is_unprivileged: manager.kind != Kind::User
                    && named.is_some_and(|name| name != "root"),
                inserted_bytes: 0,
            },
            steps: Steps::default(),
        }
    }

    pub(super) fn read(&mut self, field: &Field) -> Outcome {
        let name = field.name.as_str();
        let value = field.value.as_str();
        let expanded = || self.replacements.specifiers.expand(value);
        let task = &mut self.draft.task;

        match name {
            "ExecCondition" | "ExecStartPre" | "ExecStart" | "ExecStartPost" => {
                let outcome = self.exec(name, value);
                return all(self.replacements.remarks.drain(..).chain([outcome]));
            }
            "EnvironmentFile" => return self.of_files.pop_front().unwrap_or(Ok(())),
            "Type" if !["oneshot", "simple", "exec", "idle"].contains(&value) => {
                return Err(refusal(format!(
                    "`{value}` is for daemons; a task ends with its process"
                )));
            }
            "User" => {
                self.draft.run_as = expanded()?;
                return self.context.check_user(&self.draft.run_as);
            }
            "Group" if self.user.as_ref().map(|user| &user.name) != Some(&expanded()?) => {
                let why = "the process would have the groups of its user instead";
                return self.context.choices.unless_ignored(name, why);
            }
            "WorkingDirectory" => {
                task.cwd = match (expanded()?.trim_start_matches('-'), &self.user) {
                    ("~", Some(user)) => user.home.clone(),
                    ("~", None) => {
                        return Err(refusal("the user's home is not known; write it out"));
                    }
                    (path, _) => path.to_owned(),
                };
                if value.starts_with('-') {
                    return warn("must exist, in spite of the `-`");
                }
            }
            "Environment" => drop(assignments(value, &self.replacements.specifiers)?),
            "Nice" => {
                task.process.nice = Some(value.parse().map_err(|_| refusal("must be -20 to 19"))?)
            }
            "UMask" => task.process.umask = Some(parse_umask(value).map_err(refusal)?),
            "TimeoutSec" | "TimeoutStartSec" | "TimeoutStopSec" | "RuntimeMaxSec" => {
                self.timeout(name, span_ms(value)?)?
            }
            "SuccessExitStatus" => {
                for word in value.split_ascii_whitespace() {
                    task.success_codes.push(exit_code(word)?);
                }
                task.success_codes.retain(|code| *code != 0);
            }
            "Restart" | "RestartSec" => restart(&mut task.retries, name, value)?,
            "RemainAfterExit" if boolean(value)? => {
                return Err(refusal("makes the timer start the service only once"));
            }
            "StandardInput" if value != "null" => return Err(refusal("only `null` is supported")),
            "StandardOutput" | "StandardError" if value.contains(':') => {
                let why = "the file would not be written, since Windlass keeps the output";
                return self.context.choices.unless_ignored(name, why);
            }
            "KillMode" if ["process", "none"].contains(&value) => {
                let why = "what the command leaves running would be stopped when it ends";
                return self.context.choices.unless_ignored(name, why);
            }
            _ if needs_other_unit(name, value) => {
                let why = "the job would run whatever the state of these units or mounts, and start none of them";
                return self.context.choices.unless_ignored(name, why);
            }
            _ if name.starts_with("Limit") => limit(&mut task.process.ulimits, name, value)?,
            _ => self.path_test(name, value)?,
        }
        Ok(())
    }

    fn exec(&mut self, name: &str, value: &str) -> Outcome {
        let lines = match name {
            "ExecCondition" => &mut self.steps.conditions,
            "ExecStartPre" => &mut self.steps.before,
            "ExecStart" => &mut self.steps.main,
            _ if self.is_oneshot => &mut self.steps.after,
            _ => return Err(refusal("would run beside the command; this needs `Type=oneshot`")),
        };
        lines.extend(self.replacements.lines(value)?);
        if self.steps.main.len() > 1 && !self.is_oneshot {
            return Err(refusal("several commands need `Type=oneshot`"));
        }
        Ok(())
    }

    fn timeout(&mut self, name: &str, ms: u64) -> Outcome {
        let task = &mut self.draft.task;
        let limits_run = if self.is_oneshot {
            ["TimeoutSec", "TimeoutStartSec"].contains(&name)
        } else {
            name == "RuntimeMaxSec"
        };
        if limits_run {
            task.timeout_ms = ms;
        }
        match (name, ms) {
            ("TimeoutSec" | "TimeoutStopSec", 0) => {
                return warn("SIGKILL still follows 90 seconds after SIGTERM");
            }
            ("TimeoutSec" | "TimeoutStopSec", _) => task.grace_ms = ms,
            _ => {}
        }
        Ok(())
    }

    fn path_test(&mut self, name: &str, value: &str) -> Outcome {
        let (kind, tests) = match name.strip_prefix("Condition") {
            Some(kind) => (kind, &mut self.steps.tests),
            None => (name.strip_prefix("Assert").unwrap_or_default(), &mut self.steps.assertions),
        };
        let Some((_, option)) = PATH_TESTS.iter().find(|(known, _)| *known == kind) else {
            return Ok(());
        };
        if value.starts_with('|') {
            return Err(refusal("alternatives with `|` are not supported"));
        }
        let (not, path) = value.strip_prefix('!').map_or(("", value), |path| ("! ", path));
        let path = literal(&self.replacements.specifiers.expand(path)?);
        tests.push(format!("[ {not}{option} {path} ]"));
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<Draft, String> {
        let task = &mut self.draft.task;
        if self.steps.main.is_empty() {
            return Err("the service has no `ExecStart=`".to_owned());
        }
        if self.steps.count() > 1 && !task.success_codes.is_empty() {
            return Err("`SuccessExitStatus=` is supported only with a single command".to_owned());
        }
        task.command = self.steps.command(&task.success_codes);
        Ok(self.draft)
    }
}

/// Whether the field ties the service to a unit that does work or has files. A target is only a stage of the boot.
fn needs_other_unit(name: &str, value: &str) -> bool {
    let ties = ["Wants", "Requires", "Requisite", "BindsTo", "Conflicts"];
    ties.iter().any(|start| name.starts_with(start))
        && value.split_ascii_whitespace().any(|unit| !unit.ends_with(".target"))
}

fn exit_code(word: &str) -> Outcome<u8> {
    let named = (64..).zip(EXIT_NAMES).find(|(_, name)| *name == word).map(|(code, _)| code);
    named.or(word.parse().ok()).ok_or_else(|| {
        refusal(format!("`{word}` is not an exit code; a signal is always a failure"))
    })
}

fn restart(retries: &mut Retries, name: &str, value: &str) -> Outcome {
    match (name, value) {
        ("RestartSec", _) => {
            let ms = span_ms(value)?;
            retries.base_ms = ms;
            retries.max_ms = ms;
            retries.jitter_percent = 0;
        }
        (_, "no") => retries.attempts = 0,
        (_, "on-failure") => {
            retries.attempts = 4;
            return warn("a failed run is retried four times, whereas systemd may go on for ever");
        }
        _ => return Err(refusal("only `no` and `on-failure` are supported")),
    }
    Ok(())
}

fn limit(ulimits: &mut Vec<Ulimit>, name: &str, value: &str) -> Outcome {
    let Some(resource) = UlimitResource::named(&name["Limit".len()..].to_lowercase()) else {
        return Ok(());
    };
    let amount = |text: &str| {
        let is_time = matches!(resource, UlimitResource::Cpu | UlimitResource::Rttime);
        let unit =
            (1..).zip(["K", "M", "G", "T"]).find(|(_, unit)| !is_time && text.ends_with(unit));
        let (digits, power) = unit.map_or((text, 0), |(power, _)| (&text[..text.len() - 1], power));
        let amount =
            digits.parse::<u64>().ok().and_then(|number| number.checked_mul(1024u64.pow(power)));
        let amount = if text == "infinity" { Some(Ulimit::UNLIMITED) } else { amount };
        amount.ok_or_else(|| refusal(format!("`{text}` is not a number, a size or `infinity`")))
    };
    let (soft, hard) = value.split_once(':').unwrap_or((value, value));
    ulimits.retain(|ulimit| ulimit.resource != resource);
    ulimits.push(Ulimit { resource, soft: amount(soft)?, hard: amount(hard)? });
    Ok(())
}
