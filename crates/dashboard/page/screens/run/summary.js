// What a run is, where it stands, and why.

import { get } from "../../lib/api.js";
import { cause, printable, shellLine } from "../../lib/format.js";
import { link } from "../../lib/route.js";
import { Counts, Facts, Loaded, RunLink, Section, State, Table, Time, Took } from "../../parts/basics.js";
import { Why } from "../../parts/why.js";
import { html } from "../../vendor/preact.js";
import { Elements, useRunLive } from "./elements.js";
import { Graph } from "./graph.js";
import { HeatMap } from "./heat-map.js";

function RunFacts({ detail: { run, job, source, parent, rerun_of, canceled } }) {
  const name = job.namespace && job.namespace !== "default" ? `${job.namespace}/${job.name}` : job.name;
  const facts = {
    Owner: run.owner,
    "Runs as": job.run_as,
    Submitted: html`<${Time} at=${run.submitted_at} />`,
    Took: run.started_at && html`<${Took} from=${run.started_at} to=${run.ended_at} />`,
    "Exit code": run.exit_code,
    Elements: run.elements > 1 && html`<${Counts} counts=${run.counts} />`,
    Job: source && html`<a href=${link(["jobs", name], { version: source.version })}>${name}@${source.version}</a>`,
    Tick:
      source?.tick &&
      html`<a href=${link(["schedules", `${name}:${source.schedule}`])}><${Time} at=${source.tick} /></a>`,
    "Child of": parent && html`<${RunLink} run=${parent.run} />`,
    "Rerun of": rerun_of && html`<${RunLink} run=${rerun_of} />`,
    Labels: Object.entries(run.labels)
      .map((label) => printable(label.join("=")))
      .join(", "),
    "Held by": run.held && printable(cause(run.held)),
    "Canceled by": canceled && printable(cause(canceled)),
  };
  return html`<${Facts} facts=${facts} />`;
}

function RunGraph({ run }) {
  return html`<${Loaded} live=${useRunLive(run, () => get(["runs", run.run, "graph"]))}>
    ${({ runs }) => html`<${Graph} run=${run.run} tasks=${runs[0].tasks} />`}
  <//>`;
}

export function Summary({ detail, query }) {
  const { run, job, children } = detail;
  const [first] = job.tasks;
  const isGraph = job.tasks.length + (job.finally?.length ?? 0) > 1;
  const params = Object.entries(first.env ?? {})
    .filter(([name]) => name.startsWith("PARAM_"))
    .map(([name, value]) => [name.slice(6).toLowerCase(), html`<code>${printable(value)}</code>`]);
  const childColumns = [
    ["Run", (child) => html`<a href=${link(["runs", child.run])}><b>${child.run}</b> ${child.name}</a>`, "grow"],
    ["Task", (child) => child.task],
    ["State", (child) => html`<${State} state=${child.state} />`, "tight"],
  ];
  return html`${!isGraph && html`<pre class="code"><span>${printable(shellLine(first.command))}</span></pre>`}
    <${RunFacts} detail=${detail} />
    ${isGraph && html`<${Section} title="Graph"><${RunGraph} run=${run} /><//>`}
    ${!isGraph && first.array && html`<${HeatMap} run=${run} task=${first.name} query=${query} />`}
    ${run.state !== "succeeded" && html`<${Section} title="Why"><${Why} run=${run.run} isFinal=${run.ended_at} /><//>`}
    ${params.length > 0 && html`<${Section} title="Parameters"><${Facts} facts=${Object.fromEntries(params)} /><//>`}
    ${children && html`<${Section} title="Children"><${Table} columns=${childColumns} rows=${children.slice(0, 500)} /><//>`}
    <${Elements} run=${run} query=${query} />`;
}
