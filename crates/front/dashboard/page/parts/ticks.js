// Ticks of schedules: those that were, and those to come.

import { count, local, printable } from "../lib/format.js";
import { link } from "../lib/route.js";
import { html } from "../vendor/preact.js";
import { Ago, Message, RunLink, Section, State, Table } from "./basics.js";

const WAITING = { approval: "approval", release: "held" };

/** The state whose color a tick has. Those that the overview counts are `not_run`. */
function stateOf({ outcome, reason, run_state, run_waits_for, repaired_by, state, result }) {
  if (result === "marked") return "marked";
  if (state === "stale") return "stale";
  if (state === "failed" && (repaired_by || run_state === "succeeded")) return "failed";
  if (repaired_by) return "repaired";
  if (outcome === "ran") return WAITING[run_waits_for] ?? run_state ?? "succeeded";
  if (reason === "paused") return "paused";
  return ["excluded", "dst"].includes(reason) ? "skipped" : "not_run";
}

export const Outcome = ({ tick }) =>
  html`<${State} state=${stateOf(tick)} text=${tick.reason === "paused" || tick.run_state || tick.repaired_by || tick.result === "marked" ? undefined : tick.outcome} />`;

export function Ledger({ ticks, withSchedule, empty }) {
  const columns = [
    withSchedule && [
      "Schedule",
      (tick) => html`<a href=${link(["schedules", `${tick.job}:${tick.schedule}`])}>${tick.job}</a>`,
    ],
    [
      "Tick",
      (tick) =>
        html`${local(tick.local)}${tick.count > 1 && html`<small> and ${count(tick.count - 1, "later one")}</small>`}`,
    ],
    ["Outcome", (tick) => html`<${Outcome} tick=${tick} />`],
    [
      "Run",
      (tick) =>
        tick.run &&
        html`<${RunLink} run=${tick.run} />${tick.repaired_by && html`, then <${RunLink} run=${tick.repaired_by} />`}`,
    ],
    ["Trigger", (tick) => tick.trigger],
    ["Reason", (tick) => tick.reason && html`<${Message} text=${printable(tick.reason)} />`, "grow"],
  ];
  return html`<${Table} columns=${columns} rows=${ticks} empty=${empty} isStacked />`;
}

/** The state whose color a tick from a list of states has. */
export const colorOf = ({ state, result }) => (["marked", "skipped"].includes(result) ? result : state);

/** The address of a tick with its runs, on the page of its job. */
export const tickLink = ({ schedule, at }) => link(["jobs", schedule.split(":")[0]], { schedule, tick: at });

/** The latest ticks of a schedule that are in the state `failed`, if there are any. */
export const failedTicks = ({ failed, failed_ticks: ticks }) =>
  ticks &&
  html`${ticks.map((tick, at) => html`${at > 0 && ", "}<a href=${tickLink(tick)}>${local(tick.local)}</a>`)}${
    failed > ticks.length && ` and ${failed - ticks.length} more`
  }`;

/** How many ticks of a schedule are stale or were missed, and the command that runs them, if there are any. */
export function gapsOf({ id, stale, stale_origin: origin = id, missed }) {
  const counts = [stale && `${count(stale, "tick")} stale`, missed && `${count(missed, "tick")} missed`];
  const command = `windlass schedule backfill ${origin} --unfinished --downstream`;
  return (stale || missed) && { text: counts.filter(Boolean).join(", "), command: html`<code>${command}</code>` };
}

/** The same as one of the facts of a page. */
export function gaps(schedule) {
  const found = gapsOf(schedule);
  return found && html`<div>${found.text}: ${found.command}</div>`;
}

const awaitedLink = (tick, at) =>
  html`${at > 0 && ", "}<a href=${tickLink(tick)}>${tick.schedule} of ${local(tick.local)}</a>`;

/** What a tick waits for, with links to those ticks, and the commands that repair that. */
export const Wait = ({ tick: { why, awaited, repairs, expires_at } }) =>
  html`<${Message} text=${why} />${expires_at && html`<small>; it expires <${Ago} at=${expires_at} /></small>`}
    <div>${awaited.filter(({ at }) => at).map(awaitedLink)}</div>
    ${repairs.map((command) => html`<div><code>${command}</code></div>`)}`;

export function WaitingTicks({ ticks }) {
  const columns = [
    ["Tick", (tick) => html`<a href=${tickLink(tick)}>${local(tick.local)}</a>`, "tight"],
    ["Why", (tick) => html`<div><${Wait} tick=${tick} /></div>`, "grow"],
  ];
  return (
    ticks?.length > 0 &&
    html`<${Section} title="Waiting ticks"><${Table} columns=${columns} rows=${ticks} isStacked /><//>`
  );
}

/** The days of a backfill that have failed and are not repaired, if there are any. */
export const failedBackfills = ({ id, backfill_failed, backfill_failures: ticks }) =>
  ticks &&
  html`${ticks.map((tick, at) => html`${at > 0 && ", "}<a href=${link(tick.run ? ["runs", tick.run] : ["schedules", id])}>${local(tick.local)}</a>`)}${
    backfill_failed > ticks.length && ` and ${backfill_failed - ticks.length} more`
  }`;

/** The alerts that have not reached their receivers, if there are any. */
export const undeliveredAlerts = (alerts) =>
  alerts?.map(({ alert, job, error, failed_at, retried }) => {
    const receiver = job ? `job ${job}` : `webhook, ${retried ? "tried again" : "given up"}`;
    return html`<div>${printable(`${alert} (${receiver}): ${error}`)} <small><${Ago} at=${failed_at} /></small></div>`;
  });

const CLOCK_CHANGES = {
  moved: "the clocks skip its time",
  first: "first of two such times",
  second: "second of two such times",
};

export const Preview = ({ preview: { description, zone, ticks } }) => html`<p><b>${description}</b>, in ${zone}</p>
  <ul class="plain">
    ${ticks.slice(0, 5).map(
      (tick) => html`<li>
        ${new Date(`${tick.local.slice(0, 10)}T12:00`).toLocaleDateString("en", { weekday: "short" })} ${local(tick.local)}
        <small> <${Ago} at=${tick.at} />${tick.clock_change && `; ${CLOCK_CHANGES[tick.clock_change]}`}</small>
      </li>`,
    )}
    ${!ticks.length && html`<li>There is no next tick.</li>`}
  </ul>`;
