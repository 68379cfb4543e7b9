//! What API tokens allow.

use std::fmt;
use std::str::FromStr;

/// Stands for the user of whichever node runs a task, among the users of a token.
pub const NODE_USER: &str = "@node";

/// A role. Each one includes the permissions of all before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// May read everything except tokens and the audit log.
    #[default]
    Viewer,
    /// May also submit jobs, upload lists, and cancel or repeat their own runs.
    Submitter,
    /// May also change all runs, and shut down nodes.
    Operator,
    /// May also create and revoke tokens, and read the audit log.
    Admin,
}

impl Role {
    /// All roles, in ascending order.
    pub const ALL: [Role; 4] = [Role::Viewer, Role::Submitter, Role::Operator, Role::Admin];

    /// The name used in the API, the command line and the documentation.
    pub fn name(self) -> &'static str {
        match self {
            Role::Viewer => "viewer",
            Role::Submitter => "submitter",
            Role::Operator => "operator",
            Role::Admin => "admin",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for Role {
    type Err = ();

    fn from_str(text: &str) -> Result<Role, ()> {
        Role::ALL.into_iter().find(|role| role.name() == text).ok_or(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roles_are_parsed_by_name_and_ordered() {
        for role in Role::ALL {
            assert_eq!(role.name().parse(), Ok(role));
        }
        assert!(Role::ALL.is_sorted());
        assert_eq!("root".parse::<Role>(), Err(()));
    }
}
