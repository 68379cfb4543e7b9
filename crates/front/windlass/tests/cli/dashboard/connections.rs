//! Many windows, a node that is killed, and logins that end.

use super::*;
use crate::jobs::write;
use crate::node::{Home, unique_addr};

#[test]
fn ten_windows_follow_a_log_through_a_restart_and_end_together() -> Result<()> {
    let node = Home::new().up_at(unique_addr());
    let script =
        "for step in 1 2 3; do echo step$step; until test -e go$step; do sleep 0.1; done; done";
    windlass(&node, "run -d", script);
    let token = windlass(&node, "token create eve --role viewer", "");
    let link =
        String::from_utf8(node.command(&["ui"]).env("WINDLASS_TOKEN", token).output()?.stdout)?;
    let browser = Browser::start()?;
    browser.go(link.trim())?;
    browser.until_shown("Latest runs")?;
    let mut windows = Vec::new();
    for _ in 0..9 {
        windows.push(browser.new_window()?);
        browser.go(&at(&node, "runs/1/log"))?;
        browser.until_shown("step1")?;
    }
    let in_each = |expression: &str| {
        windows.iter().try_for_each(|window| {
            browser.switch_to(window).and_then(|()| browser.until(expression))
        })
    };
    let (api, home) = (node.api().parse()?, node.crash());
    in_each("document.body.innerText.includes('The connection is lost')")?;
    std::fs::write(home.path().join("go1"), "")?;
    let node = home.up_at(api);
    write(&node, "go2", "");
    write(&node, "go3", "");
    in_each(
        "[...document.querySelectorAll('.log span')].map((line) => line.innerText).join() === 'step1,step2,step3'",
    )?;
    in_each(
        "document.querySelector('.heading [data-state=succeeded]') && !document.querySelector('.banner p')",
    )?;

    windlass(&node, "token revoke eve", "");
    in_each("document.body.innerText.includes('Your login has ended.')")?;
    browser.go(link.trim())?;
    browser.until_shown("This link has been used, or has expired.")
}
