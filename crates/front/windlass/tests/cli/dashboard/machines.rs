//! What tasks run on: GPUs, containers, and the machines of a pool.

use testkit::pools::LocalMachines;

use super::*;
use crate::containers::engine::Engine;
use crate::jobs::write;
use crate::node::Home;

/// Waits until the page has a fact with this name and value.
fn until_fact(browser: &Browser, name: &str, value: &str) -> Result<()> {
    browser.until(&format!(
        "[...document.querySelectorAll('.facts dt')].some((name) =>
            name.textContent === {} && name.nextSibling.textContent.trim().includes({}))",
        json!(name),
        json!(value)
    ))
}

#[test]
fn a_held_gpu_and_the_image_of_a_container_are_shown() -> Result<()> {
    let (engine, home) = (Engine::start(&[]), Home::new());
    let devices = home.path().join("dev");
    std::fs::create_dir(&devices)?;
    for (name, target) in [("nvidia0", "/dev/zero"), ("nvidia1", "/dev/full")] {
        std::os::unix::fs::symlink(target, devices.join(name))?;
    }
    let node = engine.node(home, &["--device-dir", devices.to_str().unwrap()]);
    let browser = logged_in(&node)?;

    windlass(&node, "run -d --gpus 1", "exec sleep 600");
    browser.go(&at(&node, "nodes"))?;
    browser.until_shown("GPUs reserved")?;
    browser.click("alpha")?;
    until_fact(&browser, "GPUs reserved", "1 of 2")?;
    browser.click("1/main")?;
    until_fact(&browser, "Reserves", "1 GPU")?;
    windlass(&node, "cancel 1", "");
    browser.go(&at(&node, "nodes/alpha"))?;
    until_fact(&browser, "GPUs reserved", "0 of 2")?;

    browser.go(&at(&node, "submit"))?;
    browser.fill("Command", "test -e /usr || echo $((6 * 7)) inside")?;
    browser.fill("Image", "tool")?;
    browser.until_shown("can run now on alpha")?;
    browser.click("Run")?;
    until_fact(&browser, "Image", "tool (sha256:")?;
    browser.until("document.querySelector('.heading [data-state=succeeded]')")?;
    browser.click("Log")?;
    browser.until_shown("42 inside")?;
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

#[test]
fn a_machine_of_a_pool_starts_and_then_runs_its_task() -> Result<()> {
    let home = Home::new();
    let bin = home.path().join("bin");
    // Its machines boot until the file `go` exists.
    let provider = r#"test $1 = start || exec windlass-provider-local "$@"
        { echo "until test -e $HOME/go; do sleep 0.1; done"; cat; } | windlass-provider-local "$@""#;
    testkit::write_script(&bin.join("windlass-provider-gated"), provider);
    let (path, peer) = (testkit::pools::path(&bin), testkit::unique_addr().to_string());
    let node = home.up_with_env(&[("PATH", &path), ("WINDLASS_UP_PEER", &peer)]);
    let _machines = LocalMachines(node.home().path().join("state/windlass-pools"));
    let browser = logged_in(&node)?;

    windlass(&node, "pool add spare --provider gated --max 1 --cpus 1 --memory 1GiB", "");
    browser.go(&at(&node, "nodes"))?;
    browser.until_shown("It has no machine now.")?;
    windlass(&node, "run -d --constraint pool=spare", "echo $((6 * 7))nd line; exec sleep 600");
    until_fact(&browser, "Machines", "1, of 0 to 1")?;
    browser.until("document.querySelector('section tbody [data-state=starting]')")?;

    write(&node, "go", "");
    let machine = "document.querySelector('section tbody tr:has([data-state=joined]) a')";
    browser.until(machine)?;
    browser.run(&format!("{machine}.click()"), &[])?;
    until_fact(&browser, "Labels", "pool=spare")?;
    browser.until("document.querySelector('tbody [data-state=running]')")?;
    browser.click("1/main")?;
    browser.click("Log")?;
    browser.until_shown("42nd line")?;
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}
