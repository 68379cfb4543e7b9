//! What has become of an alert.

use crate::named_enum;

named_enum! {
    /// The state of an alert.
    AlertState {
        /// It has not been delivered yet, and is tried again.
        Waiting = "waiting",
        /// Its receiver has taken it.
        Sent = "sent",
        /// It was given up.
        Refused = "refused",
    }
}
