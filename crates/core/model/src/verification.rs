//! The result of comparing the states of the control nodes.

crate::named_enum! {
    /// How the state of a control node compares with those of the same version.
    Verification {
        /// More than half of them have its hash.
        Agrees = "agrees",
        /// At most half of them have its hash.
        Differs = "differs",
        /// No other node has its version, or that version computes no hash.
        NotCompared = "not_compared",
        /// It has not returned a hash.
        NoAnswer = "no_answer",
    }
}
