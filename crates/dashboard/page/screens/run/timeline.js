// When each task ran, as a Gantt chart in which long gaps are shortened.

import { get } from "../../lib/api.js";
import { count, duration, time, words } from "../../lib/format.js";
import { timeScale } from "../../lib/layout.js";
import { link } from "../../lib/route.js";
import { now, useValue } from "../../lib/value.js";
import { Empty, Loaded } from "../../parts/basics.js";
import { html } from "../../vendor/preact.js";
import { useRunLive } from "./elements.js";

const ROWS_MAX = 2500;
const LABELLED_GAPS_MAX = 8;

function Chart({ run, tasks }) {
  const read = ({ started_at, ended_at, state }) => ({
    start: Date.parse(started_at),
    end: ended_at ? Date.parse(ended_at) : Math.max(Date.now(), Date.parse(started_at)),
    state,
  });
  const all = tasks.map(({ task, spans }) => ({ task, spans: spans.map(read) }));
  const rows = all.sort((a, b) => a.spans[0].start - b.spans[0].start).slice(0, ROWS_MAX);
  if (!rows.length) return html`<${Empty}>Nothing has started.<//>`;
  const { first, last, gaps, place } = timeScale(rows.flatMap(({ spans }) => spans));
  const across = ({ start, end }) => ({
    left: `${100 * place(start)}%`,
    width: `${100 * (place(end) - place(start))}%`,
  });
  const describe = ({ start, end, state }) => `${words(state)}, ${duration(end - start)} from ${time(start)}`;
  const row = ({ task, spans }) => html`<li key=${task}>
    <a href=${link(["runs", run, "tasks", task])}>${task}</a>
    <div role="img" aria-label=${spans.map(describe).join("; ")}>
      ${spans.map((span) => html`<i data-state=${span.state} title=${describe(span)} style=${across(span)} />`)}
    </div>
    <small>${duration(spans.at(-1).end - spans[0].start)}</small>
  </li>`;
  const idle = gaps.slice(0, LABELLED_GAPS_MAX).map(({ start, end }) => duration(end - start));
  return html`<div class="axis"><span>${time(first)}</span><span>${duration(last - first)} in all</span></div>
    <div class="gantt">
      <div class="gaps">${gaps.map((gap) => html`<span style=${across(gap)} />`)}</div>
      <ol>${rows.map(row)}</ol>
    </div>
    ${
      gaps.length > 0 &&
      html`<p class="muted">Hatched and shortened: ${count(gaps.length, "gap")} in which nothing
      ${" "}ran (${idle.join(", ")}${gaps.length > idle.length && ", …"}).</p>`
    }
    ${all.length > rows.length && html`<${Empty}>${count(all.length - rows.length, "later task")} not drawn.<//>`}`;
}

function Growing(props) {
  useValue(now);
  return Chart(props);
}

export function Timeline({ detail: { run } }) {
  return html`<${Loaded} live=${useRunLive(run, () => get(["runs", run.run, "timeline"]))}>
    ${({ tasks }) => html`<${run.ended_at ? Chart : Growing} run=${run.run} tasks=${tasks} />`}
  <//>`;
}
