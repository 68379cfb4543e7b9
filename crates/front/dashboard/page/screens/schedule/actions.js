// What can be done with a schedule.

import { Problem, post } from "../../lib/api.js";
import { count } from "../../lib/format.js";
import { useLive } from "../../lib/live.js";
import { Action, useFirstSent } from "../../parts/action.js";
import { Backfill } from "../../parts/backfill.js";
import { Field, Loaded } from "../../parts/basics.js";
import { html } from "../../vendor/preact.js";

const WHICH = [
  ["", "all"],
  ["failed", "those that have failed"],
  ["missed", "those that did not run"],
  ["unfinished", "all that have not succeeded"],
];

const JOBS = [
  ["", "only this one"],
  ["yes", "also those that wait for it"],
];

/** What a schedule does with a tick while an earlier run has not ended, by the beginning of its `overlap`. */
const OVERLAPS = { skip: "skip this tick", allow: "run beside it", queue: "wait for it", replace: "cancel that run" };

function RunNow({ id, running, overlap, isAwaited }) {
  const usual = OVERLAPS[overlap.split("_")[0]] ?? OVERLAPS.replace;
  const choices = [["", usual], ...(overlap === "allow" ? [] : [["yes", OVERLAPS.allow]])];
  const fate = usual === OVERLAPS.replace ? ", and is canceled unless the tick runs beside it" : "";
  const firstSent = useFirstSent();
  async function send({ force, reason }, key) {
    const unless_since = await firstSent(key);
    const { tick } = await post(["schedules", id, "run"], { force: Boolean(force), reason, unless_since });
    if (tick && tick.outcome !== "ran") {
      const detail = `The tick did not run: ${[tick.outcome, tick.reason].filter(Boolean).join(", ")}.`;
      throw new Problem(409, { detail, hint: tick.run && `Run ${tick.run} has not ended.` });
    }
  }
  return html`<${Action} label="Run now" title=${`Run ${id} now?`} send=${send}>
    ${running.length > 0 && html`<p class="notice">Run ${running.at(-1)} has not ended${fate}.</p>`}
    ${isAwaited && html`<p>Ticks of other jobs that have already run on this period will be stale.</p>`}
    <${Field} label="If another run has not ended" name="force" choices=${choices} wide />
  <//>`;
}

function Dropped({ id }) {
  const live = useLive(() => post(["schedules", id, "backfill"], { cancel: true, dry_run: true }), [id]);
  const part = ({ schedule, ticks }) => `${count(ticks.length, "tick")} of ${schedule}`;
  return html`<${Loaded} live=${live}>
    ${({
      dropped,
      downstream = [],
    }) => html`<p>This drops <b>${count(dropped, "tick")}</b> of ${id}. Runs that have started go on.</p>
      ${downstream.length > 0 && html`<p>It also drops the backfill ticks that wait for those: ${downstream.map(part).join(", ")}.</p>`}`}
  <//>`;
}

/** The node reads the dates, in the zone of the schedule. */
function ticksOf({ from, to, which, downstream }) {
  if (!from && !which) return undefined;
  const range = { from: from || null, to: to || null, local: true };
  return { ...range, ...(which && { [which]: true }), downstream: Boolean(downstream) };
}

export function Actions({ schedule: { id, zone, paused, backfill, running }, params, overlap, isAwaited }) {
  const change = (verb, body) => (values) => post(["schedules", id, verb], { ...values, ...body });
  const fields = ({ which, downstream }) => html`
    <${Field} label="From" name="from" placeholder="3d, or 2026-11-20" hint=${`In ${zone}.`} required=${!which} wide />
    <${Field} label="To" name="to" placeholder="now" wide />
    <${Field} label="Ticks" name="which" choices=${WHICH} value=${which} wide />
    ${isAwaited && html`<${Field} label="Jobs" name="downstream" choices=${JOBS} value=${downstream} wide />`}`;
  const verb = paused ? "Resume" : "Pause";
  return html`<${Action} label=${verb} title=${`${verb} ${id}?`} send=${change(verb.toLowerCase())} />
    <${RunNow} ...${{ id, running, overlap, isAwaited }} />
    <${Backfill} label="Backfill" title=${`Run past ticks of ${id}`} ...${{ id, params, ticksOf }}>${fields}<//>
    ${
      backfill > 0 &&
      html`<${Action} label="Cancel backfill" title=${`Cancel the backfill of ${id}?`} isHarmful
      send=${change("backfill", { cancel: true })}><${Dropped} id=${id} /><//>`
    }`;
}
