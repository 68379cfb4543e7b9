// What has broken a run: the task, its item, its last lines, and what to do.

import { get } from "../../lib/api.js";
import { count, number, sum, UNSUCCESSFUL } from "../../lib/format.js";
import { describe } from "../../lib/items.js";
import { Lines } from "../../lib/lines.js";
import { useLive } from "../../lib/live.js";
import { link } from "../../lib/route.js";
import { Ago, Loaded, Message, Name, State } from "../../parts/basics.js";
import { Line } from "../../parts/output.js";
import { html } from "../../vendor/preact.js";
import { ranIn, useRunLive } from "./elements.js";

const [CAUSES_MAX, LINES_MAX, RANGES_MAX] = [3, 12, 6];

/** The tasks that have failed by themselves. Those that may fail count only if no other has. */
export function causesOf(run, tasks) {
  const failed = tasks.filter(({ counts }) => run.state !== "succeeded" && UNSUCCESSFUL.some((state) => counts[state]));
  const deciding = failed.filter((task) => !task.allow_failure);
  return deciding.length || !UNSUCCESSFUL.includes(run.state) ? deciding : failed;
}

/** The end of stderr, or of stdout if there is none. */
async function loadEnd(own, select) {
  const run = await ranIn(own, select);
  for (const stream of ["stderr", "stdout"]) {
    const { text, is_cut } = await get(["runs", run, "output", "end"], { select, stream });
    const lines = new Lines();
    lines.add({ data: text.trimEnd(), stream });
    const first = Math.max(is_cut && lines.texts.length > 1 ? 1 : 0, lines.texts.length - LINES_MAX);
    if (lines.texts.length) return { lines, first, stream };
  }
  return null;
}

function End({ run, select }) {
  return html`<${Loaded} live=${useLive(() => loadEnd(run, select), [run, select], { isFinal: () => true })}>
    ${(end) => {
      if (!end) return html`<p class="muted">It has no output.</p>`;
      const { lines, first, stream } = end;
      return html`${stream === "stdout" && html`<p class="muted">There is nothing on stderr. The end of stdout:</p>`}
        <pre class="code end" role="group" aria-label=${`The end of ${stream}`}>
          ${lines.texts.slice(first).map((_, at) => Line({ lines, line: first + at }))}
        </pre>`;
    }}
  <//>`;
}

/** Elements that have failed alike; the first stands for all. */
export function Cause({ run, group, hasAdvice, isHidden }) {
  const { id, task, state, count: elements, items = [], reasons, since } = group;
  const index = id.endsWith("]") && group.elements[0][0];
  const select = index === false ? task : `${task}[${index}]`;
  const item = items.find((one) => one.index === index)?.item;
  const range = ([first, last]) =>
    html` <a href=${link(["runs", run, "tasks", task], { index: first })}>${first}${last > first && `–${last}`}</a>,`;
  const ranges = [...group.elements.slice(0, RANGES_MAX).map(range), group.elements.length > RANGES_MAX && " …"];
  return html`<div class="cause">
    <h2><a href=${link(["runs", run, "tasks", task], { index })}><${Name} name=${select} /></a> <${State} state=${state} />${since && html` <small><${Ago} at=${since} /></small>`}</h2>
    ${item && html`<p>Item: <code>${describe(item)}</code></p>`}
    <p><${Message} text=${reasons[0].text} /></p>
    ${!isHidden && html`<${End} run=${run} select=${select} />`}
    <p>
      ${!isHidden && html`<a href=${link(["runs", run, "log"], { task, index })}>Whole log</a>`}
      ${elements > 1 && html` · ${count(elements, "element")} ended in this way:${ranges} <a href=${link(["runs", run, "tasks", task], { state })}>all</a>`}
    </p>
    ${hasAdvice && html`<p class="muted">What to do: <${Message} text=${reasons[0].change.replace("nothing, it is final; ", "")} /></p>`}
  </div>`;
}

export function Failures({ run, tasks, causes }) {
  const names = causes.slice(0, CAUSES_MAX).map(({ name }) => name);
  const load = async () => {
    const whys = await Promise.all(names.map((select) => get(["runs", run.run, "why"], { select })));
    const groups = whys.flatMap((why) => why.groups).filter(({ state }) => UNSUCCESSFUL.includes(state));
    return groups.sort((one, other) => Date.parse(one.since) - Date.parse(other.since)).slice(0, CAUSES_MAX);
  };
  const behind = tasks.filter(({ state }) => state === "upstream_failed").length;
  const failed = sum(causes.flatMap(({ counts }) => UNSUCCESSFUL.map((state) => counts[state] ?? 0)));
  return html`<section class="card broken" aria-label="What has failed">
    <${Loaded} live=${useRunLive(run, load, names)}>
      ${(groups) => {
        const more = failed - sum(groups.map((group) => group.count));
        return html`${groups.map((group, at) => html`<${Cause} key=${at} run=${run.run} group=${group} hasAdvice=${!at} isHidden=${run.details_hidden} />`)}
          ${more > 0 && html`<p><b>${number(more)} more</b> ${more === 1 ? "has" : "have"} failed, and ${more === 1 ? "is" : "are"} among the attempts below.</p>`}
          ${behind > 0 && html`<p><${State} state="upstream_failed" text=${count(behind, "task")} /> behind ${failed === 1 ? "it" : "them"} did not run.</p>`}`;
      }}
    <//>
  </section>`;
}
