//! SplitMix64 (Steele, Lea, Flood 2014), for numbers that look random and are the same on every node.
//!
//! It is a crate because `model` and `journal` both need it, and must not know each other.
//!
//! Its results must never change: ids in journals, delays of retries and simulations are derived from them.

/// What the generator adds to its state for each number.
const STEP: u64 = 0x9e37_79b9_7f4a_7c15;

/// Spreads a number over all 64 bits. Different numbers give different results.
#[inline]
pub fn mix(number: u64) -> u64 {
    let mixed = number.wrapping_add(STEP);
    let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

/// Draws a number, and advances the state of the generator.
#[inline]
pub fn next(state: &mut u64) -> u64 {
    mix(std::mem::replace(state, state.wrapping_add(STEP)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_numbers_are_those_of_the_reference() {
        let mut state = 1_234_567;
        assert_eq!(
            [(); 3].map(|()| next(&mut state)),
            [6_457_827_717_110_365_317, 3_203_168_211_198_807_973, 9_817_491_932_198_370_423]
        );
    }
}
