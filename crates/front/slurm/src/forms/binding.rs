//! Which of the GPUs that a step has on a node each of its tasks sees.

/// A value of `--gpu-bind`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Binding {
    /// Each sees all.
    #[default]
    None,
    /// Each has this many of its own.
    PerTask(usize),
    /// This many share one.
    Single(usize),
    /// Each has the next one of these.
    Map(Vec<usize>),
}

impl Binding {
    pub(crate) fn parse(text: &str) -> Result<Binding, String> {
        let text = text.trim_start_matches("verbose").trim_start_matches(',');
        let count = |text: &str| text.parse().ok().filter(|count| *count > 0);
        let parsed = match text.split_once(':').unwrap_or((text, "")) {
            ("none" | "closest" | "", _) => Some(Binding::None),
            ("per_task", gpus) => count(gpus).map(Binding::PerTask),
            ("single", tasks) => count(tasks).map(Binding::Single),
            ("map_gpu", list) => {
                list.split(',').map(|one| one.parse().ok()).collect::<Option<_>>().map(Binding::Map)
            }
            _ => None,
        };
        parsed.ok_or_else(|| {
            "only none, closest, single:N, per_task:N and map_gpu:A,B are supported".to_owned()
        })
    }

    /// Those of `gpus` that the task with this rank on its node sees.
    pub(crate) fn of_task(&self, gpus: &[u32], rank: usize) -> Vec<u32> {
        let (first, count) = match self {
            Binding::None => (0, gpus.len()),
            Binding::PerTask(count) => (rank.saturating_mul(*count), *count),
            Binding::Single(tasks) => (rank / tasks, 1),
            Binding::Map(list) => (list[rank % list.len()], 1),
        };
        (0..count.min(gpus.len())).map(|at| gpus[(first % gpus.len() + at) % gpus.len()]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasks_take_the_gpus_of_their_step_in_turn() {
        for (text, seen) in [
            ("closest", "[[4, 5, 6, 7], [4, 5, 6, 7], [4, 5, 6, 7]]"),
            ("per_task:2", "[[4, 5], [6, 7], [4, 5]]"),
            ("verbose,single:2", "[[4], [4], [5]]"),
            ("map_gpu:3,0", "[[7], [4], [7]]"),
        ] {
            let binding = Binding::parse(text).unwrap();
            assert_eq!(
                format!("{:?}", [0, 1, 2].map(|rank| binding.of_task(&[4, 5, 6, 7], rank))),
                seen
            );
        }
        assert!(Binding::parse("mask_gpu:0x1").is_err() && Binding::parse("single:0").is_err());
    }
}
