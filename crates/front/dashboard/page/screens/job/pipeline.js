// The jobs that wait for each other as rows, and the days of their periods as columns.

import { get } from "../../lib/api.js";
import { count, words } from "../../lib/format.js";
import { useLive } from "../../lib/live.js";
import { link, linkWith } from "../../lib/route.js";
import { Empty, Loaded } from "../../parts/basics.js";
import { colorOf } from "../../parts/ticks.js";
import { html, useLayoutEffect, useRef } from "../../vendor/preact.js";
import { Tick } from "./tick.js";

/** Color is not all that tells the states apart. */
const SIGNS = { failed: "✕", missing: "?", stale: "!", waiting: "…", running: "▸", marked: "✓", skipped: "–" };
const MEANINGS = {
  missing: "missing: it has not run",
  stale: "stale: its input has run again",
  marked: "marked as done",
};

const key = (state) =>
  html`<span><i class="day" aria-hidden="true" data-state=${state} data-sign=${SIGNS[state]} />${MEANINGS[state] ?? words(state)}</span>`;

function Cell({ day, tick, ticks, query }) {
  const [state, { schedule, at }] = [colorOf(tick), tick];
  const name = `${schedule} for ${day}: ${words(state)}${ticks > 1 ? `, among ${count(ticks, "tick")}` : ""}`;
  return html`<a class="day" href=${linkWith({ schedule, tick: at })} data-state=${state} aria-label=${name} title=${name}
    aria-current=${schedule === query.schedule && at === query.tick && "true"} data-sign=${SIGNS[state]} />`;
}

function Days({ days, schedules, query }) {
  const frame = useRef();
  useLayoutEffect(() => frame.current.scrollTo({ left: frame.current.scrollWidth }), [days.length]);
  const row = ({ schedule, days: own }) => html`<tr key=${schedule}>
    <th scope="row"><a href=${link(["jobs", schedule.split(":")[0]])}>${schedule}</a></th>
    ${days.map((day) => html`<td>${own[day] && html`<${Cell} day=${day} tick=${own[day].tick} ticks=${own[day].count} query=${query} />`}</td>`)}
  </tr>`;
  const states = new Set(schedules.flatMap((one) => Object.values(one.days).map(({ tick }) => colorOf(tick))));
  return html`<div class="pipeline" ref=${frame}>
      <table>
        <thead><tr><th scope="col">Job</th>${days.map((day) => html`<th scope="col"><time datetime=${day} title=${day}>${day.slice(5)}</time></th>`)}</tr></thead>
        <tbody>${schedules.map(row)}</tbody>
      </table>
    </div>
    <p class="toolbar keys">${[...states].sort().map(key)}</p>`;
}

export default function Pipeline({ id, query }) {
  const { to, schedule = id, tick } = query;
  return html`<${Loaded} live=${useLive(() => get(["pipeline"], { job: id, to }), [id, to])}>
    ${({ days, schedules, earlier, complete }) => html`
      ${days.length ? html`<${Days} ...${{ days, schedules, query }} />` : html`<${Empty}>No job of the pipeline has had a tick.<//>`}
      <p class="pages">
        ${earlier && html`<a href=${linkWith({ to: earlier })}>Earlier days</a>`}
        ${to && html`<a href=${linkWith({ to: "" })}>Latest days</a>`}
        <span class="muted">A tick stands on the day that it covers. Click it to see its cause, and to repair it.
          ${!complete && " Only the nearest jobs are shown."}</span>
      </p>
      ${tick && html`<${Tick} schedule=${schedule} at=${tick} />`}`}
  <//>`;
}
