// One node: its room, what runs there, and its drain.

import { get, post } from "../lib/api.js";
import { bytes, cause, count, gpuMilli, parseDuration, printable, resources } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { hasRole } from "../lib/login.js";
import { faultsOf, withAbsences } from "../lib/nodes.js";
import { link } from "../lib/route.js";
import { allTasks } from "../lib/tasks.js";
import { Action } from "../parts/action.js";
import { Ago, Facts, Field, Heading, Loaded, Message, Section, State, Table, Took } from "../parts/basics.js";
import { LOAD_EVERY_MS, roomOf } from "../parts/room.js";
import { html } from "../vendor/preact.js";

const elementLink = ({ id, task, index }) =>
  html`<a href=${link(["runs", id.split("/")[0], "tasks", task], { index: id.endsWith("]") && index })}>${id}</a>`;

const COLUMNS = [
  ["Element", elementLink, "grow"],
  ["State", ({ state }) => html`<${State} state=${state} />`, "tight"],
  ["For", ({ attempts }) => html`<${Took} from=${attempts.at(-1)?.started_at} />`, "tight number"],
];

/** The runs that a dialog looks at. */
const EXAMINED_MAX = 50;

/** Names the elements that end as lost if a drain stops them. */
function Unrepeatable({ elements }) {
  const runOf = ({ id }) => id.split("/")[0];
  const runs = [...new Set(elements.map(runOf))].slice(0, EXAMINED_MAX);
  const { data: details = [] } = useLive(() => Promise.all(runs.map((run) => get(["runs", run]))), runs, {
    isFinal: () => true,
  });
  const runsOnce = (element) => {
    const job = details[runs.indexOf(runOf(element))]?.job;
    const task = job && allTasks(job).find(({ name = "main" }) => name === element.task);
    return task?.at_most_once || task?.on_lost === "fail";
  };
  const lost = elements.filter(runsOnce);
  return (
    lost.length > 0 &&
    html`<p class="notice">These cannot run again, and are lost if they are stopped: ${idsOf(lost)}.</p>`
  );
}

function idsOf(elements) {
  const ids = elements.slice(0, 5).map(({ id }) => id);
  return ids.join(", ") + (elements.length > 5 ? `, and ${elements.length - 5} more` : "");
}

function Actions({ node: { name, drain, planned_drain }, elements }) {
  const resume = (values) => post(["nodes", name, "resume"], values);
  if (drain) {
    return html`<${Action} label="Resume" title=${`Return ${name} to service?`} send=${resume}>
      ${planned_drain && html`<p>This also cancels its planned drain.</p>`}
    <//>`;
  }
  const send = async ({ delay, wait, reason }) => {
    const body = { reason, wait_ms: wait ? parseDuration(wait) : null };
    if (delay) await post(["nodes", name, "plan-drain"], { ...body, delay_ms: parseDuration(delay) });
    else await post(["nodes", name, "drain"], body);
  };
  return html`${planned_drain && html`<${Action} label="Cancel planned drain" title=${`Cancel the planned drain of ${name}?`} send=${resume} />`}
  <${Action} label="Drain" title=${`Drain ${name}?`} send=${send} isHarmful>
    <p>It takes no new tasks. ${elements.length ? `In the way: ${count(elements.length, "element")} (${idsOf(elements)}).` : "Nothing is in the way."}</p>
    <${Unrepeatable} elements=${elements} />
    <${Field} label="Wait for its tasks" name="wait" defaultValue="1h" wide
      hint="What still runs then is stopped, and queued again if its job allows that. Leave it empty to wait without a limit." />
    <${Field} label="Begin in" name="delay" wide hint="Optional, such as 2d. Until then it takes only tasks that end before." />
  <//>`;
}

function GpuActions({ node: { name, capacity, drained_gpus = [] } }) {
  const change = (verb) => (values) => post(["nodes", name, "gpus", values.gpu, verb], { reason: values.reason });
  const choices = drained_gpus.map(({ gpu }) => [gpu, gpu]);
  return [
    gpuMilli(capacity) > 0 &&
      html`<${Action} label="Drain a GPU" title=${`Drain a GPU of ${name}?`} send=${change("drain")} isHarmful>
        <p>No further task gets it. A task that has it goes on.</p>
        <${Field} label="Number of the GPU" name="gpu" inputmode="numeric" pattern="[0-9]+" required wide />
      <//>`,
    choices.length > 0 &&
      html`<${Action} label="Resume a GPU" title=${`Return a GPU of ${name} to service?`} send=${change("resume")}>
        <${Field} label="Number of the GPU" name="gpu" choices=${choices} wide />
      <//>`,
  ];
}

const drainedGpu = ({ gpu, because, in_use }) =>
  html`<div>${printable(`GPU ${gpu}${in_use ? ", still in use" : ""}, by ${cause(because)}`)}</div>`;

function forwarding({ url, behind_bytes, failure }) {
  const progress = behind_bytes > 0 ? `${bytes(behind_bytes)} behind` : "up to date";
  return html`<div>${printable([url, progress, failure].filter(Boolean).join(": "))}</div>`;
}

const Fault = ({ summary, detail, repair, command }) => html`<p class="notice">
  <${Message} text=${detail ?? summary} /><br /><${Message} text=${repair} />: <code>${printable(command)}</code>
</p>`;

function Body({ node, elements, reservation, faults }) {
  const { drain } = node;
  const facts = {
    Reason: node.reason && html`<${Message} text=${node.reason} />`,
    "Drained by": drain && printable(cause(drain.because)),
    "Tasks are stopped": drain?.until_at && elements.length > 0 && html`<${Ago} at=${drain.until_at} />`,
    "Drain begins": node.planned_drain && html`<${Ago} at=${node.planned_drain.at} />`,
    "Planned by": node.planned_drain && printable(cause(node.planned_drain.because)),
    "Drained GPUs": node.drained_gpus?.map(drainedGpu),
    Vote: drain?.gives_vote && "is being handed over",
    Data: drain?.gives_data
      ? "is being handed over"
      : drain?.keeps_data && printable(`stays here: ${drain.keeps_data}`),
    "Keeps room for":
      reservation &&
      html`<a href=${link(["runs", reservation.run, "tasks", reservation.task])}>${reservation.task} of run ${reservation.run}</a>`,
    Capacity: resources(node.capacity),
    Version: node.version,
    Processor: node.url,
    Containment: node.containment,
    Forwarding: node.forwarding?.map(forwarding),
    Labels: printable(
      Object.entries(node.labels)
        .map((label) => label.join("="))
        .join(", "),
    ),
  };
  return html`${faults.map(Fault)}
    <${Facts} facts=${facts} />
    <${Section} title="Room"><${Facts} facts=${Object.fromEntries(roomOf([node]).map(([name, show]) => [name, show(node)]))} /><//>
    <${Section} title=${drain ? "In the way of the drain" : "What runs here"}>
      <${Table} columns=${COLUMNS} rows=${elements.slice(0, 500)} empty="Nothing." />
    <//>`;
}

async function load(id) {
  const detail = await get(["nodes", id, "elements"]);
  const [node] = await withAbsences([detail.node]);
  return { ...detail, node, faults: await faultsOf(node) };
}

export default function Node({ id }) {
  const live = useLive(() => load(id), [id], { everyMs: LOAD_EVERY_MS });
  return html`<${Heading} title=${`Node ${id}`} beside=${live.data && html`<${State} state=${live.data.node.state} />`}>
      ${live.data && hasRole("operator") && html`<${GpuActions} ...${live.data} /><${Actions} ...${live.data} />`}
    <//>
    <${Loaded} live=${live}>${(data) => html`<${Body} ...${data} />`}<//>`;
}
