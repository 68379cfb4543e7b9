//! What each container of a pod knows of it.

use super::sources::{Data, Sources};
use super::value::Value;
use crate::context::Context;
use crate::outcome::{Outcome, all, warn};

/// What the containers of a pod have in common.
pub(super) struct Pod<'a> {
    pub(super) context: &'a Context<'a>,
    pub(super) sources: &'a Sources,
    /// The name of the job.
    pub(super) name: String,
    /// Empty if the manifest names none.
    pub(super) given_namespace: &'a str,
    pub(super) identity: Identity,
}

/// The user and the group in a container.
#[derive(Clone, Copy, Default)]
pub(super) struct Identity {
    pub(super) user: Option<u32>,
    pub(super) group: Option<u32>,
}

impl<'a> Pod<'a> {
    pub(super) fn namespace(&self) -> &'a str {
        if self.given_namespace.is_empty() { "default" } else { self.given_namespace }
    }

    pub(super) fn find(&self, kind: &str, name: &str) -> Option<&'a Data> {
        self.sources.find(kind, name, self.given_namespace)
    }
}

impl Identity {
    /// Reads a `securityContext`.
    pub(super) fn read(&mut self, value: Value<'_>, context: &Context<'_>) -> Outcome {
        let mut others = Vec::new();
        let mut outcomes = Vec::new();
        for (_, name, value) in value.fields()? {
            match name {
                "runAsUser" => self.user = Some(value.number()?),
                "runAsGroup" => self.group = Some(value.number()?),
                "privileged" if value.boolean()? => {
                    let why = "privileged containers are not supported";
                    outcomes.push(context.choices.unless_ignored(name, why));
                }
                "privileged" => {}
                _ => others.push(name),
            }
        }
        if self.user.is_none() && self.group.is_some() {
            outcomes.push(warn("`runAsGroup` is applied only together with `runAsUser`"));
        }
        if !others.is_empty() {
            outcomes.push(warn(format!("is taken without `{}`", others.join("`, `"))));
        }
        all(outcomes)
    }
}
