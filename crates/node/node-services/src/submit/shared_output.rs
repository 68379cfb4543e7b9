//! Warns of elements that would erase each other's output, since each empties its named file when it starts.

use model::TaskSpec;
use model::job::output::Placeholders;

pub(super) fn warning(task: &TaskSpec) -> Option<String> {
    let files = &task.process.output;
    if files.append || !files.has_any() || task.indices().count() < 2 {
        return None;
    }
    let name = |pattern: &str, index: u32| {
        Placeholders { id: index.into(), index, ..Placeholders::default() }.expand(pattern).ok()
    };
    let is_shared =
        |it: &&String| !it.is_empty() && *it != "/dev/null" && name(it, 1) == name(it, 2);
    let shared = [&files.stdout, &files.stderr].into_iter().find(is_shared)?;
    Some(format!(
        "each element empties `{}` when it starts; put `%a` into the name, or use `--append`",
        shared.escape_debug()
    ))
}
