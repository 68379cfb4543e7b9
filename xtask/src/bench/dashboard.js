// What the benchmark of the dashboard does in the page. Each measurement returns milliseconds.

const find = (selector) => document.querySelector(selector);

/** Resolves after the next frame has been drawn. */
const drawn = () => new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));

function until(condition) {
  return new Promise((resolve) => {
    const look = () => condition() && resolve(observer.disconnect());
    const observer = new MutationObserver(look);
    observer.observe(document, { childList: true, subtree: true, characterData: true, attributes: true });
    look();
  });
}

async function timed(act, condition) {
  const begun = performance.now();
  await act();
  await until(condition);
  await drawn();
  return performance.now() - begun;
}

/** The work of a frame, without the wait for the display. */
async function frameWork(act) {
  await new Promise(requestAnimationFrame);
  const begun = performance.now();
  act();
  await new Promise((resolve) => setTimeout(resolve));
  return performance.now() - begun;
}

const isLoaded = () => find("h1") && !find("[aria-busy=true]");

const firstPaint = new Promise((resolve) => {
  const look = (entries) => {
    for (const { startTime } of entries.getEntriesByName("first-contentful-paint")) resolve(startTime);
  };
  new PerformanceObserver(look).observe({ type: "paint", buffered: true });
});

window.firstLoad = until(isLoaded)
  .then(drawn)
  .then(async () => ({
    ms: performance.now(),
    paintMs: await firstPaint,
    bytes: performance.getEntries().reduce((sum, entry) => sum + (entry.transferSize ?? 0), 0),
  }));

window.submit = async (job) => {
  const headers = {
    authorization: `Bearer ${JSON.parse(sessionStorage.login).token}`,
    "content-type": "application/json",
  };
  const response = await fetch("/v1/runs", { method: "POST", headers, body: JSON.stringify(job) });
  if (!response.ok) throw new Error(await response.text());
  return (await response.json()).run;
};

window.show = async (hash, selector, text = "") => {
  location.hash = "#/submit";
  await until(() => find("textarea"));
  return timed(
    () => location.assign(hash),
    () => find(selector)?.textContent.includes(text),
  );
};

window.change = async () => {
  await show("#/runs", "tbody");
  await new Promise((resolve) => setTimeout(resolve, 1200));
  const name = `new-${Date.now()}`;
  return timed(
    () => submit({ name, tasks: [{ command: ["true"] }] }),
    () => find("tbody").textContent.includes(name),
  );
};

/** The slower way, which is out to a pixel for each element. */
window.zoom = async () => {
  await frameWork(() => find("[aria-label='Zoom in']").click());
  return frameWork(() => find("[aria-label='Zoom out']").click());
};

window.jump = () =>
  frameWork(() => {
    const log = find(".log");
    log.scrollTop = Math.random() * log.scrollHeight;
    log.dispatchEvent(new Event("scroll"));
  });

window.search = (text) => {
  const [field, before] = [find("[name=search]"), location.hash];
  field.value = text;
  return timed(
    () => field.form.requestSubmit(),
    () => location.hash !== before && find(".marked"),
  );
};
