// Who has used the cluster, whose turn it is, and what each owner may have.

import { get } from "../lib/api.js";
import { bytes, count, cpus, duration, gpuMilli, number, printable, resources, sum, time } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { link } from "../lib/route.js";
import { Empty, Filter, Heading, Loaded, Section, Table } from "../parts/basics.js";
import { Meter } from "../parts/room.js";
import { html } from "../vendor/preact.js";

const HOUR_MS = 3_600_000;
const PRIORITY_MAX = 100;
/** The name of each period, its number of columns, and their hours. */
const PERIODS = [
  ["", "24 hours", 24, 1],
  ["week", "7 days", 28, 6],
  ["month", "30 days", 30, 24],
];
/** What a row of the usage may stand for: the value in the address, and the name of the column. */
const GROUPS = [
  ["", "Owner"],
  ["account", "Account"],
  ["namespace", "Namespace"],
  ["job", "Job"],
];
/** Usage may read every attempt of the period, so the node gets this many times as long between two loads. */
const [USAGE_REST, REST_MS_MIN, REST_MS_MAX] = [20, 3000, 30_000];
/** As the style sheet has colors. */
const OWNERS_MAX = 6;

/** Hours of CPUs or GPUs, also if they are few. */
const used = (hours) =>
  hours >= 100 ? `${number(Math.round(hours))}h` : hours >= 24 ? `${Math.round(hours)}h` : duration(hours * HOUR_MS);
const ownerLink = ({ owner }) => html`<a href=${link(["runs"], { owner })}>${owner}</a>`;

async function loadUsage([, , columns, hours], by) {
  const first = new Date();
  first.setHours(first.getHours() - (first.getHours() % hours) - (columns - 1) * hours, 0, 0, 0);
  const [since, begun] = [first.toISOString(), performance.now()];
  const [{ cpu_hours_reserved, gpu_hours_reserved }, report] = await Promise.all([
    get(["usage", "series"], { since, step_ms: hours * HOUR_MS }),
    get(["usage"], { since, by }),
  ]);
  const startOf = (at) => time(first.getTime() + at * hours * HOUR_MS).slice(5, 16);
  const everyMs = Math.min(REST_MS_MAX, Math.max(REST_MS_MIN, USAGE_REST * (performance.now() - begun)));
  return { cpu: largest(cpu_hours_reserved), gpu: largest(gpu_hours_reserved), startOf, report, everyMs };
}

/** The owners with the most hours, and the others together. */
function largest(hours) {
  const owners = Object.entries(hours).sort(([, one], [, other]) => sum(other) - sum(one));
  const rest = owners.splice(OWNERS_MAX);
  if (rest.length)
    owners.push([`${rest.length} others`, rest[0][1].map((_, at) => sum(rest.map(([, values]) => values[at])))]);
  return owners;
}

function Usage({ owners, startOf, unit }) {
  if (!owners.length) return html`<${Empty}>Nothing has run in this time.<//>`;
  const totals = owners[0][1].map((_, at) => sum(owners.map(([, values]) => values[at])));
  const most = Math.max(...totals);
  const column = (_, at) => html`<span>
    ${owners.map(([owner, values], series) => values[at] > 0 && html`<i data-series=${series} title=${`${owner}, from ${startOf(at)}: ${used(values[at])}`} style=${{ height: `${(100 * values[at]) / most}%` }} />`).reverse()}
  </span>`;
  return html`<div class="hours tall" aria-hidden="true">${totals.map(column)}</div>
    <div class="axis"><span>${startOf(0)}</span><span>up to ${used(most)} of one ${unit}</span><span>now</span></div>
    <p class="actions">${owners.map(([owner, values], series) => html`<span class="state" data-series=${series}>${owner} <small>${used(sum(values))}</small></span>`)}</p>`;
}

/** With the digits of `windlass usage`. */
function hoursIn(field) {
  return ({ [field]: hours }) => {
    if (hours < 0.0005) return hours ? "<0.001" : "–";
    return hours.toFixed(hours < 10 ? 3 : 1);
  };
}

const HOURS = [
  ["Attempts", ({ attempts }) => number(attempts), "number"],
  ["CPU hours", hoursIn("cpu_hours_reserved"), "number"],
  ["CPU hours used", hoursIn("cpu_hours_used"), "number"],
  ["GiB hours", hoursIn("memory_hours_reserved"), "number"],
  ["GiB hours used", hoursIn("memory_hours_used"), "number"],
  ["GPU hours", hoursIn("gpu_hours_reserved"), "number"],
];

function Hours({ group: [by, heading], rows, is_complete }) {
  const nameOf = ({ name }) => (by ? printable(name ?? "–") : ownerLink({ owner: name }));
  return html`<${Section} title="Usage in this period">
    <p class="muted">What an attempt has used is known once it has ended, and its memory counts at its peak.</p>
    ${!is_complete && html`<p class="notice">The sums are incomplete: rows are left out, or runs of this period have expired, were purged or were lost in a restore.</p>`}
    <${Table} columns=${[[heading, nameOf], ...HOURS]} rows=${rows} empty="No attempt is recorded." isStacked />
  <//>`;
}

const percent = (share) => Meter({ used: share, all: 1, text: `${Math.round(100 * share)} %` });
const SHARES = [
  ["Owner", ownerLink],
  ["Weight", ({ weight }) => weight, "number"],
  ["Share", ({ share }) => percent(share)],
  ["Recent use", (one) => percent(one.used)],
  ["Mostly of", ({ resource }) => resource],
  ["Active runs", ({ runs }) => number(runs), "number"],
];

const limited = (has, most, show) =>
  (most ?? null) === null ? show(has) : Meter({ used: has, all: most, text: `${show(has)} of ${show(most)}` });
const HOLDINGS = [
  ["Owner", ownerLink],
  ["CPUs", ({ reserved, quota }) => limited(reserved.cpu_milli, quota.cpu_milli, (milli) => number(milli / 1000))],
  ["Memory", ({ reserved, quota }) => limited(reserved.memory_bytes, quota.memory_bytes, bytes)],
  ["Tasks", ({ tasks, quota }) => limited(tasks, quota.tasks, number)],
  ["Runs", ({ runs, quota }) => limited(runs, quota.runs, number)],
];

const GPUS = [
  "GPUs",
  ({ reserved, quota }) => limited(gpuMilli(reserved), quota.counted?.gpu_milli, (milli) => number(milli / 1000)),
];

const otherOf = ({ reserved: { counted: { gpu_milli, ...counted } = {} } }) => resources({ counted });

/** The limits of a quota in words; empty if it has none. */
function limitsOf({ cpu_milli, memory_bytes, counted, tasks, runs, priority, max_time_ms, binds_memory, may_preempt }) {
  return [
    cpu_milli !== null && cpus(cpu_milli),
    memory_bytes !== null && bytes(memory_bytes),
    resources({ counted }),
    tasks !== null && count(tasks, "task"),
    runs !== null && count(runs, "run"),
    priority < PRIORITY_MAX && `priority up to ${priority}`,
    max_time_ms && `at most ${duration(max_time_ms)} for a task`,
    binds_memory && "memory requests are limits",
    !may_preempt && "no preempting",
  ]
    .filter(Boolean)
    .join(", ");
}

const QUOTAS = [
  ["Owner", (one) => (one.owner ? ownerLink(one) : "by default"), "tight"],
  ["Limits", ({ quota }) => limitsOf(quota) || "none", "grow"],
];

function Owners({ shares, quotas }) {
  const hasGpus = quotas.owners.some(({ reserved, quota }) => gpuMilli(reserved) || gpuMilli(quota));
  const holdings = [
    ...(hasGpus ? HOLDINGS.toSpliced(2, 0, GPUS) : HOLDINGS),
    quotas.owners.some(otherOf) && ["Other", otherOf],
  ];
  const turns = shares.fair_share
    ? `Among equal priorities, the owner that is furthest below its share goes first. Use counts half after ${duration(shares.half_life_ms)}.`
    : "Fair share is off: among equal priorities, the older run goes first.";
  const usual = limitsOf(quotas.default) ? [{ quota: quotas.default }] : [];
  const limits = [...usual, ...quotas.owners.filter(({ is_own }) => is_own)];
  return html`<${Section} title="Shares">
      <p class="muted">${turns}${!shares.guesses && " Guesses are off: only a task with a timeout passes a reservation."}</p><${Table} columns=${SHARES} rows=${shares.owners} empty="No owner has used the cluster." isStacked />
    <//>
    <${Section} title="Reserved now">
      <${Table} columns=${holdings} rows=${quotas.owners} empty="No owner has an active run." isStacked />
    <//>
    <${Section} title="Quotas"><${Table} columns=${QUOTAS} rows=${limits} empty="No owner has a limit." isStacked /><//>`;
}

export default function Sharing({ query }) {
  const period = PERIODS.find(([name]) => name === query.period) ?? PERIODS[0];
  const group = GROUPS.find(([name]) => name === query.by) ?? GROUPS[0];
  const pace = { everyMs: ({ everyMs }) => everyMs, ignoresChanges: true };
  const usage = useLive(() => loadUsage(period, group[0] || "owner"), [period, group], pace);
  const load = async () => Promise.all([get(["shares"]), get(["quotas"])]);
  return html`<${Heading} title="Sharing" />
    <div class="above"><h2>Reserved CPUs, by owner</h2>
      <div class="filters"><${Filter} label="Period" name="period" choices=${PERIODS} /><${Filter} label="Sums by" name="by" choices=${GROUPS} /></div>
    </div>
    <${Loaded} live=${usage}>
      ${({ cpu, gpu, startOf, report }) => html`<${Usage} owners=${cpu} startOf=${startOf} unit="CPU" />
        ${gpu.length > 0 && html`<${Section} title="Reserved GPUs, by owner"><${Usage} owners=${gpu} startOf=${startOf} unit="GPU" /><//>`}
        ${(report.rows.length > 0 || !report.is_complete) && html`<${Hours} group=${group} ...${report} />`}`}
    <//>
    <${Loaded} live=${useLive(load, [])}>${([shares, quotas]) => html`<${Owners} shares=${shares} quotas=${quotas} />`}<//>`;
}
