//! Whom a rule for access or an approval names.

use std::fmt;
use std::str::FromStr;

use crate::named_enum;

/// The longest name of a subject. That of a group may be a whole path in a directory.
pub const NAME_BYTES_MAX: usize = 512;

named_enum! {
    /// What a subject is the name of.
    SubjectKind {
        /// A Unix user.
        User = "user",
        /// A Unix group.
        Group = "group",
        /// Somebody with single sign-on.
        OidcUser = "oidc-user",
        /// A group of the provider for single sign-on.
        OidcGroup = "oidc-group",
        /// A worker that vouches for its users.
        Node = "node",
    }
}

/// `KIND:NAME`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject {
    /// What it is the name of.
    pub kind: SubjectKind,
    /// The name.
    pub name: String,
}

impl SubjectKind {
    /// Whether the provider for single sign-on says who is meant.
    pub fn is_oidc(self) -> bool {
        matches!(self, SubjectKind::OidcUser | SubjectKind::OidcGroup)
    }

    /// The kind and the name in the text of a subject.
    pub fn split(subject: &str) -> Option<(SubjectKind, &str)> {
        let (kind, name) = subject.split_once(':')?;
        Some((kind.parse().ok()?, name))
    }
}

impl FromStr for Subject {
    type Err = String;

    fn from_str(text: &str) -> Result<Subject, String> {
        // As `whoami` prints somebody with single sign-on.
        let as_owner = text.strip_prefix("oidc-user:").unwrap_or(text).strip_prefix("oidc:");
        let Some((kind, name)) =
            as_owner.map(|name| (SubjectKind::OidcUser, name)).or(SubjectKind::split(text))
        else {
            let forms = SubjectKind::ALL.map(|kind| format!("`{kind}:NAME`")).join(", ");
            return Err(format!("it is one of {forms}"));
        };
        if name.is_empty()
            || name.len() > NAME_BYTES_MAX
            || name.trim() != name
            || name.contains(char::is_control)
        {
            return Err(format!(
                "the name after `{kind}:` has 1 to {NAME_BYTES_MAX} bytes, on one line and without spaces around it"
            ));
        }
        if name.starts_with('*') || name.ends_with('*') || (name.contains(',') && !kind.is_oidc()) {
            return Err(
                "it names one user, group or node, and is neither a list nor a pattern".to_owned()
            );
        }
        Ok(Subject { kind, name: name.to_owned() })
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind, self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subject_has_a_kind_and_one_name() {
        for text in
            ["user:ann", "group:domain users", "oidc-group:cn=ops,dc=example", "oidc-user:urn:7"]
        {
            assert_eq!(text.parse::<Subject>().unwrap().to_string(), text);
        }
        for text in ["oidc:ann", "oidc-user:oidc:ann"] {
            assert_eq!(text.parse::<Subject>().unwrap().to_string(), "oidc-user:ann");
        }
        for text in [
            "ann",
            "users:ann",
            "user:",
            "user: ann",
            "user:ann,bob",
            "group:*",
            "oidc-user:*@example.org",
            "user:a\nb",
        ] {
            assert!(text.parse::<Subject>().is_err(), "{text}");
        }
    }
}
