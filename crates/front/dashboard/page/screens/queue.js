// What waits for a node: whose it is, what it needs, when it is expected to start, and why it waits.

import { get } from "../lib/api.js";
import { count, number, resources, sum } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { link } from "../lib/route.js";
import { Ago, Empty, Heading, Loaded, NodeLink, Table, Took } from "../parts/basics.js";
import { Why } from "../parts/why.js";
import { html, useState } from "../vendor/preact.js";

/** Each explanation is a request of its own, so it is made only when it is opened. */
function Task({ run, name, task }) {
  const [isOpen, setOpen] = useState(false);
  return html`<a href=${link(["runs", run, "tasks", task])}><b>${run}</b> ${name}${task !== "main" && ` / ${task}`}</a>
    <details onToggle=${({ target }) => setOpen(target.open)}>
      <summary>Why it waits</summary>
      ${isOpen && html`<${Why} run=${run} select=${task} state="queued" />`}
    </details>`;
}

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

function Tasks({ tasks, groups, reservations, complete }) {
  const reservationOf = (one) => reservations.find(({ run, task }) => run === one.run && task === one.task);
  const columns = [
    ["Run", (one) => html`<${Task} ...${one} />`, "grow"],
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

export default function Queue() {
  return html`<${Heading} title="Queue"><a href=${link(["runs"], { state: "queued" })}>Queued runs</a><//>
    <${Loaded} live=${useLive(() => get(["queue"]), [], { everyMs: GUESS_MS })}>${(queue) => html`<${Tasks} ...${queue} />`}<//>`;
}
