//! The signal with which an image wants to be stopped: its `STOPSIGNAL`.

use std::ops::RangeInclusive;

use model::outcome::signal_name;
use serde_json::Value;

/// The real-time signals as engines number them, whatever the C library of this program reserves.
const REAL_TIME: RangeInclusive<i32> = 34..=64;

/// That of a container, given what its engine says about it. SIGTERM if it has none, or an unknown one.
pub(super) fn of(container: &Value) -> i32 {
    let named = container["Config"]["StopSignal"].as_str().and_then(parse);
    named.filter(|signal| (1..=*REAL_TIME.end()).contains(signal)).unwrap_or(libc::SIGTERM)
}

/// Docker repeats the text in the image, and Podman gives a number.
fn parse(text: &str) -> Option<i32> {
    let text = text.to_ascii_uppercase();
    let name = text.strip_prefix("SIG").unwrap_or(&text);
    for (prefix, base) in [("RTMIN", *REAL_TIME.start()), ("RTMAX", *REAL_TIME.end())] {
        if let Some(offset) = name.strip_prefix(prefix) {
            let offset = if offset.is_empty() { 0 } else { offset.parse().ok()? };
            return base.checked_add(offset);
        }
    }

    let has_name = |signal: &i32| signal_name(*signal).strip_prefix("SIG") == Some(name);
    name.parse().ok().or_else(|| (1..32).find(has_name))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_stop_signal_is_a_name_or_a_number() {
        let signal = |text| of(&json!({ "Config": { "StopSignal": text } }));
        assert_eq!(["SIGQUIT", "quit", "3"].map(signal), [3; 3]);
        assert_eq!(["SIGWINCH", "SIGRTMIN+3", "RTMAX-1", "RTMIN"].map(signal), [28, 37, 63, 34]);
        assert_eq!(["", "0", "99", "SIGNAL"].map(signal), [15; 4]);
        assert_eq!(of(&Value::Null), 15);
    }
}
