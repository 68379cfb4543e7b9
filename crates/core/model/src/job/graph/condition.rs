//! The condition of a task: `${params.env} == prod && ${tasks.count.result} > 0`.
//!
//! ```text
//! or         = and { "||" and }
//! and        = not { "&&" not }
//! not        = "!" not | "(" or ")" | value [ ("==" | "!=" | "<" | "<=" | ">" | ">=") value ]
//! value      = reference | word | quoted text
//! ```
//!
//! The value of a reference is only ever compared. It cannot change the structure of a condition.
//! The state machine evaluates conditions, so their meaning must not change without a new level.

use std::cmp::Ordering;
use std::ops::Range;

use crate::results;
pub use crate::results::{Shape, Value};

/// How deeply parentheses and negations may be nested.
const DEPTH_MAX: usize = 32;
/// How many characters of a value a message shows.
const SHOWN_CHARS_MAX: usize = 100;
/// How many fields of a result a message lists.
const SHOWN_FIELDS_MAX: usize = 8;
const EMPTY: &str = "the value is empty or missing";
/// Longer operators come before their prefixes.
const OPERATORS: [&str; 11] = ["==", "!=", "<=", ">=", "&&", "||", "<", ">", "!", "(", ")"];

/// An operator, and for which order of its values it holds.
type Comparison = (&'static str, fn(Ordering) -> bool);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Token<'a> {
    Operator(&'static str),
    Text(Value),
    /// Without `${` and `}`.
    Reference(&'a str),
}

/// The result of a condition, or of a part of one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Truth {
    /// Whether it holds, if a number and a text are ordered as two texts.
    pub holds: bool,
    /// Describes a missing field, or an order that may be meant otherwise, on which the result depends.
    pub doubt: Option<String>,
    /// Describes an order that is false because a value is empty.
    pub lack: Option<String>,
}

/// The meaning of conditions. The earlier ones are for replaying journals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Edition {
    /// Like [`Edition::Untyped`], but an empty text, which a missing result is, has an order.
    OrderedEmpty,
    /// Whatever looks like a number is one, even a string.
    Untyped,
    /// Strings are compared as text.
    Current,
}

impl Truth {
    /// One without doubt.
    pub fn plain(holds: bool) -> Truth {
        Truth { holds, doubt: None, lack: None }
    }

    /// One that depends on a field which does not exist.
    fn without_field(missing: &str) -> Truth {
        Truth { holds: false, doubt: Some(missing.to_owned()), lack: None }
    }

    /// Joins two sides, of which either decides alone if it certainly is `decisive`: true for `||`,
    /// and false for `&&`. So one side can guard the other.
    fn join(self, other: Truth, decisive: bool) -> Truth {
        let sides = [&self, &other];
        let is_decided = sides.iter().any(|side| side.holds == decisive && side.doubt.is_none());
        let holds = if decisive { self.holds || other.holds } else { self.holds && other.holds };
        let doubt = if is_decided { None } else { self.doubt.or(other.doubt) };
        Truth { holds, doubt, lack: self.lack.or(other.lack) }
    }
}

/// Evaluates a condition. `value` gets references such as `tasks.count.result`; it is asked for all
/// of them, whatever the result.
pub fn evaluate(
    text: &str,
    edition: Edition,
    mut value: impl FnMut(&str) -> Result<Value, String>,
) -> Result<Truth, String> {
    let mut tokens = Vec::new();
    for (_, token) in tokenize(text)? {
        tokens.push(match token {
            Token::Reference(reference) => Token::Text(value(reference)?),
            other => other,
        });
    }
    let mut parser = Parser { tokens: &tokens, edition };
    let truth = parser.or(0)?;
    match parser.tokens.first() {
        None => Ok(truth),
        Some(Token::Operator("(")) => Err(
            "has no functions; `rule: all_done` or `rule: any_failed` runs a task after a failure"
                .to_owned(),
        ),
        Some(Token::Operator(operator)) => Err(format!("`{operator}` is not expected here")),
        Some(_) => Err("lacks an operator such as `==` or `&&` between two values".to_owned()),
    }
}

/// The value of a path such as `.rows` that the result of a succeeded task lacks. It is empty in a comparison with
/// `""`, and leaves every other test in doubt.
pub fn missing_field(task: &str, result: Option<&str>, path: &str) -> Value {
    let found = match result.map(|result| results::neighbours(result, path)) {
        None => "it has written no result".to_owned(),
        Some(None) => "its result is not JSON".to_owned(),
        Some(Some(names)) if names.is_empty() => "there are no fields".to_owned(),
        Some(Some(names)) => {
            let some = Vec::from_iter(names.iter().take(SHOWN_FIELDS_MAX).map(|name| shown(name)));
            let more = if names.len() > some.len() { " and others" } else { "" };
            format!("the fields are {}{more}", some.join(", "))
        }
    };
    let field = shown(path.trim_start_matches('.'));
    let why = format!(
        "the result of `{task}` has no field {field}: {found}; if it may be missing, compare it with `\"\"` first"
    );
    Value { missing_field: Some(why), ..Value::default() }
}

/// The references of a condition; none if it is faulty.
pub fn references(text: &str) -> impl Iterator<Item = &str> {
    tokenize(text).unwrap_or_default().into_iter().filter_map(|(_, token)| match token {
        Token::Reference(reference) => Some(reference),
        _ => None,
    })
}

/// The condition with values in place of the references that have one. Strings are quoted; any other
/// value must be a number.
pub fn fill(text: &str, value: impl Fn(&str) -> Option<Value>) -> String {
    let mut filled = text.to_owned();
    for (span, token) in tokenize(text).unwrap_or_default().into_iter().rev() {
        let Token::Reference(reference) = token else { continue };
        let Some(Value { text, is_string, .. }) = value(reference) else { continue };
        if is_string {
            let escaped = text.replace('\\', r"\\").replace('"', "\\\"").replace('$', r"\$");
            filled.replace_range(span, &format!("\"{escaped}\""));
        } else {
            // `not${params.n}` must not become one word.
            let is_joined = filled[..span.start].ends_with(char::is_alphabetic)
                || filled[span.end..].starts_with(char::is_alphabetic);
            filled.replace_range(span, &if is_joined { format!(" {text} ") } else { text });
        }
    }
    filled
}

pub(super) fn tokenize(text: &str) -> Result<Vec<(Range<usize>, Token<'_>)>, String> {
    let mut tokens = Vec::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let (length, token) = next_token(rest)?;
        let start = text.len() - rest.len();
        tokens.push((start..start + length, token));
        rest = rest[length..].trim_start();
    }
    Ok(tokens)
}

fn next_token(text: &str) -> Result<(usize, Token<'_>), String> {
    if let Some(operator) = OPERATORS.into_iter().find(|operator| text.starts_with(operator)) {
        return Ok((operator.len(), Token::Operator(operator)));
    }
    if let Some(rest) = text.strip_prefix("${") {
        let (reference, _) = rest.split_once('}').ok_or("a reference lacks its `}`")?;
        return Ok((reference.len() + 3, Token::Reference(reference)));
    }
    if text.starts_with(['"', '\'']) {
        return quoted(text);
    }
    let is_end = |c: char| c.is_whitespace() || "=!<>&|()\"'$".contains(c);
    let word = text.split(is_end).next().unwrap_or_default();
    let is_reference = ["params.", "tasks.", "schedule."].iter().any(|of| word.starts_with(of));
    let token = match word {
        "" if text.starts_with('=') => return Err("write `==` to compare".to_owned()),
        "" => return Err(format!("`{}` is not expected here; put it in quotes", &text[..1])),
        "and" => Token::Operator("&&"),
        "or" => Token::Operator("||"),
        "not" => Token::Operator("!"),
        _ if is_reference => Token::Reference(word),
        _ => Token::Text(Value::word(word.to_owned())),
    };
    Ok((word.len(), token))
}

/// A text in quotes, in which `\` takes the next character as it is. People who write for shells put
/// references in quotes, so one that stands alone in them counts.
fn quoted(text: &str) -> Result<(usize, Token<'_>), String> {
    let mut chars = text.char_indices();
    let quote = chars.next().map(|(_, quote)| quote);
    let mut value = String::new();
    let mut has_reference = false;
    while let Some((at, c)) = chars.next() {
        if Some(c) != quote {
            has_reference |= text[at..].starts_with("${");
            value.extend(if c == '\\' { chars.next().map(|(_, next)| next) } else { Some(c) });
            continue;
        }
        let alone = text[1..at].strip_prefix("${").and_then(|rest| rest.strip_suffix('}'));
        return match alone.filter(|reference| !reference.contains('}')) {
            Some(reference) => Ok((at + 1, Token::Reference(reference))),
            None if has_reference => Err("a reference cannot be part of a longer text".to_owned()),
            None => Ok((at + 1, Token::Text(Value::string(value)))),
        };
    }
    Err("a quote is not closed".to_owned())
}

struct Parser<'a> {
    tokens: &'a [Token<'a>],
    edition: Edition,
}

impl<'a> Parser<'a> {
    fn take(&mut self, operator: &'static str) -> bool {
        let is_next = self.tokens.first() == Some(&Token::Operator(operator));
        self.tokens = &self.tokens[usize::from(is_next)..];
        is_next
    }

    fn or(&mut self, depth: usize) -> Result<Truth, String> {
        let mut truth = self.and(depth)?;
        while self.take("||") {
            truth = truth.join(self.and(depth)?, true);
        }
        Ok(truth)
    }

    fn and(&mut self, depth: usize) -> Result<Truth, String> {
        let mut truth = self.not(depth)?;
        while self.take("&&") {
            truth = truth.join(self.not(depth)?, false);
        }
        Ok(truth)
    }

    fn not(&mut self, depth: usize) -> Result<Truth, String> {
        if depth > DEPTH_MAX {
            return Err(format!("is nested more than {DEPTH_MAX} deep"));
        }
        if self.take("!") {
            return self.not(depth + 1).map(|truth| Truth { holds: !truth.holds, ..truth });
        }
        if self.take("(") {
            let truth = self.or(depth + 1)?;
            return if self.take(")") { Ok(truth) } else { Err("lacks a `)`".to_owned()) };
        }
        self.comparison()
    }

    /// Evaluates a comparison of two values, or a single value.
    fn comparison(&mut self) -> Result<Truth, String> {
        let left = self.value()?;
        let comparisons: [Comparison; 6] = [
            ("==", Ordering::is_eq),
            ("!=", Ordering::is_ne),
            ("<", Ordering::is_lt),
            ("<=", Ordering::is_le),
            (">", Ordering::is_gt),
            (">=", Ordering::is_ge),
        ];
        let found = comparisons.into_iter().find(|(operator, _)| self.take(operator));
        let Some((operator, holds)) = found else {
            if let Some(missing) = &left.missing_field {
                return Ok(Truth::without_field(missing));
            }
            let holds = !["", "false", "null", "0"].contains(&left.text.trim());
            return Ok(Truth::plain(holds));
        };

        let right = self.value()?;
        let is_empty_string = |value: &Value| value.is_string && value.text.is_empty();
        if let Some(missing) = left.missing_field.as_ref().or(right.missing_field.as_ref())
            && !is_empty_string(left)
            && !is_empty_string(right)
        {
            return Ok(Truth::without_field(missing));
        }

        let is_order = !matches!(operator, "==" | "!=");
        let misfit = misfit(left, right, is_order).or_else(|| misfit(right, left, is_order));
        if let Some(why) = misfit {
            return Ok(Truth { holds: false, doubt: Some(why.to_owned()), lack: None });
        }

        // `${tasks.count.result} > ${params.least}` is about numbers, even if the parameter has no type.
        let is_about_strings = if is_order {
            left.is_string && right.is_string
        } else {
            left.is_string || right.is_string
        };
        let (left, right) = (left.text.as_str(), right.text.as_str());

        if self.edition != Edition::OrderedEmpty && is_order && [left, right].contains(&"") {
            let lack = format!("in `{} {operator} {}`, {EMPTY}", shown(left), shown(right));
            return Ok(Truth { holds: false, doubt: None, lack: Some(lack) });
        }
        if self.edition == Edition::Current && is_about_strings {
            let doubt = if is_order { doubt_of_strings(left, operator, right) } else { None };
            return Ok(Truth { holds: holds(left.cmp(right)), doubt, lack: None });
        }
        Ok(Truth {
            holds: holds(compare(left, right)),
            doubt: doubt(left, operator, right),
            lack: None,
        })
    }

    fn value(&mut self) -> Result<&'a Value, String> {
        let Some((Token::Text(value), rest)) = self.tokens.split_first() else {
            return Err("lacks a value".to_owned());
        };
        self.tokens = rest;
        Ok(value)
    }
}

/// Why a comparison says nothing about what a task has found.
fn misfit(value: &Value, other: &Value, is_order: bool) -> Option<&'static str> {
    match value.shape {
        Shape::List if is_order || !other.text.starts_with('[') => Some(
            "the result of an array is a list; compare one element, as in `.result.0`, or check the list in a task",
        ),
        Shape::Unwritten if is_order => {
            Some("a task has written no result; if it may be missing, compare it with `\"\"` first")
        }
        _ => None,
    }
}

/// Two numbers are compared as numbers, and anything else as text. Whole numbers are exact, because
/// they may be long ids.
fn compare(left: &str, right: &str) -> Ordering {
    let whole = |text: &str| text.trim().parse::<i128>().ok();
    let as_whole = whole(left).zip(whole(right)).map(|(left, right)| left.cmp(&right));
    let as_numbers = || number(left)?.partial_cmp(&number(right)?);
    as_whole.or_else(as_numbers).unwrap_or_else(|| left.cmp(right))
}

fn number(text: &str) -> Option<f64> {
    text.trim().parse::<f64>().ok().filter(|number| number.is_finite())
}

/// Describes a comparison that asks for the order of a number and a text.
fn doubt(left: &str, operator: &str, right: &str) -> Option<String> {
    let text = match (number(left), number(right)) {
        _ if matches!(operator, "==" | "!=") => return None,
        (None, Some(_)) => left,
        (Some(_), None) => right,
        _ => return None,
    };
    let what = match text {
        "" => EMPTY.to_owned(),
        text => format!("{} is not a number", shown(text)),
    };
    Some(format!("in `{} {operator} {}`, {what}", shown(left), shown(right)))
}

/// Describes an order of two strings that would be the opposite for the numbers that they spell.
fn doubt_of_strings(left: &str, operator: &str, right: &str) -> Option<String> {
    let as_text = left.cmp(right);
    if as_text.is_eq() || compare(left, right) != as_text.reverse() {
        return None;
    }
    Some(format!(
        "in `\"{}\" {operator} \"{}\"`, the strings have another order than the numbers; give a parameter the type `number`, or write a number without quotes",
        shown(left),
        shown(right)
    ))
}

/// A value for a message, which is stored: short, and without control characters.
fn shown(value: &str) -> String {
    let mut short: String = value.chars().take(SHOWN_CHARS_MAX).collect();
    if short.len() < value.len() {
        short.push('…');
    }
    match number(value) {
        Some(_) => short.trim().to_owned(),
        None => format!("\"{}\"", short.replace('\n', r"\n").replace(char::is_control, "?")),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn with(value: &str, text: &str) -> Result<bool, String> {
        let truth = evaluate(text, Edition::OrderedEmpty, |_| Ok(Value::word(value.to_owned())))?;
        truth.doubt.map_or(Ok(truth.holds), Err)
    }

    #[test]
    fn a_number_and_a_text_have_no_order() {
        for (value, text, doubt) in [
            ("n/a", "${a} > 0", r#"in `"n/a" > 0`, "n/a" is not a number"#),
            ("0 file.txt", "!(0 >= ${a})", r#"in `0 >= "0 file.txt"`, "0 file.txt" is not"#),
            ("", "${a} < 5", r#"in `"" < 5`, the value is empty or missing"#),
            ("NaN", "true && ${a} <= 1", r#""NaN" is not a number"#),
            ("1\n2\x1b", "${a} > 1 || false", r#""1\n2?" is not a number"#),
            (&"é".repeat(999), "${a} > 1", r#"é…" is not a number"#),
        ] {
            let found = with(value, text).unwrap_err();
            assert!(found.contains(doubt) && found.len() < 500, "{found}");
        }
    }

    #[test]
    fn an_order_that_does_not_matter_is_no_fault() {
        for (text, holds) in [
            ("${a} != n/a && ${a} > 0", false),
            ("${a} > 0 && false", false),
            ("${a} == n/a || ${a} < 0", true),
            ("${a} == 0", false),
            ("${a} != 0", true),
        ] {
            assert_eq!(with("n/a", text), Ok(holds), "{text}");
        }
    }

    #[test]
    fn a_missing_field_can_only_be_compared_with_an_empty_string() {
        let truth = |text: &str| {
            let missing = |_: &str| Ok(missing_field("check", Some("{}"), ".rows"));
            let truth = evaluate(text, Edition::Current, missing).unwrap();
            truth.doubt.is_none().then_some(truth.holds)
        };
        for text in ["${a} > 0", "bad != ${a}", "${a}", "!${a}", "${a} == ${b}"] {
            assert_eq!(truth(text), None, "{text}");
        }
        assert_eq!(truth("${a} == ''"), Some(true));
        assert_eq!(truth("'' != ${a} && ${a} > 0"), Some(false));
    }

    #[test]
    fn a_missing_field_is_named_with_those_that_exist() {
        let nested = Some(r#"{"b": {"c": 1}, "a": 2}"#);
        for (result, path, expected) in [
            (nested, ".x.c", r#"has no field "x.c": the fields are "b", "a";"#),
            (nested, ".b.x", r#"has no field "b.x": the fields are "c";"#),
            (nested, ".a.x", "there are no fields"),
            (Some("plain"), ".x", "its result is not JSON"),
            (None, ".x", "it has written no result"),
        ] {
            let why = missing_field("check", result, path).missing_field.unwrap();
            assert!(why.contains(expected), "{why}");
        }
    }

    #[test]
    fn conditions_are_evaluated() {
        for (value, text, holds) in [
            ("prod", "${params.env} == prod", true),
            ("prod", "params.env != 'prod'", false),
            ("a b", r#""${params.env}" == "a b""#, true),
            ("10", "${tasks.a.result} > 9.5", true),
            ("2026-12-24", "${params.day} <= 2026-12-03", false),
            ("9007199254740993", "${params.id} == 9007199254740992", false),
            ("false", "${params.dry}", false),
            ("", "!${tasks.a.result} && (0 || yes)", true),
            ("", "true or false and false", true),
            ("x || true", "${params.env} == prod", false),
        ] {
            assert_eq!(with(value, text), Ok(holds), "{text}");
        }
    }

    #[test]
    fn strings_are_compared_as_text() {
        let holds = |text: &str, edition| {
            let result = |_: &str| Ok(Value::word("1.10".to_owned()));
            evaluate(text, edition, result).unwrap().holds
        };
        for text in
            [r#""1.10" == "1.1""#, "'007' == 7", "${a} == '1.1'", "'1e3' == 1000", "'10' > '9'"]
        {
            assert!(!holds(text, Edition::Current) && holds(text, Edition::Untyped), "{text}");
        }
        for text in ["${a} == 1.1", "'10' > 9", "${a} > '1e0'", "'5' == 5", "'n/a' > '5'"] {
            assert!(holds(text, Edition::Current), "{text}");
        }
    }

    #[test]
    fn strings_have_no_order_if_their_numbers_have_the_opposite_one() {
        let doubt = |text| evaluate(text, Edition::Current, |_| unreachable!()).unwrap().doubt;
        assert!(doubt("'10' > '9'").unwrap().starts_with(r#"in `"10" > "9"`"#));
        for text in ["'10' == '9'", "'8' < '9'", "'1.10' > '1.1'", "'10a' > '9a'"] {
            assert_eq!(doubt(text), None, "{text}");
        }
    }

    #[test]
    fn faults_are_named() {
        for (text, fault) in [
            ("a = b", "write `==`"),
            ("a b", "lacks an operator"),
            ("(a", "lacks a `)`"),
            ("a ==", "lacks a value"),
            ("a)", "`)` is not expected"),
            ("$HOME", "`$` is not expected"),
            ("'a", "not closed"),
            ("'v${params.x}' == v1", "part of a longer text"),
            (&"!".repeat(40), "nested"),
        ] {
            assert!(with("", text).unwrap_err().contains(fault), "{text}");
        }
    }

    proptest! {
        #[test]
        fn a_filled_in_value_stays_one_value(value in r#"(\$\{tasks\.a\}|["'\\ |&=a$])*"#) {
            let given = |of: &str| of.starts_with("params").then(|| Value::string(value.clone()));
            let filled = fill("${params.x} == ${tasks.a.result}", given);
            prop_assert_eq!(references(&filled).count(), 1);
            prop_assert_eq!(with(&value, &filled), Ok(true));
        }
    }
}
