//! The kinds of disruptions, their probabilities, and the connections they cut.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use checker::any;
use testkit::Rng;

use crate::network::Wire;

/// A kind of disruption.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Disruption {
    /// The daemon is killed.
    Kill,
    /// The daemon is stopped and restarted at once.
    Restart,
    /// The daemon is suspended for a while; its tasks keep running.
    Pause,
    /// The whole machine is suspended for a while.
    Freeze,
    /// All processes on the machine are killed.
    PowerOff,
    /// The supervisor is killed.
    SupervisorKill,
    /// The machine neither receives nor sends packets.
    CutOff,
    /// The machine does not receive packets.
    Deaf,
    /// The machine's packets are lost.
    Mute,
    /// Two machines cannot reach each other.
    CutPair,
    /// One machine cannot reach another, which can still reach it.
    CutOneWay,
    /// The leader and a worker can reach only each other.
    CutTogether,
    /// Nobody can call the leader, whose own calls are answered.
    Uncallable,
}

/// The weight of each disruption.
const LIKELY: [(Disruption, usize); 13] = [
    (Disruption::Kill, 4),
    (Disruption::Restart, 2),
    (Disruption::Pause, 2),
    (Disruption::Freeze, 2),
    (Disruption::PowerOff, 1),
    (Disruption::SupervisorKill, 1),
    (Disruption::CutOff, 3),
    (Disruption::Deaf, 1),
    (Disruption::Mute, 1),
    (Disruption::CutPair, 1),
    (Disruption::CutOneWay, 1),
    (Disruption::CutTogether, 2),
    (Disruption::Uncallable, 1),
];

impl Disruption {
    pub(crate) fn all() -> impl Iterator<Item = Disruption> {
        LIKELY.into_iter().map(|(disruption, _)| disruption)
    }

    pub(crate) fn any(rng: &mut Rng) -> Disruption {
        let all = LIKELY
            .iter()
            .flat_map(|(disruption, likely)| std::iter::repeat_n(*disruption, *likely));
        *any(&all.collect::<Vec<Disruption>>(), rng)
    }

    /// The connections that are cut if the disruption hits the machines in `on`.
    pub(crate) fn wires(self, on: &[Ipv4Addr], all: &[Ipv4Addr]) -> BTreeSet<Wire> {
        let pairs = all.iter().flat_map(|from| all.iter().map(|to| (*from, *to)));
        let is_cut = |(from, to): &Wire| {
            let (out, into) = (on.contains(from), on.contains(to));
            match self {
                Disruption::CutOff | Disruption::CutTogether => out != into,
                Disruption::Deaf => into && !out,
                Disruption::Mute => out && !into,
                Disruption::CutPair => out && into && from != to,
                Disruption::CutOneWay => (*from, *to) == (on[0], on[1]),
                _ => false,
            }
        };
        pairs.filter(is_cut).collect()
    }
}

#[test]
fn each_disruption_cuts_the_right_connections() {
    let all = [1, 2, 3].map(|number| Ipv4Addr::new(192, 0, 2, number));
    let [a, b, c] = all;
    let check = |disruption: Disruption, on: &[Ipv4Addr], wires: &[Wire]| {
        assert_eq!(
            disruption.wires(on, &all),
            wires.iter().copied().collect(),
            "{disruption:?} {on:?}"
        );
    };
    check(Disruption::CutOff, &[a], &[(a, b), (a, c), (b, a), (c, a)]);
    check(Disruption::Deaf, &[a], &[(b, a), (c, a)]);
    check(Disruption::Mute, &[a], &[(a, b), (a, c)]);
    check(Disruption::CutPair, &[c, a], &[(a, c), (c, a)]);
    check(Disruption::CutOneWay, &[c, a], &[(c, a)]);
    check(Disruption::CutTogether, &[a, b], &[(a, c), (c, a), (b, c), (c, b)]);
    check(Disruption::Kill, &[a], &[]);
}
