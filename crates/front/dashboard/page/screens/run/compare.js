// Two runs side by side: their parameters, specifications, files, nodes and times.

import { get } from "../../lib/api.js";
import { diff, isChanged, yaml } from "../../lib/diff.js";
import { count, duration, printable, stateOfRun, time } from "../../lib/format.js";
import { link } from "../../lib/route.js";
import { parameters, shortener } from "../../lib/tasks.js";
import { Code, Empty, Filter, Loaded, RunLink, Section, State, Table } from "../../parts/basics.js";
import { ChangedFiles, changedUploads } from "../../parts/changed-files.js";
import { html } from "../../vendor/preact.js";
import { loadEarlier } from "./earlier.js";
import { useRunLive } from "./elements.js";

const TASKS_MAX = 100;

const between = (from, to) => (to ? Date.parse(to) : Date.now()) - Date.parse(from);

/** A run with the state, the nodes and the time of each task that has started in it. */
async function withTasks(detail) {
  const { tasks, inherited } = await get(["runs", detail.run.run, "timeline"]);
  const entry = ({ task, spans }) => {
    const nodes = [...new Set(spans.map(({ node }) => node).filter(Boolean))];
    // A span of attempts on several nodes names none.
    const isSpread = spans.some(({ node }) => !node);
    return [
      task,
      { state: spans.at(-1).state, nodes, isSpread, ms: between(spans[0].started_at, spans.at(-1).ended_at) },
    ];
  };
  return { ...detail, tasks: new Map(tasks.map(entry)), inherited: new Map(Object.entries(inherited)) };
}

function factsOf({ run, job, source, tasks }) {
  const nodes = [...new Set([...tasks.values()].flatMap((task) => task.nodes))].sort();
  const named = nodes.length > 12 ? count(nodes.length, "node") : nodes.join(", ");
  const spread = [...tasks.values()].filter((task) => task.isSpread).length;
  return new Map([
    ["State", stateOfRun(run)],
    ["Submitted", time(run.submitted_at)],
    ["Took", run.started_at && duration(between(run.started_at, run.ended_at))],
    ["Owner", run.owner],
    ["Version", source?.version],
    ["Nodes", [named, spread && `${count(spread, "task")} ran on more than one node`].filter(Boolean).join("; ")],
    ...Object.entries(parameters(job)).map(([name, value]) => [`Parameter ${name}`, value]),
  ]);
}

/** Commands, variables, resources, resolved images and all else that the jobs say, apart from how they were submitted. */
function Specifications({ sides: [before, after] }) {
  const settings = ({ job: { actor, origin, ...rest }, images = [] }) => yaml({ ...rest, images });
  const lines = diff(settings(before), settings(after), 0);
  return html`<${Section} title="Specification">
    ${
      lines.some(isChanged)
        ? html`<p class="muted">Lines with − are of run ${before.run.run}, and lines with + of run ${after.run.run}.</p>
          <${Code} lines=${lines} isDiff label="Differences of the specifications" />`
        : html`<p class="muted">No command, variable, resource or other setting differs.</p>`
    }
  <//>`;
}

function Both({ sides }) {
  const heading = ({ run }) => html`<a href=${link(["runs", run.run])}>Run ${run.run}</a>`;
  const facts = sides.map(factsOf);
  const names = [...new Set(facts.flatMap((own) => [...own.keys()]))].filter((name) =>
    facts.some((own) => own.get(name)),
  );
  const fact = (own) => (name) =>
    name === "State" ? html`<${State} state=${own.get(name)} />` : printable(String(own.get(name) ?? "–"));
  const differs = (name) =>
    !["Submitted", "Took"].includes(name) && facts[0].get(name) !== facts[1].get(name) && "differs";

  const [before, after] = sides.map(({ tasks }) => tasks);
  const change = (task) => after.get(task)?.ms - before.get(task)?.ms;
  const isInherited = (task) => sides.some(({ tasks, inherited }) => !tasks.has(task) && inherited.has(task));
  const isOther = (task) => !isInherited(task) && before.get(task)?.state !== after.get(task)?.state;
  const rank = (task) => (Number.isNaN(change(task)) ? -1 : isOther(task) ? Infinity : Math.abs(change(task)));
  const tasks = [...new Set([...after.keys(), ...before.keys()])].sort((one, other) => rank(other) - rank(one) || 0);
  const short = shortener(tasks);
  const ran =
    ({ run, tasks, inherited }) =>
    (task) => {
      if (!tasks.has(task) && inherited.has(task))
        return html`<span class="muted">inherited from run <${RunLink} run=${inherited.get(task)} /></span>`;
      if (!tasks.has(task)) return html`<span class="muted">did not run</span>`;
      const { state, nodes, isSpread, ms } = tasks.get(task);
      return html`<a href=${link(["runs", run.run, "tasks", task])} title=${state}><${State} state=${state} text=${duration(ms)} /></a> <small>${state !== "succeeded" && `${state} `}on ${isSpread ? "more than one node" : nodes.join(", ")}</small>`;
    };
  const signed = (task) =>
    !Number.isNaN(change(task)) && `${change(task) < 0 ? "−" : "+"}${duration(Math.abs(change(task)))}`;
  const columns = [
    ["Task", short, "grow"],
    ...sides.map((side) => [`Run ${side.run.run}`, ran(side)]),
    ["Change", signed, "number"],
  ];
  const uploads = changedUploads(...sides.map(({ job }) => job));
  return html`<${Table} rows=${names} classOf=${differs}
      columns=${[["Fact", (name) => name], ...sides.map((side, at) => [heading(side), fact(facts[at]), "half"])]} />
    <${Specifications} sides=${sides} />
    <${Section} title="Files">${uploads.length ? html`<${ChangedFiles} uploads=${uploads} />` : html`<p class="muted">No upload differs.</p>`}<//>
    <${Section} title="Tasks, the largest change first">
      <${Table} columns=${columns} rows=${tasks.slice(0, TASKS_MAX)} classOf=${(task) => isOther(task) && "differs"} empty="Nothing has started." isStacked />
      ${tasks.length > TASKS_MAX && html`<p class="muted">and ${count(tasks.length - TASKS_MAX, "other task")}</p>`}
    <//>`;
}

export default function Compare({ detail, query }) {
  const load = async () => {
    const other = await (query.with ? get(["runs", query.with]) : loadEarlier(detail));
    return other && Promise.all([other, await get(["runs", detail.run.run])].map(withTasks));
  };
  const live = useRunLive(detail.run, load, [query.with]);
  return html`<div class="filters"><${Filter} label="With run" name="with" placeholder="the one before" /></div>
    <${Loaded} live=${live}>
      ${(sides) => (sides ? html`<${Both} sides=${sides} />` : html`<${Empty}>No earlier run has its name. Enter the number of another.<//>`)}
    <//>`;
}
