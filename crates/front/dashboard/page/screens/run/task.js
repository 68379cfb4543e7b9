// One task of a run, or one element of an array.

import { get } from "../../lib/api.js";
import { count, duration, printable, resources, shellLine, UNSUCCESSFUL } from "../../lib/format.js";
import { link } from "../../lib/route.js";
import { allTasks, hasIndices, imageOf, namedNodes, neededNames } from "../../lib/tasks.js";
import { Empty, Facts, Section } from "../../parts/basics.js";
import { Why } from "../../parts/why.js";
import { html } from "../../vendor/preact.js";
import { Elements, useRunLive } from "./elements.js";
import { Cause } from "./failure.js";
import { HeatMap } from "./heat-map.js";

const NEEDS_MAX = 20;

function Failed({ run, select }) {
  const { data } = useRunLive(run, () => get(["runs", run.run, "why"], { select }), [select]);
  const group = data?.groups.find(({ state }) => UNSUCCESSFUL.includes(state));
  return (
    group &&
    html`<section class="card broken" aria-label="What has failed"><${Cause} run=${run.run} group=${group} hasAdvice /></section>`
  );
}

function checkpoints({ criu, every_ms }) {
  const when = every_ms ? `every ${duration(every_ms)}, and when it is moved` : "when it is moved";
  return criu ? `by CRIU, ${when}` : when;
}

export default function Task({ detail: { run, job, images }, task: name, query }) {
  const task = allTasks(job).find((one) => one.name === name);
  if (!task) return html`<${Empty}>The run has no such task.<//>`;
  const [select, needs] = [query.index ? `${name}[${query.index}]` : name, neededNames(task)];
  const needed = (other, at) => html`${at > 0 && ", "}<a href=${link(["runs", run.run, "tasks", other])}>${other}</a>`;
  const facts = {
    Task: name,
    Command: task.command.length > 0 && html`<code>${printable(shellLine(task.command))}</code>`,
    Image: task.container?.image && html`<code>${printable(imageOf(task, images))}</code>`,
    Reserves: resources(task.resources),
    "Only on": namedNodes([task]),
    Gang:
      task.gang &&
      `${count(task.gang.size, "member")}${task.gang.first_only ? ", of which the first runs the command" : ""}`,
    Checkpoints: task.checkpoint && checkpoints(task.checkpoint),
    Needs:
      needs.length > 0 &&
      html`${needs.slice(0, NEEDS_MAX).map(needed)}${needs.length > NEEDS_MAX && `, and ${needs.length - NEEDS_MAX} more`}`,
    Output: html`<a href=${link(["runs", run.run, "log"], { task: name, index: query.index })}>log of ${select}</a>`,
  };
  return html`${UNSUCCESSFUL.some((state) => run.counts[state]) && html`<${Failed} run=${run} select=${select} />`}
    <${Facts} facts=${facts} />
    ${hasIndices(task) && html`<${HeatMap} run=${run} task=${name} query=${query} />`}
    <${Elements} run=${run} select=${select} isSingle=${Boolean(query.index) || !hasIndices(task)} query=${query} />
    <${Section} title="Why"><${Why} run=${run.run} select=${select} isFinal=${run.ended_at} /><//>`;
}
