//! Describes which failures an acknowledged submit survives if the journal is in etcd.
//!
//! The journal needs a majority of etcd and any one control node. Files are acknowledged on two
//! control nodes, so no more than the loss of one of them is ever promised.

use crate::store::StoreStatus;

/// The control nodes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ControlNodes {
    /// Those that may lead.
    pub(crate) count: usize,
    /// Those of them that do not answer.
    pub(crate) silent: usize,
    /// How many have all that is kept beside the journal, if some lack a part.
    pub(crate) copies: Option<usize>,
}

/// The failures that would be survived in addition to the present ones.
pub(crate) fn survives(nodes: ControlNodes, store: &StoreStatus) -> String {
    format!("{}; {}", of_nodes(nodes), of_store(store))
}

fn of_nodes(ControlNodes { count, silent, copies }: ControlNodes) -> String {
    let said = match count.saturating_sub(silent) {
        ..=1 => {
            "any crash of the one control node, but only the journal survives the loss of its disk"
        }
        _ if copies.is_some_and(|copies| copies <= 1) => {
            "any crash, but not the loss of a control node while copies are missing"
        }
        _ => "the loss of any one control node",
    };
    match silent {
        0 => said.to_owned(),
        1 => format!("{said} (1 of {count} does not answer)"),
        _ => format!("{said} ({silent} of {count} do not answer)"),
    }
}

fn of_store(store: &StoreStatus) -> String {
    let Some(members) = store.members else { return "what etcd survives is unknown".to_owned() };
    let voters = || store.endpoints.iter().filter(|endpoint| !endpoint.is_learner);
    let known = voters().count();
    // An endpoint beyond the number of members, such as a learner that is down, takes nothing away.
    let silent = members.saturating_sub(voters().filter(|one| one.error.is_none()).count());
    // Members that are no endpoints may be down, and a single endpoint may be a proxy or a member.
    if known < members {
        return format!(
            "what etcd survives is unknown: {known} of its {members} members are named"
        );
    }
    match (members.saturating_sub(1) / 2).saturating_sub(silent) {
        0 if silent > 0 => "no other loss in etcd".to_owned(),
        0 => "not the loss of a member of etcd".to_owned(),
        1 => "the loss of any one member of etcd".to_owned(),
        more => format!("the loss of any {more} members of etcd"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::EndpointStatus;

    #[test]
    fn no_more_is_promised_than_nodes_and_copies_allow() {
        let said = |count, silent, copies| of_nodes(ControlNodes { count, silent, copies });
        assert_eq!(said(2, 0, None), "the loss of any one control node");
        assert_eq!(
            said(5, 1, Some(2)),
            "the loss of any one control node (1 of 5 does not answer)"
        );
        assert!(said(2, 0, Some(1)).contains("not the loss of a control node"));
        for (count, silent) in [(1, 0), (2, 1), (3, 2)] {
            assert!(said(count, silent, None).contains("only the journal survives"));
        }
    }

    #[test]
    fn only_members_of_etcd_that_answer_count() {
        let said = |members, endpoints: &str| {
            let endpoint = |sign| EndpointStatus {
                error: (sign == '-').then(String::new),
                is_learner: sign == 'l',
                ..EndpointStatus::default()
            };
            let endpoints = endpoints.chars().map(endpoint).collect();
            of_store(&StoreStatus { members, endpoints, ..StoreStatus::default() })
        };
        assert_eq!(said(Some(1), "+"), "not the loss of a member of etcd");
        assert_eq!(said(Some(3), "+++"), "the loss of any one member of etcd");
        assert_eq!(said(Some(3), "++-"), "no other loss in etcd");
        assert_eq!(said(Some(3), "++-l"), "no other loss in etcd");
        assert_eq!(said(Some(3), "+++-"), "the loss of any one member of etcd");
        assert!(said(Some(3), "++l").contains("2 of its 3 members are named"));
        assert_eq!(said(Some(5), "+++++"), "the loss of any 2 members of etcd");
        assert!(said(Some(3), "+").contains("unknown") && said(None, "-").contains("unknown"));
    }
}
