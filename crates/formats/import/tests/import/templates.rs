//! What a task of Nomad finds around it: templates, its directory, and the variables of the client.

use std::process::Command;

use import::{Context, Flag, Import, nomad};

use crate::common::{Files, check, choosing, context, show};
use crate::nomad::JOB;

fn template(fields: &str) -> String {
    format!("template {{\n{}\n}}\n", fields.replace("; ", "\n"))
}

fn import(config: &str, task: &str, context: &Context<'_>) -> Import {
    let driver = if config.contains("image") { "docker" } else { "raw_exec" };
    let text = JOB.replace("command = \"a\"", &config.replace("; ", "\n")).replace("#task", task);
    let volume = "volume \"v\" {\ntype = \"host\"\nsource = \"photos\"\n}";
    nomad(&text.replace("raw_exec", driver).replace("#group", volume), context)
}

#[test]
fn plain_text_becomes_a_file_and_the_program_is_executable() {
    let script = template(r#"destination = "${NOMAD_TASK_DIR}/a.sh"; data = "echo ${A} $${B}""#);
    for program in ["local/a.sh", "a.sh"] {
        let import = import(&format!("command = \"{program}\""), &script, &context());
        check(&import, program, r#"command ["./local/a.sh"]"#);
        check(&import, program, r#"program local/a.sh "echo ${A} ${B}""#);
    }
    let context = Context { disk: &Files(&[("b", "{{ b }}")]), ..context() };
    let other = template(r#"destination = "b"; data = file("b"); left_delimiter = "[[""#);
    check(&import(r#"command = "a""#, &other, &context), "", r#"file b "{{ b }}""#);
    let outside = template(r#"destination = "../b"; data = """#);
    check(&import(r#"command = "a""#, &outside, &context), "", "Refused template");
}

#[test]
fn a_file_that_nomad_renders_has_to_be_given() {
    let block = template(r#"destination = "local/a"; data = "{{ key \"a\" }}""#);
    let refusal =
        "Refused template: only Nomad can render `local/a`; give the result [--file local/a=FILE]";
    check(&import(r#"command = "b""#, &block, &context()), "", refusal);
    let context = Context { disk: &Files(&[("a", "1")]), ..choosing(Flag::File, "local/a", "a") };
    check(&import(r#"command = "b""#, &block, &context), "", r#"file local/a "1""#);
}

#[test]
fn variables_of_a_template_are_set_or_become_secrets() {
    let read = |data: &str, context: &Context<'_>| {
        let block =
            template(&format!("destination = \"secrets/e\"; env = true; data = <<E\n{data}\nE"));
        show(&import(r#"command = "b"; args = ["${A}"]"#, &block, context))
    };
    let plain = read("# a\nexport A = b 'c#' \"\\td\" # e", &context());
    assert!(plain.contains(r#"command ["b", "b c# \td"]"#), "{plain}");
    let data = "A=1\n{{ with nomadVar \"x\" -}}\nP=\"a{{ .p }}\"\n{{- end }}";
    assert!(read(data, &context()).ends_with("  P from a.P\n"), "{}", read(data, &context()));
    let data = "{{ range x }}{{ . }}{{ end }}";
    assert!(read(data, &context()).contains("[--secret-keys secrets/e=KEY,KEY]"));
    assert!(read(data, &choosing(Flag::SecretKeys, "secrets/e", "Q")).ends_with("  Q from a.Q\n"));
    assert!(read("A={{ x }}", &context()).contains("Refused config.args: the secret `A`"));
}

#[test]
fn a_process_finds_its_directory_in_the_variables_of_nomad() {
    let config = r#"command = "sh"; args = ["-c", "echo \"$0|$1|$B|$NOMAD_ALLOC_DIR\"", "${NOMAD_TASK_DIR}/a'", ""]"#;
    let import = import(config, "env {\nB = \"<${NOMAD_SECRETS_DIR}>\"\n}", &context());
    let words = &import.jobs[0].definition.job.tasks[0].command;
    let output = Command::new(&words[0]).args(&words[1..]).env("WINDLASS_WORKDIR", "/w x").output();
    assert_eq!(output.unwrap().stdout, b"/w x/local/a'||</w x/secrets>|/w x/alloc\n");
}

#[test]
fn only_a_process_has_the_variables_of_the_client() {
    let env = "env {\nPATH = \"/opt:${PATH}\"\n}";
    let shown = |config, context| show(&import(config, env, &context));
    let process = shown(r#"command = "a""#, context());
    assert!(
        process.contains("Warning env: `${PATH}` becomes")
            && process.contains("/opt:/usr/local/sbin:")
    );
    assert!(shown(r#"command = "a""#, choosing(Flag::Set, "PATH", "/b")).contains("\"/opt:/b\""));
    assert!(shown(r#"image = "a""#, context()).contains("\"/opt:${PATH}\""));
}

#[test]
fn a_container_mounts_templates_and_volumes() {
    let file = template(r#"destination = "local/a"; data = "1""#);
    let expected =
        "mounts $WINDLASS_WORKDIR/local/a:/etc/a:ro\n  mounts $WINDLASS_WORKDIR/local:/local\n";
    check(
        &import(r#"image = "a"; volumes = ["local/a:/etc/a:ro"]"#, &file, &context()),
        "",
        expected,
    );
    let only_env = template(r#"destination = "local/e"; data = "A=1"; env = true"#);
    assert!(import(r#"image = "a""#, &only_env, &context()).jobs[0].files.is_empty());
    let config = r#"image = "a"; mount {; type = "bind"; source = "/a"; target = "/b"; }"#;
    let mount = "volume_mount {\nvolume = \"v\"\ndestination = \"/c\"\n}";
    let mapped = show(&import(config, mount, &choosing(Flag::Volume, "photos", "/p")));
    assert!(mapped.ends_with("mounts /p:/c\n  mounts /a:/b\n"), "{mapped}");
    assert!(import(config, mount, &choosing(Flag::Ignore, "claims.photos", "")).jobs[0].needs_node);
}

#[test]
fn a_private_file_does_not_become_a_file_of_the_job() {
    let disk = &Files(&[("private", "hunter2")]);
    let context = Context { disk, ..choosing(Flag::File, "local/a", "private") };
    let file = template(r#"destination = "local/a"; data = "{{ a }}""#);
    let shown = show(&import(r#"command = "a""#, &file, &context));
    assert!(
        shown.contains("Refused template: `private` is private") && !shown.contains("hunter2"),
        "{shown}"
    );
}
