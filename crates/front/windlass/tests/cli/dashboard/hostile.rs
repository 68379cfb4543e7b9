//! Texts that would like to be markup, and a page that would like to use the dashboard.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

use super::*;
use crate::node::Home;

const MARKUP: &str =
    "<img src=x onerror=alert(1)><a href=//127.0.0.1:1/>link</a><script>alert(2)</script>";

#[test]
fn what_users_write_stays_text() -> Result<()> {
    let node = Home::new().up();
    let script = format!(
        "printf '\\033[31m\\033[2J{MARKUP}\\342\\200\\256 http://127.0.0.1:1/\\n'; sleep 600"
    );
    done(node.windlass(&[
        "run",
        "-d",
        "--label",
        &format!("a={MARKUP}"),
        "--",
        "sh",
        "-c",
        &script,
    ]));
    let browser = logged_in(&node)?;
    browser.go(&at(&node, "runs/1/log"))?;
    browser.until_shown(&format!("\u{241b}[2J{MARKUP}\\u{{202e}} http://127.0.0.1:1/"))?;
    done(node.windlass(&["cancel", "1", "--reason", MARKUP]));
    let unknown = format!("jobs/{}", MARKUP.replace('/', "%2F"));
    for screen in [
        "runs/1/log",
        "runs/1",
        "runs/1/tasks/main",
        "runs/1/specification",
        "runs",
        "audit",
        &unknown,
    ] {
        browser.go(&at(&node, screen))?;
        browser.until("!document.querySelector('[aria-busy=true]')")?;
        browser.until_shown(MARKUP)?;
        let made = "return document.querySelectorAll('main :is(img, script, a:not([href^=\"#\"]))').length";
        assert_eq!(browser.run(made, &[])?, 0, "{screen}");
    }
    let hosts = "return [...new Set(performance.getEntriesByType('resource').map(({ name }) => new URL(name).host))]";
    assert_eq!(browser.run(hosts, &[])?, json!([node.api()]));
    assert_eq!(browser.errors()?, NO_ERRORS);
    // Nor would a mistake in a screen get through.
    assert!(browser.run("document.body.innerHTML = '<b>'", &[]).is_err());
    Ok(())
}

#[test]
fn titles_questions_items_results_and_artifacts_stay_text_or_images() -> Result<()> {
    let node = Home::new().up();
    let svg = "<svg xmlns='http://www.w3.org/2000/svg' width='30' height='20' onload='top.ran = true'><script>top.ran = true</script></svg>";
    let script = r#"echo "$WINDLASS_ITEM" | tee page.html "$WINDLASS_RESULT" >&2; echo "$SVG" > plot.svg; test $WINDLASS_INDEX = 1"#;
    let tasks = json!([
        { "name": "main", "each": [MARKUP, MARKUP], "env": { "SVG": svg }, "script": script, "artifacts": ["page.html", "plot.svg"] },
        { "name": "ask", "approval": MARKUP },
    ]);
    crate::jobs::write(&node, "job.yaml", &json!({ "title": MARKUP, "tasks": tasks }).to_string());
    windlass(&node, "run -d --file job.yaml", "");
    node.windlass(&["wait", "1/main"]);
    let browser = logged_in(&node)?;
    let page = "artifacts?of=main[1]&path=page.html";
    for (screen, place) in [
        ("", ".cause"),
        ("", ".asking"),
        ("?task=main", ".panel"),
        ("/results", ".sheet"),
        (&format!("/{page}"), ".code"),
    ] {
        browser.go(&at(&node, &format!("runs/1{screen}")))?;
        browser.until(&format!(
            "document.querySelector('{place}')?.innerText.includes({})",
            json!(MARKUP)
        ))?;
        let made = "return document.querySelectorAll('main :is(img, script, a:not([href^=\"#\"]))').length";
        assert_eq!(browser.run(made, &[])?, 0, "{screen}");
    }
    browser.click("plot.svg")?;
    browser.until("document.querySelector('img.artifact')?.naturalWidth === 30")?;
    let seen =
        "return [window.ran ?? false, new URL(document.querySelector('img.artifact').src).origin]";
    assert_eq!(browser.run(seen, &[])?, json!([false, "null"]));

    let saved = node.home().path().join("saved");
    browser.devtools(
        "Browser.setDownloadBehavior",
        &json!({ "behavior": "allow", "downloadPath": saved }),
    )?;
    browser.click("Download page.html")?;
    crate::node::until(|| {
        std::fs::read_to_string(saved.join("page.html")).ok().filter(|text| text.trim() == MARKUP)
    });
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

#[test]
fn another_page_of_the_same_machine_can_neither_read_nor_do_anything() -> Result<()> {
    let node = Home::new().up();
    let browser = logged_in(&node)?;
    let token = browser.run("return JSON.parse(sessionStorage.login).token", &[])?;
    let other = TcpListener::bind("127.0.0.1:0")?;
    let page = format!("http://{}/", other.local_addr()?);
    std::thread::spawn(move || {
        for mut stream in other.incoming().flatten() {
            std::thread::spawn(move || {
                let _ = stream.read(&mut [0; 8192]);
                stream
                    .write_all(b"HTTP/1.0 200 OK\r\nContent-Type: text/html\r\n\r\n<p>another page")
            });
        }
    });
    browser.new_window()?;
    browser.go(&page)?;
    let attempts = "const [node, token] = arguments;
        const post = { method: 'POST', body: 'tasks: [{script: \"true\"}]' };
        const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/yaml' };
        const frame = Object.assign(document.createElement('iframe'), { src: `${node}/ui/` });
        const framed = new Promise((resolve) => { frame.onload = resolve; });
        document.body.append(frame);
        const tries = await Promise.allSettled([
            fetch(`${node}/v1/runs`, { headers }),
            fetch(`${node}/v1/runs`, { ...post, headers }),
            fetch(`${node}/v1/runs`, { ...post, mode: 'no-cors' }).then((one) => one.ok || Promise.reject()),
            import(`${node}/ui/lib/login.js`),
            framed.then(() => frame.contentWindow.sessionStorage.login),
        ]);
        return [tries.map(({ status }) => status).filter((status) => status !== 'rejected'), sessionStorage.length, document.cookie];";
    let seen = browser.run(attempts, &[format!("http://{}", node.api()).into(), token])?;
    assert_eq!(seen, json!([[], 0, ""]));
    assert!(browser.errors()?.iter().any(|error| error.contains("frame-ancestors")));
    assert_eq!(node.windlass(&["ps", "--all", "--json"]).json()["runs"], json!([]));

    // A link to the dashboard works from anywhere, but not under another name.
    browser.run("location.href = arguments[0]", &[at(&node, "").into()])?;
    browser.until_shown("Latest runs")?;
    let (mut stream, mut answer) = (TcpStream::connect(node.api())?, String::new());
    stream.write_all(b"GET /ui/ HTTP/1.1\r\nHost: evil.example\r\nConnection: close\r\n\r\n")?;
    stream.read_to_string(&mut answer)?;
    assert!(answer.starts_with("HTTP/1.1 403"), "{answer}");
    Ok(())
}
