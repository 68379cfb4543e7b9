// A task beside its graph: its attempts and its log.

import { link, linkWith } from "../../lib/route.js";
import { hasIndices } from "../../lib/tasks.js";
import { useValue } from "../../lib/value.js";
import { Failure, Name } from "../../parts/basics.js";
import { Output, useLines } from "../../parts/output.js";
import { Why } from "../../parts/why.js";
import { html, useLayoutEffect, useRef, useState } from "../../vendor/preact.js";
import { Attempts, TakenOver, useElementNames } from "./elements.js";

const WITHOUT_LINES = {
  loading: "Loading…",
  following: "No output so far.",
  cut: "The output cannot be read now; trying again.",
  complete: "No output.",
};

function Log({ run, task }) {
  const [lines, [follows, setFollows]] = [useLines(run.run, task.name), useState(true)];
  const state = useValue(lines.state);
  const elementName = useElementNames(run, [task]);
  const nameOf = (source) => elementName(source) + (source.attempt > 1 ? `#${source.attempt}` : "");
  const rows = { length: lines.texts.length, line: (row) => row };
  const hrefOf = (line) => link(["runs", run.run, "log"], { task: task.name, line });
  if (state instanceof Error) return html`<${Failure} error=${state} />`;
  if (!rows.length)
    return html`<p class="muted">${WITHOUT_LINES[state]}</p><${TakenOver} run=${run.run} task=${task.name} />`;
  return html`<${Output} ...${{ lines, rows, follows, setFollows, nameOf, hrefOf }} />`;
}

export function Panel({ run, task, state }) {
  const hasBegun = !["waiting", "queued", "skipped", "upstream_failed"].includes(state);
  const panel = useRef();
  // On a narrow screen it is below the graph.
  useLayoutEffect(() => panel.current.scrollIntoView({ block: "nearest" }), []);
  return html`<aside ref=${panel} class="card panel" aria-label="The chosen task">
    <header>
      <h3><a href=${link(["runs", run.run, "tasks", task.name])}><${Name} name=${task.name} /></a></h3>
      <a href=${linkWith({ task: "" })}>Close</a>
    </header>
    ${!hasBegun && html`<${Why} run=${run.run} select=${task.name} isFinal=${run.ended_at} />`}
    ${(hasBegun || hasIndices(task)) && html`<${Log} run=${run} task=${task} /><${Attempts} run=${run} select=${task.name} limit=${5} />`}
  </aside>`;
}
