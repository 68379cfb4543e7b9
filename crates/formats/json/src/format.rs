//! How texts, numbers and instants that may be missing are represented.

/// A text; `None` if it is empty.
pub(crate) fn text(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

/// A number; `None` if it is 0.
pub(crate) fn number<T: Default + PartialEq>(number: T) -> Option<T> {
    (number != T::default()).then_some(number)
}

/// An instant in Unix milliseconds; `None` if it is 0.
pub(crate) fn at_ms(ms: u64) -> Option<String> {
    (ms > 0).then(|| model::instant::rfc3339_ms(ms))
}

/// An instant in Unix microseconds; `None` if it is 0.
pub(crate) fn at_us(us: u64) -> Option<String> {
    (us > 0).then(|| model::instant::rfc3339_us(us))
}

/// A tick, which is a whole second, in Unix milliseconds; `None` if it is 0.
pub(crate) fn at_second(ms: u64) -> Option<String> {
    (ms > 0).then(|| model::instant::rfc3339_seconds(ms))
}
