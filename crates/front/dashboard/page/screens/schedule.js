// One schedule: its next ticks, its calendar and its ledger.

import { get, list } from "../lib/api.js";
import { cause, count, printable } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { mayChange } from "../lib/login.js";
import { link, linkWith } from "../lib/route.js";
import { Counts, countsInWords, Facts, Heading, Loaded, Pages, RunLink, Section, State } from "../parts/basics.js";
import {
  failedBackfills,
  failedTicks,
  gaps,
  Ledger,
  Preview,
  stateOf,
  undeliveredAlerts,
  WaitingTicks,
} from "../parts/ticks.js";
import { html } from "../vendor/preact.js";
import { Actions } from "./schedule/actions.js";

const DAY_MS = 86_400_000;
const [WEEKS, CALENDAR_TICKS_MAX, LEDGER_ROWS] = [5, 1000, 50];

async function load(id, cursor) {
  const [schedule] = (await get(["schedules", id])).schedules;
  const [{ job, definition, downstream }, preview, ledger] = await Promise.all([
    get(["jobs", schedule.job]),
    get(["preview"], { schedule: schedule.id, limit: 100 }),
    list(["schedules", schedule.id, "ticks"], "ticks", { limit: CALENDAR_TICKS_MAX, cursor }),
  ]);
  return { schedule, job, downstream, params: Object.keys(definition.params ?? {}), preview, ledger };
}

/** Days in the zone of the schedule. A day with ticks that did not run is a hole. */
function Calendar({ ledger, upcoming, zone, chosen, isLatest, back }) {
  const days = new Map();
  const note = (tick, state) => {
    const counts = days.get(tick.local.slice(0, 10)) ?? {};
    days.set(tick.local.slice(0, 10), { ...counts, [state]: (counts[state] ?? 0) + (tick.count ?? 1) });
  };
  // A tick that has several entries counts once, with the latest of them.
  const latest = new Map(ledger.entries.toReversed().map((tick) => [`${tick.at} ${tick.count}`, tick]));
  for (const tick of latest.values()) note(tick, stateOf(tick));
  const earliest = ledger.next && ledger.entries.at(-1)?.local.slice(0, 10);
  const planned = new Set(upcoming.map((tick) => tick.local.slice(0, 10)));
  const dayOf = (instant) => new Date(instant).toLocaleDateString("sv", { timeZone: zone });
  const ranges = ledger.entries.filter((tick) => tick.count > 1 && stateOf(tick) === "not_run");
  const gaps = ranges.map((range) => [dayOf(range.at), dayOf(range.last_at)]);
  const today = dayOf(Date.now());
  const last = new Date(isLatest ? today : (ledger.entries[0]?.local.slice(0, 10) ?? today));
  const monday = last.getTime() - (((last.getUTCDay() + 6) % 7) + 7 * (WEEKS * (back + 1) - 1)) * DAY_MS;
  const cell = (_, at) => {
    const date = new Date(monday + at * DAY_MS).toISOString().slice(0, 10);
    const counts = days.get(date);
    const day = html`<span>${at === 0 || date.endsWith("-01") ? date.slice(5) : date.slice(8)}</span>`;
    const isHole = counts?.not_run || gaps.some(([from, to]) => from <= date && date <= to);
    const classes = `${date === today ? "today" : ""} ${isHole ? "hole" : ""}`;
    if (!counts) {
      return html`<div class=${classes}>${day}<small>${date < earliest ? "…" : planned.has(date) && "due"}</small></div>`;
    }
    return html`<a class=${classes} href=${linkWith({ day: date !== chosen && date })} aria-current=${date === chosen && "date"}
      title=${`${date}: ${countsInWords(counts)}`}>${day}<${Counts} counts=${counts} isNarrow /></a>`;
  };
  return html`<div class="calendar">
      ${["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"].map((name) => html`<small>${name}</small>`)}
      ${Array.from({ length: 7 * WEEKS }, cell)}
    </div>
    <p class="pages">
      <a href=${linkWith({ back: back + 1 })}>Earlier weeks</a>
      ${back > 0 && html`<a href=${linkWith({ back: back > 1 && back - 1 })}>Later weeks</a>`}
    </p>
    <p class="muted">Hatched days have ticks that did not run, or lie within a range of them.${earliest && " Earlier ticks are on the next page."}</p>`;
}

function Body({ schedule, preview, ledger, query }) {
  const facts = {
    Job: html`<a href=${link(["jobs", schedule.job])}>${schedule.job}</a>`,
    Cron: schedule.cron && html`<code>${schedule.cron}</code>`,
    "Paused by": schedule.paused && printable(cause(schedule.paused)),
    Running:
      schedule.running.length > 0 && schedule.running.slice(0, 10).map((run) => html`<${RunLink} run=${run} />${" "}`),
    Waiting: schedule.waiting + schedule.backfill > 0 && count(schedule.waiting + schedule.backfill, "tick"),
    "Failures in a row": schedule.failures || null,
    "Failed ticks": schedule.failed !== schedule.backfill_failed && failedTicks(schedule),
    "To repair": gaps(schedule),
    "Failed in a backfill": failedBackfills(schedule),
    "Undelivered alerts": undeliveredAlerts(schedule.undelivered),
  };
  const ofDay = ledger.entries.filter((tick) => !query.day || tick.local.startsWith(query.day));
  const ticks = query.all ? ofDay : ofDay.slice(0, LEDGER_ROWS);
  return html`<${Facts} facts=${facts} />
    <${WaitingTicks} ticks=${schedule.waiting_ticks} />
    <div class="columns">
      <${Section} title=${schedule.paused ? "Next ticks, if it is resumed" : "Next ticks"}><${Preview} preview=${preview} /><//>
      <${Section} title="Calendar">
        <${Calendar} ledger=${ledger} upcoming=${schedule.paused ? [] : preview.ticks} zone=${preview.zone}
          chosen=${query.day} isLatest=${!query.cursor} back=${Math.min(Number(query.back) || 0, 100)} />
      <//>
    </div>
    <${Section} title=${query.day ? `Ledger of ${query.day}` : "Ledger"}>
      <${Ledger} ticks=${ticks} empty="There has been no tick." />
      ${ticks.length < ofDay.length && html`<p class="pages"><a href=${linkWith({ all: true })}>Show all ${ofDay.length}</a></p>`}
      <${Pages} page=${ledger} />
    <//>`;
}

export default function Schedule({ id, query }) {
  const live = useLive(() => load(id, query.cursor), [id, query.cursor]);
  const { schedule, job, params, downstream } = live.data ?? {};
  return html`<${Heading} title=${`Schedule ${schedule?.id ?? id}`} beside=${schedule?.paused && html`<${State} state="paused" />`}>
      ${schedule && mayChange(job.owner) && html`<${Actions} schedule=${schedule} params=${params} isAwaited=${Boolean(downstream)} />`}
    <//>
    <${Loaded} live=${live}>${(data) => html`<${Body} ...${data} query=${query} />`}<//>`;
}
