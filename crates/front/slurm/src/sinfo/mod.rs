//! `sinfo`: the partitions and their nodes.

pub(crate) mod fields;

use std::collections::BTreeMap;
use std::ffi::OsString;

use calendar::Zone;
use client::failure::Failure;
use fields::{FIELDS, of_all, of_node, state, takes_work};
use proto::api::NodeStatus;

use crate::command::{GetContext, iterate, parse};
use crate::forms::{columns, hosts, time};
use crate::partitions;

#[derive(clap::Args, Debug)]
pub(crate) struct Flags {
    /// Print no header
    #[arg(short = 'h', long)]
    noheader: bool,
    /// The fields, such as `%P %D %G`
    #[arg(short = 'o', long, value_name = "FORMAT", overrides_with = "fields")]
    format: Option<String>,
    /// The same by name, such as `NodeList,Gres:30,GresUsed`
    #[arg(short = 'O', long = "Format", value_name = "FIELDS", overrides_with = "format")]
    fields: Option<String>,
    /// A line for each node
    #[arg(short = 'N', long = "Node")]
    by_node: bool,
    /// More fields
    #[arg(short, long)]
    long: bool,
    /// A line for each partition
    #[arg(short, long)]
    summarize: bool,
    /// The nodes that take no work, and why
    #[arg(short = 'R', long)]
    list_reasons: bool,
    /// Only these partitions
    #[arg(short, long, value_name = "NAMES", value_delimiter = ',')]
    partition: Vec<String>,
    /// Only these nodes
    #[arg(short, long, value_name = "NODES")]
    nodes: Option<String>,
    /// Only nodes in these states: `idle`, `mix`, `alloc`, `drain`, `down`
    #[arg(short = 't', long, value_name = "STATES", value_delimiter = ',')]
    states: Vec<String>,
    /// Only nodes that are down
    #[arg(short, long)]
    dead: bool,
    /// Only nodes that are not down
    #[arg(short, long)]
    responding: bool,
    /// Sort by these fields: `P,-c`
    #[arg(short = 'S', long, value_name = "FIELDS")]
    sort: Option<String>,
    /// Print it again every so often
    #[arg(short, long, value_name = "SECONDS")]
    iterate: Option<u32>,
}

pub(crate) async fn execute(words: &[OsString], context: GetContext) -> Result<u8, Failure> {
    let flags: Flags = parse("sinfo", words)?;
    let context = context()?;
    let mut client = context.connect().await?;
    iterate(flags.iterate, async |lines| {
        lines.text = flags.show(&partitions::nodes(&mut client).await?, &context.zone)?;
        Ok(())
    })
    .await
}

impl Flags {
    fn usual_format(&self, nodes: &[NodeStatus]) -> String {
        let partition =
            nodes.iter().map(|node| partitions::of(node).len() + 1).max().unwrap_or(0).max(9);
        let name = nodes.iter().map(|node| node.name.len()).max().unwrap_or(0).max(9);
        match (self.by_node, self.long) {
            _ if self.list_reasons => "%20E %9u %19H %N".to_owned(),
            _ if self.summarize => format!("%{partition}P %.5a %.10l %.16F %N"),
            (true, true) => {
                format!("%{name}N %.6D %.{partition}P %.11T %4c %.8z %.6m %.8d %.6w %.8f %20E")
            }
            (true, false) => format!("%{name}N %.6D %.{partition}P %6t"),
            (false, true) => {
                format!("%{partition}P %.5a %.10l %.10s %.4r %.8h %.10g %.6D %.11T %N")
            }
            (false, false) => format!("%{partition}P %.5a %.10l %.6D %.6t %N"),
        }
    }

    fn allows(&self, node: &NodeStatus, names: &[String]) -> bool {
        let [short, long] = state(node);
        let is_own = |name: &String| {
            let name = name.to_ascii_lowercase();
            [short, long, "all"].contains(&name.as_str()) || name == "drain" && short == "drng"
        };
        (self.partition.is_empty()
            || self.partition.iter().any(|name| name == partitions::of(node)))
            && (names.is_empty() || names.contains(&node.name))
            && (self.states.is_empty() || self.states.iter().any(is_own))
            && !(self.list_reasons && takes_work(node))
            && if short == "down" { !self.responding } else { !self.dead }
    }

    fn show(&self, nodes: &[NodeStatus], zone: &Zone) -> Result<String, Failure> {
        let format = self.format.clone().unwrap_or_else(|| self.usual_format(nodes));
        let pieces = FIELDS.parse(self.fields.as_deref(), &format)?;
        let names =
            hosts::expand(self.nodes.as_deref().unwrap_or_default()).map_err(Failure::new)?;

        // Nodes share a line unless a field tells them apart.
        let mut letters = Vec::from_iter(columns::letters(&pieces));
        if self.by_node {
            letters.insert(0, 'n');
        }
        let mut lines = BTreeMap::<Vec<String>, Vec<&NodeStatus>>::new();
        for node in nodes.iter().filter(|node| self.allows(node, &names)) {
            let key = letters.iter().filter_map(|letter| of_node(node, *letter)).collect();
            lines.entry(key).or_default().push(node);
        }

        let value = |line: &Vec<&NodeStatus>, letter| match of_node(line[0], letter) {
            Some(name) if letter == 'P' && name == partitions::usual(nodes) => name + "*",
            Some(shared) => shared,
            None => of_all(line, letter),
        };
        let mut lines: Vec<_> = lines.into_values().collect();
        let usual = if self.by_node { "n" } else { "R,n" };
        FIELDS.sort(&mut lines, self.sort.as_deref().unwrap_or(usual), value)?;

        let mut text = String::new();
        if !self.noheader {
            if self.long || self.iterate.is_some() {
                text.push_str(&time::date_line(system::now_ms(), zone));
            }
            columns::write(&mut text, &pieces, |letter| {
                FIELDS.heading(letter).unwrap_or_default().to_owned()
            });
        }
        for line in &lines {
            columns::write(&mut text, &pieces, |letter| value(line, letter));
        }

        // Clients ask for the default partition before a pool has started any node.
        if nodes.is_empty() && !self.by_node && !self.list_reasons {
            let none = NodeStatus::default();
            columns::write(&mut text, &pieces, |letter| match letter {
                't' | 'T' => "n/a".to_owned(),
                'D' | 'A' | 'F' | 'N' | 'C' => of_all(&[], letter),
                _ => value(&vec![&none], letter),
            });
        }
        Ok(text)
    }
}
