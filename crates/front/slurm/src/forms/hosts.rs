//! Lists of nodes, such as `a[01-03,7],b`.

/// The most names that a list may stand for.
const NAMES_MAX: usize = 100_000;

/// The names in a list.
pub(crate) fn expand(list: &str) -> Result<Vec<String>, String> {
    let mut names = Vec::new();
    let mut is_inside = false;
    let entries = list.split(|c: char| {
        is_inside = c == '[' || is_inside && c != ']';
        !is_inside && (c == ',' || c.is_whitespace())
    });
    for entry in entries.filter(|entry| !entry.is_empty()) {
        add("", entry, &mut names).ok_or_else(|| {
            format!("`{list}` is not a list of at most 100,000 nodes, such as `a[01-03,7],b`")
        })?;
    }
    Ok(names)
}

/// Appends the names that `entry` expands to; `None` if it is malformed or exceeds a limit.
fn add(prefix: &str, entry: &str, names: &mut Vec<String>) -> Option<()> {
    let Some((before, rest)) = entry.split_once('[') else {
        if names.len() >= NAMES_MAX || entry.contains(']') {
            return None;
        }
        names.push(format!("{prefix}{entry}"));
        return Some(());
    };
    if prefix.len() >= 255 {
        return None;
    }

    let (ranges, after) = rest.split_once(']')?;
    for range in ranges.split(',') {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let width = first.len().min(20);
        let numbers = first.parse::<u64>().ok()?..=last.parse().ok()?;
        if numbers.is_empty() {
            return None;
        }
        for number in numbers {
            add(&format!("{prefix}{before}{number:0width$}"), after, names)?;
        }
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_keep_their_zeros() {
        assert_eq!(expand("a[01-03,7],b").unwrap(), ["a01", "a02", "a03", "a7", "b"]);
        assert_eq!(expand("r[1-2]n[9-10]").unwrap(), ["r1n9", "r1n10", "r2n9", "r2n10"]);
        for list in ["a[1", "a]", "a[3-1]", "a[x]", "a[1-999999999999]"] {
            assert!(expand(list).is_err(), "{list}");
        }
    }
}
