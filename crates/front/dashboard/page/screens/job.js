// A job over time: its latest runs, its graph, and a form to run it. Runs that only share a name have this too.

import { get, post } from "../lib/api.js";
import { cause, printable } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { hasJob, hasRole, isOnlyForJobs, login } from "../lib/login.js";
import { go, link } from "../lib/route.js";
import { allTasks, neededNames } from "../lib/tasks.js";
import { Action } from "../parts/action.js";
import { Ago, Empty, Facts, Field, Filter, Heading, Loaded, Section, State, Tabs } from "../parts/basics.js";
import { Graph } from "../parts/graph.js";
import { changedParams, ParamField } from "../parts/params.js";
import { RunTable } from "../parts/run-table.js";
import { Screen } from "../parts/screen.js";
import { failedTicks, gaps, gapsOf, undeliveredAlerts, WaitingTicks } from "../parts/ticks.js";
import { html } from "../vendor/preact.js";
import { Grid } from "./job/grid.js";
import { OutputSearch } from "./job/search.js";
import { Tick } from "./job/tick.js";

const RUNS = ["25", "50", "100", "250"].map((runs) => [runs, runs]);

/** `null` if it is not registered. */
async function load(id, version) {
  const found = await get(["jobs", version ? `${id}@${version}` : id]).catch((error) =>
    error.status === 404 && !version ? null : Promise.reject(error),
  );
  const hasSchedules = found?.job.schedules && !isOnlyForJobs();
  return found && { ...found, schedules: hasSchedules ? (await get(["schedules", id])).schedules : [] };
}

const specOf = (given) => (given !== null && typeof given === "object" ? given : { default: given });
const defaultOf = (given) => String(specOf(given).default ?? "");

function paramField([name, given]) {
  const param = specOf(given);
  const type = param.type ?? "string";
  const values = param.choices?.length ? param.choices : type.startsWith("bool") && ["true", "false"];
  const hint = [
    param.description,
    type === "date" ? "A date, today, yesterday or tomorrow." : type !== "string" && type,
  ];
  return html`<${ParamField} name=${name} value=${defaultOf(given)}
    required=${(param.default ?? null) === null} choices=${values?.map?.((value) => [value, value])}
    hint=${hint.filter(Boolean).join(" ")} />`;
}

function Start({ id, version, definition }) {
  const declared = Object.entries(definition.params ?? {});
  const send = async (values, key) => {
    const params = changedParams(values, Object.fromEntries(declared.map(([name, given]) => [name, defaultOf(given)])));
    const nodes = values.nodes.match(/[^\s,]+/g) ?? undefined;
    go(["runs", (await post(["jobs", `${id}@${version}`, "runs"], { params, nodes }, { key })).run]);
  };
  return html`<${Action} label="Run" title=${`Run ${id}@${version}`} send=${send} hasReason=${false}>
    ${declared.map(paramField)}
    <${Field} label="Only on nodes" name="nodes" wide hint="Optional: some of the nodes that the job allows, with commas." />
  <//>`;
}

const jobLinks = (names) =>
  names?.map((name, at) => html`${at > 0 && ", "}<a href=${link(["jobs", name])}>${name}</a>`);

function Paused({ schedules }) {
  const text = schedules.every(({ paused }) => paused) ? "paused" : "partly paused";
  return schedules.some(({ paused }) => paused) && html`<${State} state="paused" text=${text} />`;
}

function JobFacts({ id, registered }) {
  const { job, definition, schedules = [], upstream, downstream } = registered ?? {};
  const failing = schedules.filter(({ failed }) => failed);
  const paused = schedules.filter((one) => one.paused);
  const facts = {
    Owner: job?.owner,
    Version: job?.version,
    Source: job?.source,
    Registered: !job && "no; these runs have its name",
    Schedules:
      schedules.length > 0 &&
      schedules.map((one) => html`<div><a href=${link(["schedules", one.id])}>${one.description}</a></div>`),
    Paused:
      paused.length > 0 && paused.map((one) => html`<div>${printable(`${one.id}, by ${cause(one.paused)}`)}</div>`),
    "Next tick": job?.next_at && html`<${Ago} at=${job.next_at} />`,
    "Waits for": jobLinks(upstream),
    "Awaited by": jobLinks(downstream),
    "Failed ticks": failing.length > 0 && failing.map((one) => html`<div>${failedTicks(one)}</div>`),
    "To repair": schedules.some(gapsOf) && schedules.map(gaps),
    "Undelivered alerts": undeliveredAlerts(job?.undelivered),
    Runs: html`<a href=${link(["runs"], { name: id, flat: true })}>all runs</a>`,
  };
  return html`<div>${definition?.description && html`<p>${printable(definition.description)}</p>`}<${Facts} facts=${facts} /></div>`;
}

function LatestGraph({ run }) {
  const live = useLive(() => get(["runs", run, "graph"]), [run], { isFinal: ({ runs }) => runs[0].run.ended_at });
  return html`<${Section} title=${`Graph, as in run ${run}`}><${Loaded} live=${live}>
    ${({ runs }) => html`<${Graph} id=${run} tasks=${runs[0].tasks} hrefOf=${(task) => link(["runs", run], { task })} />`}
  <//><//>`;
}

/** A job that has not run has only the graph of its definition. */
function Unused({ registered }) {
  const specs = registered ? allTasks(registered.definition) : [];
  const tasks = specs.map((task, at) => ({
    name: task.name,
    needs: neededNames(task),
    finally: at >= registered.definition.tasks.length,
  }));
  const graph = html`<${Graph} id=${registered?.version} tasks=${tasks} hrefOf=${() => link(["jobs", registered.job.name, "versions"])} />`;
  return html`<${Empty}>${registered ? "It has not run yet." : "Neither a job nor a run has this name."}<//>
    ${tasks.length > 1 && html`<${Section} title="Graph">${graph}<//>`}`;
}

function History({ id, registered, query: { runs: limit = "50", grep, schedule = id, tick } }) {
  const waiting = html`<${WaitingTicks} ticks=${registered?.schedules.flatMap((one) => one.waiting_ticks ?? [])} />`;
  return html`<${Loaded} live=${useLive(() => get(["grid"], { job: id, limit }), [id, limit])}>
    ${(grid) => {
      const chosen = tick && registered && html`<${Tick} schedule=${schedule} at=${tick} runs=${grid.runs} />`;
      if (!grid.runs.length)
        return html`${registered && html`<${JobFacts} id=${id} registered=${registered} />`}${chosen || waiting}<${Unused} registered=${registered} />`;
      return html`<div class="above"><${JobFacts} id=${id} registered=${registered} /><${Filter} label="Runs shown" name="runs" usual="50" choices=${RUNS} /></div>
        <${Grid} grid=${grid} chosen=${tick} />
        ${chosen || waiting}
        ${grid.tasks.length > 1 && html`<${LatestGraph} run=${grid.runs[0].run.run} />`}
        <${Section} title="Latest runs"><${RunTable} rows=${grid.runs.slice(0, 5)} /><//>
        <${OutputSearch} runs=${grid.runs} grep=${grep} />`;
    }}
  <//>`;
}

export default function Job({ id, rest: [tab], query }) {
  const live = useLive(() => load(id, query.version), [id, query.version]);
  const current = query.version ? "versions" : ["versions", "pipeline", "triggers"].includes(tab) ? tab : "runs";
  const isInPipeline = live.data?.upstream || live.data?.downstream;
  const hasTriggers = live.data?.definition.webhook || live.data?.definition.watch;
  const tabs = [
    ["runs", "Over time", link(["jobs", id])],
    ...(isInPipeline ? [["pipeline", "Pipeline", link(["jobs", id, "pipeline"])]] : []),
    ...(hasTriggers ? [["triggers", "Triggers", link(["jobs", id, "triggers"])]] : []),
    ["versions", "Versions", link(["jobs", id, "versions"])],
  ];
  const isHidden = login.value.details === "own" && live.data?.job.owner !== login.value.owner;
  const mayStart = live.data && hasRole("submitter") && (hasJob(id) || !(isHidden || isOnlyForJobs()));
  return html`<${Heading} title=${`Job ${id}`} beside=${live.data && html`<${Paused} schedules=${live.data.schedules} />`}>${mayStart && html`<${Start} id=${id} ...${live.data} />`}<//>
    ${live.data !== null && !isOnlyForJobs() && html`<${Tabs} label="Views of the job" tabs=${tabs} current=${current} />`}
    ${
      current !== "runs"
        ? html`<${Screen} key=${current} name=${`job/${current}`} id=${id} query=${query} />`
        : html`<${Loaded} live=${live}>${(registered) => html`<${History} ...${{ id, registered, query }} />`}<//>`
    }`;
}
