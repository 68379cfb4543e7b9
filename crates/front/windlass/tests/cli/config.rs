//! Configuration: precedence of the layers, error messages, and that nothing starts with a faulty file.

use std::fs;

use serde_json::Value;

use crate::node::{CommandOutput, Filtered, Home, filters};

/// A home directory with a configuration file.
struct Configured(Home);

impl Configured {
    fn new(text: &str) -> Configured {
        let home = Home::new();
        let dir = home.path().join(".config/windlass");
        fs::create_dir_all(&dir).unwrap();
        fs::write(dir.join("windlass.yaml"), text).unwrap();
        Configured(home)
    }

    fn windlass(&self, args: &[&str]) -> CommandOutput {
        let mut command = self.0.command(args);
        command.env_remove("WINDLASS_UP_CONTAINER_ENGINE").env_remove("WINDLASS_UP_CRIU");
        CommandOutput(command.output().unwrap())
    }

    /// The effective value of a setting and its source.
    fn holds(&self, name: &str, args: &[&str], variables: &[(&str, &str)]) -> (String, String) {
        let mut command = self.0.command(&[&["config", "show", "--json"], args].concat());
        let shown = CommandOutput(command.envs(variables.iter().copied()).output().unwrap()).json();
        let settings = shown["settings"].as_array().unwrap();
        let setting = settings.iter().find(|one| one["name"] == name).unwrap();
        let values: Vec<_> =
            setting["values"].as_array().unwrap().iter().filter_map(Value::as_str).collect();
        let home = self.0.path().display().to_string();
        (values.join(" "), setting["from"].as_str().unwrap().replace(&home, "~"))
    }
}

impl Filtered for Configured {
    fn filters(&self) -> insta::Settings {
        filters(&self.0, "127.0.0.1:7400")
    }
}

#[test]
fn the_closer_layer_takes_precedence() {
    let home = Configured::new("up:\n  cpus: 3\n  labels: { a: x, b: y }\nnode: localhost:1\n");
    let from_file = |line| format!("~/.config/windlass/windlass.yaml:{line}");
    let pair = |value: &str, from: String| (value.to_owned(), from);
    assert_eq!(home.holds("up.cpus", &[], &[]), pair("3", from_file(2)));
    assert_eq!(home.holds("up.label", &[], &[]), pair("a=x b=y", from_file(3)));
    assert_eq!(home.holds("up.api", &[], &[]), pair("127.0.0.1:7400", "default".into()));
    let variables = [("WINDLASS_UP_CPUS", "2"), ("WINDLASS_UP_LABEL", "c=1\nd=2")];
    assert_eq!(home.holds("up.cpus", &[], &variables), pair("2", "$WINDLASS_UP_CPUS".into()));
    assert_eq!(
        home.holds("up.label", &[], &variables),
        pair("c=1 d=2", "$WINDLASS_UP_LABEL".into())
    );
    let none = [("WINDLASS_CONFIG", "")];
    assert_eq!(home.holds("node", &[], &none), pair("127.0.0.1:7400", "default".into()));
    fs::write(home.0.path().join("other.yaml"), "node: localhost:2\n").unwrap();
    let other = home.holds("node", &["-c", "other.yaml"], &[]);
    assert_eq!(other, pair("localhost:2", "other.yaml:1".into()));
}

/// From end to end: a node configured by a file, and clients configured by a variable.
#[test]
fn a_node_and_its_clients_are_configured() {
    let home = Configured::new(
        "up:\n  data-dir: data\n  name: configured\n  labels: { disk: ssd }\n  cpus: 1.5\nrun:\n  retries: 2\njson: true\n",
    );
    // `--name` and `--cpus` come from the command line, everything else from the file.
    let node = home.0.up();
    let shown = node.windlass(&["node", "ls"]).json();
    assert_eq!(shown["nodes"][0]["labels"]["disk"], "ssd");
    assert_eq!(shown["nodes"][0]["capacity"]["cpu_milli"], 4000);
    let run = node.windlass(&["run", "-d", "--", "true"]).json();
    let id = run["run"].to_string();
    let status = node.windlass(&["status", &id]).json();
    assert_eq!(status["job"]["tasks"][0]["retries"]["attempts"], 2);
    // A flag that requires `--retries`, which is set in the file.
    let needs = node.windlass(&["run", "-d", "--retry-on", "75", "--", "true"]);
    assert!(needs.0.status.success(), "{}", String::from_utf8_lossy(&needs.0.stderr));
}

#[test]
fn nothing_starts_with_a_faulty_file() {
    let home = Configured::new("up:\n  data-dri: data\n  cpus: many\n");
    check!(home, ["up", "--data-dir", "data"], @r"
    exit code: 2
    --- stderr ---
    error: the configuration has errors
    [DIR]/.config/windlass/windlass.yaml:2:3: there is no setting `data-dri` of `up`
      2 |  data-dri: data
      |  ^^^^^^^^
    hint: did you mean `data-dir`?
    [DIR]/.config/windlass/windlass.yaml:3:9: cpus: `many` is not a number of CPUs such as `2` or `0.5` (three decimals at most)
      3 |  cpus: many
      |  ^^^^
    hint: nothing was done; `windlass config check` checks it again
    ");
    assert!(!home.0.path().join("data").exists());
    let help = home.windlass(&["help", "config"]);
    assert!(help.0.status.success(), "{help}");
    check!(home, ["run", "--", "true"], @r"
    exit code: 2
    --- stderr ---
    error: the configuration has errors
    [DIR]/.config/windlass/windlass.yaml:2:3: there is no setting `data-dri` of `up`
      2 |  data-dri: data
      |  ^^^^^^^^
    hint: did you mean `data-dir`?
    [DIR]/.config/windlass/windlass.yaml:3:9: cpus: `many` is not a number of CPUs such as `2` or `0.5` (three decimals at most)
      3 |  cpus: many
      |  ^^^^
    hint: nothing was done; `windlass config check` checks it again
    ");
    check!(home, ["config", "check"], @r"
    exit code: 1
    --- stdout ---
    [DIR]/.config/windlass/windlass.yaml:2:3: there is no setting `data-dri` of `up`
      2 |  data-dri: data
      |  ^^^^^^^^
    hint: did you mean `data-dir`?
    [DIR]/.config/windlass/windlass.yaml:3:9: cpus: `many` is not a number of CPUs such as `2` or `0.5` (three decimals at most)
      3 |  cpus: many
      |  ^^^^
    ");
    // Commands that help to fix the file still work.
    assert!(home.windlass(&["--help"]).0.status.success());
    assert!(home.windlass(&["up", "--help"]).0.status.success());
    let absent = home.windlass(&["ps", "--config", "absent.yaml"]);
    assert_eq!(absent.0.status.code(), Some(2));
}

#[test]
fn a_valid_file_is_confirmed() {
    let home = Configured::new("up: { cpus: 1 }\n");
    check!(home, ["config", "check"], @r"
    exit code: 0
    --- stdout ---
    [DIR]/.config/windlass/windlass.yaml: ok
    ");
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../contrib/windlass.yaml");
    assert!(home.windlass(&["config", "check", example]).0.status.success());
    let show = home.windlass(&["config", "show"]);
    let line = String::from_utf8(show.0.stdout.clone()).unwrap();
    let line = line.lines().find(|line| line.starts_with("up.cpus")).unwrap().to_owned();
    assert!(line.contains("windlass.yaml:1"), "{line}");
}

/// Variables are validated like files, and named in errors.
#[test]
fn an_invalid_variable_is_reported() {
    let home = Home::new();
    let mut command = home.command(&["up"]);
    let output = command.env("WINDLASS_UP_MEMORY", "lots").output().unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("$WINDLASS_UP_MEMORY: `lots`"));
}

/// Otherwise the command would run without the setting.
#[test]
fn a_misspelt_variable_is_refused() {
    let home = Home::new();
    let check = |variable: &str| {
        let output = home.command(&["config", "check"]).env(variable, "1").output().unwrap();
        (output.status.code(), String::from_utf8(output.stdout).unwrap())
    };
    let (code, said) = check("WINDLASS_RUN_CPU");
    assert_eq!(code, Some(1));
    assert!(said.contains("$WINDLASS_RUN_CPU: is not a setting; did you mean $WINDLASS_RUN_CPUS?"));
    // These variables are set for tasks, which may call `windlass`.
    for own in ["WINDLASS_RUN", "WINDLASS_TASK", "WINDLASS_INDEX", "WINDLASS_RUN_CPUS"] {
        assert_eq!(check(own).0, Some(0), "{own}");
    }
    let mut command = home.command(&["ps", "-N", "127.0.0.1:1"]);
    let output = command.env("WINDLASS_PS_LIMITS", "1").output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("did you mean $WINDLASS_PS_LIMIT?"));
}

#[test]
fn the_node_of_the_environment_is_the_default() {
    let home = Home::new();
    // Neither is an address, so the error names the one that counts, and nothing is called.
    let check = |line: &[&str], expected: &str| {
        let output = home.command(line).env("WINDLASS_NODE", "of the variable").output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(stderr.contains(expected), "{line:?}: {stderr}");
    };
    check(&["run", "--", "x", "-N", "of the flag"], "of the variable");
    check(&["run", "-N", "of the flag", "--", "x"], "of the flag");
    check(&["--node", "of the flag", "run", "--", "x"], "of the flag");
}

#[test]
fn help_does_not_depend_on_the_environment() {
    let home = Home::new();
    let help = |node: &str| {
        let mut command = home.command(&["ps", "--help"]);
        let output = command.env("WINDLASS_NODE", node).output().unwrap();
        assert!(output.status.success());
        String::from_utf8(output.stdout).unwrap()
    };
    assert!(help("").contains("[default: 127.0.0.1:7400]"));
    assert_eq!(help("beta:7400"), help(""));
}

#[test]
fn a_value_split_at_a_comma_is_reported() {
    let home = Configured::new("run:\n  label: [team=5,50]\n");
    check!(home, ["config", "check"], @r"
    exit code: 1
    --- stdout ---
    [DIR]/.config/windlass/windlass.yaml:2:10: label: a label is written KEY=VALUE
      2 |  label: [team=5,50]
      |  ^
    hint: in `[…]` a comma separates values: quote a value that contains one, as in `['team=5,50']`
    ");
}

#[test]
fn changed_settings_are_shown_and_defaults_with_all() {
    let home = Configured::new("up: { cpus: 3 }\n");
    check!(home, ["config", "show"], @r"
    exit code: 0
    --- stdout ---
    SETTING  FROM  VALUE
    up.cpus  [DIR]/.config/windlass/windlass.yaml:1  3
    --- stderr ---
    windlass: all other settings have their defaults; `--all` shows them too
    ");
    let all = home.windlass(&["config", "show", "--all"]).stdout();
    assert!(all.lines().count() > 100 && all.contains("up.cpus"), "{all}");
    let json = home.windlass(&["config", "show", "--json"]).json();
    assert!(json["settings"].as_array().unwrap().len() > 100);
    check!(Configured::new(""), ["config", "show"], @r"
    exit code: 0
    --- stderr ---
    windlass: nothing is set; `--all` shows every setting with its default
    ");
}

#[test]
fn a_tilde_is_the_home_unless_a_directory_of_that_name_holds_a_node() {
    let home = Configured::new("token-file: ~/t\ndown:\n  data-dir: ~/wl\n");
    let path = |name| home.0.path().join(name).display().to_string();
    assert_eq!(home.holds("token-file", &[], &[]).0, path("t"));
    fs::write(path("other.yaml"), "node: localhost:2\n").unwrap();
    assert_eq!(home.holds("node", &[], &[("WINDLASS_CONFIG", "~/other.yaml")]).0, "localhost:2");
    let shown = home.windlass(&["down"]).to_string();
    assert!(shown.contains(&path("wl")), "{shown}");
    fs::create_dir_all(path("~/wl")).unwrap();
    fs::write(path("~/wl/node.json"), "{}").unwrap();
    let shown = home.windlass(&["down"]).to_string();
    assert!(shown.contains("warning: `./~/wl` holds a node"), "{shown}");
}

#[test]
fn down_works_despite_faults_unless_they_may_name_another_node() {
    let mut nodes = [(); 2].map(|()| Home::new().up());
    let down = |node: &crate::node::Node, settings: &str, flags: &[&str]| {
        fs::write(node.home().path().join("settings.yaml"), settings).unwrap();
        let words = [&["-c", "settings.yaml"], flags, &["down"]].concat();
        let mut command = node.home().command(&words);
        CommandOutput(command.env_remove("WINDLASS_NODE").output().unwrap())
    };

    let [first, second] = &mut nodes;
    let named = format!("node: {}\n", first.api());
    for unclear in ["down: {data-dri: other}", "up: {node: other}"] {
        crate::jobs::refused(down(first, &format!("{named}{unclear}"), &[]), "none was stopped");
    }
    let stopped = down(first, &format!("{named}up: {{histroy-keep: 1, cpus: x}}"), &[]);
    assert!(stopped.0.status.success() && stopped.to_string().contains("histroy"), "{stopped}");
    first.ended();

    // As the package's stop script calls it.
    let api = second.api().to_string();
    crate::jobs::done(down(second, "down: {data-dir: other}\nverbose: x\nnod: a", &["-N", &api]));
    second.ended();
}
