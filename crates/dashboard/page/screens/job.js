// A registered job: its versions, what has changed between them, and a form to run it.

import { get, post } from "../lib/api.js";
import { diff, yaml } from "../lib/diff.js";
import { printable } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { hasRole } from "../lib/login.js";
import { go, link, linkWith } from "../lib/route.js";
import { Action } from "../parts/action.js";
import { Ago, Code, Facts, Field, Heading, Loaded, Section, Table } from "../parts/basics.js";
import { RunTable } from "../parts/run-table.js";
import { undeliveredAlerts } from "../parts/ticks.js";
import { html } from "../vendor/preact.js";

async function load(id, version) {
  const detail = await get(["jobs", version ? `${id}@${version}` : id]);
  const previous = detail.versions.find((one) => one.version < detail.version);
  const [earlier, { runs }, { schedules }] = await Promise.all([
    previous && get(["jobs", `${id}@${previous.version}`]),
    get(["runs"], { all: true, name: id.split("/").at(-1), limit: 5 }),
    detail.job.schedules ? get(["schedules", id]) : { schedules: [] },
  ]);
  return { ...detail, earlier, runs, schedules };
}

function paramField([name, given]) {
  const param = given !== null && typeof given === "object" ? given : { default: given };
  const type = param.type ?? "string";
  const values = param.choices?.length ? param.choices : type.startsWith("bool") && ["true", "false"];
  const hint = [
    param.description,
    type === "date" ? "A date, today, yesterday or tomorrow." : type !== "string" && type,
  ];
  return html`<${Field} label=${name} name=${name} defaultValue=${String(param.default ?? "")} wide
    required=${(param.default ?? null) === null} choices=${values?.map?.((value) => [value, value])}
    hint=${hint.filter(Boolean).join(" ")} />`;
}

function Start({ id, version, definition }) {
  const send = async (params, key) =>
    go(["runs", (await post(["jobs", `${id}@${version}`, "runs"], { params }, { key })).run]);
  return html`<${Action} label="Run" title=${`Run ${id}@${version}`} send=${send} hasReason=${false}>
    ${Object.entries(definition.params ?? {}).map(paramField)}
  <//>`;
}

function Body({ job, version, versions, definition, earlier, runs, schedules }) {
  const facts = {
    Owner: job.owner,
    Schedules:
      schedules.length > 0 &&
      schedules.map((one) => html`<div><a href=${link(["schedules", one.id])}>${one.description}</a></div>`),
    "Undelivered alerts": undeliveredAlerts(job.undelivered),
    Runs: html`<a href=${link(["runs"], { name: job.name.split("/").at(-1), flat: true })}>all runs</a>`,
  };
  const columns = [
    ["Version", (one) => html`<a href=${linkWith({ version: one.version })}>version ${one.version}</a>`, "tight"],
    ["Applied", (one) => html`<${Ago} at=${one.applied_at} />`, "tight"],
    ["By", (one) => html`${one.author} <small>${printable(one.reason ?? "")}</small>`, "grow"],
  ];
  const lines = earlier ? diff(yaml(earlier.definition), yaml(definition)) : yaml(definition);
  return html`<${Facts} facts=${facts} />
    <div class="columns">
      <${Section} title="Versions">
        <${Table} columns=${columns} rows=${versions} classOf=${(one) => one.version === version && "chosen"} />
      <//>
      <${Section} title=${`Version ${version}${earlier ? `, with the changes since ${earlier.version}` : ""}`}>
        <${Code} lines=${lines} isDiff=${Boolean(earlier)} label="Definition" />
      <//>
    </div>
    <${Section} title="Latest runs"><${RunTable} rows=${runs.map((run) => ({ run }))} empty="It has not run yet." /><//>`;
}

export default function Job({ id, query: { version } }) {
  const live = useLive(() => load(id, version), [id, version]);
  return html`<${Heading} title=${`Job ${id}`}>${live.data && hasRole("submitter") && html`<${Start} id=${id} ...${live.data} />`}<//>
    <${Loaded} live=${live}>${(data) => html`<${Body} ...${data} />`}<//>`;
}
