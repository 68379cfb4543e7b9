//! The script that makes a new machine a worker. It is the same for every provider, and the same
//! for every call about one machine.

use model::words::single_quoted;
use model::{Counted, counted, text};
use proto::job::Pool;

/// EC2 takes 16 KiB of user data, of which some is needed around the script.
pub const BYTES_MAX: usize = 15_000;
/// How long a node waits for its cluster, unless its pool says otherwise.
const ALONE_MS_DEFAULT: u64 = 24 * 3_600_000;

/// The script for /bin/sh. It runs for as long as the node, and passes its arguments on to `join`.
pub fn script(pool: &Pool, id: &str, token: &str, addresses: &[String]) -> String {
    let resources = pool.resources.clone().unwrap_or_default();
    let mut flags = vec![
        "--roles=worker".to_owned(),
        format!("--name={id}"),
        format!("--cpus={}", text::cpus(resources.cpu_milli)),
        format!("--memory={}", text::exact_size(resources.memory_bytes)),
        format!("--label={}={}", model::pool::LABEL, pool.name),
    ];
    flags.extend(pool.labels.iter().map(|label| format!("--label={}={}", label.key, label.value)));
    flags.extend(Counted::from(&resources).iter().map(|(name, amount)| {
        format!("--resource={}={}", counted::shown_name(name), counted::shown_amount(name, amount))
    }));

    let setup = match pool.setup.as_str() {
        "" => String::new(),
        setup => format!("/bin/sh -ec {} || exit\n", single_quoted(setup)),
    };
    let words =
        |all: &[String]| all.iter().map(|one| single_quoted(one)).collect::<Vec<_>>().join(" ");
    let flags = words(&flags);
    let addresses = words(addresses);
    let token = single_quoted(token);
    // This is passed as a variable, since an older version on the machine would refuse the flag.
    let alone_ms = Some(pool.exit_when_alone_ms).filter(|ms| *ms > 0).unwrap_or(ALONE_MS_DEFAULT);

    // A control node may have gone since. Once the node has joined, `join` starts it again.
    format!(
        r#"#!/bin/sh
{setup}token=$(mktemp) || exit
trap 'rm -f "$token"' EXIT
echo {token} > "$token"
export WINDLASS_UP_EXIT_WHEN_ALONE={alone_ms}ms
for round in 1 2 3; do
    for address in {addresses}; do
        windlass join "$address" --token "@$token" {flags} "$@" && exit
        sleep 1
    done
done
exit 1
"#
    )
}

#[cfg(test)]
mod tests {
    use proto::job::{Label, Resources};

    use super::*;

    /// What the script prints if `windlass` prints its token and arguments, and only `b:1` answers.
    fn run(setup: &str) -> String {
        let dir = tempfile::tempdir().unwrap();
        let program = dir.path().join("windlass");
        let fake = "test $2 = b:1 && cat \"${4#@}\" && shift 4 && printf '%s\\n' \"$@\" $WINDLASS_UP_EXIT_WHEN_ALONE";
        testkit::write_script(&program, fake);
        let counted = vec![proto::job::Counted { name: "gpu_milli".into(), amount: 2_000 }];
        let pool = Pool {
            name: "p".into(),
            resources: Some(Resources { cpu_milli: 1_500, memory_bytes: 1 << 30, counted }),
            labels: vec![Label { key: "k".into(), value: "it's $(echo) \"".into() }],
            setup: setup.into(),
            ..Pool::default()
        };
        let script = script(&pool, "p-1-0", "wlj_x", &["a:1".into(), "b:1".into()]);
        let mut shell = std::process::Command::new("/bin/sh");
        shell.args(["-c", &script, "boot", "--more"]);
        shell.env("PATH", format!("{}:/usr/bin:/bin", dir.path().display()));
        String::from_utf8(shell.output().unwrap().stdout).unwrap()
    }

    #[test]
    fn the_script_tries_the_next_address_and_keeps_text_as_text() {
        let expected = "set\nup\nwlj_x\n--roles=worker\n--name=p-1-0\n--cpus=1.5\n--memory=1GiB\n\
            --label=pool=p\n--label=k=it's $(echo) \"\n--resource=gpu=2\n--more\n86400000ms\n";
        assert_eq!(run("echo 'set'\necho up"), expected);
    }

    #[test]
    fn a_machine_whose_setup_fails_does_not_join() {
        assert_eq!(run("false\necho up"), "");
    }
}
