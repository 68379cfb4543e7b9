// What waits for a node, or for something else: whose it is, what it needs, when it is expected to start, and why.

import { get, list } from "../lib/api.js";
import { count, number, resources, sum } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { link } from "../lib/route.js";
import { Ago, Empty, Heading, Loaded, NodeLink, Section, State, Table, Took } from "../parts/basics.js";
import { RunState, titleOf } from "../parts/run-table.js";
import { Why } from "../parts/why.js";
import { html, useState } from "../vendor/preact.js";

/** Each explanation is a request of its own, so it is made only when it is opened. */
function WhyItWaits(props) {
  const [isOpen, setOpen] = useState(false);
  return html`<details onToggle=${({ target }) => setOpen(target.open)}>
    <summary>Why it waits</summary>
    ${isOpen && html`<${Why} ...${props} />`}
  </details>`;
}

const Task = ({ run, name, task, isRetrying }) => html`
  <a href=${link(["runs", run, "tasks", task])}><b>${run}</b> ${name}${task !== "main" && ` / ${task}`}</a>
  ${isRetrying && html` <${State} state="retrying" />`}
  <${WhyItWaits} run=${run} select=${task} state="queued" />`;

/** Only the task that is first for its nodes has a start, and each look is a request. */
const LOOKED_UP_MAX = 12;
/** A guess moves on while nothing else changes. */
const GUESS_MS = 5000;

const Unknown = ({ held }) => html`<span class="muted">${held ? "when it is released" : "not known yet"}</span>`;

function Estimate({ run, task }) {
  const { data } = useLive(() => get(["runs", run, "why"], { select: task }), [run, task], { everyMs: GUESS_MS });
  const found = data?.groups.find(({ state, expected }) => state === "queued" && expected?.start)?.expected;
  if (!found) return html`<${Unknown} />`;
  return html`<span title=${found.start_text}><${Ago} at=${found.start} />${found.is_certain ? " at the latest" : ", roughly"}</span>`;
}

function expected(task, reservation, place) {
  if (!reservation) return html`<${place < LOOKED_UP_MAX && !task.held ? Estimate : Unknown} ...${task} />`;
  const { expected: at, is_certain, nodes, text } = reservation;
  return html`<span title=${text}><${Ago} at=${at} />${is_certain ? " at the latest" : ", roughly"}</span>
    <div><small>room is kept on ${nodes.map((name, at) => html`${at > 0 && ", "}<${NodeLink} name=${name} />`)}</small></div>`;
}

function Tasks({ tasks, groups, reservations, complete, runs }) {
  const isRetrying = (one) => runs.some(({ run, shown_state }) => run === one.run && shown_state === "retrying");
  const reservationOf = (one) => reservations.find(({ run, task }) => run === one.run && task === one.task);
  const columns = [
    ["Run", (one) => html`<${Task} ...${one} isRetrying=${isRetrying(one)} />`, "grow"],
    ["Owner", ({ owner }) => owner, "tight"],
    ["Needs", (one) => `${one.gang ? `${one.gang} × ` : ""}${resources(one.resources)}`, "tight"],
    ["Elements", ({ elements }) => number(elements), "number"],
    ["Priority", ({ priority }) => priority, "number"],
    ["Waiting for", ({ since }) => html`<${Took} from=${since} />`, "tight number"],
    ["Expected start", (one) => expected(one, reservationOf(one), tasks.indexOf(one)), "tight"],
  ];
  const [all, listed] = [groups, tasks].map((some) => sum(some.map(({ elements }) => elements)));
  return html`<${Table} columns=${columns} rows=${tasks} id=${({ run, task }) => `${run}/${task}`} empty="Nothing waits for a node." isStacked />
    ${all > listed && html`<${Empty}>Behind these: ${!complete && "at least "}${count(all - listed, "more element")}.<//>`}`;
}

const RUNS_MAX = 200;
const BLOCKED = [
  [
    "Run",
    (run) =>
      html`<a href=${link(["runs", run.run])}><b>${run.run}</b> ${titleOf(run)}</a><${WhyItWaits} run=${run.run} />`,
    "grow",
  ],
  ["State", (run) => html`<${RunState} run=${run} />`, "tight"],
  ["Owner", ({ owner }) => owner, "tight"],
  ["Submitted", ({ submitted_at }) => html`<${Ago} at=${submitted_at} />`, "tight"],
];

/** The runs of which no element is ready for a node. */
function Blocked({ page: { entries, next } }) {
  const runs = entries.filter(({ counts }) => !counts.queued);
  if (!runs.length && !next) return null;
  return html`<${Section} title="Waiting for a run, a time or a person">
    ${next && html`<p class="muted">Only the latest ${number(entries.length)} queued runs are examined.</p>`}
    <${Table} columns=${BLOCKED} rows=${runs} id=${({ run }) => run} empty="None of them." isStacked />
  <//>`;
}

export default function Queue() {
  const load = () => Promise.all([get(["queue"]), list(["runs"], "runs", { state: "queued", limit: RUNS_MAX })]);
  return html`<${Heading} title="Queue"><a href=${link(["runs"], { state: "queued" })}>Queued runs</a><//>
    <${Loaded} live=${useLive(load, [], { everyMs: GUESS_MS })}>
      ${([queue, page]) => html`<${Tasks} ...${queue} runs=${page.entries} /><${Blocked} page=${page} />`}
    <//>`;
}
