// The registered jobs.

import { list } from "../lib/api.js";
import { printable } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { link } from "../lib/route.js";
import { Ago, Heading, Loaded, Pages, Table } from "../parts/basics.js";
import { html } from "../vendor/preact.js";

const name = (job) => html`<a href=${link(["jobs", job.name])}>${job.name}</a>
  <code class="command">${printable(job.command)}</code>`;

const COLUMNS = [
  ["Job", name, "grow"],
  ["Version", (job) => job.version, "tight number"],
  ["Owner", (job) => job.owner, "wide tight"],
  ["Applied", (job) => html`<${Ago} at=${job.applied_at} />`, "wide tight"],
  ["Next tick", (job) => html`<${Ago} at=${job.next_at} />`, "tight"],
];

export default function Jobs({ query: { cursor } }) {
  const empty = html`No job is registered. <code>windlass apply FILE</code> registers one.`;
  return html`<${Heading} title="Jobs" />
    <${Loaded} live=${useLive(() => list(["jobs"], "jobs", { cursor }), [cursor])}>
      ${(page) => html`<${Table} columns=${COLUMNS} rows=${page.entries} empty=${empty} /><${Pages} page=${page} />`}
    <//>`;
}
