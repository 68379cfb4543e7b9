// What waits for a node, by kind of request, and why.

import { get } from "../lib/api.js";
import { count, resources } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { link } from "../lib/route.js";
import { Empty, Facts, Heading, Loaded, RunLink, Took } from "../parts/basics.js";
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
    <h2>${resources(group.resources)}${group.held && ", held"}</h2>
    <${Facts} facts=${facts} />
    ${
      isExplained
        ? html`<${Why} run=${group.run} select=${group.task} state="queued" />`
        : html`<a href=${link(["runs", group.run, "tasks", group.task])}>Why it waits</a>`
    }
  </section>`;
}

export default function Queue() {
  return html`<${Heading} title="Queue"><a href=${link(["runs"], { state: "queued" })}>Queued runs</a><//>
    <${Loaded} live=${useLive(() => get(["queue"]), [])}>
      ${({ groups, complete }) => html`
        ${!groups.length && html`<${Empty}>Nothing waits for a node.<//>`}
        ${groups.map((group, at) => html`<${Group} key=${at} group=${group} isExplained=${at < EXPLAINED_MAX} />`)}
        ${!complete && html`<${Empty}>More is waiting than is counted here.<//>`}`}
    <//>`;
}
