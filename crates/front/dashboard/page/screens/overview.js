// What needs a person, and how busy the cluster is. Every number leads to the list behind it.

import { get } from "../lib/api.js";
import { count, gpuMilli, number, sum, time, UNSUCCESSFUL } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { link } from "../lib/route.js";
import { countsInWords, Heading, Loaded, Section, Took } from "../parts/basics.js";
import { RunTable } from "../parts/run-table.js";
import { html } from "../vendor/preact.js";
import { Attention, isInTrouble, Outage } from "./overview/attention.js";

const HOUR_MS = 3_600_000;
/** The last day moves on even if nothing happens. */
const EVERY_MS = 600_000;
/** A delivery or a provider that fails changes nothing in the journal. */
const TRIES_EVERY_MS = 5000;
/** A voter that falls silent, or a disk that has room again, changes nothing in the journal. */
const HEALTH_EVERY_MS = 10_000;

async function load() {
  const [day, cluster, { nodes }, queue, { runs }, { alerts }, { pools }] = await Promise.all([
    get(["overview"]),
    get(["cluster"]),
    get(["nodes"]),
    get(["queue"]),
    get(["runs"], { all: true, limit: 8 }),
    get(["alerts"], { limit: 100 }),
    get(["pools"]),
  ]);
  return { day, cluster, nodes, queue, runs, alerts, pools };
}

/** This works without a leader too. */
async function loadHealth() {
  const [{ findings }, { members, etcd }] = await Promise.all([
    get(["cluster", "diagnosis"], { details: true }),
    get(["cluster", "members"]),
  ]);
  const mayChange = members.length > 1 || Boolean(etcd) || findings.some(({ is_problem }) => is_problem);
  return { findings, mayChange };
}

const Tile = ({ label, value, href, isBad, children }) => html`<a class=${`tile ${isBad ? "bad" : ""}`} href=${href}>
  <span>${label}</span><strong>${value}</strong><small>${children}</small>
</a>`;

function Tiles({ day, cluster, nodes, queue }) {
  const ready = nodes.filter(({ state }) => state === "ready");
  const failed = sum(day.hours.flatMap(({ counts }) => UNSUCCESSFUL.map((state) => counts[state] ?? 0)));
  const oldest = queue.groups.map(({ since }) => since).sort()[0];
  const [gpus, gpusHeld] = ["capacity", "reserved"].map(
    (kind) => sum(ready.map((node) => gpuMilli(node[kind]))) / 1000,
  );
  return html`<div class="tiles">
    <${Tile} label="Running" value=${number(sum(nodes.map(({ running }) => running)))} href=${link(["runs"], { state: "running" })}>elements on nodes<//>
    <${Tile} label="Queued" value=${number(cluster.tasks_queued)} href="#/queue">
      ${oldest ? html`the oldest for <${Took} from=${oldest} />` : "nothing waits for a node"}
    <//>
    ${gpus > 0 && html`<${Tile} label="GPUs reserved" value=${`${number(gpusHeld)} of ${number(gpus)}`} href="#/sharing">who holds them<//>`}
    <${Tile} label="Failed" value=${(day.complete ? "" : "≥ ") + number(failed)}
      href=${link(["runs"], { state: UNSUCCESSFUL.join(), since: day.since })}>runs in the last day<//>
    <${Tile} label="Nodes ready" value=${`${ready.length} of ${nodes.length}`} isBad=${nodes.some(isInTrouble)} href="#/nodes">
      ${number(sum(ready.map(({ capacity }) => capacity.cpu_milli)) / 1000)} CPUs
    <//>
  </div>`;
}

function Hours({ hours }) {
  const totals = hours.map(({ counts }) => sum(Object.values(counts)));
  const most = Math.max(1, ...totals);
  const column = ({ at, counts }, position) => {
    const text = `From ${time(at).slice(0, 16)}: ${countsInWords(counts)}`;
    const href = link(["runs"], { since: at, ended_before: new Date(Date.parse(at) + HOUR_MS).toISOString() });
    const parts = Object.entries(counts).map(
      ([state, runs]) => html`<i data-state=${state} style=${{ height: `${(100 * runs) / most}%` }} />`,
    );
    return totals[position] ? html`<a href=${href} title=${text} aria-label=${text}>${parts}</a>` : html`<span />`;
  };
  return html`<div class="hours">${hours.map(column)}</div>
    <div class="axis">
      <span>${time(hours[0].at).slice(5, 16)}</span><span>${sum(totals) ? `up to ${count(most, "run")} an hour` : "none"}</span><span>now</span>
    </div>`;
}

export default function Overview({ query }) {
  const rest = useLive(load, [], {
    everyMs: ({ alerts, pools }) =>
      pools.length || alerts.some(({ state }) => state === "waiting") ? TRIES_EVERY_MS : EVERY_MS,
  });
  const health = useLive(loadHealth, [], { everyMs: ({ mayChange }) => (mayChange ? HEALTH_EVERY_MS : EVERY_MS) });
  const data = rest.data && health.data && { ...rest.data, findings: health.data.findings };
  return html`<${Heading} title="Overview" />
    ${!data && rest.error && health.data && html`<${Outage} findings=${health.data.findings} />`}
    <${Loaded} live=${{ data, error: rest.error ?? health.error }}>
      ${(data) => html`<${Attention} ...${data} showsAll=${query.all} />
        <${Tiles} ...${data} />
        <${Section} title="Runs that ended in the last day"><${Hours} hours=${data.day.hours} /><//>
        <${Section} title="Latest runs">
          <${RunTable} rows=${data.runs.map((run) => ({ run }))}
            empty=${html`Nothing has run yet. Try <code>windlass run -- echo hello</code>.`} />
        <//>`}
    <//>`;
}
