// One task of a run, or one element of an array.

import { printable, resources, shellLine } from "../../lib/format.js";
import { link } from "../../lib/route.js";
import { Empty, Facts, Section } from "../../parts/basics.js";
import { Why } from "../../parts/why.js";
import { html } from "../../vendor/preact.js";
import { Elements } from "./elements.js";
import { HeatMap } from "./heat-map.js";

export function Task({ detail: { run, job }, task: name, query }) {
  const task = [...job.tasks, ...(job.finally ?? [])].find((one) => one.name === name);
  if (!task) return html`<${Empty}>The run has no such task.<//>`;
  const select = query.index ? `${name}[${query.index}]` : name;
  const facts = {
    Command: html`<code>${printable(shellLine(task.command))}</code>`,
    Reserves: resources(task.resources),
    Needs: task.needs?.join(", "),
    Output: html`<a href=${link(["runs", run.run, "log"], { task: name, index: query.index })}>log of ${select}</a>`,
  };
  return html`<${Facts} facts=${facts} />
    ${task.array && html`<${HeatMap} run=${run} task=${name} query=${query} />`}
    <${Elements} run=${run} select=${select} isSingle=${Boolean(query.index) || !task.array} query=${query} />
    <${Section} title="Why"><${Why} run=${run.run} select=${select} isFinal=${run.ended_at} /><//>`;
}
