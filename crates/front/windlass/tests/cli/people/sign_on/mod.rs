//! Single sign-on.

mod browser;
mod provider;

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use serde_json::{Value, json};
use testkit::until;

use super::*;
use crate::dashboard::call;
use provider::Provider;

/// A node that admits the group `ops` as operators, and its provider.
fn with_provider(node: Node) -> (Node, Provider) {
    let provider = Provider::of(&node, &format!("http://{}", node.api()));
    admin(&node, "access allow oidc-group:ops --role operator --run-as nobody", "");
    (node, provider)
}

fn whoami(node: &Node, token: &str) -> Value {
    call(node.api(), token, "/v1/whoami", None).1
}

#[test]
fn a_terminal_logs_in_with_a_code_and_out_again() {
    let (node, provider) = with_provider(Home::new().up());
    let laptop = Home::new();
    let by_ann = |line: &str| laptop.windlass(&words(&format!("{line} -N {}", node.api()), ""));
    let mut login = laptop
        .command(&["login", "-N", node.api()])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let asked = BufReader::new(login.stderr.as_mut().unwrap()).lines().next().unwrap().unwrap();
    provider.confirm(asked.rsplit(' ').next().unwrap(), "u1");
    let logged_in = done(CommandOutput(login.wait_with_output().unwrap()));
    assert!(logged_in.starts_with("logged in as oidc:ann, with the role operator"), "{logged_in}");

    let me = by_ann("whoami --json").json();
    assert_eq!(
        [&me["owner"], &me["known_by"], &me["groups"][0]],
        ["oidc:ann", "single-sign-on", "ops"]
    );
    let file =
        laptop.path().join(format!("state/windlass/logins/{}.token", node.api().replace(':', "_")));
    let token = std::fs::read_to_string(&file).unwrap();
    let browser = log_in(node.api(), &done(by_ann("ui")));
    done(by_ann("logout"));
    assert!(!file.exists());
    assert_eq!([&token, &browser].map(|token| whoami(&node, token)["status"].clone()), [401, 401]);
    let audit = admin(&node, "audit", "");
    assert!(
        audit.contains("log-in") && audit.contains("log-out") && !audit.contains("sesame"),
        "{audit}"
    );
}

#[test]
fn no_token_that_is_expired_forged_or_foreign_logs_in_but_one_with_a_new_key_does() {
    let (node, mut provider) = with_provider(Home::new().up());
    for fault in ["expired", "forged", "unsigned", "shared", "audience", "party", "issuer"] {
        provider.set_fault(fault);
        let refusal = provider.log_in([node.api(); 2], "u1").unwrap_err();
        assert!(refusal.contains("ID token that is not valid"), "{fault}: {refusal}");
    }
    provider.set_fault("rotated");
    let token = provider.log_in([node.api(); 2], "u1").unwrap();
    assert_eq!(whoami(&node, &token)["role"], "operator");
    let other =
        format!("{}{}", &token[..token.len() - 1], if token.ends_with('0') { '1' } else { '0' });
    assert_eq!(whoami(&node, &other)["status"], 401);
    assert_eq!(call(node.api(), "", "/v1/sign-on/finish", Some(r#"{"flow": "1.00"}"#)).0, 403);
}

#[test]
fn somebody_without_a_rule_learns_what_to_ask_for() {
    let (node, mut provider) = with_provider(Home::new().up());
    let refusal = provider.log_in([node.api(); 2], "u2").unwrap_err();
    assert!(
        refusal.contains("access allow oidc-user:u2")
            && refusal.contains("your groups there are lab"),
        "{refusal}"
    );

    admin(&node, "access allow oidc-user:bob@example.org --role submitter", "");
    let claims = |is_verified| json!({"preferred_username": "bob", "email": "bob@example.org", "email_verified": is_verified});
    provider.set_claims("u2", claims(false));
    assert!(provider.log_in([node.api(); 2], "u2").is_err());
    provider.set_claims("u2", claims(true));
    write(&node, "bob", &provider.log_in([node.api(); 2], "u2").unwrap());
    refused(with(&node, "bob", "run", "id"), "has no user that tasks could run as");
}

#[test]
fn a_login_follows_the_provider_and_a_schedule_outlasts_it() {
    let (node, mut provider) = with_provider(Home::new().up());
    let token = provider.log_in([node.api(); 2], "u1").unwrap();
    write(&node, "ann", &token);
    apply_with(&node, "ann", &nightly("backup"));
    let works = || whoami(&node, &token)["status"] != 401;

    provider.set_fault("away");
    until("the provider's word is too old", || !works());
    assert_eq!(pause_of(&node, "backup"), None);
    provider.set_fault("");
    until("it is renewed", works);

    provider.set_person("u1", "ann", &[]);
    assert!(testkit::find(|| pause_of(&node, "backup")).contains("`oidc:ann`") && !works());
    provider.set_person("u1", "ann", &["ops"]);
    until("she is back", || works() && pause_of(&node, "backup").is_none());

    provider.set_claims("u1", Value::Null);
    until("the login ends", || admin(&node, "audit --json", "").contains("invalid_grant"));
    assert!(!works() && pause_of(&node, "backup").is_none());
    admin(&node, "access provider rm --dry-run", "");
    assert_eq!(pause_of(&node, "backup"), None);
    let removed = said(node.windlass(&words("access provider rm", "")));
    assert!(removed.contains("has paused the schedules of backup"), "{removed}");
}

#[test]
fn logins_share_the_only_refresh_token_that_the_provider_keeps() {
    let (node, mut provider) = with_provider(Home::new().up());
    provider.set_fault("one-token");
    let tokens = ["u1", "u1"].map(|subject| provider.log_in([node.api(); 2], subject).unwrap());
    let works = |token: &String| whoami(&node, token)["actor"] == "oidc:ann";

    provider.set_fault("away");
    until("both need a renewal", || !tokens.iter().any(works));
    provider.set_fault("one-token");
    for token in &tokens {
        until("it is renewed", || works(token));
    }
}

#[test]
fn a_mapping_yields_only_the_account_of_a_person() {
    let site = Site::start();
    let (node, mut provider) = with_provider(up(&site));
    admin(&node, "access allow oidc-group:lab --role submitter --map-user", "");
    write(&node, "bob", &provider.log_in([node.api(); 2], "u2").unwrap());
    assert_eq!(done(with(&node, "bob", "run", "id -u")), "5002\n");
    assert_eq!(with(&node, "bob", "whoami --json", "").json()["owner"], "bob");
    for name in ["root", "daemon", "nobody", "BOB", "5002", "stranger"] {
        provider.set_person(name, name, &["lab"]);
        let me = whoami(&node, &provider.log_in([node.api(); 2], name).unwrap());
        assert_eq!((&me["run_as"], &me["owner"]), (&json!([]), &json!(format!("oidc:{name}"))));
    }
}

#[test]
fn an_unverified_address_maps_to_a_user_and_can_be_denied() {
    let site = Site::start();
    // Her id is among those that systemd gives to dynamic users.
    site.change("dn: uid=eve,dc=lab\nchangetype: modify\nreplace: uidNumber\nuidNumber: 62000\n");
    let (node, mut provider) = with_provider(up(&site));
    let flags = "--client-id windlass --secret-file secret --user-claim preferred_username --user-domain example.org";
    admin(&node, &format!("access provider set {} {flags}", provider.issuer), "");
    admin(&node, "access allow oidc-group:lab --role submitter --map-user", "");

    provider.set_person("u3", "eve@example.org", &["lab"]);
    let token = provider.log_in([node.api(); 2], "u3").unwrap();
    until("she is mapped", || {
        let me = whoami(&node, &token);
        me["run_as"][0] == "eve" && me["subject"] == "u3"
    });
    until("it is audited", || admin(&node, "audit --json", "").contains("subject u3"));

    admin(&node, "access deny oidc:eve@example.org", "");
    assert_eq!(whoami(&node, &token)["status"], 401);
    assert!(provider.log_in([node.api(); 2], "u3").unwrap_err().contains("is denied"));
}

#[test]
fn two_people_of_one_name_are_two_owners() {
    let (node, mut provider) = with_provider(Home::new().up());
    provider.set_person("u2", "ann", &["ops"]);
    let tokens = ["u1", "u2"].map(|subject| provider.log_in([node.api(); 2], subject).unwrap());
    assert_eq!(
        tokens.each_ref().map(|token| whoami(&node, token)["owner"].clone()),
        ["oidc:ann", "oidc:ann+1"]
    );
    let denied = said(node.windlass(&words("access deny oidc:ann", "")));
    assert!(denied.contains("and not `oidc:ann+1`"), "{denied}");
    assert_eq!(tokens.map(|token| whoami(&node, &token)["status"] == 401), [true, false]);
}

#[test]
fn any_node_finishes_a_login_and_it_outlasts_a_restart() {
    let (node, provider) = with_provider(Home::new().up_with(&["--peer", "127.0.0.1:0"]));
    let worker = crate::node::join(&node, "true", "worker", &[]);
    let (_, begun) = call(worker.api(), "", "/v1/sign-on/begin", Some("{}"));
    let flow = json!({"flow": begun["flow"]}).to_string();
    assert_eq!(
        call(worker.api(), "", "/v1/sign-on/finish", Some(&flow)).1,
        json!({"login": null, "slow_down": false})
    );
    let token = provider.log_in([worker.api(), node.api()], "u1").unwrap();

    drop(worker);
    admin(&node, "down", "");
    let node = node.into_home().up();
    until("it works", || whoami(&node, &token)["actor"] == "oidc:ann");
    provider.confirm(begun["user_code"].as_str().unwrap(), "u1");
    assert_eq!(
        call(node.api(), "", "/v1/sign-on/finish", Some(&flow)).1["login"]["actor"],
        "oidc:ann"
    );
}

#[test]
fn a_provider_that_cannot_work_is_refused() {
    let (node, provider) = with_provider(Home::new().up());
    let issuer = &provider.issuer;
    for (rest, text) in [
        ("http://id.invalid".to_owned(), "needs `https://`"),
        (format!("{issuer}/"), "unexpected issuer"),
        (format!("{issuer}/.well-known/openid-configuration"), "before `/.well-known/`"),
        (format!("{issuer} --param state=1"), "one that Windlass sets"),
        (format!("{issuer} --user-domain example.org"), "the claim that you trust"),
        (format!("{issuer} --user-domain @example.org --user-claim upn"), "must be one domain"),
        (format!("{issuer} --provider-ca secret"), "no certificate"),
    ] {
        refused(
            node.windlass(&words(&format!("access provider set --client-id windlass {rest}"), "")),
            text,
        );
    }
    assert_eq!(call(node.api(), &node.token(), "/v1/access/provider", Some("{}")).0, 422);
    assert!(provider.log_in([node.api(); 2], "u1").is_ok());
    assert!(!admin(&node, "access ls --json", "").contains("sesame"));
}
