// The alerts that wait, and the latest that were sent or given up, and the named receivers.

import { get } from "../lib/api.js";
import { printable } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { link } from "../lib/route.js";
import { Ago, Filter, Heading, Loaded, Message, RunLink, Section, State, Table } from "../parts/basics.js";
import { html } from "../vendor/preact.js";

/** A delivery is not announced. */
const EVERY_MS = 5000;

const URL_KINDS = ["webhook", "slack", "discord", "teams", "ntfy"];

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

/** A URL may be a credential, so only its kind is shown. */
const targetOf = (receiver) => receiver.mail ?? URL_KINDS.find((kind) => receiver[kind]);

function Receivers({ receivers, for_jobs, for_cluster }) {
  const subscriptions = (name) =>
    [for_jobs.includes(name) && "all jobs, by default", for_cluster.includes(name) && "the cluster"].filter(Boolean);
  const columns = [
    ["Name", (name) => name],
    ["Sends to", (name) => printable(targetOf(receivers[name]) ?? "")],
    ["Gets the alerts of", (name) => subscriptions(name).join("; ") || "the jobs that name it", "grow"],
  ];
  return html`<${Section} title="Receivers">
    <${Table} columns=${columns} rows=${Object.keys(receivers)} empty="The cluster has no named receiver." isStacked />
  <//>`;
}

export default function Alerts({ query: { job } }) {
  const empty = job
    ? "No alert matches."
    : html`There has been no alert. <code>windlass help alerts</code> shows how to get them.`;
  return html`<${Heading} title="Alerts" />
    <search class="filters"><${Filter} label="Job" name="job" /></search>
    <${Loaded} live=${useLive(() => get(["alerts"], { job, limit: 200 }), [job], { everyMs: EVERY_MS })}>
      ${({ alerts }) => html`<${Table} columns=${COLUMNS} rows=${alerts} empty=${empty} isStacked />`}
    <//>
    <${Loaded} live=${useLive(() => get(["receivers"]), [])}>${(settings) => html`<${Receivers} ...${settings} />`}<//>`;
}
