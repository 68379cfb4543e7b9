// Runs past ticks of a schedule, after showing which.

import { Problem, post } from "../lib/api.js";
import { count, local } from "../lib/format.js";
import { useLive, useSettled } from "../lib/live.js";
import { html, useState } from "../vendor/preact.js";
import { Action, useFirstSent } from "./action.js";
import { Failure, Warnings } from "./basics.js";
import { changedParams, ParamField } from "./params.js";

const PLANNED_MAX = 62;

/** What a backfill would repeat and leave out in one schedule. */
const remarks = ({ succeeded, left_out }) =>
  `${succeeded ? ` It repeats ${count(succeeded, "tick")} that succeeded.` : ""}${left_out ? ` It leaves out ${count(left_out, "tick")} already waiting or running.` : ""}`;

function Plan({ id, request, wouldWait }) {
  const plan = async () => request && post(["schedules", id, "backfill"], { ...request, dry_run: true });
  const { data, error } = useLive(plan, [request]);
  const more = data?.local.length - PLANNED_MAX;
  const outcome = wouldWait ? "would be queued, and wait" : "would run";
  return html`<${Failure} error=${error} />
    <p role="status">${data && `${count(data.ticks.length, "tick")} of ${id} ${outcome}.${remarks(data)}`}</p>
    ${data && html`<ul class="plain planned">${data.local.slice(0, PLANNED_MAX).map((tick) => html`<li>${local(tick)}</li>`)}${more > 0 && html`<li>and ${more} more</li>`}</ul>`}
    ${data?.downstream?.map((part) => html`<p>${`${count(part.ticks.length, "tick")} of ${part.schedule} would follow.${remarks(part)}`}</p>`)}
    <${Warnings} texts=${data?.warnings} />`;
}

function Fields({ id, params, requestOf, wouldWait, children }) {
  const [values, setValues] = useState({});
  const onInput = ({ target }) => setValues(Object.fromEntries(new FormData(target.form)));
  return html`<div onInput=${onInput}>
      ${children?.(values)}
      ${params.map((name) => html`<${ParamField} name=${name} placeholder="as in the schedule" />`)}
    </div>
    <${Plan} id=${id} request=${requestOf(useSettled(values))} wouldWait=${wouldWait} />`;
}

/**
 * `ticksOf` returns the fields of the request that choose the ticks, once the values of the form suffice for that.
 * `children` may be a function from those values to further fields. `params` are names.
 * `wouldWait` tells that the ticks cannot start yet.
 */
export function Backfill({ id, params, ticksOf, wouldWait, children, ...rest }) {
  const requestOf = (values) => ticksOf(values) && { ...ticksOf(values), params: changedParams(values) };
  const firstSent = useFirstSent();
  async function send(values, key) {
    const query = { unless_since: await firstSent(key) };
    const done = await post(["schedules", id, "backfill"], { ...requestOf(values), reason: values.reason }, { query });
    // A repetition has nothing left to start if the first request has arrived.
    if (!query.unless_since && ![done, ...(done.downstream ?? [])].some(({ ticks }) => ticks.length)) {
      throw new Problem(409, { detail: `Nothing was started, since there is no tick to run.${remarks(done)}` });
    }
  }
  return html`<${Action} send=${send} ...${rest}><${Fields} ...${{ id, params, requestOf, wouldWait, children }} /><//>`;
}
