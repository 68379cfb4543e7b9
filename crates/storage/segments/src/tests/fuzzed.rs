//! Runs the fuzzer's checks as an ordinary test, on real segments with random damage.

use proptest::prelude::*;

use super::damage::segment;
use crate::fuzz;

#[derive(Clone, Debug)]
enum Damage {
    Flip { at: usize, by: u8 },
    Fill { at: usize, length: usize, with: u8 },
    Cut(usize),
    Move { from: usize, to: usize, length: usize },
}

fn hit() -> impl Strategy<Value = Damage> {
    let place = 0..4000_usize;
    prop_oneof![
        4 => (place.clone(), 1..=u8::MAX).prop_map(|(at, by)| Damage::Flip { at, by }),
        1 => (place.clone(), 1..300_usize, any::<u8>())
            .prop_map(|(at, length, with)| Damage::Fill { at, length, with }),
        1 => place.clone().prop_map(Damage::Cut),
        1 => (place.clone(), place, 1..300_usize)
            .prop_map(|(from, to, length)| Damage::Move { from, to, length }),
    ]
}

fn apply_damage(bytes: &mut Vec<u8>, hit: &Damage) {
    let end = bytes.len();
    match *hit {
        Damage::Flip { at, by } if at < end => bytes[at] ^= by,
        Damage::Fill { at, length, with } if at < end => bytes[at..end.min(at + length)].fill(with),
        Damage::Cut(length) => bytes.truncate(length),
        Damage::Move { from, to, length } if from < end && to <= end => {
            let piece = bytes[from..end.min(from + length)].to_vec();
            bytes.splice(to..to, piece);
        }
        _ => {}
    }
}

#[test]
fn random_damage_is_handled() {
    let (_dir, file, _) = segment();
    let good = std::fs::read(file).unwrap();
    fuzz::segment(&good);
    let config = ProptestConfig::with_cases(100);
    proptest!(config, |(hits in prop::collection::vec(hit(), 1..6))| {
        let mut bad = good.clone();
        for hit in &hits {
            apply_damage(&mut bad, hit);
        }
        fuzz::segment(&bad);
        fuzz::lists(&bad);
    });
}

#[test]
fn bytes_that_are_not_a_segment_are_handled() {
    for bytes in [&[][..], &[0; 100], &[0xf7; 5000], b"windlass output\x01\xf7Wf\x01"] {
        fuzz::segment(bytes);
        fuzz::lists(bytes);
    }
}
