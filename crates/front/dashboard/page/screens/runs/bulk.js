// Cancels or repeats the runs that are selected in the list.

import { get, post } from "../../lib/api.js";
import { count, jobId } from "../../lib/format.js";
import { useLive } from "../../lib/live.js";
import { Action } from "../../parts/action.js";
import { Loaded, Warnings } from "../../parts/basics.js";
import { html } from "../../vendor/preact.js";

/** Goes on after a refusal, and reports all of them. */
async function forEach(runs, send) {
  const errors = [];
  for (const run of runs) {
    await send(run).catch(({ message }) => errors.push({ field: `run ${run}`, problem: message }));
  }
  if (errors.length) throw Object.assign(new Error(), { errors });
}

/** A line for each run, which `describe` makes of what the node says about its actions. */
function Reach({ runs, query, describe }) {
  const load = () => Promise.all(runs.map((run) => get(["runs", run, "actions"], query)));
  const line = (actions, at) => html`<li>Run ${runs[at]}: ${describe(actions)}</li>`;
  return html`<${Loaded} live=${useLive(load, runs, { isFinal: () => true })}>
    ${(all) => html`<ul class="plain">${all.map(line)}</ul>`}
  <//>`;
}

function canceled({ cancel, consequences: { child_count, run_count } = {} }) {
  const children = child_count ? ` and ${count(child_count, "child run")}` : "";
  const waiting = run_count ? `; ${count(run_count, "waiting run")} will not run, or only in part` : "";
  return `ends ${count(cancel ?? 0, "element")}${children}${waiting}.`;
}

const repeated = ({ rerun, rerun_warnings }) =>
  html`repeats ${count(rerun ?? 0, "element")}.<${Warnings} texts=${rerun_warnings} />`;

/** The runs to repeat, the oldest first, and of those of one tick only the latest. */
async function toRepeat(runs) {
  const details = await Promise.all(runs.map((run) => get(["runs", run])));
  const keyOf = ({ run, job, source }) => (source?.tick ? `${jobId(job)}:${source.schedule} ${source.tick}` : run.run);
  const oldestFirst = details.toSorted((one, other) => one.run.run - other.run.run);
  return [...new Map(oldestFirst.map((detail) => [keyOf(detail), detail.run.run])).values()];
}

const Repeats = ({ runs }) => html`<${Loaded} live=${useLive(() => toRepeat(runs), runs, { isFinal: () => true })}>
  ${(chosen) => html`<${Reach} runs=${chosen} describe=${repeated} />
    ${chosen.length < runs.length && html`<p>Of several runs of one tick, only the latest is repeated.</p>`}
    ${chosen.length > 1 && html`<p>They do not wait for each other. To repeat jobs in their order, use Repair or Backfill.</p>`}`}
<//>`;

export function Bulk({ runs, onDone }) {
  const active = runs.filter((run) => !run.ended_at).map(({ run }) => run);
  const ended = runs.filter((run) => run.ended_at).map(({ run }) => run);
  const cancel = (values) => forEach(active, (run) => post(["runs", run, "cancel"], values)).then(onDone);
  const rerun = async (_, key) =>
    forEach(await toRepeat(ended), (run) => post(["runs", run, "rerun"], {}, { key: `${key}-${run}` })).then(onDone);

  const [toCancel, toRerun] = [`Cancel ${count(active.length, "run")}`, `Rerun ${count(ended.length, "run")}`];
  return [
    active.length > 0 &&
      html`<${Action} label=${toCancel} title=${`${toCancel}?`} send=${cancel} isHarmful>
        <${Reach} runs=${active} query=${{ consequences: true }} describe=${canceled} />
      <//>`,
    ended.length > 0 &&
      html`<${Action} label=${toRerun} title=${`${toRerun}?`} send=${rerun} hasReason=${false}>
        <${Repeats} runs=${ended} />
      <//>`,
  ];
}
