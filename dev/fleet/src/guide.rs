//! Reads the commands from the guides for clusters, so that the fleet runs what users read.

pub(crate) const CLUSTER: &str = include_str!("../../../docs/guides/cluster.md");
pub(crate) const SERVERS: &str = include_str!("../../../docs/guides/servers.md");
pub(crate) const SEVERAL_MACHINES: &str = include_str!("../../../docs/guides/several-machines.md");
pub(crate) const OPERATIONS: &str = include_str!("../../../docs/guides/operations.md");

/// The commands of a page, in order. A `yaml` block that begins with `# NAME` becomes a command that saves it.
pub(crate) fn commands(page: &str) -> Vec<String> {
    let mut commands = Vec::new();
    for block in page.split("```").skip(1).step_by(2) {
        let (language, text) = block.split_once('\n').expect("a block has lines");
        if language == "yaml" {
            let name = text.lines().next().and_then(|line| line.strip_prefix("# "));
            commands.extend(name.map(|name| format!("cat > {name} <<'END'\n{text}END")));
            continue;
        }

        let lines = text.lines().filter_map(|line| match language {
            "sh" => Some(line),
            "console" => line.strip_prefix("$ "),
            _ => line.starts_with("windlass ").then_some(line),
        });
        commands.extend(lines.map(str::to_owned));
    }
    commands
}

/// A `text` block of commands, counted from the heading of its section.
pub(crate) fn block(page: &'static str, heading: &str, number: usize) -> &'static str {
    let (_, section) = page.split_once(heading).expect("the guide has this section");
    let block = section.split("```text\n").nth(number + 1).expect("the section has this block");
    block.split("```").next().unwrap()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_and_files_are_found_but_no_output() {
        let page = "```console\n$ a\nb\n```\nc\n```text\nwindlass d\ne\n```\n```yaml\n# f\n```\n```sh\ng\n```";
        assert_eq!(commands(page), ["a", "windlass d", "cat > f <<'END'\n# f\nEND", "g"]);
    }
}
