// What can be done with a run, or with one of its tasks.

import { get, post } from "../../lib/api.js";
import { jobId, UNSUCCESSFUL } from "../../lib/format.js";
import { useLive } from "../../lib/live.js";
import { go } from "../../lib/route.js";
import { allTasks, parameters } from "../../lib/tasks.js";
import { Action } from "../../parts/action.js";
import { Field } from "../../parts/basics.js";
import { html } from "../../vendor/preact.js";

/** The choice of the version, if the job has been changed since. */
function Version({ job, source }) {
  const { data } = useLive(() => get(["jobs", jobId(job)]), []);
  if (!(data?.version > source.version)) return null;
  const choices = [
    ["true", `${data.version}, the latest`],
    ["", `${source.version}, as in this run`],
  ];
  return html`<${Field} label="Version" name="latest" choices=${choices} defaultValue="" wide
    hint=${`${jobId(job)} has a newer version than this run had.`} />`;
}

/** Where a rerun of a graph begins, and the parameters of a registered job. */
function Changes({ job, source, hasStart }) {
  const names = allTasks(job).map(({ name }) => [name, name]);
  const param = ([name, value]) => html`<${Field} label=${name} name=${`param.${name}`} defaultValue=${value} wide />`;
  return html`${
    hasStart &&
    names.length > 1 &&
    html`<${Field} label="Start at" name="select" choices=${[["", "the beginning"], ...names.slice(0, 2500)]} wide
      hint="That task is repeated, with all that depends on it." />`
  }
    ${source && Object.entries(parameters(job)).map(param)}`;
}

function Reruns({ detail: { run, job, source }, task }) {
  const rerun = (label, text, body) => {
    const send = async ({ latest, select, ...rest }, key) => {
      const edited = Object.entries(parameters(job)).filter(
        ([name, value]) => (rest[`param.${name}`] ?? value) !== value,
      );
      const params = Object.fromEntries(edited.map(([name]) => [name, rest[`param.${name}`]]));
      const request = { select: select || null, ...body, params, latest: Boolean(latest) };
      go(["runs", (await post(["runs", run.run, "rerun"], request, { key })).run]);
    };
    return html`<${Action} key=${label} label=${label} title=${`${label}?`} send=${send} hasReason=${false}>
      <p>${text}</p><${Changes} job=${job} source=${source} hasStart=${!body.select && !body.failed} />
      ${source && html`<${Version} job=${job} source=${source} />`}
    <//>`;
  };
  const hasFailed =
    run.elements > 1 && !run.repaired_by && [...UNSUCCESSFUL, "canceled"].some((state) => run.counts[state]);
  return html`${task && rerun("Rerun from here", `A new run repeats ${task} and all that depends on it.`, { select: task })}
    ${hasFailed && rerun("Rerun failed", "A new run repeats what has not succeeded.", { failed: true })}
    ${rerun("Rerun all", `A new run repeats all of run ${run.run}.`, {})}`;
}

export function Actions({ detail, task, isAsItIs }) {
  const { run, job } = detail;
  if (run.ended_at) return !isAsItIs && html`<${Reruns} detail=${detail} task=${task} />`;
  const change = (verb, body) => (values) => post(["runs", run.run, verb], { ...values, ...body });
  const cancel = html`<${Action} label="Cancel run" title=${`Cancel run ${run.run}?`} isHarmful send=${change("cancel")} />`;
  if (isAsItIs) return cancel;
  const mayMove = run.counts.running && allTasks(job).some((one) => one.checkpoint && (!task || one.name === task));
  const move = ({ to, reason }) => change("move")({ to: to || null, reason, select: task });
  return html`
    ${run.held && html`<${Action} label="Release" title=${`Release run ${run.run}?`} send=${change("release")} />`}
    ${
      !run.held &&
      run.counts.queued &&
      html`<${Action} label="Hold" title=${`Hold run ${run.run}?`} send=${change("hold")}>
        <p>What has started goes on, and nothing else starts.</p><//>`
    }
    ${
      mayMove &&
      html`<${Action} label="Move" title=${`Move ${task ?? `run ${run.run}`}?`} send=${move}>
        <p>It saves a checkpoint, and goes on from there.</p>
        <${Field} label="To the node" name="to" placeholder="any" wide /><//>`
    }
    ${task && html`<${Action} label="Cancel task" title=${`Cancel ${task}?`} isHarmful send=${change("cancel", { select: task })} />`}
    ${cancel}`;
}
