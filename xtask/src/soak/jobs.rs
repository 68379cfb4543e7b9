//! The registered jobs of the soak test, whose schedules work without a client.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

use crate::node::NodeClient;

/// The number of schedules that run a task each second. Within ten minutes, their events alone
/// fill the buffer that a node has for events.
const TICKS_PER_SECOND: usize = 15;
/// Small enough not to wait for the other work.
const SMALL: &str = "resources: {cpus: 0.01, memory: 4MiB}";

/// The files of the jobs, in a directory of their own.
pub(super) struct Jobs {
    directory: PathBuf,
}

impl Jobs {
    /// Writes the files, and registers the jobs.
    pub(super) fn apply(node_client: &NodeClient, directory: &Path) -> Result<Jobs> {
        let jobs = Jobs { directory: directory.to_owned() };
        fs::create_dir_all(directory).with_context(|| format!("making {}", directory.display()))?;
        jobs.write("input", b"a\nb\nc\n")?;
        for (name, text) in definitions() {
            let file = jobs.write(name, format!("name: {name}\n{text}").as_bytes())?;
            node_client.ask(&["apply", &file])?;
        }
        node_client.ask(&["schedule", "pause", "paused"])?;
        Ok(jobs)
    }

    /// Writes a file beside those of the jobs, and returns its path.
    pub(super) fn write(&self, name: &str, content: &[u8]) -> Result<String> {
        let path = self.directory.join(name);
        fs::write(&path, content).with_context(|| format!("writing {}", path.display()))?;
        Ok(path.to_string_lossy().into_owned())
    }

    /// Checks that the schedules have done their work, and removes the jobs so that it can end.
    pub(super) fn remove(&self, node_client: &NodeClient) -> Result<String> {
        let mut found = Vec::new();
        for (name, result) in
            [("ticks", "succeeded"), ("graph", "succeeded"), ("failing", "failed")]
        {
            let ledger = node_client.ask(&["schedule", "history", name])?;
            found.push(ledger.contains(result).then_some(name).with_context(|| {
                format!("none of the last runs of `{name}` has {result}:\n{ledger}")
            }));
        }
        for (name, _) in definitions().iter().rev() {
            node_client.ask(&["job", "rm", name])?;
        }
        let names = found.into_iter().collect::<Result<Vec<_>>>()?;
        Ok(format!("{} have run to the end", names.join(", ")))
    }
}

/// The name and the rest of each job file. A job comes after the one that its alert starts.
fn definitions() -> [(&'static str, String); 5] {
    let each_second = ["{every: 1s}"; TICKS_PER_SECOND].join(", ");
    let task = |program| format!("tasks: [{{command: [{program}], cwd: /, {SMALL}}}]");
    let alerts = "on: {failed: {job: page}, late: {job: page}}";
    let graph = format!(
        "schedule: {{every: 10s}}
files: [input]
tasks:
  - name: list
    script: cat input > $WINDLASS_ITEMS; date +%s%N > stamp
    artifacts: [stamp]
    {SMALL}
  - name: part
    needs: [list]
    each: ${{tasks.list.items}}
    script: cat needs/list/stamp > $WINDLASS_RESULT
    {SMALL}
  - name: sum
    needs: [part]
    command: [/bin/true]
    {SMALL}
"
    );
    [
        ("ticks", format!("schedule: [{each_second}]\n{}", task("/bin/true"))),
        ("paused", format!("schedule: {{every: 1s}}\n{}", task("/bin/true"))),
        ("page", task("/bin/true")),
        (
            "failing",
            format!("schedule: {{every: 5s, deadline: 2s}}\n{alerts}\n{}", task("/bin/false")),
        ),
        ("graph", graph),
    ]
}
