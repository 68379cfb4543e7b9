//! Finds the tokens that reach more than their role, because their tasks can read all files of a node.

use model::role::NODE_USER;
use model::words::shell_line;
use model::{FindingKind, Role};
use proto::api::Finding;

use super::evidence::Evidence;
use super::findings::Findings;
use crate::tokens::privileged_user;

pub(super) fn check(evidence: &Evidence, found: &mut Findings) {
    for token in evidence.view.state.tokens().iter() {
        // A viewer starts no tasks, and an admin has nothing to gain.
        if !matches!(token.role, Role::Submitter | Role::Operator) {
            continue;
        }

        let user = match privileged_user(&token.users()) {
            None => continue,
            Some("root") => "root",
            Some(NODE_USER) => "each node's own user, which may be root",
            Some(_) => "this node's own user",
        };
        let summary = format!(
            "token {} reaches more than the role {}: its tasks can run as {user}, and so control their node",
            token.name, token.role
        );
        let finding = Finding::new(FindingKind::TokenExceedsRole, summary).with_repair(
            "unless that is intended, replace it by a token with another user in `--run-as`",
            &shell_line(["windlass", "token", "revoke", &token.name]),
        );
        found.add_about(&token.name, finding);
    }
}
