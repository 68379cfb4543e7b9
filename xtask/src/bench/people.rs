//! A call as a Unix user at the socket, beside the same with a token.

use anyhow::{Result, ensure};

use super::harness::Harness;
use super::pairs::{self, Contender};
use super::table::Row;

const CALLS: u64 = 200;

pub(super) fn rows(harness: &Harness) -> Result<Vec<Row>> {
    let (node, calls) = (harness.node("people", &[])?, harness.scaled(CALLS));
    let me = node.ask(&["whoami"])?;
    node.run(&["access", "allow", me.lines().next().unwrap_or_default(), "--role", "submitter"])?;
    let token = node.ask(&[
        "token",
        "create",
        "bench",
        "--role",
        "submitter",
        "--run-as=@node",
        "--details",
        "own",
    ])?;
    let call = |token: &str| {
        let mut ps = node.node_client().client(&["ps"]);
        ps.env("XDG_STATE_HOME", harness.directory.join("no-tokens"))
            .env("WINDLASS_TOKEN", token.trim());
        for _ in 0..calls {
            ensure!(ps.output()?.status.success(), "`ps` has failed");
        }
        Ok(())
    };
    let seconds = pairs::in_turn(
        harness.pairs,
        &mut [Contender::new("socket", || call("")), Contender::new("token", || call(&token))],
    )?;
    let ratio = pairs::ratio(&seconds[0], &seconds[1]);
    let [socket, token] = [0, 1].map(|at| pairs::show(pairs::median(&seconds[at])));
    harness.end(node)?;
    let row = Row::new(format!("{calls} times `ps`, at the socket"), socket)
        .beside(format!("{token} (with a token)"))
        .target("at least 1.00".to_owned(), harness.verdict(ratio >= 1.0));
    Ok(vec![Row { ratio: Some(ratio), ..row }])
}
