//! `windlass cluster verify`: compares the states of the control nodes.

use client::{Client, Target};
use model::Verification;
use proto::api::{VerifyClusterRequest, VerifyClusterResponse};

use crate::failure::Failure;
use crate::show::out;
use crate::show::table::{Align, Table, printable};

const EXIT_CODES: &str = "\
Every control node hashes its state after the same entry of the journal. Nodes
of different versions are not compared. The exit code is 1 if a node differs or
does not answer.";

/// How many digits of a hash are shown.
const DIGITS: usize = 16;

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXIT_CODES)]
pub(super) struct Args {
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let mut client = Client::connect(&target).await?;
    let answer = client.rpc.verify_cluster(VerifyClusterRequest {}).await;
    let answer =
        answer.map_err(|status| client.failure("verify the cluster", &status))?.into_inner();
    if args.json { out::json(&json::Verified::from(&answer)) } else { out::data(page(&answer)) }?;
    failure(&answer).map_or(Ok(0), Err)
}

fn page(answer: &VerifyClusterResponse) -> String {
    let mut table =
        Table::new(&["NAME", "RESULT", "HASH", "VERSION"].map(|name| (name, Align::Left)));
    for node in &answer.nodes {
        let result = match node.problem.as_str() {
            "" if answer.nodes.len() == 1 => "not compared: it is the only one".to_owned(),
            "" if node.result == Verification::NotCompared => {
                "not compared: no other has its version".to_owned()
            }
            "" => node.result.clone(),
            problem => format!("{}: {problem}", node.result.replace('_', " ")),
        };
        table.row(vec![
            node.name.clone(),
            result,
            node.hash.chars().take(DIGITS).collect(),
            node.version.clone(),
        ]);
    }
    format!("states after entry {}\n\n{}", answer.index, table.without_truncation().render())
}

fn failure(answer: &VerifyClusterResponse) -> Option<Failure> {
    let with = |result: Verification| {
        let nodes = answer.nodes.iter().filter(|node| node.result == result);
        nodes.map(|node| printable(&node.name)).collect::<Vec<_>>().join(", ")
    };
    let replace = "drain it, stop it, `windlass node rm` it, move its data directory away and let it join again";
    match (with(Verification::Differs), with(Verification::Agrees), with(Verification::NoAnswer)) {
        (differ, _, silent) if differ.is_empty() && silent.is_empty() => None,
        (differ, _, silent) if differ.is_empty() => Some(
            Failure::new(format!("the state of {silent} is not known"))
                .hint("try again when `windlass cluster status` shows it"),
        ),
        (differ, agree, _) if agree.is_empty() => Some(
            Failure::new(format!(
                "the states of {differ} differ, and no majority says which is right"
            ))
            .hint(format!(
                "save a snapshot from each; then choose one, and for each other: {replace}"
            )),
        ),
        (differ, agree, _) => Some(
            Failure::new(format!("the state of {differ} differs from that of {agree}"))
                .hint(format!("to restore its state from the majority: {replace}")),
        ),
    }
}

#[cfg(test)]
mod tests {
    use proto::api::VerifiedNode;

    use super::*;

    #[test]
    fn a_node_that_differs_is_named_with_the_cure() {
        let node = |(name, result): (&str, &str)| VerifiedNode {
            name: name.into(),
            result: result.into(),
            ..Default::default()
        };
        let nodes = [("a", "agrees"), ("b", "differs"), ("c", "agrees")].map(node).into();
        let failure = format!("{:?}", failure(&VerifyClusterResponse { index: 9, nodes }).unwrap());
        assert!(
            failure.contains("the state of b differs from that of a, c")
                && failure.contains("join again"),
            "{failure}"
        );
    }
}
