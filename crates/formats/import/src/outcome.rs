//! What came of reading a value: nothing to say, or warnings and refusals.

/// Why the value of a field is not simply taken.
#[derive(Debug)]
pub(crate) enum Objection {
    Warning(String),
    Refusal(String),
    /// A refusal, and the flag that settles it.
    Decision(String, String),
    Several(Vec<Objection>),
}

/// What came of reading a value.
pub(crate) type Outcome<T = ()> = Result<T, Objection>;

pub(crate) fn warn(text: impl Into<String>) -> Outcome {
    Err(Objection::Warning(text.into()))
}

pub(crate) fn refusal(text: impl ToString) -> Objection {
    Objection::Refusal(text.to_string())
}

pub(crate) fn decision(text: impl Into<String>, flag: String) -> Objection {
    Objection::Decision(text.into(), flag)
}

/// All objections of these outcomes, so that the user does not meet them one import at a time.
pub(crate) fn all(outcomes: impl IntoIterator<Item = Outcome>) -> Outcome {
    let objections: Vec<_> = outcomes.into_iter().filter_map(Result::err).collect();
    if objections.is_empty() { Ok(()) } else { Err(Objection::Several(objections)) }
}
