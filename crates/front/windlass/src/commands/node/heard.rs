//! The table of what gossip says about the members, for when there is no leader to ask.

use model::{NodeState, text};
use proto::api::Heard;

use crate::show::table::{Align, Table};

/// A line for each name. The load of a silent member is as old as the news from it.
pub(crate) fn table<'a>(members: impl Iterator<Item = (&'a str, Option<&'a Heard>)>) -> String {
    let mut columns = vec![("NAME", Align::Left), ("STATE", Align::Left)];
    columns.extend(["HEARD", "LOAD", "MEM FREE", "DISK FREE"].map(|name| (name, Align::Right)));
    let mut table = Table::new(&columns).with_state_column(1);
    for (name, heard) in members {
        let Heard { alive, age_ms, load, .. } = heard.cloned().unwrap_or_default();
        let state = match age_ms {
            Some(_) if alive => NodeState::Alive,
            Some(_) => NodeState::Silent,
            None => NodeState::Unknown,
        };
        let mut cells = vec![name.to_owned(), state.to_string()];
        cells.extend(age_ms.map(|age_ms| format!("{} ago", age(age_ms))));
        cells.extend(load.iter().flat_map(load_cells));
        cells.resize(columns.len(), "-".to_owned());
        table.row(cells);
    }
    table.render()
}

/// The busy CPUs, the free memory and the free disk.
pub(super) fn load_cells(load: &proto::job::Load) -> [String; 3] {
    let cpus = text::cpus(load.busy_cpu_milli.saturating_add(50) / 100 * 100);
    [cpus, text::size(load.free_memory_bytes), text::size(load.free_disk_bytes)]
}

/// An age, rounded up to seconds.
pub(super) fn age(age_ms: u64) -> String {
    text::exact_duration_ms(age_ms.div_ceil(1000).max(1).saturating_mul(1000))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_member_is_a_line_with_the_age_of_its_news() {
        let load = Some(proto::job::Load {
            busy_cpu_milli: 1_520,
            free_memory_bytes: 2 << 30,
            free_disk_bytes: 30 << 30,
            ..Default::default()
        });
        let alive = Heard { alive: true, age_ms: Some(1_400), load, ..Default::default() };
        let silent = Heard { age_ms: Some(45_000), ..Default::default() };
        let members = [("a", Some(&alive)), ("b", Some(&silent)), ("c", None)];
        insta::assert_snapshot!(table(members.into_iter()), @r"
        NAME  STATE      HEARD  LOAD  MEM FREE  DISK FREE
        a     alive     2s ago   1.5     2 GiB     30 GiB
        b     silent   45s ago     -         -          -
        c     unknown        -     -         -          -
        ");
    }
}
