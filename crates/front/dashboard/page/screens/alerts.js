// The alerts that wait, and the latest that were sent or given up.

import { get } from "../lib/api.js";
import { printable } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { link } from "../lib/route.js";
import { Ago, Filter, Heading, Loaded, Message, RunLink, State, Table } from "../parts/basics.js";
import { html } from "../vendor/preact.js";

/** A delivery is not announced. */
const EVERY_MS = 5000;

const COLUMNS = [
  ["Raised", ({ raised_at }) => html`<${Ago} at=${raised_at} />`, "tight"],
  [
    "Alert",
    ({ summary, error }) =>
      html`<${Message} text=${summary} />${error && html`<div><small><${Message} text=${error} /></small></div>`}`,
    "grow",
  ],
  ["Job", ({ job }) => job && html`<a href=${link(["jobs", job])}>${job}</a>`],
  ["Run", ({ run }) => run && html`<${RunLink} run=${run} />`],
  ["Receiver", ({ receiver }) => printable(receiver)],
  ["Delivery", ({ state }) => html`<${State} state=${state} />`, "tight"],
];

export default function Alerts({ query: { job } }) {
  const empty = job
    ? "No alert matches."
    : html`There has been no alert. <code>windlass help alerts</code> shows how to get them.`;
  return html`<${Heading} title="Alerts" />
    <search class="filters"><${Filter} label="Job" name="job" /></search>
    <${Loaded} live=${useLive(() => get(["alerts"], { job, limit: 200 }), [job], { everyMs: EVERY_MS })}>
      ${({ alerts }) => html`<${Table} columns=${COLUMNS} rows=${alerts} empty=${empty} isStacked />`}
    <//>`;
}
