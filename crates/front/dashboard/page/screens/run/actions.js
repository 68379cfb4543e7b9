// What can be done with a run, or with the part of it that is shown. The node says what that would reach.

import { get, post } from "../../lib/api.js";
import { count, jobId, UNSUCCESSFUL } from "../../lib/format.js";
import { useLive } from "../../lib/live.js";
import { go } from "../../lib/route.js";
import { allTasks } from "../../lib/tasks.js";
import { Action } from "../../parts/action.js";
import { Failure, Field, Loaded, Warnings } from "../../parts/basics.js";
import { changedParams, ParamField } from "../../parts/params.js";
import { html, useRef, useState } from "../../vendor/preact.js";

const useActions = (run, query, options) => useLive(() => get(["runs", run, "actions"], query), [run, query], options);
const elements = (number) => html`<b>${count(number ?? 0, "element")}</b>`;

/** The latest version of the job of a run, if that has been changed since. */
function useNewer(job, source) {
  const { data } = useLive(async () => source && get(["jobs", jobId(job)]), []);
  return data?.version > source?.version ? data : undefined;
}

function Version({ job, source, newer, latest, onChange }) {
  const choices = [
    ["true", `${newer.version}, the latest`],
    ["", `${source.version}, as in this run`],
  ];
  return html`<${Field} label="Version" name="latest" choices=${choices} value=${latest ? "true" : ""} wide onChange=${onChange}
    hint=${`${jobId(job)} has a newer version than this run had.`} />`;
}

const taskNames = (job) => allTasks(job).map(({ name = "main" }) => name);

/** The first of `total` names. */
const some = (names, total) => `${names.join(", ")}${total > names.length ? ` and ${total - names.length} more` : ""}`;

/** What a rerun repeats, where it begins in a graph, and the parameters, whose old values it leaves in `params`. */
function RerunFields({ detail: { run, job, source }, text, part, params }) {
  const [chosen, setChosen] = useState("");
  const [latest, setLatest] = useState(false);
  const newer = useNewer(job, source);
  const version = latest && newer;

  // A rerun can start only at a task that the run had. Those that a version adds run in any case.
  const old = new Set(taskNames(job));
  const names = version ? taskNames(version.definition) : [...old];
  const [kept, added] = [names.filter((name) => old.has(name)), names.filter((name) => !old.has(name))];
  const start = kept.includes(chosen) ? chosen : "";
  const starts = [["", "the beginning"], ...kept.slice(0, 2500).map((name) => [name, name])];

  const { data, error } = useActions(run.run, { select: start, ...part, latest }, { isFinal: () => true });
  params.current = data?.params ?? params.current;
  const paramNames = Object.keys(version ? (version.definition.params ?? {}) : params.current);
  // The node cannot count while a new parameter lacks its value.
  const hasNewParams = paramNames.some((name) => !Object.hasOwn(params.current, name));
  const reach = data && html`${version && ` with version ${version.version}`}: ${elements(data.rerun)}`;
  return html`<p role="status">A new run repeats ${text}${reach}.</p>
    ${added.length > 0 && html`<p>New tasks run in any case: ${some(added.slice(0, 20), added.length)}.</p>`}
    <${Failure} error=${hasNewParams ? undefined : error} />
    <${Warnings} texts=${data?.rerun_warnings} />
    ${
      !part &&
      names.length > 1 &&
      html`<${Field} label="Start at" name="select" choices=${starts} wide
        value=${start} onChange=${({ target }) => setChosen(target.value)} hint="That task is repeated, with all that depends on it." />`
    }
    ${paramNames.map((name) => html`<${ParamField} key=${name} name=${name} value=${params.current[name]} placeholder=${hasNewParams && "its default, if it has one"} />`)}
    ${newer && html`<${Version} ...${{ job, source, newer, latest }} onChange=${({ target }) => setLatest(Boolean(target.value))} />`}`;
}

/** `part` has the fields of the request that narrow it. */
function Rerun({ label, ...fields }) {
  const params = useRef({});
  const send = async ({ latest, select, ...rest }, key) => {
    const request = { select: select || null, ...fields.part, params: changedParams(rest, params.current) };
    go([
      "runs",
      (await post(["runs", fields.detail.run.run, "rerun"], { ...request, latest: Boolean(latest) }, { key })).run,
    ]);
  };
  return html`<${Action} label=${label} title=${`${label}?`} send=${send} hasReason=${false}>
    <${RerunFields} ...${fields} params=${params} />
  <//>`;
}

function Reruns({ detail, select }) {
  const { run } = detail;
  const hasFailed =
    run.elements > 1 && !run.repaired_by && [...UNSUCCESSFUL, "canceled"].some((state) => run.counts[state]);
  return html`
    ${select && html`<${Rerun} label="Rerun from here" text=${`${select} and all that depends on it`} part=${{ select }} detail=${detail} />`}
    ${hasFailed && html`<${Rerun} label="Rerun failed" text=${`what has not succeeded in run ${run.run}`} part=${{ failed: true }} detail=${detail} />`}
    <${Rerun} label="Rerun all" text=${`run ${run.run}`} detail=${detail} />`;
}

function Keep({ detail: { run, kept }, onKeep }) {
  const [label, title, text] = kept
    ? ["Stop keeping", `Stop keeping run ${run.run}?`, "The usual retention applies again, so an old run is deleted."]
    : ["Keep", `Keep run ${run.run} for good?`, "It stays with its output and its artifacts, whatever the retention."];
  const send = ({ reason }) => post(["runs", run.run, "keep"], { undo: Boolean(kept), reason }).then(onKeep);
  return html`<${Action} label=${label} title=${title} send=${send} isHarmful=${Boolean(kept)}><p>${text}</p><//>`;
}

const Consequences = ({ child_count, task_count, tasks, run_count, runs }) => html`
  ${child_count > 0 && html`<p>It also cancels <b>${count(child_count, "child run")}</b>.</p>`}
  ${task_count > 0 && html`<p><b>${count(task_count, "dependent task")}</b> will not run, or only in part: ${some(tasks, task_count)}.</p>`}
  ${run_count > 0 && html`<p><b>${count(run_count, "waiting run")}</b> will not run, or only in part: ${some(runs, run_count)}.</p>`}`;

/** What a cancel of the run, or of its part `select`, ends. */
const Canceled = ({ run, select }) => html`<${Loaded} live=${useActions(run, { select, consequences: true })}>
  ${({ cancel, consequences }) => html`<p>This ends ${!select && "the whole run: "}${elements(cancel)}.</p>
    ${consequences && html`<${Consequences} ...${consequences} />`}`}
<//>`;

function Changes({ detail: { run, job }, select, isElement }) {
  const { data: reach = {} } = useActions(run.run, { select });
  const change = (verb, body) => (values) => post(["runs", run.run, verb], { ...values, ...body });
  const offer = (verb, label, title, children, props) =>
    Number.isInteger(reach[verb]) &&
    html`<${Action} key=${verb} label=${label} title=${title} send=${change(verb)} ...${props}>${children}<//>`;

  const whole = `run ${run.run}`;
  const priority = html`<p>It applies to the ${elements(reach.priority)} of the run that did not start.</p>
    <${Field} label="New priority" name="priority" inputmode="numeric" pattern="[0-9]{1,3}" required wide
      hint=${`0 to 100, and higher goes first. It is ${job.tasks[0].priority} now.`} />`;
  const move = html`<p>This saves a checkpoint of ${elements(reach.move)}, and goes on from there.</p>
    <${Field} label="To the node" name="to" placeholder="any" wide />`;
  return [
    offer("release", "Release", `Release ${whole}?`, html`<p>${elements(reach.release)} may start.</p>`),
    offer(
      "hold",
      "Hold",
      `Hold ${whole}?`,
      html`<p>What has started goes on, and ${elements(reach.hold)} will wait.</p>`,
    ),
    offer("priority", "Priority", `Change the priority of ${whole}?`, priority, {
      confirm: "Change",
      send: ({ priority, reason }) => change("priority")({ priority: Number(priority), reason }),
    }),
    offer("move", "Move", `Move ${select ?? whole}?`, move, {
      send: ({ to, reason }) => change("move")({ to: to || null, reason, select }),
    }),
    select &&
      offer(
        "cancel",
        isElement ? "Cancel element" : "Cancel task",
        `Cancel ${select}?`,
        html`<${Canceled} run=${run.run} select=${select} />`,
        {
          isHarmful: true,
          send: change("cancel", { select }),
        },
      ),
  ];
}

/** `task` and `index` are those that the page shows, if any. */
export function Actions({ detail, task, index, isAsItIs, onKeep }) {
  const { run, ended_at } = detail.run;
  const select = task && index ? `${task}[${index}]` : task;
  if (ended_at) {
    return (
      !isAsItIs &&
      html`<${Reruns} key=${select} detail=${detail} select=${select} /><${Keep} detail=${detail} onKeep=${onKeep} />`
    );
  }
  return html`${!isAsItIs && html`<${Changes} detail=${detail} select=${select} isElement=${Boolean(index)} />`}
    <${Action} label="Cancel run" title=${`Cancel run ${run}?`} isHarmful send=${(values) => post(["runs", run, "cancel"], values)}>
      <${Canceled} run=${run} />
    <//>`;
}
