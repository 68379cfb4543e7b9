// The versions of a registered job, and what has changed between them.

import { get } from "../../lib/api.js";
import { diff, yaml } from "../../lib/diff.js";
import { printable } from "../../lib/format.js";
import { useLive } from "../../lib/live.js";
import { linkWith } from "../../lib/route.js";
import { Ago, Code, Loaded, Section, Table } from "../../parts/basics.js";
import { ChangedFiles, changedUploads } from "../../parts/changed-files.js";
import { html } from "../../vendor/preact.js";

const COLUMNS = [
  ["Version", (one) => html`<a href=${linkWith({ version: one.version })}>version ${one.version}</a>`, "tight"],
  ["Applied", (one) => html`<${Ago} at=${one.applied_at} />`, "tight"],
  ["By", (one) => html`${one.author} <small>${printable(one.reason ?? "")}</small>`],
];

async function load(id, version) {
  const detail = await get(["jobs", version ? `${id}@${version}` : id]);
  const previous = detail.versions.find((one) => one.version < detail.version);
  return { ...detail, earlier: previous && (await get(["jobs", `${id}@${previous.version}`])) };
}

const Body = ({ version, versions, definition, earlier }) => html`<div class="columns">
  <${Section} title="Versions"><${Table} columns=${COLUMNS} rows=${versions} classOf=${(one) => one.version === version && "chosen"} /><//>
  <${Section} title=${`Version ${version}${earlier ? `, with the changes since ${earlier.version}` : ""}`}>
    ${earlier && html`<${ChangedFiles} uploads=${changedUploads(earlier.definition, definition)} />`}
    <${Code} lines=${earlier ? diff(yaml(earlier.definition), yaml(definition)) : yaml(definition)} isDiff=${Boolean(earlier)} label="Definition" />
  <//>
</div>`;

export default function Versions({ id, query: { version } }) {
  return html`<${Loaded} live=${useLive(() => load(id, version), [id, version])}>${(data) => html`<${Body} ...${data} />`}<//>`;
}
