//! A real provider of OpenID Connect, whose people and faults a test chooses.

use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};

use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::needs;

use super::*;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cli/people/sign_on/provider.mjs");

/// It ends on drop.
pub(super) struct Provider {
    pub(super) issuer: String,
    dir: TempDir,
    settings: Value,
    process: Child,
}

impl Provider {
    /// Becomes the provider of a node whose dashboard is at `origin`. It knows `ann` in `ops`, and `bob` in `lab`.
    pub(super) fn of(node: &Node, origin: &str) -> Provider {
        let (dir, mut command) = (tempfile::tempdir().unwrap(), needs::command("node"));
        command.arg(SCRIPT).arg(needs::fetched("npm/node_modules")).arg(format!("{origin}/ui/"));
        let mut process =
            command.current_dir(&dir).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let mut lines =
            BufReader::new(process.stdout.take().unwrap()).lines().map_while(Result::ok);
        let issuer = lines.find(|line| line.starts_with("http")).expect("the provider starts");
        std::thread::spawn(|| lines.for_each(drop));
        let mut provider = Provider { issuer, dir, settings: json!({}), process };
        provider.set_person("u1", "ann", &["ops"]);
        provider.set_person("u2", "bob", &["lab"]);
        write(node, "secret", "sesame\n");
        admin(
            node,
            &format!(
                "access provider set {} --client-id windlass --secret-file secret",
                provider.issuer
            ),
            "",
        );
        provider
    }

    pub(super) fn set_person(&mut self, subject: &str, name: &str, groups: &[&str]) {
        self.set_claims(subject, json!({"preferred_username": name, "groups": groups}));
    }

    /// With `null` she is gone.
    pub(super) fn set_claims(&mut self, subject: &str, claims: Value) {
        self.settings["people"][subject] = claims;
        self.save();
    }

    pub(super) fn set_fault(&mut self, fault: &str) {
        self.settings["fault"] = fault.into();
        self.save();
    }

    fn save(&self) {
        let text = self.settings.to_string();
        system::private_file::write_atomic(&self.dir.path().join("provider.json"), text.as_bytes())
            .unwrap();
    }

    pub(super) fn confirm(&self, code: &str, subject: &str) {
        ureq::get(format!("{}/confirm?code={code}&account={subject}", self.issuer)).call().unwrap();
    }

    /// Logs in as a device does, with one node for each step. Returns the token, or why there is none.
    pub(super) fn log_in(
        &self,
        [first, second]: [&str; 2],
        subject: &str,
    ) -> Result<String, String> {
        let (_, begun) = call(first, "", "/v1/sign-on/begin", Some("{}"));
        let flow = json!({"flow": begun["flow"]}).to_string();
        self.confirm(begun["user_code"].as_str().unwrap_or_else(|| panic!("{begun}")), subject);
        let (_, finished) = call(second, "", "/v1/sign-on/finish", Some(&flow));
        finished["login"]["token"].as_str().map(str::to_owned).ok_or(finished.to_string())
    }
}

impl Drop for Provider {
    fn drop(&mut self) {
        let _ = (self.process.kill(), self.process.wait());
    }
}
