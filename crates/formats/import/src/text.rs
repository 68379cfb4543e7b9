//! Names and durations, as all formats need them.

/// Whether a shell takes this for the name of a variable.
pub(crate) fn is_variable(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// Whether the name of a variable says that its value is a password or the like.
pub(crate) fn names_secret(name: &str) -> bool {
    let name = name.to_uppercase();
    ["PASS", "SECRET", "TOKEN", "KEY", "CREDENTIAL", "_PWD"].iter().any(|word| name.contains(word))
}

/// Whether a variable has a URL with a password, such as `postgres://ann:PASSWORD@db/sales`, and can be a secret.
pub(crate) fn has_url_with_password(name: &str, value: &str) -> bool {
    let has_password = |after_scheme: &str| {
        let authority = after_scheme.split(['/', ' ']).next().unwrap_or_default();
        let login = authority.rsplit_once('@').and_then(|(login, _)| login.split_once(':'));
        login.is_some_and(|(_, password)| !password.is_empty())
    };
    is_variable(name) && value.split("://").skip(1).any(has_password)
}

/// The text with `-` for the characters that a name cannot have.
pub(crate) fn name_part(text: &str) -> String {
    let parts = text.split(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c));
    parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join("-")
}

/// Parses a duration such as `1h 30min` or `1.5s`. `unit_ms` gives the length of a unit.
pub(crate) fn duration_ms(text: &str, unit_ms: impl Fn(&str) -> Option<f64>) -> Option<u64> {
    let is_number = |c: char| c.is_ascii_digit() || c == '.';
    let mut rest = text.trim();
    let mut total = None;
    while !rest.is_empty() {
        let (number, after) = rest.split_at(rest.find(|c| !is_number(c)).unwrap_or(rest.len()));
        let (unit, after) = after.split_at(after.find(is_number).unwrap_or(after.len()));
        *total.get_or_insert(0.0) += number.parse::<f64>().ok()? * unit_ms(unit.trim())?;
        rest = after;
    }
    total.map(|ms: f64| ms.round() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_password_of_mysql_is_a_secret_and_a_directory_is_none() {
        assert!(names_secret("MYSQL_PWD"));
        assert!(!names_secret("PWD") && !names_secret("OLDPWD"));
    }
}
