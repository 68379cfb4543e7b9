//! Single fields of Nomad jobs.

use import::nomad;

use crate::common::{self, context};

pub(crate) const JOB: &str = r#"job "a" {
  periodic {
    cron = "@daily"
    #periodic
  }
  group "g" {
    task "t" {
      driver = "raw_exec"
      config {
        command = "a"
        #config
      }
      #task
    }
    #group
  }
  #job
}
#file
"#;

/// Checks the job in which `old` is replaced by `new`.
#[track_caller]
fn check(old: &str, new: &str, expected: &str) {
    common::check(&nomad(&JOB.replace(old, new), &context()), new, expected);
}

#[test]
fn expressions_are_read_as_by_cronexpr() {
    let cron = |text, expected| check("@daily", text, expected);
    cron("@daily", "<@daily> UTC, overlap allow, catch up latest\n");
    cron("5/15 * ? July Monday-friday", "<5-59/15 * * JUL MON-FRI>");
    cron("0 0 */1 * 0-7", "<0 0 1-31/1 * 0-6>");
    cron("0 0 * * 7/2", "<0 0 * * 0-6/2>");
    cron("0 0 * * 1-7", "Warning periodic.cron: Nomad reads the weekdays `1-7` as `1-6`");
    cron("0 0 * * FRI-SUN", "Warning periodic.cron: Nomad reads the weekdays `fri-sun` as `fri-6`");
    cron("0 0 * * 01", "Warning periodic.cron: Nomad reads the weekdays `01` as `0`");
    cron("30 0 2 L * ? *", "<30 0 2 L * *>");
    cron("*/15 * * * * *", "Warning periodic.cron: has six fields");
    cron("0 0 2 * * MON", "Refused periodic.cron: Nomad reads the last field");
    cron("H * * * *", "Refused periodic.cron: Nomad knows neither");
    cron("* * *", "0:3 Refused periodic.cron: `* * *` has 3 fields");
}

#[test]
fn the_periodic_block_becomes_schedules() {
    check("#periodic", "prohibit_overlap = true", "overlap skip");
    check(
        "#periodic",
        "time_zone = \"Europe/Oslo\"",
        "Europe/Oslo, overlap allow, catch up latest, (Skip, Both)",
    );
    check("#periodic", "enabled = false", "`a` is paused");
    check("cron = \"@daily\"", "crons = [\"0 1 * * *\", \"0 2 * * *\"]", "latest\n  <0 2 * * *>");
    check("cron = \"@daily\"", "", "Refused job: has no `periodic`");
}

#[test]
fn only_one_command_is_taken() {
    check("raw_exec", "exec", "Refused driver: the process would see all files of its node");
    check("raw_exec", "java", "0:8 Refused driver");
    check("#task", "template {}", "Refused template");
    check("#task", "artifact {}", "Refused artifact");
    check("#group", "task \"u\" {}", "Refused task: there is more than one");
    check("#job", "type = \"service\"", "Refused type");
    check("#job", "count = 2", "Refused count: is in the wrong block");
    check("#job", "colour = 1", "Refused colour: is not a known field");
    check("command = \"a\"", "command = \"local/a\"", "Refused job: no template makes");
    check("#job", "a = = 1", "0:17 Refused file: is not valid HCL");
    check("#job", &format!("a = {}", "[".repeat(10_000)), "Refused file");
    check(JOB, "{\"Job\": {", "Refused file: is not valid JSON");
}

#[test]
fn known_values_are_inserted() {
    let args = |args: &str, expected| {
        let new =
            format!("args = [{args}]\n}}\nenv {{\nA = 1\n}}\nmeta = {{ b-c = \"d\" }}\nlogs {{");
        let file = "locals {\nl = \"<${var.v}>\"\n}\nvariable \"v\" {\ndefault = \"x\"\n}";
        common::check(
            &nomad(&JOB.replace("#config", &new).replace("#file", file), &context()),
            args,
            expected,
        );
    };
    args(r#"/* b */ var.v /* c */, "${local.l}!", 5"#, r#"["a", "x", "<x>!", "5"]"#);
    args(r#""${A} $${A} $A ${NOMAD_META_b_c} $${B:-c}""#, r#"["a", "1 1 $A d ${B:-c}"]"#);
    args("<<-END\n  b\n    ${var.v}\n  END\n", r#"["a", "b\n  x\n"]"#);
    args("<<END\n$${A} \\n\nEND\n", r#"["a", "1 \\n\n"]"#);
    args(r#""${attr.cpu.arch}""#, "Refused config.args: uses `attr.cpu.arch`");
    args(r#""$NOMAD_DC/a""#, "Refused config.args: uses `NOMAD_DC`");
    args(r#""${env["a.b"]}""#, "Refused config.args: uses `env[");
    args(r#""${HOME}/b""#, "Warning config.args: `${HOME}` becomes `/home/ada`");
    args(r#""${PROXY}""#, "Warning config.args: `${PROXY}` stays as it is");
    args("var.w", "Refused config.args: `var.w` has no known value");
    args(r#""${var.w}${var.y}""#, "Refused config.args: `var.y` has no known value");
    args("var.w, var.y", "Refused config.args: `var.y` has no known value");
    args(r#"upper("a")"#, "Refused config.args: `upper(\"a\")` is not computed");
}

#[test]
fn resources_retries_and_nodes_are_translated() {
    check(
        "#task",
        "resources {\ncores = 2\nmemory = 1\n}",
        "cpu_milli: 2000, memory_bytes: 1048576",
    );
    check("#task", "resources { cpu = 500 }", "Warning resources.cpu");
    check("#group", "", "attempts 7\n");
    check("#group", "restart { attempts = 1 }\nreschedule { attempts = 0 }", "attempts 1\n");
    check("#task\n    }", "restart { attempts = 1 }\n}\nrestart { attempts = 5 }", "attempts 3\n");
    check("#group", "count = 3", "first: 0, last: 2");
    check("#group", "count = 0", "Refused count");
    check("#task", "user = \"bob\"", "Warning user");
    check("#job", "namespace = \"ops\"", "`ops/a` runs");
    let constraint = |attribute: &str, operator: &str, expected| {
        let block = format!(
            "constraint {{\nattribute = \"${{{attribute}}}\"\noperator = \"{operator}\"\nvalue = \"x\"\n}}"
        );
        check("#job", &block, expected);
    };
    constraint("node.unique.name", "=", r#"names ["x"]"#);
    constraint("meta.disk", "!=", "Warning constraint: becomes the constraint `disk!=x`");
    constraint("meta.disk", "regexp", "Refused constraint");
    constraint("attr.cpu.arch", "=", "Refused constraint");
}

#[test]
fn the_driver_docker_becomes_an_image() {
    let check = |driver: &str, config: &str, expected: &str| {
        let task = format!(
            "driver = \"{driver}\"\nuser = \"ada\"\nresources {{\nmemory = 64\n}}\nconfig {{\n{config}\n}}"
        );
        let text = format!(
            "job \"j\" {{\nperiodic {{\ncron = \"@daily\"\n}}\ngroup \"g\" {{\ntask \"t\" {{\n{task}\n}}\n}}\n}}"
        );
        crate::common::check(&import::nomad(&text, &context()), &text, expected);
    };
    check("docker", "image = \"tool:1\"", "image: \"tool:1\", rootfs: \"\", pull: Missing");
    check(
        "docker",
        "image = \"tool\"",
        "pull: Always, registry_secret: None, volumes: [], user: \"ada\"",
    );
    check("docker", "image = \"tool\"", "limits.memory_bytes 67108864");
    let words = "image = \"a\"\nargs = [\"4\"]\ncommand = \"3\"\nentrypoint = [\"1\", \"2\"]";
    check("docker", words, "command [\"1\", \"2\", \"3\", \"4\"]");
    check("docker", "image = \"a\"\nvolumes = [\"../a:/a\"]", "Refused config.volumes");
    check("docker", "image = \"a\"\nprivileged = true", "Refused config.privileged");
    check("docker", "command = \"/bin/true\"", "Refused job");
    check("raw_exec", "image = \"a\"", "Refused config.image");
}
