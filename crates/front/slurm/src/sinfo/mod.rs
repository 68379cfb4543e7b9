//! `sinfo`: the partitions and their nodes.

use std::collections::BTreeMap;
use std::ffi::OsString;

use client::failure::Failure;
use model::NodeState;
use proto::api::NodeStatus;

use crate::command::{GetContext, parse, print};
use crate::forms::columns::{self, Piece};
use crate::partitions;

#[derive(clap::Args, Debug)]
struct Flags {
    /// Print no header
    #[arg(short = 'h', long)]
    noheader: bool,
    /// The fields, from %P %R %a %l %D %t %N
    #[arg(short = 'o', long, value_name = "FORMAT")]
    format: Option<String>,
}

pub(crate) async fn execute(words: &[OsString], context: GetContext) -> Result<u8, Failure> {
    let flags: Flags = parse("sinfo", words)?;
    let nodes = partitions::nodes(&mut context()?.connect().await?).await?;
    let names = || nodes.iter().map(partitions::of);
    let default = names()
        .min_by_key(|name| (*name != partitions::DEFAULT, *name))
        .unwrap_or(partitions::DEFAULT);
    let width = names().map(|name| name.len() + 1).max().unwrap_or(0).max(9);
    let format = flags.format.unwrap_or_else(|| format!("%{width}P %.5a %.10l %.6D %.6t %N"));
    let pieces = columns::parse(&format, heading).map_err(Failure::new)?;
    let shows = |letters: &str| {
        pieces.iter().any(|piece| matches!(piece, Piece::Field(own, _) if letters.contains(*own)))
    };
    // Nodes share a line unless a field tells them apart.
    let mut lines = BTreeMap::<_, Vec<&str>>::new();
    for node in &nodes {
        let key = (
            if shows("PR") { partitions::of(node) } else { "" },
            if shows("t") { state(node) } else { "" },
        );
        lines.entry(key).or_default().push(&node.name);
    }
    if lines.is_empty() {
        lines.insert((default, "n/a"), Vec::new());
    }
    let mut text = String::new();
    if !flags.noheader {
        columns::write(&mut text, &pieces, |letter| heading(letter).unwrap_or_default().to_owned());
    }
    for ((partition, state), names) in lines {
        columns::write(&mut text, &pieces, |letter| match letter {
            'P' if partition == default => format!("{partition}*"),
            'P' | 'R' => partition.to_owned(),
            'a' => "up".to_owned(),
            'l' => "infinite".to_owned(),
            'D' => names.len().to_string(),
            't' => state.to_owned(),
            _ => names.join(","),
        });
    }
    print(&text)
}

fn heading(letter: char) -> Option<&'static str> {
    Some(match letter {
        'P' | 'R' => "PARTITION",
        'a' => "AVAIL",
        'l' => "TIMELIMIT",
        'D' => "NODES",
        't' => "STATE",
        'N' => "NODELIST",
        _ => return None,
    })
}

fn state(node: &NodeStatus) -> &'static str {
    let [reserved, capacity] =
        [&node.reserved, &node.capacity].map(|own| own.as_ref().map_or(0, |own| own.cpu_milli));
    match node.state.parse().unwrap_or(NodeState::Unknown) {
        NodeState::Ready if reserved == 0 => "idle",
        NodeState::Ready if reserved < capacity => "mix",
        NodeState::Ready => "alloc",
        NodeState::Draining => "drng",
        NodeState::Drained | NodeState::Degraded => "drain",
        _ => "down",
    }
}
