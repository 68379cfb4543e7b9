// One tick of a job: its state, its runs, the tick that holds it up, and ways to repair both.

import { get, post } from "../../lib/api.js";
import { local, timeIn } from "../../lib/format.js";
import { useLive } from "../../lib/live.js";
import { mayChange } from "../../lib/login.js";
import { link } from "../../lib/route.js";
import { Action } from "../../parts/action.js";
import { Backfill } from "../../parts/backfill.js";
import { Empty, Facts, Field, Loaded, RunLink, Section, State } from "../../parts/basics.js";
import { RunTable } from "../../parts/run-table.js";
import { colorOf, tickLink, Wait } from "../../parts/ticks.js";
import { html } from "../../vendor/preact.js";

/** The longest chain of waiting ticks that is followed. */
const CHAIN_MAX = 20;

const find = async ({ schedule, at }) =>
  (await get(["schedules", schedule, "states"], { from: at, to: at, obstacles: true })).ticks[0];

/** The first tick upstream that does not wait itself, and would not. The node lists those first that need a person. */
async function causeOf(tick) {
  let cause;
  for (let links = 0; links < CHAIN_MAX; links++) {
    const awaited = (cause ?? tick)?.awaited.find(({ at }) => at);
    const next = awaited && (await find(awaited));
    if (!next) break;
    cause = next;
  }
  return cause;
}

/** Beside a tick of another job, the buttons name their own. */
function Actions({ tick: { schedule, at, state, awaited, local: time }, isNamed }) {
  const { data } = useLive(() => get(["jobs", schedule.split(":")[0]]), [schedule]);
  if (["succeeded", "running"].includes(state) || !data || !mayChange(data.job.owner)) return null;
  const which = `${schedule} of ${local(time)}`;
  const backfill = (label, title, downstream) =>
    html`<${Backfill} label=${label} title=${title} id=${schedule} params=${Object.keys(data.definition.params ?? {})}
      wouldWait=${awaited.length > 0} ticksOf=${() => ({ from: at, to: at, unfinished: true, downstream })} />`;
  const mark = ({ reason }) => post(["schedules", schedule, "mark"], { from: at, reason });
  const mayRun = state !== "waiting";
  return html`<div class="actions">
    ${mayRun && data.downstream && backfill(isNamed ? `Repair ${schedule}` : "Repair", `Run ${which}, and all that depends on it?`, true)}
    ${mayRun && !(isNamed && data.downstream) && backfill("Run this tick", `Run only ${which}?`, false)}
    <${Action} label=${isNamed ? `Mark ${schedule} as done` : "Mark as done"} title=${`Mark ${which} as done?`} send=${mark} hasReason=${false}>
      <p>It counts as succeeded without a run, and the ticks that wait for it start.</p>
      <${Field} label="Reason" name="reason" hint="For the audit log." required wide />
    <//>
  </div>`;
}

const stateOf = (tick) =>
  html`<${State} state=${colorOf(tick)} text=${tick.result === "marked" ? "marked as done" : tick.state} />`;

function Cause({ tick }) {
  const facts = {
    Cause: html`<a href=${tickLink(tick)}>${tick.schedule} of ${local(tick.local)}</a>`,
    State: stateOf(tick),
    Run: tick.run && html`<${RunLink} run=${tick.run} />`,
  };
  return html`<div class="above card"><${Facts} facts=${facts} /><${Actions} tick=${tick} isNamed /></div>`;
}

function Runs({ tick, runs }) {
  const own = runs.filter(
    ({ schedule, run }) => schedule === tick.schedule && Date.parse(run.tick) === Date.parse(tick.at),
  );
  return own.length ? html`<${RunTable} rows=${own} />` : html`<${Empty}>None of the runs shown is for this tick.<//>`;
}

function Details({ tick, cause, zone, runs }) {
  const day = tick.local.slice(0, 10);
  const facts = {
    Schedule: !runs && html`<a href=${tickLink(tick)}>${tick.schedule}</a>`,
    State: stateOf(tick),
    Run: !runs && tick.run && html`<${RunLink} run=${tick.run} />`,
    Period: tick.period_start && `${timeIn(zone, tick.period_start)} to ${timeIn(zone, tick.period_end)} in ${zone}`,
    Ledger: html`<a href=${link(["schedules", tick.schedule], { day })}>${day}</a>`,
    Why: tick.why && html`<${Wait} tick=${tick} />`,
  };
  return html`<${Section} title=${`Tick ${local(tick.local)}`}>
    ${cause && html`<${Cause} key=${`${cause.schedule} ${cause.at}`} tick=${cause} />`}
    <div class="above"><${Facts} facts=${facts} /><${Actions} tick=${tick} isNamed=${Boolean(cause)} /></div>
    ${runs && html`<${Runs} tick=${tick} runs=${runs} />`}
  <//>`;
}

/** `runs` are those of the grid, if there is one. The tick is loaded by itself, since it may be older than all of them. */
export function Tick({ schedule, at, runs }) {
  async function load() {
    const [tick, { zone }] = await Promise.all([find({ schedule, at }), get(["preview"], { schedule, limit: 1 })]);
    return { tick, zone, cause: await causeOf(tick) };
  }
  return html`<${Loaded} live=${useLive(load, [schedule, at])}>
    ${(found) => (found.tick ? html`<${Details} ...${found} runs=${runs} />` : html`<${Empty}>There is no such tick.<//>`)}
  <//>`;
}
