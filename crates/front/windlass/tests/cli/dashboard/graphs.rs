//! How graphs are folded, laid out and explored.

use browser::ENTER;

use super::*;
use crate::jobs::write;
use crate::node::Home;

/// Lays out random graphs in both directions, and returns what overlaps.
const OVERLAPS: &str = "
const [{ fold }, { layout }] = await Promise.all([import('./lib/fold.js'), import('./lib/layout.js')]);
let seed = 1;
const below = (bound) => (seed = (seed * 48271) % 2147483647) % bound;
const path = document.body.appendChild(document.createElementNS('http://www.w3.org/2000/svg', 'svg'))
    .appendChild(document.createElementNS('http://www.w3.org/2000/svg', 'path'));
const faults = [];
for (const count of [2, 7, 20, 38, 90]) {
    const name = (at) => `${'abcdefghijk'[at % 11]}${at}`;
    const needs = (at) => Array.from({ length: at && below(3) }, () => name(at - 1 - below(Math.min(at, 25))));
    const tasks = Array.from({ length: count }, (_, at) => ({ name: name(at), needs: needs(at) }));
    const boxes = fold(tasks, () => count % 2).map((box) => Object.assign(box, { width: 124 + 2 * below(90), height: 40 }));
    for (const isDown of [false, true]) {
        const { places, edge, width, height } = layout(boxes, isDown);
        const all = [...places.values()];
        const covering = (x, y, right = x, bottom = y) =>
            all.filter((one) => right > one.x + 1 && x < one.x + one.width - 1 && bottom > one.y + 1 && y < one.y + one.height - 1);
        for (const box of boxes) {
            const { x, y, width: wide, height: high } = places.get(box);
            if (x < 0 || y < 0 || x + wide > width || y + high > height) faults.push(`${box.key} is outside`);
            if (covering(x, y, x + wide, y + high).length > 1) faults.push(`${box.key} is covered`);
            for (const parent of box.parents) {
                if (parent.level >= box.level) faults.push(`${box.key} is not behind ${parent.key}`);
                path.setAttribute('d', edge(parent, box));
                const points = Array.from({ length: 40 }, (_, at) => path.getPointAtLength((path.getTotalLength() * at) / 39));
                if (points.some(({ x, y }) => covering(x, y).length)) faults.push(`${parent.key} to ${box.key} crosses a box`);
            }
        }
    }
}
return faults;";

#[test]
fn no_edge_crosses_a_box_and_names_lose_only_what_they_share() -> Result<()> {
    let node = Home::new().up();
    let browser = logged_in(&node)?;
    assert_eq!(browser.run(OVERLAPS, &[])?, json!([]));
    let short = "const { shortener } = await import('./lib/tasks.js'); return arguments[0].map(shortener(arguments[0]))";
    for (names, expected) in [
        ("etl.load etl.list", "load list"),
        ("extract_orders extract_users", "orders users"),
        ("job_1 job_2", "job_1 job_2"),
        ("add_ID01 add_ID02", "add_ID01 add_ID02"),
        ("step.1 step.2", "step.1 step.2"),
        ("load load_all", "load load_all"),
        (
            "CORE.MAIN.PREPARE_GENOME.GET_RESTRICTION_FRAGMENTS_3 CORE.MAIN.QC_7",
            "GET_RESTRICTION_FRAGMENTS_3 QC_7",
        ),
        (
            "main.europe_and_the_middle_east.load main.us.load",
            "europe_and_the_middle_east.load us.load",
        ),
    ] {
        let [names, expected] = [names, expected].map(|all| Value::from_iter(all.split(' ')));
        assert_eq!(browser.run(short, &[names])?, expected);
    }
    Ok(())
}

#[test]
fn a_fold_opens_a_task_is_found_and_a_click_shows_its_log() -> Result<()> {
    let node = Home::new().up();
    let task = |at| format!("- {{name: part_{at}, needs: [first], runner: noop}}\n");
    let tasks: String = (1..=500).map(task).collect();
    write(
        &node,
        "wide.yaml",
        &format!("tasks:\n- {{name: first, script: 'echo at first'}}\n{tasks}"),
    );
    windlass(&node, "run --file wide.yaml", "");
    let browser = logged_in(&node)?;
    browser.go(&at(&node, "runs/1"))?;
    let boxes =
        "[...document.querySelectorAll('.box text')].map((text) => text.textContent).join()";
    browser.until(&format!("{boxes} === 'first,succeeded,part ×500,500 succeeded'"))?;
    browser.run("document.querySelector('a.box').focus()", &[])?;
    browser.press(ENTER)?;
    browser.until("/at first.*exit code 0/s.test(document.querySelector('.panel')?.innerText)")?;
    browser.click("Close")?;

    let in_view = |task: &str| {
        format!(
            "((box, frame) => box && box.top >= frame.top && box.bottom <= frame.bottom && box.left >= frame.left && box.right <= frame.right)(
                ...['.graph a[href$=\"={task}\"]', '.graph'].map((one) => document.querySelector(one)?.getBoundingClientRect()))"
        )
    };
    browser.run("document.querySelector('g.box').focus()", &[])?;
    browser.press(ENTER)?;
    browser.until(&format!(
        "{} && document.querySelectorAll('.box').length < 100",
        in_view("part_250")
    ))?;
    browser.fill("Find a task", &format!("T_499{ENTER}"))?;
    browser.until(&in_view("part_499"))?;
    browser.click("Fit")?;
    browser.until(&format!("{} && {}", in_view("part_1"), in_view("part_500")))?;
    assert_eq!(browser.errors()?, NO_ERRORS);
    Ok(())
}

#[test]
fn the_timeline_marks_the_tasks_that_the_end_has_waited_for() -> Result<()> {
    let node = Home::new().up();
    let file = "tasks:
  - {name: quick, script: 'true'}
  - {name: start, script: 'true'}
  - {name: aside, script: 'true', needs: [quick]}
  - {name: slow, script: 'until test -e done; do sleep 0.05; done; sleep 0.05', needs: [start]}
  - {name: end, script: 'true', needs: [quick, slow]}";
    write(&node, "job.yaml", file);
    windlass(&node, "run -d --file job.yaml", "");
    windlass(&node, "wait 1/aside", "");
    write(&node, "done", "");
    windlass(&node, "wait 1", "");
    let browser = logged_in(&node)?;
    browser.go(&at(&node, "runs/1/timeline"))?;
    browser.until("[...document.querySelectorAll('.critical a')].map((one) => one.innerText).join() === 'start,slow,end'")?;
    browser.click("Only the critical path")?;
    browser.until("document.querySelectorAll('.gantt li').length === 3")
}
