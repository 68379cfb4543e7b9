//! The kinds of faults, their probabilities, and the connections they cut.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use testkit::Rng;

use crate::clients::any;
use crate::network::Wire;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fault {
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
}

/// The weight of each fault.
const LIKELY: [(Fault, usize); 12] = [
    (Fault::Kill, 4),
    (Fault::Restart, 2),
    (Fault::Pause, 2),
    (Fault::Freeze, 2),
    (Fault::PowerOff, 1),
    (Fault::SupervisorKill, 1),
    (Fault::CutOff, 3),
    (Fault::Deaf, 1),
    (Fault::Mute, 1),
    (Fault::CutPair, 1),
    (Fault::CutOneWay, 1),
    (Fault::CutTogether, 2),
];

impl Fault {
    pub(crate) fn any(rng: &mut Rng) -> Fault {
        let all = LIKELY.iter().flat_map(|(fault, likely)| std::iter::repeat_n(*fault, *likely));
        *any(&all.collect::<Vec<Fault>>(), rng)
    }

    /// The connections that are cut if the fault hits the machines in `on`.
    pub(crate) fn wires(self, on: &[Ipv4Addr], all: &[Ipv4Addr]) -> BTreeSet<Wire> {
        let pairs = all.iter().flat_map(|from| all.iter().map(|to| (*from, *to)));
        let is_cut = |(from, to): &Wire| {
            let (out, into) = (on.contains(from), on.contains(to));
            match self {
                Fault::CutOff | Fault::CutTogether => out != into,
                Fault::Deaf => into && !out,
                Fault::Mute => out && !into,
                Fault::CutPair => out && into && from != to,
                Fault::CutOneWay => (*from, *to) == (on[0], on[1]),
                _ => false,
            }
        };
        pairs.filter(is_cut).collect()
    }
}

#[test]
fn each_fault_cuts_the_right_connections() {
    let all = [1, 2, 3].map(|number| Ipv4Addr::new(192, 0, 2, number));
    let [a, b, c] = all;
    let check = |fault: Fault, on: &[Ipv4Addr], wires: &[Wire]| {
        assert_eq!(fault.wires(on, &all), wires.iter().copied().collect(), "{fault:?} {on:?}");
    };
    check(Fault::CutOff, &[a], &[(a, b), (a, c), (b, a), (c, a)]);
    check(Fault::Deaf, &[a], &[(b, a), (c, a)]);
    check(Fault::Mute, &[a], &[(a, b), (a, c)]);
    check(Fault::CutPair, &[c, a], &[(a, c), (c, a)]);
    check(Fault::CutOneWay, &[c, a], &[(c, a)]);
    check(Fault::CutTogether, &[a, b], &[(a, c), (c, a), (b, c), (c, b)]);
    check(Fault::Kill, &[a], &[]);
}
