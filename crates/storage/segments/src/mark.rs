//! Marks: the text that replaces missing output.
//!
//! Without them a gap would go unnoticed. A reader who sees no mark can rely on the output being
//! complete. The text is for users; the exact numbers are in the frames.

/// Why output is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GapReason {
    /// The queue in front of the disk was full.
    TooSlow,
    /// The disk was full, or the quota on it.
    Full,
    /// The disk returned this error number.
    Failed(i32),
    /// The attempt's oldest own file was deleted to make room for the next.
    Rotated,
    /// The file no longer exists.
    Gone,
    /// The file is damaged.
    Damaged,
    /// The file cannot be read.
    Unreadable,
    /// It was never written, and neither was a mark with the reason.
    NeverWritten,
    /// Retention removed the file.
    Removed,
    /// The supervisor was killed, and the output was not found in what it left.
    NotFound,
    /// It was deleted or damaged before it was read for forwarding.
    Overtaken,
}

/// The last line of an attempt whose supervisor was killed.
pub(super) const SUPERVISOR_ENDED: &str =
    "[windlass: the supervisor ended here; what came after is not known]";

/// The mark for an attempt whose output cannot be located.
pub(super) fn unlisted(why: &str) -> String {
    format!("[windlass: the output of this attempt is missing: {why}]")
}

/// Whether this mark stands for output that was stored once, so that a copy of it may exist. Only its
/// text tells, since that is all that other nodes send.
pub fn was_stored(mark: &[u8]) -> bool {
    use GapReason::{Damaged, Gone, NotFound, Removed, Rotated, Unreadable};
    let mark = String::from_utf8_lossy(mark);
    let reasons = [Rotated, Gone, Damaged, Unreadable, Removed, NotFound];
    mark.starts_with(unlisted("").trim_end_matches(']'))
        || mark == Removed.mark_unknown()
        || reasons.iter().any(|reason| mark.ends_with(&format!(": {}]", reason.description())))
}

impl GapReason {
    fn description(self) -> String {
        match self {
            GapReason::TooSlow => "the disk is too slow".to_owned(),
            GapReason::Full => "the disk is full".to_owned(),
            GapReason::Failed(errno) => {
                format!("the disk failed: {}", std::io::Error::from_raw_os_error(errno))
            }
            GapReason::Rotated => "the oldest output exceeds the limit of one attempt".to_owned(),
            GapReason::Gone => "its file is gone".to_owned(),
            GapReason::Damaged => {
                "its machine lost power just after it was written, or its file is damaged"
                    .to_owned()
            }
            GapReason::Unreadable => "its file cannot be read".to_owned(),
            GapReason::NeverWritten => "writing to the disk failed".to_owned(),
            GapReason::Removed => "it was removed (retention)".to_owned(),
            GapReason::NotFound => {
                "it was not found again after its supervisor had ended".to_owned()
            }
            GapReason::Overtaken => "its node had dropped it before it was forwarded".to_owned(),
        }
    }

    /// The mark for a gap of known size.
    pub(super) fn mark(self, missing_bytes: u64) -> String {
        let what = match self {
            GapReason::TooSlow | GapReason::Full | GapReason::Failed(_) | GapReason::Rotated => {
                "dropped"
            }
            GapReason::Gone
            | GapReason::Damaged
            | GapReason::Unreadable
            | GapReason::NeverWritten
            | GapReason::Removed
            | GapReason::NotFound
            | GapReason::Overtaken => "missing",
        };
        format!("[windlass: {} of output {what} here: {}]", size(missing_bytes), self.description())
    }

    /// The mark for a gap of unknown size.
    pub(super) fn mark_unknown(self) -> String {
        match self {
            GapReason::Removed => "[windlass: output was removed here (retention)]".to_owned(),
            _ => format!("[windlass: output may be missing here: {}]", self.description()),
        }
    }
}

/// A size in readable units: `517 bytes`, `12.3 MiB`.
fn size(bytes: u64) -> String {
    const UNITS: [&str; 5] = ["KiB", "MiB", "GiB", "TiB", "PiB"];
    if bytes == 1 {
        return "1 byte".to_owned();
    }
    if bytes < 1024 {
        return format!("{bytes} bytes");
    }
    let mut size = bytes as f64 / 1024.0;
    let mut unit = 0;
    while size >= 1024.0 && unit + 1 < UNITS.len() {
        size /= 1024.0;
        unit += 1;
    }
    format!("{size:.1} {}", UNITS[unit])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_output_that_was_stored_can_have_a_copy() {
        let stored = [unlisted("x"), GapReason::Removed.mark_unknown(), GapReason::Rotated.mark(9)];
        assert!(stored.iter().all(|mark| was_stored(mark.as_bytes())));
        let others = [GapReason::Full.mark(9), SUPERVISOR_ENDED.to_owned()];
        assert!(!others.iter().any(|mark| was_stored(mark.as_bytes())));
    }

    #[test]
    fn a_mark_says_how_much_and_why() {
        let mark = GapReason::TooSlow.mark(12_897_485);
        assert_eq!(mark, "[windlass: 12.3 MiB of output dropped here: the disk is too slow]");
        let mark = GapReason::Full.mark(1);
        assert_eq!(mark, "[windlass: 1 byte of output dropped here: the disk is full]");
        let mark = GapReason::Damaged.mark(1023);
        assert_eq!(
            mark,
            "[windlass: 1023 bytes of output missing here: its machine lost power just after it was written, or its file is damaged]"
        );
    }
}
