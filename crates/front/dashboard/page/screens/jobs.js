// The registered jobs, each with its latest runs and its next tick.

import { get, list } from "../lib/api.js";
import { printable, stateOfRun, time, words } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { link } from "../lib/route.js";
import { Ago, Heading, Loaded, Pages, Table } from "../parts/basics.js";
import { RunState } from "../parts/run-table.js";
import { html } from "../vendor/preact.js";

const name = (job) => html`<a href=${link(["jobs", job.name])}>${job.name}</a>
  <code class="command">${printable(job.command)}</code>`;

const strip = ({ runs }) =>
  runs.length > 0 &&
  html`<span class="strip" role="img" aria-label=${runs.map(stateOfRun).map(words).join(", ")}>
    ${runs.toReversed().map((run) => html`<i data-state=${stateOfRun(run)} title=${`Run ${run.run}, ${words(stateOfRun(run))}, ${time(run.submitted_at)}`} />`)}
  </span>`;

const last = ({ runs: [run] }) =>
  run
    ? html`<a href=${link(["runs", run.run])}><${RunState} run=${run} /></a> <small><${Ago} at=${run.submitted_at} /></small>`
    : "–";

const COLUMNS = [
  ["Job", name, "grow"],
  ["Latest runs", strip, "tight"],
  ["Last", last, "tight"],
  ["Next tick", (job) => html`<${Ago} at=${job.next_at} />`, "tight"],
  ["Owner", (job) => job.owner, "wide tight"],
  ["Version", (job) => job.version, "wide tight number"],
];

async function load(cursor) {
  const page = await list(["jobs"], "jobs", { cursor });
  const { jobs } = await get(["latest-runs"], { job: page.entries.map((job) => job.name) });
  return { ...page, entries: page.entries.map((job) => ({ ...job, runs: jobs[job.name] })) };
}

export default function Jobs({ query: { cursor } }) {
  const empty = html`No job is registered. <code>windlass apply FILE</code> registers one.`;
  return html`<${Heading} title="Jobs" />
    <${Loaded} live=${useLive(() => load(cursor), [cursor])}>
      ${(page) => html`<${Table} columns=${COLUMNS} rows=${page.entries} empty=${empty} isStacked /><${Pages} page=${page} />`}
    <//>`;
}
