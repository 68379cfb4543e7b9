// Searches the output of a job's runs, on the nodes that store it.

import { request } from "../../lib/api.js";
import { count, occasion } from "../../lib/format.js";
import { Lines } from "../../lib/lines.js";
import { useLive } from "../../lib/live.js";
import { link } from "../../lib/route.js";
import { Filter, Loaded, Section } from "../../parts/basics.js";
import { Line } from "../../parts/output.js";
import { html } from "../../vendor/preact.js";

const LINES_MAX = 20;
/** How much is read of one run's matches, as JSON. */
const CHARACTERS_MAX = 500_000;

/** The first matching lines of a run, and whether there are more. */
async function matchesOf(run, grep) {
  const response = await request(
    ["runs", run.run, "output"],
    { grep },
    { headers: { accept: "application/x-ndjson" } },
  );
  const [reader, lines] = [response.body.pipeThrough(new TextDecoderStream()).getReader(), new Lines()];
  let [rest, read] = ["", 0];
  while (lines.texts.length <= LINES_MAX && read < CHARACTERS_MAX) {
    const { value, done } = await reader.read();
    if (done) return { run, lines, hasMore: lines.texts.length > LINES_MAX };
    const rows = (rest + value).split("\n");
    [rest, read] = [rows.pop(), read + value.length];
    for (const row of rows) lines.add(JSON.parse(row));
  }
  await reader.cancel();
  return { run, lines, hasMore: true };
}

async function search(runs, grep) {
  const found = [];
  for (const { run } of runs.filter(({ run }) => !run.details_hidden)) found.push(await matchesOf(run, grep));
  return found.filter(({ lines }) => lines.texts.length > 0);
}

function Found({ runs, grep }) {
  const live = useLive(() => search(runs, grep), [runs.length, grep], { isFinal: () => true });
  const one = ({ run, lines, hasMore }) => html`<div class="matches">
    <a href=${link(["runs", run.run, "log"], { filter: grep, expression: true })}><b>${run.run}</b> ${occasion(run)}</a>
    <pre>${lines.texts.slice(0, LINES_MAX).map((_, line) => html`<div>${Line({ lines, line })}</div>`)}${hasMore && "…"}</pre>
  </div>`;
  return html`<${Loaded} live=${live}>
    ${(found) => html`<p class="muted" role="status">Found in ${found.length} of ${count(runs.length, "run")}.</p>${found.map(one)}`}
  <//>`;
}

export const OutputSearch = ({ runs, grep }) => html`<${Section} title="Output">
  <search class="filters"><${Filter} label="Search the runs shown" name="grep" placeholder="a regular expression" wide /></search>
  ${grep && html`<${Found} runs=${runs} grep=${grep} />`}
<//>`;
