// Why the elements of a run are in their state.

import { get } from "../lib/api.js";
import { count, resources } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { html } from "../vendor/preact.js";
import { Ago, Loaded, Message, RunLink, State } from "./basics.js";

const GROUPS_MAX = 12;

const Reason = ({ text, change, until, holders }) => html`<li>
  <${Message} text=${text} />${until && html` (<${Ago} at=${until} />)`}
  ${holders.map((held) => html`<div>run <${RunLink} run=${held.run} />${held.name && ` ${held.name}`}${held.owner && ` of ${held.owner}`} holds ${resources(held.reserved)}</div>`)}
  ${change && html`<div class="muted">What changes it: <${Message} text=${change} /></div>`}
</li>`;

const Group = ({ id, state, count: elements, reasons, expected }) => html`<div class="why">
  <p>
    <${State} state=${state} /> <b>${id.length > 60 ? `${id.slice(0, 60)}…` : id}</b>
    ${elements > 1 && html` <small>${count(elements, "element")}</small>`}
  </p>
  <ul>
    ${reasons.map(Reason)}
    ${expected?.start_text && html`<li>it is expected to start ${expected.start_text}</li>`}
    ${expected?.end_text && html`<li>it is expected to end ${expected.end_text}</li>`}
  </ul>
</div>`;

/** With `state`, only about the elements in it, and never about the states `without`. What has succeeded is explained only if there is nothing else. */
export function Why({ run, select, state, without = [], isFinal }) {
  const live = useLive(() => get(["runs", run, "why"], { select }), [run, select, Boolean(isFinal)], {
    isFinal: () => isFinal,
  });
  return html`<${Loaded} live=${live}>
    ${({ groups }) => {
      const open = groups.filter((group) => !without.includes(group.state));
      const wanted = open.filter((group) => (state ? group.state === state : group.state !== "succeeded"));
      const blocked = select ? [] : wanted.filter(({ reasons }) => reasons.every(({ code }) => code === "needs"));
      const own =
        blocked.length > 1 && blocked.length < wanted.length
          ? wanted.filter((group) => !blocked.includes(group))
          : wanted;
      const shown = wanted.length || without.length ? own : groups;
      return html`${shown.slice(0, GROUPS_MAX).map(Group)}
        ${own !== wanted && html`<p class="why"><${State} state="waiting" /> Further tasks wait for these.</p>`}
        ${shown.length > GROUPS_MAX && html`<p class="muted">Open a task for the reasons of the others.</p>`}`;
    }}
  <//>`;
}
