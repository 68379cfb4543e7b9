//! The fields by which tasks depend on each other, and runs on other runs.

use model::job::graph::Each;
use model::job::graph::reference::OPENING;
use model::{Approvers, TaskGraph};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How the tasks or runs that something waits for must have ended. `always` is another name for
/// `all_done`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Rule {
    /// All have succeeded.
    #[default]
    AllSuccess,
    /// All have ended.
    AllDone,
    /// All have failed.
    AllFailed,
    /// One has succeeded.
    AnySuccess,
    /// One has failed.
    AnyFailed,
    /// All have ended, and none has failed.
    NoneFailed,
    /// All have ended.
    Always,
}

/// In the order of [`model::Rule::ALL`].
const RULES: [Rule; 7] = [
    Rule::AllSuccess,
    Rule::AllDone,
    Rule::AllFailed,
    Rule::AnySuccess,
    Rule::AnyFailed,
    Rule::NoneFailed,
    Rule::Always,
];

impl From<model::Rule> for Rule {
    fn from(rule: model::Rule) -> Rule {
        RULES[rule as usize]
    }
}

impl From<Rule> for model::Rule {
    fn from(rule: Rule) -> model::Rule {
        model::Rule::ALL[rule as usize]
    }
}

/// Whether a task waits for a person, what that person is asked, or who it has to be.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(
    untagged,
    expecting = "must be `true`, `false`, a question, or a map with `question`, a list `by`, and `exclude_owner`"
)]
pub enum Approval {
    /// Whether it waits.
    Needed(bool),
    /// It waits, with this question.
    Question(String),
    /// It waits for certain people.
    Named(NamedApproval),
}

/// An approval that only certain people may give. A rerun of any task that depends on it needs a new approval.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NamedApproval {
    /// What the person is asked.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub question: String,
    /// Who may approve: owners, `group:NAME` or `oidc-group:NAME`. If omitted, operators may.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub by: Vec<String>,
    /// Whether the owner of the run, and whoever has started it, are not allowed to approve.
    pub exclude_owner: bool,
}

impl Approval {
    pub(crate) fn of(graph: &TaskGraph) -> Option<Approval> {
        let question = graph.approval.as_deref()?.to_owned();
        Some(match graph.approvers.as_deref().cloned() {
            Some(Approvers { by, excludes_owner }) => {
                Approval::Named(NamedApproval { question, by, exclude_owner: excludes_owner })
            }
            None if question.is_empty() => Approval::Needed(true),
            None => Approval::Question(question),
        })
    }

    pub(crate) fn approvers(&self) -> Option<Box<Approvers>> {
        let Approval::Named(NamedApproval { by, exclude_owner, .. }) = self else { return None };
        (*exclude_owner || !by.is_empty())
            .then(|| Box::new(Approvers { by: by.clone(), excludes_owner: *exclude_owner }))
    }

    pub(crate) fn into_spec(self) -> Option<Box<str>> {
        match self {
            Approval::Needed(is_needed) => is_needed.then(Box::default),
            Approval::Question(question) | Approval::Named(NamedApproval { question, .. }) => {
                Some(question.into())
            }
        }
    }
}

/// A run that another one waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct After {
    /// The number of the run.
    pub run: u64,
    /// How that run must have ended.
    #[serde(default)]
    #[schema(default = "all_success")]
    pub rule: Rule,
    /// Whether to stop waiting as soon as the first attempt of that run has started.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub or_start: bool,
    /// Whether each element waits only for the element of that run with its own index, if there is one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub same_index: bool,
    /// The index of the only element of that run to wait for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<u32>,
}

impl From<&model::After> for After {
    fn from(after: &model::After) -> After {
        After {
            run: after.run.0,
            rule: after.rule.into(),
            or_start: after.or_start,
            same_index: after.awaited == model::Awaited::SameIndex,
            index: after.awaited.index(),
        }
    }
}

impl From<After> for model::After {
    fn from(after: After) -> model::After {
        model::After {
            run: model::RunId(after.run),
            rule: after.rule.into(),
            or_start: after.or_start,
            awaited: model::Awaited::new(after.same_index, after.index),
        }
    }
}

/// A time in UTC, such as `2026-12-24T18:00:00Z`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(try_from = "String", into = "String")]
#[schema(value_type = String, format = "date-time")]
pub struct NotBefore(pub u64);

impl TryFrom<String> for NotBefore {
    type Error = &'static str;

    fn try_from(text: String) -> Result<NotBefore, Self::Error> {
        let utc = text.strip_suffix("+00:00").unwrap_or(&text);
        model::instant::parse_ms(utc)
            .map(NotBefore)
            .ok_or("must be a time in UTC, such as `2026-12-24T18:00:00Z`")
    }
}

impl From<NotBefore> for String {
    fn from(NotBefore(ms): NotBefore) -> String {
        model::instant::rfc3339_ms(ms)
    }
}

/// The value of `each` that names the list of this task.
pub(crate) fn each_text(task: &str) -> String {
    format!("{OPENING}{task}.items}}")
}

/// The reverse of [`each_text`].
pub(crate) fn each(text: &str, parallel_max: u32) -> Option<Box<Each>> {
    let task = text.strip_prefix(OPENING)?.strip_suffix(".items}")?;
    Some(Box::new(Each { task: task.to_owned(), parallel_max }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_rule_keeps_its_name() {
        for rule in model::Rule::ALL {
            assert_eq!(serde_json::json!(Rule::from(rule)), rule.name());
            assert_eq!(model::Rule::from(Rule::from(rule)), rule);
        }
    }
}
