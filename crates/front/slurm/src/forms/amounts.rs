//! Memory, generic resources, and counts by node.

use model::text::parse_size;

/// Parses `200` (MiB), `4G` or `1gb` as bytes.
pub(crate) fn memory(text: &str) -> Result<u64, String> {
    let unit = if text.ends_with(|c: char| c.is_ascii_digit()) { "M" } else { "" };
    parse_size(&format!("{text}{unit}"))
        .map_err(|_| "write a size such as `4G`, or a number of MiB".to_owned())
}

/// `100M`, `4G`, or `0`.
pub(crate) fn shown_memory(bytes: u64) -> String {
    let mut amount = bytes.div_ceil(1 << 20);
    let mut units = &["M", "G", "T"][..];
    while amount.is_multiple_of(1024) && units.len() > 1 {
        amount /= 1024;
        units = &units[1..];
    }
    if bytes == 0 { "0".to_owned() } else { format!("{amount}{}", units[0]) }
}

/// Converts an amount of memory, or the one in a list such as `cpu=1,mem=2G`, to a unit; the empty one is bytes.
pub(crate) fn in_unit(text: &str, unit: &str) -> String {
    let size = |text: &str| parse_size(text).ok().map(|bytes| bytes as f64);
    let convert = |part: &str| {
        let amount = part.strip_prefix("mem=").unwrap_or(part);
        let key = &part[..part.len() - amount.len()];
        match size(amount).zip(size(&format!("1{unit}"))).map(|(bytes, one)| bytes / one) {
            Some(amount) if amount.fract() == 0.0 => format!("{key}{amount}{unit}"),
            Some(amount) => format!("{key}{amount:.2}{unit}"),
            None => part.to_owned(),
        }
    };
    text.split(',').map(convert).collect::<Vec<_>>().join(",")
}

/// A number of a resource, which may be of a type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Count {
    pub(crate) kind: Option<String>,
    pub(crate) count: u64,
}

impl std::fmt::Display for Count {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.kind.iter().try_for_each(|kind| write!(f, "{kind}:"))?;
        write!(f, "{}", self.count)
    }
}

/// Parses `2` or `a100:2`.
pub(crate) fn gpus(text: &str) -> Result<Count, String> {
    let (kind, count) =
        text.rsplit_once(':').map_or((None, text), |(kind, count)| (Some(kind.to_owned()), count));
    let count: u32 = count.parse().map_err(|_| "write a number of GPUs, or TYPE:NUMBER")?;
    Ok(Count { kind, count: count.into() })
}

/// Parses `gpu`, `gpu:2`, `gpu:a100:2` and `scratch:10G`, joined by commas.
pub(crate) fn gres(text: &str) -> Result<Vec<(String, Count)>, String> {
    text.split(',')
        .filter(|entry| !entry.is_empty() && !entry.eq_ignore_ascii_case("none"))
        .map(gres_entry)
        .collect()
}

fn gres_entry(text: &str) -> Result<(String, Count), String> {
    let mut parts: Vec<&str> = text.trim_start_matches("gres:").split(':').collect();
    let mut count = 1;
    if let [_, .., last] = parts[..]
        && let Ok(given) = parse_size(last)
    {
        // A size is rounded down, so `gpu:0.5` would ask for none.
        if last.parse().is_ok_and(|number: f64| number.fract() != 0.0) {
            return Err(format!(
                "--gres: the count in `{text}` is no whole number; for a share of a GPU, use `windlass run --gpus 0.5`"
            ));
        }
        count = given;
        parts.pop();
    }

    match parts[..] {
        [name] if !name.is_empty() => Ok((name.to_owned(), Count { kind: None, count })),
        ["gpu", kind] => Ok(("gpu".to_owned(), Count { kind: Some(kind.to_owned()), count })),
        _ => Err(format!("--gres: `{text}` is not NAME:COUNT or gpu:TYPE:COUNT")),
    }
}

/// `gpu:2,license:1`, with `prefix` before each; `None` if there are none.
pub(crate) fn shown_gres(resources: &proto::job::Resources, prefix: &str) -> Option<String> {
    let shown = resources.counted.iter().map(|one| {
        format!(
            "{prefix}{}:{}",
            model::counted::shown_name(&one.name),
            model::counted::shown_amount(&one.name, one.amount)
        )
    });
    shown.reduce(|all, one| format!("{all},{one}"))
}

/// `2(x3),1`
pub(crate) fn by_node(counts: &[u32]) -> String {
    let same = counts.chunk_by(|a, b| a == b).map(|same| match same.len() {
        1 => same[0].to_string(),
        nodes => format!("{}(x{nodes})", same[0]),
    });
    same.collect::<Vec<_>>().join(",")
}

/// How many of the tasks each node gets: evenly, or `most` on each as long as one is left for every other.
pub(crate) fn spread(tasks: u32, nodes: u32, most: Option<u32>) -> Vec<u32> {
    let mut left = tasks;
    let take = |nodes_left: u32| {
        let own = most.map_or(left.div_ceil(nodes_left), |most| {
            most.min(left.saturating_sub(nodes_left - 1))
        });
        left -= own;
        own
    };
    (1..=nodes).rev().map(take).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_without_a_unit_is_mebibytes() {
        for (text, shown) in
            [("200", "200M"), ("1gb", "1G"), ("2048m", "2G"), ("512K", "1M"), ("0", "0")]
        {
            assert_eq!(shown_memory(memory(text).unwrap()), shown);
        }
        assert!(memory("lots").is_err() && memory("").is_err() && memory("-1").is_err());
    }

    #[test]
    fn generic_resources_have_a_count_and_gpus_a_type() {
        let count = |kind: Option<&str>, count| Count { kind: kind.map(str::to_owned), count };
        let found =
            gres("gpu,gpu:a100,gpu:a100:2,scratch:1K").unwrap().into_iter().map(|(_, count)| count);
        let expected =
            [count(None, 1), count(Some("a100"), 1), count(Some("a100"), 2), count(None, 1024)];
        assert_eq!(found.collect::<Vec<_>>(), expected);
        for refused in ["license:x:1", "gpu:0.5", "gpu:a100:1.5"] {
            assert!(gres(refused).is_err(), "{refused}");
        }
    }

    #[test]
    fn tasks_are_spread_over_all_nodes() {
        assert_eq!(by_node(&spread(7, 4, None)), "2(x3),1");
        assert_eq!(by_node(&spread(6, 3, Some(4))), "4,1(x2)");
    }
}
