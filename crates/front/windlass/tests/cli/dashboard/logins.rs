//! Tickets and logins, and what is served without either.

use super::*;
use crate::node::{Home, join, unique_addr, until};

fn ticket(node: &Node, flags: &str) -> String {
    windlass(node, format!("ui {flags}").trim(), "").split_once("ticket=").unwrap().1.to_owned()
}

fn log_in(api: &str, ticket: &str) -> String {
    let (status, login) = call(api, ticket, "/v1/logins", Some("{}"));
    assert_eq!(status, 201, "{login}");
    login["token"].as_str().unwrap().to_owned()
}

fn status(api: &str, token: &str) -> u16 {
    call(api, token, "/v1/runs", None).0
}

#[test]
fn a_ticket_gives_one_login_and_nothing_else() {
    let node = Home::new().up_at(unique_addr());
    let (api, ticket) = (node.api().to_owned(), ticket(&node, ""));
    assert_eq!(status(&api, &ticket), 401);
    let login = log_in(&api, &ticket);
    for again in [&ticket, &login, &node.token()] {
        assert_eq!(call(&api, again, "/v1/logins", Some("{}")).0, 401);
    }
    assert_eq!(call(&api, &login, "/v1/tickets", Some("{}")).0, 403);
    assert_eq!(call(&api, &login, "/v1/runs", Some("tasks: [{script: 'true'}]")).0, 201);
    let job = node.windlass(&["status", "1", "--json"]).json()["job"].take();
    assert_eq!([&job["owner"], &job["actor"]], ["ann", "user:ann"]);

    let longer = log_in(&api, &self::ticket(&node, "--expires 7d"));
    let [(_, mac), (claims, _)] = [&login, &longer].map(|text| text.split_once('.').unwrap());
    assert_eq!(status(&api, &format!("{claims}.{mac}")), 401);

    let home = node.crash();
    let node = home.up_at(api.parse().unwrap());
    assert_eq!(status(&api, &login), 200);
    let home = node.crash();
    std::fs::remove_file(home.path().join("data/token")).unwrap();
    let _node = home.up_at(api.parse().unwrap());
    assert_eq!(status(&api, &login), 401, "it ends with the token that it came from");
}

#[test]
fn a_login_has_the_rights_of_its_token_until_either_ends() {
    let node = Home::new().up();
    let (api, token) = (node.api(), windlass(&node, "token create eve --role viewer", ""));
    let ticket = |body| {
        call(api, &token, "/v1/tickets", Some(body)).1["ticket"].as_str().unwrap().to_owned()
    };
    let (login, unused) = (log_in(api, &ticket("{}")), ticket("{}"));
    assert_eq!((status(api, &login), call(api, &login, "/v1/tokens", None).0), (200, 403));

    // A ticket that has expired before it is used does not give a login at all.
    let short = until(|| {
        let (_, login) = call(api, &ticket(r#"{"lasts_ms": 1000}"#), "/v1/logins", Some("{}"));
        login["token"].as_str().map(str::to_owned)
    });
    let late = ticket(r#"{"lasts_ms": 1000}"#);
    let later = until(|| {
        call(api, &ticket(r#"{"lasts_ms": 1000}"#), "/v1/logins", Some("{}")).1["token"]
            .as_str()
            .map(str::to_owned)
    });
    // The stream ends with the login.
    call(api, &later, "/v1/changes", None);
    assert_eq!((status(api, &short), call(api, &late, "/v1/logins", Some("{}")).0), (401, 401));

    windlass(&node, "token revoke eve", "");
    assert_eq!((status(api, &login), call(api, &unused, "/v1/logins", Some("{}")).0), (401, 401));
}

#[test]
fn a_node_that_only_works_serves_the_dashboard() -> Result<()> {
    let node = Home::new().up_with(&["--peer", "127.0.0.1:0"]);
    let worker = join(&node, "true", "worker", &[]);
    let api = worker.ready["api"].as_str().unwrap();
    let token = windlass(&node, "token create eve --role viewer", "");
    let link = node.command(&["ui", "--node", api]).env("WINDLASS_TOKEN", &token).output()?;
    let browser = Browser::start()?;
    browser.go(String::from_utf8(link.stdout)?.trim())?;
    browser.until_shown("2 of 2")?;
    windlass(&node, "run --name seen-there -- true", "");
    browser.until_shown("seen-there")?;
    assert!(browser.run("return location.host", &[])? == api);
    assert_eq!(status(api, &log_in(node.api(), &ticket(&node, ""))), 401);
    Ok(())
}

#[test]
fn the_browser_that_is_opened_has_no_ticket_among_its_arguments() {
    let node = Home::new().up();
    crate::jobs::write(
        &node,
        "browser",
        "#!/bin/sh\n{ echo \"$@\"; stat -c %a \"$1\"; cat \"$1\"; } > new; mv new opened",
    );
    let browser = node.home().path().join("browser");
    std::fs::set_permissions(&browser, std::os::unix::fs::PermissionsExt::from_mode(0o755))
        .unwrap();
    // Another test's child may still have the script open for writing.
    until(|| {
        node.command(&["ui", "--open"])
            .env("BROWSER", &browser)
            .output()
            .unwrap()
            .status
            .success()
            .then_some(())
    });
    let opened = until(|| std::fs::read_to_string(node.home().path().join("opened")).ok());
    let [args, mode, page] = opened.lines().collect::<Vec<_>>()[..] else { panic!("{opened}") };
    assert!(!args.contains("ticket") && mode == "600", "{opened}");
    log_in(node.api(), page.split_once("ticket=").unwrap().1.trim_end_matches("\">"));
}
