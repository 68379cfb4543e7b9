// When each task ran, as a Gantt chart in which long gaps are shortened.

import { get } from "../../lib/api.js";
import { count, duration, time, words } from "../../lib/format.js";

import { link } from "../../lib/route.js";
import { shortener } from "../../lib/tasks.js";
import { criticalPath, timeScale } from "../../lib/times.js";
import { now, useValue } from "../../lib/value.js";
import { Empty, Filter, Loaded } from "../../parts/basics.js";
import { html } from "../../vendor/preact.js";
import { useRunLive } from "./elements.js";

const ROWS_MAX = 2500;
const LABELLED_GAPS_MAX = 8;

function Chart({ run, job, tasks, isOnlyCritical }) {
  const read = ({ started_at, ended_at, state }) => ({
    start: Date.parse(started_at),
    end: ended_at ? Date.parse(ended_at) : Math.max(Date.now(), Date.parse(started_at)),
    state,
  });
  const all = tasks.map(({ task, spans }) => ({ task, spans: spans.map(read) }));
  const critical = criticalPath(job, new Map(all.map(({ task, spans }) => [task, spans.at(-1).end])));
  const [isCritical, short] = [(task) => all.length > 1 && critical.has(task), shortener(all.map(({ task }) => task))];
  const wanted = isOnlyCritical ? all.filter(({ task }) => critical.has(task)) : all;
  const rows = wanted.sort((a, b) => a.spans[0].start - b.spans[0].start).slice(0, ROWS_MAX);
  if (!rows.length) return html`<${Empty}>Nothing has started.<//>`;
  const { first, last, gaps, place } = timeScale(rows.flatMap(({ spans }) => spans));
  const across = ({ start, end }) => ({
    left: `${100 * place(start)}%`,
    width: `${100 * (place(end) - place(start))}%`,
  });
  const describe = ({ start, end, state }) => `${words(state)}, ${duration(end - start)} from ${time(start)}`;
  const row = ({ task, spans }) => html`<li key=${task} class=${isCritical(task) && "critical"}>
    <a href=${link(["runs", run, "tasks", task])} title=${task}>${short(task)}</a>
    <div role="img" aria-label=${spans.map(describe).join("; ") + (isCritical(task) ? "; on the critical path" : "")}>
      ${spans.map((span) => html`<i data-state=${span.state} title=${describe(span)} style=${across(span)} />`)}
    </div>
    <small>${duration(spans.at(-1).end - spans[0].start)}</small>
  </li>`;
  const idle = gaps.slice(0, LABELLED_GAPS_MAX).map(({ start, end }) => duration(end - start));
  return html`${
    all.length > 1 &&
    html`<div class="toolbar">
      <span class="muted">The critical path is marked: the ${count(critical.size, "task")} of which each waited for the one before.</span>
      <${Filter} label="Only the critical path" name="critical" type="checkbox" />
    </div>`
  }
    <div class="axis"><span>${time(first)}</span><span>${duration(last - first)} in all</span></div>
    <div class="gantt">
      <div class="gaps">${gaps.map((gap) => html`<span style=${across(gap)} />`)}</div>
      <ol>${rows.map(row)}</ol>
    </div>
    ${
      gaps.length > 0 &&
      html`<p class="muted">Hatched and shortened: ${count(gaps.length, "gap")} in which nothing
      ${" "}ran (${idle.join(", ")}${gaps.length > idle.length && ", …"}).</p>`
    }
    ${wanted.length > rows.length && html`<${Empty}>${count(wanted.length - rows.length, "later task")} not drawn.<//>`}`;
}

function Growing(props) {
  useValue(now);
  return Chart(props);
}

export default function Timeline({ detail: { run, job }, query }) {
  return html`<${Loaded} live=${useRunLive(run, () => get(["runs", run.run, "timeline"]))}>
    ${({ tasks }) => html`<${run.ended_at ? Chart : Growing} run=${run.run} job=${job} tasks=${tasks} isOnlyCritical=${query.critical} />`}
  <//>`;
}
