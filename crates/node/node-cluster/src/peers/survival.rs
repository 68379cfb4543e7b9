//! Describes which failures an acknowledged submit survives.
//!
//! It is stored on a majority of the voters, and survives as long as a majority remains. While the
//! voters are being changed there are two sets of them, and a majority of each has to remain, so
//! the weaker set determines the result. Its files, history and output have to remain as well.

use std::collections::BTreeSet;

/// The voters, by the numbers of their journals.
#[derive(Clone, Debug, Default)]
pub(super) struct Voting {
    /// The sets of voters. A majority of each has to agree.
    pub(super) sets: Vec<BTreeSet<u64>>,
    /// Voters that do not answer or have lost acknowledged data.
    pub(super) gone: BTreeSet<u64>,
    /// How many control nodes have all that is kept beside the journal, if some lack a part.
    pub(super) copies: Option<usize>,
}

impl Voting {
    /// The failures that would be survived in addition to the present ones.
    pub(super) fn survives(&self) -> String {
        let voters: BTreeSet<u64> = self.sets.iter().flatten().copied().collect();
        let count = voters.len();
        let gone = voters.intersection(&self.gone).count();
        let tolerated = self.tolerated_losses();
        let said = match (&self.sets[..], gone, tolerated) {
            ([], ..) => return "unknown while there is no leader".to_owned(),
            ([one], ..) if one.len() == 1 => {
                "any crash of the one voter, but not the loss of its disk"
            }
            (_, _, 1..) if self.copies.is_some_and(|copies| copies <= 1) => {
                "any crash, but not the loss of a machine while copies are missing"
            }
            (_, _, 2..) if self.copies == Some(2) => {
                "the loss of any one machine while copies are missing"
            }
            (_, 1.., 0) => "no other loss",
            (_, 0, 0) => "any crash, but not the loss of a machine: the set of voters is changing",
            (_, 0, 1) => "the loss of any one machine",
            (_, 0, _) => "the loss of any two machines",
            (..) => "the loss of any one other machine",
        };
        match gone {
            0 => said.to_owned(),
            1 => format!("{said}: 1 of {count} voters does not answer"),
            _ => format!("{said}: {gone} of {count} voters do not answer"),
        }
    }

    /// How many more voters may fail, whichever they are.
    fn tolerated_losses(&self) -> usize {
        let tolerated_losses = |set: &BTreeSet<u64>| {
            let gone = set.intersection(&self.gone).count();
            (set.len().saturating_sub(1) / 2).saturating_sub(gone)
        };
        self.sets.iter().map(tolerated_losses).min().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_more_is_promised_than_the_copies_allow() {
        let survives = |voters: u64, copies| {
            Voting { sets: vec![(1..=voters).collect()], gone: BTreeSet::new(), copies }.survives()
        };
        let no_loss = "any crash, but not the loss of a machine while copies are missing";
        assert_eq!(survives(3, Some(0)), no_loss);
        assert_eq!(survives(5, Some(1)), no_loss);
        assert_eq!(survives(5, Some(2)), "the loss of any one machine while copies are missing");
        for (voters, copies) in [(1, 1), (3, 2), (5, 3)] {
            assert_eq!(survives(voters, Some(copies)), survives(voters, None));
        }
    }

    #[test]
    fn the_weakest_set_of_voters_determines_the_result() {
        let set = |numbers: &[u64]| numbers.iter().copied().collect::<BTreeSet<u64>>();
        let check = |sets: &[&[u64]], gone: &[u64], survives: &str| {
            let voting = Voting {
                sets: sets.iter().map(|one| set(one)).collect(),
                gone: set(gone),
                copies: None,
            };
            assert_eq!(voting.survives(), survives, "{sets:?} without {gone:?}");
        };
        let three = &[1, 2, 3][..];
        let five = &[1, 2, 3, 4, 5][..];
        check(&[], &[], "unknown while there is no leader");
        check(&[&[1]], &[], "any crash of the one voter, but not the loss of its disk");
        check(&[three], &[], "the loss of any one machine");
        check(&[three], &[9], "the loss of any one machine");
        check(&[three], &[3], "no other loss: 1 of 3 voters does not answer");
        check(&[five], &[], "the loss of any two machines");
        check(&[five], &[3], "the loss of any one other machine: 1 of 5 voters does not answer");
        check(&[five], &[2, 3], "no other loss: 2 of 5 voters do not answer");

        let changing = "any crash, but not the loss of a machine: the set of voters is changing";
        check(&[&[1], three], &[], changing);
        check(&[three, &[1]], &[], changing);
        check(&[&[1], three], &[3], "no other loss: 1 of 3 voters does not answer");
        check(&[three, five], &[], "the loss of any one machine");
        check(&[three, five], &[3], "no other loss: 1 of 5 voters does not answer");
        let other = "the loss of any one other machine: 1 of 5 voters does not answer";
        check(&[three, five], &[4], other);
        check(&[three, &[1, 2, 4]], &[], "the loss of any one machine");
        check(&[three, &[1, 2, 4]], &[3], "no other loss: 1 of 4 voters does not answer");
    }
}
