//! Alerts of any run reach mail servers and chat services, and output stays text there.

use serde_json::{Value, json};

use super::hook::{Hook, Request};
use super::rights::caller;
use super::smtp::Smtp;
use super::{FAR, apply, done, line, read, refused, run_tick, set_secret, write};
use crate::node::{Home, Node, until};
use crate::rest::client::Call;

/// Fails with what each service could take for a mention, a header or the end of a message.
const HOSTILE: &str = r"seq 5000 >&2; printf '@everyone <!channel> <at>all</at> ```\r\nBcc: x@example.org\r\n.\r\nlast\n' >&2; exit 3";

fn with_mail(node: &Node) -> Smtp {
    let smtp = Smtp::start(node);
    set_secret(node, "smtp", "s3cret");
    let flags =
        "--from cron@example.org --domain example.org --user windlass --password-secret smtp";
    done(line(node, &format!("alert mail-server {} {flags}", smtp.words)));
    smtp
}

/// The alerts, oldest first, once there are this many and none waits.
fn ended(node: &Node, count: usize) -> Vec<Value> {
    until(|| {
        let listed = line(node, "alert ls --json").json();
        let all = Vec::from_iter(listed["alerts"].as_array()?.iter().rev().cloned());
        (all.len() >= count && all.iter().all(|one| one["state"] != "waiting")).then_some(all)
    })
}

#[test]
fn a_mail_says_what_has_failed_and_output_adds_no_header() {
    let node = Home::new().up_with(&["--public-url", "https://jobs.example.org"]);
    let smtp = with_mail(&node);
    let flags = ["--name", "backup", "--matrix", "disk=sda", "--on-failure", "ann@example.org"];
    node.windlass(&[&["run"], &flags[..], &["--", "sh", "-c", HOSTILE]].concat());
    let mail = smtp.mails(1).remove(0);
    assert_eq!((&mail["to"], &mail["headers"]["Bcc"]), (&json!(["ann@example.org"]), &Value::Null));
    let (subject, text) =
        (mail["headers"]["Subject"].as_str().unwrap(), mail["text"].as_str().unwrap());
    assert!(
        subject.starts_with("backup: run 1 failed") && subject.contains("exit code 3"),
        "{subject}"
    );
    for part in ["disk=sda", "5000", "Bcc: x@", "last", "https://jobs.example.org/ui/#/runs/1"] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[test]
fn a_mail_quotes_the_end_of_each_stream_and_marks_a_cut() {
    let node = Home::new().up();
    let smtp = with_mail(&node);
    let script = "echo error | tr a-z A-Z >&2; seq 130; sleep 600 >/dev/null 2>&1 & exit 1";
    node.windlass(&["run", "--on-failure", "ann@example.org", "--", "sh", "-c", script]);
    let mail = smtp.mails(1).remove(0);
    let text = mail["text"].as_str().unwrap().replace('\r', "");
    assert!(text.contains("…\n111\n") && text.contains("130\n\nERROR\n\n"), "{text}");
}

#[test]
fn mail_needs_a_server_an_allowed_domain_and_a_trusted_certificate() {
    let node = Home::new().up();
    refused(line(&node, "run --on-failure ann@example.org -- true"), "windlass alert mail-server");
    let smtp = with_mail(&node);
    refused(line(&node, "run --on-failure ann@example.com -- true"), "example.org");
    done(line(&node, "alert test ann@example.org"));
    refused(line(&node, "alert test nobody@example.org"), "no such user");
    set_secret(&node, "smtp", "wrong");
    refused(line(&node, "alert test ann@example.org"), "535");
    let address = smtp.words.split(' ').next().unwrap();
    done(line(&node, &format!("alert mail-server {address} --from a@example.org --domain *")));
    refused(line(&node, "alert test ann@example.com"), "certificate");
    let states = Vec::from_iter(ended(&node, 4).iter().map(|one| one["state"].clone()));
    assert_eq!(states, ["sent", "refused", "refused", "refused"]);
    assert_eq!(smtp.mails(1).len(), 1);
}

#[test]
fn new_domains_must_not_cut_off_a_receiver_or_a_job() {
    let node = Home::new().up();
    let set = |domains: &str| {
        line(&node, &format!("alert mail-server 127.0.0.1:1 --from a@a.org --domain {domains}"))
    };
    done(set("example.org,example.net,example.edu"));
    done(line(&node, "alert set ops ops@example.org"));
    write(&node, "crontab", "MAILTO=ann@example.net\n0 0 29 2 * false\n");
    done(line(&node, "import crontab crontab"));

    refused(set("example.net"), "the receiver `ops` (ops@example.org)");
    refused(set("example.org"), "(ann@example.net)");
    done(set("example.org,example.net,example.com"));
}

#[test]
fn a_mail_server_on_loopback_must_be_on_each_control_node() {
    let node = Home::new().up_with(&["--peer", "127.0.0.1:0"]);
    let set = "alert mail-server localhost:1 --from a@example.org --domain example.org";
    done(line(&node, set));

    let _beta = crate::node::join(&node, "true", "control,worker", &["--peer", "127.0.0.1:0"]);
    until(|| line(&node, "doctor --json").stdout().contains("mail_server_local").then_some(()));
    refused(line(&node, set), "--on-each-control-node");
    done(line(&node, &format!("{set} --on-each-control-node")));
}

/// Sets the mail server, with a login by OAuth 2 and the client's secret in the secret `app`.
fn set_oauth(node: &Node, smtp: &Smtp, flags: &str) -> Value {
    let server = format!("{} --from cron@example.org --domain example.org", smtp.words);
    let client = "--oauth-client-id app --oauth-client-secret app";
    let url = &smtp.token_url;
    let command = format!("alert mail-server {server} --oauth-token-url {url} {client} {flags}");
    line(node, &format!("{command} --json")).json()["mail_server"].take()
}

#[test]
fn mail_is_sent_with_an_access_token_that_is_kept_until_it_is_refused() {
    let node = Home::new().up();
    let smtp = Smtp::start(&node);
    set_secret(&node, "app", "s3+cr&t");
    let server = set_oauth(&node, &smtp, "--user windlass --oauth-scope mail");
    assert_eq!(server["oauth"]["client_secret_name"], "app");
    let again = Call::post(&node, "/v1/mail-server", &json!({ "server": server })).answer();
    assert_eq!(again.with(200)["mail_server"], server);
    refused(line(&node, "secret rm app"), "the mail server");

    done(line(&node, "alert test ann@example.org"));
    line(&node, "run --on-failure ann@example.org -- false");
    ended(&node, 2);
    assert_eq!(read(&node, "tokens"), "token-1\n");
    write(&node, "tokens", "");
    done(line(&node, "alert test ann@example.org"));
    assert_eq!(read(&node, "tokens"), "token-2\n");

    set_secret(&node, "refresh", "1//r");
    set_oauth(&node, &smtp, "--user windlass --oauth-refresh-token refresh");
    refused(line(&node, "secret rm refresh"), "the mail server");
    done(line(&node, "alert test ann@example.org"));
    assert_eq!(smtp.mails(4).len(), 4);
}

#[test]
fn a_test_says_who_has_refused_oauth_and_alerts_wait_for_a_new_secret() {
    let node = Home::new().up();
    let smtp = Smtp::start(&node);
    set_secret(&node, "app", "s3+cr&t");
    for user in ["other", "google"] {
        set_oauth(&node, &smtp, &format!("--user {user} --oauth-scope mail"));
        refused(line(&node, "alert test ann@example.org"), &format!("may send as `{user}`"));
    }

    set_oauth(&node, &smtp, "--user windlass --oauth-scope mail");
    set_secret(&node, "app", "outdated");
    let why = "401 Unauthorized: `invalid_client`, The secret is expired";
    refused(line(&node, "alert test ann@example.org"), why);
    line(&node, "run --on-failure ann@example.org -- false");
    node.until(&["alert", "ls", "--json"], |listed| {
        let latest = &listed["alerts"][0];
        latest["state"] == "waiting" && latest["error"].to_string().contains(why)
    });
    set_secret(&node, "app", "s3+cr&t");
    assert_eq!(smtp.mails(1).len(), 1);
}

#[test]
fn the_mailto_of_a_crontab_gets_failures() {
    let node = Home::new().up();
    let smtp = with_mail(&node);
    write(&node, "crontab", "MAILTO=ann@example.org\n0 0 29 2 * false\n");
    done(line(&node, "import crontab crontab"));
    let job = line(&node, "job ls --json").json()["jobs"][0]["name"].take();
    run_tick(&node, job.as_str().unwrap());
    assert_eq!(smtp.mails(1)[0]["to"][0], "ann@example.org");
}

#[test]
fn the_mailto_of_a_crontab_gets_the_output_of_a_success() {
    let node = Home::new().up();
    let smtp = with_mail(&node);
    write(&node, "crontab", "MAILTO=ann@example.org\n0 0 29 2 * echo disk full | tr a-z A-Z\n");
    done(line(&node, "import crontab crontab"));
    let job = line(&node, "job ls --json").json()["jobs"][0]["name"].take();
    done(run_tick(&node, job.as_str().unwrap()));
    let mail = smtp.mails(1).remove(0);
    assert!(mail["text"].as_str().unwrap().contains("DISK FULL"), "{mail}");
}

#[test]
fn the_mail_of_a_line_comes_while_its_daemon_runs() {
    let node = Home::new().up();
    let smtp = with_mail(&node);
    let command = "echo was down | tr a-z A-Z; sleep 600 >/dev/null 2>&1 &";
    write(&node, "crontab", &format!("MAILTO=ann@example.org\n0 0 29 2 * {command}\n"));
    done(line(&node, "import crontab crontab"));
    let job = line(&node, "job ls --json").json()["jobs"][0]["name"].take();
    done(node.windlass(&["schedule", "run", job.as_str().unwrap()]));
    let mail = smtp.mails(1).remove(0);
    assert!(mail["text"].as_str().unwrap().contains("WAS DOWN"), "{mail}");
    assert_eq!(line(&node, "status 1 --json").json()["run"]["state"], "running");
}

/// Checks a request against the documentation of its service, and returns what is shown as plain text.
fn literal_text(service: &str, Request { headers, body, .. }: &Request) -> String {
    let texts = |parts: &Value, list: &str, kinds: &[&str]| {
        let runs = parts.as_array().unwrap().iter().flat_map(|part| part[list].as_array().unwrap());
        let text = |run: &Value| {
            assert!(kinds.iter().any(|kind| run["type"] == *kind), "{run}");
            run["text"]
                .as_str()
                .or(run["url"].as_str())
                .filter(|text| !text.is_empty())
                .unwrap()
                .to_owned()
        };
        String::from_iter(runs.map(text))
    };
    assert_eq!(headers["content-type"].starts_with("application/json"), service != "ntfy");
    match service {
        "slack" => {
            assert!(body["mrkdwn"] == false && !body["text"].as_str().unwrap().contains('<'));
            let [block] = &body["blocks"].as_array().unwrap()[..] else { panic!("{body}") };
            assert_eq!(block["type"], "rich_text");
            texts(&block["elements"], "elements", &["text", "link"])
        }
        "discord" => {
            let content = body["content"].as_str().unwrap();
            assert!(content.chars().count() <= 2_000 && content.matches("```").count() == 2);
            assert_eq!(body["allowed_mentions"], json!({ "parse": [] }));
            content.to_owned()
        }
        "teams" => {
            let (attachment, card) = (&body["attachments"][0], &body["attachments"][0]["content"]);
            assert!(body["type"] == "message" && body.to_string().len() < 28_000);
            assert_eq!(attachment["contentType"], "application/vnd.microsoft.card.adaptive");
            assert!(card["type"] == "AdaptiveCard" && card["msteams"].is_null());
            texts(&card["body"], "inlines", &["TextRun"])
                + card["actions"][0]["url"].as_str().unwrap()
        }
        _ => {
            // A longer one would become an attachment.
            assert!(body.as_str().unwrap().len() <= 4_096 && !headers.contains_key("bcc"));
            assert!(
                headers.values().all(|value| value.is_ascii()) && !headers.contains_key("markdown")
            );
            format!("{}{}", body.as_str().unwrap(), headers["click"])
        }
    }
}

#[test]
fn chat_services_get_what_they_accept_and_nobody_is_mentioned() {
    let node = Home::new().up();
    for service in ["slack", "discord", "teams", "ntfy"] {
        let hook = Hook::new();
        set_secret(&node, service, &hook.url);
        let receiver = format!("{service}:secret:{service}");
        node.windlass(&["run", "--on-failure", &receiver, "--", "sh", "-c", HOSTILE]);
        let text = literal_text(service, &hook.answer(200));
        for part in ["@everyone <!channel>", "last", "/ui/#/runs/"] {
            assert!(text.contains(part), "{service}: {part}: {text}");
        }
    }
    assert!(ended(&node, 4).iter().all(|alert| alert["state"] == "sent"));
}

#[test]
fn a_webhook_has_output_only_on_request_and_never_a_masked_secret() {
    let (node, plain, full) = (Home::new().up(), Hook::new(), Hook::new());
    write(&node, "value", "tok-4f9a2c");
    done(line(&node, "secret set key --mask --file value"));
    let to_full =
        format!("{{webhook: '{}', output: true, headers: {{x-key: {{secret: key}}}}}}", full.url);
    let on = format!("on: {{failed: [{{webhook: '{}'}}, {to_full}]}}", plain.url);
    apply(
        &node,
        &format!("name: j\n{on}\ntasks: [{{secrets: [KEY=key], script: echo a $KEY >&2; false}}]"),
    );
    line(&node, "run j");
    let (plain, full) = (plain.answer(200), full.answer(200));
    assert!(plain.body["type"] == "run.failed" && plain.body["data"].get("output").is_none());
    assert_eq!(
        (full.body["data"]["output"].as_str(), &*full.headers["x-key"]),
        (Some("a ***"), "tok-4f9a2c")
    );
    assert!(!done(line(&node, "status j --json")).contains("/hook"), "a URL may have a credential");
}

#[test]
fn with_a_schedule_alerts_cover_its_ticks_unless_they_say_all() {
    let (node, hook) = (Home::new().up(), Hook::new());
    for (name, runs) in [("ticks", ""), ("all", "runs: all, ")] {
        let on = format!("on: {{{runs}failed: {{webhook: '{}'}}}}", hook.url);
        apply(
            &node,
            &format!("name: {name}\nschedule: {FAR}\n{on}\ntasks: [{{command: ['false']}}]"),
        );
        line(&node, &format!("run {name}"));
        run_tick(&node, name);
    }
    (0..3).for_each(|_| drop(hook.answer(200)));
    assert_eq!(Vec::from_iter(ended(&node, 3).iter().map(|alert| alert["run"].clone())), [2, 3, 4]);
}

#[test]
fn operators_name_receivers_and_anybody_uses_them() {
    let (node, hook) = (Home::new().up(), Hook::new());
    let submitter = caller(&node, "ci --role submitter --run-as @node");
    let set = format!("alert set ops {}", hook.url);
    refused(submitter(&set), "the role operator is required");
    refused(
        submitter("alert mail-server a --from a@a.org --domain *"),
        "the role operator is required",
    );
    refused(submitter("run --on-success ops -- true"), "there is no receiver `ops`");
    assert_eq!(submitter(&format!("alert test {}", hook.url)).0.status.code(), Some(1), "loopback");
    done(line(&node, &set));
    assert!(!done(submitter("alert receivers --json")).contains("/hook"));

    done(submitter("run --on-success ops -- true"));
    drop(submitter);
    let first = hook.next();
    let home = node.crash();
    drop(first.status);
    let node = home.up();
    let again = hook.answer(200);
    assert_eq!(
        (&again.headers["webhook-id"], &again.body),
        (&first.headers["webhook-id"], &first.body)
    );
    done(line(&node, "rerun 1"));
    assert_eq!(hook.answer(200).body["type"], "run.succeeded");
    ended(&node, 3);
    let listed: Value =
        serde_json::from_slice(&Call::get(&node, "/v1/alerts").answer().body).unwrap();
    assert_eq!(listed, line(&node, "alert ls --json").json());
    done(line(&node, "alert rm ops"));
    refused(line(&node, "alert rm ops"), "windlass alert receivers");
}

#[test]
fn a_default_receiver_hears_of_all_registered_jobs_but_reads_nothing_of_theirs() {
    let (node, hook) = (Home::new().up(), Hook::new());
    let rest = format!(
        "schedule: {FAR}\nparams: {{key: MARKER}}\ntasks: [{{script: 'echo MARKER >&2; exit 3'}}]"
    );
    apply(&node, &format!("name: loud\n{rest}"));
    apply(&node, &format!("name: quiet\ndefault_receivers: false\n{rest}"));
    apply(&node, "name: absent\ntasks: [{command: [/MARKER]}]");
    assert!(done(line(&node, "job show quiet")).contains("default_receivers: false"));
    done(line(&node, &format!("alert set ops {} --jobs --output", hook.url)));
    let for_jobs = |flags: &str| {
        line(&node, &format!("alert set ops {} --output --json{flags}", hook.url)).json()["for_jobs"]
            [0]
            == "ops"
    };
    assert_eq!(["", " --no-jobs", "", " --jobs"].map(for_jobs), [true, false, false, true]);

    line(&node, "run -- false");
    run_tick(&node, "quiet");
    run_tick(&node, "loud");
    let first = hook.answer(200).body;
    line(&node, "run absent");
    let second = hook.answer(200).body;
    assert_eq!(first["text"], "loud: run 3 failed: exit code 3");
    assert_eq!(second["text"], "absent: run 4 could not start");
    assert!(!format!("{first}{second}").contains("MARKER"), "{first}{second}");
    ended(&node, 2);
}

#[test]
fn jobs_start_one_another_but_never_in_a_circle() {
    let node = Home::new().up();
    let job = |name: &str, next: &str| {
        let on = if next.is_empty() {
            String::new()
        } else {
            format!("on: {{succeeded: {{job: {next}}}}}")
        };
        write(
            &node,
            &format!("jobs/{name}.yaml"),
            &format!("name: {name}\n{on}\ntasks: [{{script: printf {name} >> ran}}]"),
        );
    };
    std::fs::create_dir(node.home().path().join("jobs")).unwrap();
    refused(line(&node, "apply jobs"), "has no job files");
    for (name, next) in [("a", "b"), ("b", "c"), ("c", "")] {
        job(name, next);
    }
    write(&node, "jobs/README.md", "not a job");
    done(line(&node, "apply jobs"));
    done(line(&node, "plan jobs"));
    done(line(&node, "run a"));
    until(|| (read(&node, "jobs/ran") == "abc").then_some(()));
    job("c", "a");
    refused(
        line(&node, "apply jobs/c.yaml"),
        "closes a circle: `c` starts `a` starts `b` starts `c`",
    );
}
