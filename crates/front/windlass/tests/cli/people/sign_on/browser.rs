//! The button in the dashboard.

use ::browser::Browser;
use anyhow::Result;

use super::*;

/// Goes from the dashboard's page for logins to the provider, and comes back as this subject.
fn sign_on(browser: &Browser, subject: &str) -> Result<()> {
    browser.until_shown("Use single sign-on")?;
    browser.click("Use single sign-on")?;
    browser.until_shown("Account")?;
    browser.fill("Account", subject)?;
    browser.click("Continue")
}

#[test]
fn a_login_comes_back_to_its_screen_and_ends_at_the_node() -> Result<()> {
    let ((node, _provider), browser) = (with_provider(Home::new().up()), Browser::start()?);
    browser.go(&format!("http://{}/ui/#/nodes", node.api()))?;
    sign_on(&browser, "u1")?;
    browser.until_shown("oidc:ann")?;
    browser.until(
        "location.hash === '#/nodes' && !location.search && document.title.includes('Nodes')",
    )?;
    browser.click("Log out")?;
    until("it has ended", || admin(&node, "audit", "").contains("log-out"));
    Ok(())
}

#[test]
fn the_answer_to_another_login_logs_nobody_in() -> Result<()> {
    let ((node, mut provider), browser) = (with_provider(Home::new().up()), Browser::start()?);
    browser.go(&format!("http://{}/ui/?code=planted&state=other", node.api()))?;
    browser.until_shown("was not begun in this tab")?;
    provider.set_fault("nonce");
    sign_on(&browser, "u1")?;
    browser.until_shown("it is for another login")
}
