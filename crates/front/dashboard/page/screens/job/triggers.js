// The webhook and the watch of a job, and what has become of their latest events.

import { get, post } from "../../lib/api.js";
import { cause, count, duration, printable } from "../../lib/format.js";
import { useLive } from "../../lib/live.js";
import { mayChange } from "../../lib/login.js";
import { Action } from "../../parts/action.js";
import { Ago, Facts, Loaded, Message, RunLink, State, Table } from "../../parts/basics.js";
import { html } from "../../vendor/preact.js";

const EVENTS = [
  ["Time", ({ at }) => html`<${Ago} at=${at} />`, "tight"],
  ["Sender", ({ sender }) => sender],
  ["Id or key", ({ id }) => printable(id ?? "")],
  ["Outcome", ({ outcome }) => html`<${State} state=${outcome} />`, "tight"],
  ["Run", ({ run }) => run && html`<${RunLink} run=${run} />`],
  ["Why it started no run", ({ detail }) => html`<${Message} text=${detail ?? ""} />`, "grow"],
];

function Pause({ job, paused }) {
  const [verb, label] = paused ? ["resume", "Resume triggers"] : ["pause", "Pause triggers"];
  const send = (values) => post(["triggers", job, verb], values);
  return html`<div class="actions"><${Action} label=${label} title=${`${label} of ${job}?`} send=${send} /></div>`;
}

function Body({ job, owner, webhook, watch, paused, authorized, missed_deliveries: missed, events = [] }) {
  const facts = {
    Webhook: webhook && html`<code>${webhook}</code>`,
    Watch: watch && `every ${duration(watch.every_ms)}; it knows ${count(watch.keys, "key")}`,
    "Last look": watch?.looked_at && html`<${Ago} at=${watch.looked_at} />`,
    "Failed looks in a row": watch?.failures > 0 && printable([watch.failures, watch.error].filter(Boolean).join("; ")),
    "Paused by": paused && printable(cause(paused)),
    Problem: !authorized && "its author no longer has permission; apply the job again",
    Missed: missed > 0 && `${missed} ${missed === 1 ? "delivery has" : "deliveries have"} started no run`,
  };
  return html`<div class="above"><${Facts} facts=${facts} />${mayChange(owner) && html`<${Pause} job=${job} paused=${paused} />`}</div>
    <${Table} columns=${EVENTS} rows=${events} empty="There is no event to show." isStacked />`;
}

export default function Triggers({ id }) {
  const live = useLive(() => get(["triggers", id]), [id]);
  return html`<${Loaded} live=${live}>${(trigger) => html`<${Body} ...${trigger} />`}<//>`;
}
