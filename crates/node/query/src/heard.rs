//! What gossip says about a member, for people. No decision may depend on it.

use model::{Load, text};

/// What a node has heard of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Heard {
    /// Whether it was heard from lately.
    pub is_alive: bool,
    /// How old the latest news from it is; `None` if there is none.
    pub age_ms: Option<u64>,
    /// The names of the members that were in contact with it at that time.
    pub reached_by: Vec<String>,
    /// A leader is known, and is not one of them.
    pub is_cut_from_leader: bool,
    /// How busy its machine was.
    pub load: Option<Load>,
}

impl Heard {
    /// Whether the network is at fault rather than the node.
    pub fn only_others_reach_it(&self) -> bool {
        self.is_alive && self.is_cut_from_leader && !self.reached_by.is_empty()
    }

    /// Describes a node that the leader has no contact with.
    pub fn text(&self) -> String {
        let Some(age_ms) = self.age_ms else {
            return "nobody has heard from it, or its version does not gossip".to_owned();
        };
        let age = text::exact_duration_ms(age_ms.div_ceil(1000).max(1).saturating_mul(1000));
        if self.only_others_reach_it() {
            let count = self.reached_by.len();
            let names = self.reached_by.join(", ");
            let others = if count == 1 { "other" } else { "others" };
            format!("the leader cannot reach it, but {count} {others} did {age} ago: {names}")
        } else if self.is_alive {
            format!("it was last heard from {age} ago")
        } else {
            format!("nobody has heard from it for {age}")
        }
    }
}

impl From<&Heard> for proto::api::Heard {
    fn from(heard: &Heard) -> proto::api::Heard {
        proto::api::Heard {
            alive: heard.is_alive,
            age_ms: heard.age_ms,
            reached_by: heard.reached_by.clone(),
            load: heard.load.map(Into::into),
            text: heard.text(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_connection_is_told_from_a_dead_node() {
        let text = |is_alive, age_ms, is_cut_from_leader| {
            let reached_by = vec!["a".to_owned(), "b".to_owned()];
            Heard { is_alive, age_ms, reached_by, is_cut_from_leader, load: None }.text()
        };
        let cut = "the leader cannot reach it, but 2 others did 2s ago: a, b";
        assert_eq!(text(true, Some(1_200), true), cut);
        assert_eq!(text(true, Some(0), false), "it was last heard from 1s ago");
        assert_eq!(text(false, Some(40_000), true), "nobody has heard from it for 40s");
        assert!(text(false, None, true).starts_with("nobody has heard from it, or"));
    }
}
