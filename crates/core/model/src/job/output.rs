//! Files on the node that get a copy of a task's output, and the placeholders in their names.
//!
//! The placeholders are those of Slurm, so that there is one syntax for `run` and for `sbatch`.

use crate::text::InvalidAmount;

/// The widest padding of a number, as in Slurm.
const WIDTH_MAX: usize = 10;

/// The files that an attempt writes its output to, in addition to the node's own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OutputFiles {
    /// The file for standard output, and without `stderr` for standard error too; empty for none.
    pub stdout: String,
    /// The file for standard error; empty for none of its own.
    pub stderr: String,
    /// Whether every attempt keeps what is in them. Without it, that holds for elements that share
    /// a file, after a checkpoint, and for the errors of earlier attempts in `stderr`.
    pub append: bool,
}

/// What the placeholders in the name of a file stand for.
#[derive(Clone, Copy, Debug, Default)]
pub struct Placeholders<'a> {
    /// `%j`: the number of the run, or for an element of an array [`super::slurm::element_id`].
    pub id: u64,
    /// `%A`
    pub run: u64,
    /// `%a`
    pub index: u32,
    /// `%x`
    pub name: &'a str,
    /// `%u`
    pub user: &'a str,
    /// `%N`
    pub node: &'a str,
    /// `%n`: the position of the node among those of the job.
    pub node_rank: u32,
    /// `%t`: the position of the process among those of its step.
    pub rank: u32,
    /// `%s`, and the end of `%J`; `None` outside of `srun`.
    pub step: Option<u32>,
}

impl OutputFiles {
    /// Whether it names any file.
    pub fn has_any(&self) -> bool {
        !self.stdout.is_empty() || !self.stderr.is_empty()
    }

    /// The names that are the same for an element in each run. With `kept_array_id`, `%A` does not change.
    pub fn same_in_all_runs(&self, kept_array_id: Option<u64>) -> impl Iterator<Item = &String> {
        let name_in = move |pattern: &str, id: u64| {
            let run = kept_array_id.unwrap_or(id);
            Placeholders { id, run, ..Placeholders::default() }.expand(pattern).ok()
        };
        let is_same = move |name: &&String| is_kept(name) && name_in(name, 1) == name_in(name, 2);
        [&self.stdout, &self.stderr].into_iter().filter(is_same)
    }

    /// Whether elements that run on different nodes have none of these files in common.
    pub fn differ_between_nodes(&self) -> bool {
        let differs = |pattern: &str| name_for(pattern, 1, "a") != name_for(pattern, 2, "b");
        [&self.stdout, &self.stderr].into_iter().all(|name| !is_kept(name) || differs(name))
    }
}

/// Whether the elements of an array get the same name from this pattern, at least on one node.
pub fn is_shared(pattern: &str) -> bool {
    name_for(pattern, 1, "") == name_for(pattern, 2, "")
}

/// Whether this pattern names a file that keeps what is written to it.
pub fn is_kept(pattern: &str) -> bool {
    !pattern.is_empty() && pattern != "/dev/null"
}

fn name_for(pattern: &str, index: u32, node: &str) -> Option<String> {
    Placeholders { id: index.into(), index, node, ..Placeholders::default() }.expand(pattern).ok()
}

impl Placeholders<'_> {
    /// The name of the file. `%4a` pads a number with zeros.
    pub fn expand(&self, pattern: &str) -> Result<String, InvalidAmount> {
        let mut name = String::new();
        let mut rest = pattern;
        while let Some((before, after)) = rest.split_once('%') {
            let mut letters = after.trim_start_matches(|c: char| c.is_ascii_digit()).chars();
            let digits = &after[..after.len() - letters.as_str().len()];
            let width = digits.parse().unwrap_or(0).min(WIDTH_MAX);
            let value = letters.next().and_then(|letter| self.value(letter, width));
            let value = value.ok_or_else(|| InvalidAmount {
                text: pattern.to_owned(),
                expected: "a file name whose only placeholders are %j, %J, %A, %a, %x, %u, %N, %n, %t, %s and %%",
            })?;
            name.extend([before, &value]);
            rest = letters.as_str();
        }
        Ok(name + rest)
    }

    fn value(&self, letter: char, width: usize) -> Option<String> {
        let number = |number: u64| format!("{number:0width$}");
        Some(match (letter, self.step) {
            ('%', _) => "%".to_owned(),
            ('J', Some(step)) => format!("{}.{step}", number(self.id)),
            ('j' | 'J', _) => number(self.id),
            ('A', _) => number(self.run),
            ('a', _) => number(self.index.into()),
            ('n', _) => number(self.node_rank.into()),
            ('t', _) => number(self.rank.into()),
            ('s', step) => step.map_or("batch".to_owned(), |step| number(step.into())),
            ('x', _) => self.name.to_owned(),
            ('u', _) => self.user.to_owned(),
            ('N', _) => self.node.to_owned(),
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reruns_that_keep_the_id_of_an_array_have_the_same_files() {
        let files = OutputFiles { stdout: "%A_%a".into(), stderr: "%j".into(), append: false };
        assert_eq!(files.same_in_all_runs(None).count(), 0);
        assert_eq!(Vec::from_iter(files.same_in_all_runs(Some(7))), [&files.stdout]);
    }

    #[test]
    fn placeholders_are_replaced_once_and_unknown_ones_are_refused() {
        let values = Placeholders {
            id: 15,
            run: 14,
            index: 3,
            name: "50%a",
            user: "ann",
            node: "n1",
            rank: 2,
            ..Placeholders::default()
        };
        let name = values.expand("%x-%j-%J-%A_%3a-%N-%u-%4j-%t-%%j-$HOME.out");
        assert_eq!(name.unwrap(), "50%a-15-15-14_003-n1-ann-0015-2-%j-$HOME.out");
        let in_step = Placeholders { step: Some(1), ..values };
        assert_eq!(in_step.expand("%J %s").unwrap(), "15.1 1");
        for pattern in ["%q", "100%", "%4", "%é"] {
            assert!(values.expand(pattern).is_err(), "{pattern}");
        }
    }
}
