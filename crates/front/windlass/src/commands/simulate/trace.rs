//! Reads the file of a trace.

use std::io::Read;
use std::path::Path;

use simulator::{Workload, swf};

use super::Recorded;
use super::nodes::{self, Nodes};
use crate::failure::Failure;
use crate::show::out;

const BYTES_MAX: u64 = 512 << 20;
/// How compressed files begin, with the program that prints them.
const COMPRESSED: [(&[u8], &str); 4] = [
    (b"\x1f\x8b", "zcat"),
    (b"\x28\xb5\x2f\xfd", "zstdcat"),
    (b"BZh", "bzcat"),
    (b"\xfd7zXZ", "xzcat"),
];

/// The machine of a trace is one node with the processors of its header, or else `nodes`.
pub(super) fn read(path: &Path, nodes: &[Nodes], added: &[Nodes]) -> Result<Recorded, Failure> {
    let failed =
        |why: String| Failure::new(format!("cannot read the trace `{}`: {why}", path.display()));
    let bytes = bytes(path).map_err(|error| failed(error.to_string()))?;
    if let Some((_, program)) = COMPRESSED.iter().find(|(start, _)| bytes.starts_with(start)) {
        let hint = format!("`{program} FILE | windlass simulate --trace -`");
        return Err(failed("it is compressed".to_owned()).hint(hint));
    }
    // Invalid UTF-8 does no harm, since a trace has only numbers outside its comments.
    let text = String::from_utf8_lossy(&bytes).replace("\r\n", "\n").replace('\r', "\n");

    let from_header =
        swf::processors(&text).map(|cpus| Nodes::parse(&format!("1x{cpus}"))).and_then(Result::ok);
    let real = match from_header {
        None if nodes.is_empty() => Vec::new(),
        None => nodes::changed(&[], nodes, &[])?,
        Some(machine) => nodes::changed(&[], &[machine], &[])?,
    };
    let all = nodes::changed(&real, nodes, added).unwrap_or_default();
    let largest =
        all.iter().map(|node| node.capacity.resources.cpu_milli / 1000).max().unwrap_or(1);

    let trace = swf::read(&text, largest).map_err(|error| failed(error.to_string()))?;
    if trace.jobs.is_empty() {
        return Err(failed("it has no job with a run time and processors".to_owned()));
    }
    if trace.skipped > 0 {
        out::note(format!(
            "{} job(s) without a run time, a time limit or processors are left out",
            trace.skipped
        ));
    }
    if !trace.has_limits {
        out::note("the trace has no time limits, so each job's run time is used as its limit");
    }

    let workload = Workload { nodes: real, jobs: trace.jobs, ..Workload::default() };
    Ok(Recorded { workload, skipped: trace.skipped, ..Recorded::default() })
}

fn bytes(path: &Path) -> std::io::Result<Vec<u8>> {
    let file: Box<dyn Read> = if path == Path::new("-") {
        Box::new(std::io::stdin())
    } else {
        Box::new(std::fs::File::open(path)?)
    };
    let mut bytes = Vec::new();
    file.take(BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > BYTES_MAX {
        Err(std::io::Error::other("it is larger than 512 MiB; split it"))
    } else {
        Ok(document::text::decode_if_text(&bytes).into_owned())
    }
}
