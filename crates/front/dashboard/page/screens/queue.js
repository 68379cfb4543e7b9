// What waits for a node, by kind of request, and why.

import { get } from "../lib/api.js";
import { count, resources } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { link } from "../lib/route.js";
import { Empty, Facts, Heading, Loaded, NodeLink, RunLink, Time, Took } from "../parts/basics.js";
import { Why } from "../parts/why.js";
import { html } from "../vendor/preact.js";

/** Each explanation is a request of its own. */
const EXPLAINED_MAX = 8;

function Group({ group, isExplained }) {
  const facts = {
    Waiting: `${count(group.elements, "element")} of ${count(group.runs, "run")}`,
    Priority: group.priority,
    "Only on": [...group.nodes, ...group.constraints].join(", "),
    Locks: group.locks.join(", "),
    Oldest: html`run <${RunLink} run=${group.run} />, for <${Took} from=${group.since} />`,
  };
  return html`<section class="card">
    <h2>${group.gang && `Gangs of ${group.gang} × `}${resources(group.resources)}${group.held && ", held"}</h2>
    <${Facts} facts=${facts} />
    ${
      isExplained
        ? html`<${Why} run=${group.run} select=${group.task} state="queued" />`
        : html`<a href=${link(["runs", group.run, "tasks", group.task])}>Why it waits</a>`
    }
  </section>`;
}

function Reservation({ run, task, expected, is_certain, nodes, text }) {
  const facts = {
    For: html`<a href=${link(["runs", run, "tasks", task])}>${task} of run ${run}</a>`,
    On: nodes.map((name, at) => html`${at > 0 && ", "}<${NodeLink} name=${name} />`),
    [is_certain ? "Starts by" : "Expected start"]: html`<${Time} at=${expected} /> <small>${text}</small>`,
  };
  return html`<section class="card reserved">
    <h2>Reservation</h2>
    <${Facts} facts=${facts} />
    <p class="muted">Room is kept for it. Other tasks pass only if they are expected to end in time.</p>
  </section>`;
}

export default function Queue() {
  return html`<${Heading} title="Queue"><a href=${link(["runs"], { state: "queued" })}>Queued runs</a><//>
    <${Loaded} live=${useLive(() => get(["queue"]), [])}>
      ${({ groups, reservations, complete }) => html`
        ${reservations.map(Reservation)}
        ${!groups.length && html`<${Empty}>Nothing waits for a node.<//>`}
        ${groups.map((group, at) => html`<${Group} key=${at} group=${group} isExplained=${at < EXPLAINED_MAX} />`)}
        ${!complete && html`<${Empty}>More is waiting than is counted here.<//>`}`}
    <//>`;
}
