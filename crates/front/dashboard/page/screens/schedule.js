// One schedule: its next ticks, its calendar and its ledger.

import { get, list } from "../lib/api.js";
import { cause, count, printable } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { mayChange } from "../lib/login.js";
import { link, linkWith } from "../lib/route.js";
import { Facts, Heading, Loaded, Pages, RunLink, Section, State } from "../parts/basics.js";
import {
  failedBackfills,
  failedTicks,
  gaps,
  Ledger,
  Preview,
  undeliveredAlerts,
  WaitingTicks,
} from "../parts/ticks.js";
import { html } from "../vendor/preact.js";
import { Actions } from "./schedule/actions.js";
import { Calendar, dateIn, TicksOfDay } from "./schedule/calendar.js";

const [ENTRIES_MAX, LEDGER_ROWS] = [1000, 50];

async function load(id, cursor) {
  const [schedule] = (await get(["schedules", id])).schedules;
  const [{ job, definition, downstream }, preview, ledger] = await Promise.all([
    get(["jobs", schedule.job]),
    get(["preview"], { schedule: schedule.id, limit: 100 }),
    list(["schedules", schedule.id, "ticks"], "ticks", { limit: ENTRIES_MAX, cursor }),
  ]);
  const specs = definition.schedules ?? [definition.schedule];
  const { overlap = definition.overlap ?? "skip" } =
    specs.find((spec) => spec?.name === schedule.name) ?? specs[0] ?? {};
  return { schedule, job, downstream, overlap, params: Object.keys(definition.params ?? {}), preview, ledger };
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
  const covers = (entry) => entry.local.slice(0, 10) <= query.day && query.day <= dateIn(preview.zone, entry.last_at);
  const ofDay = query.day ? ledger.entries.filter(covers) : ledger.entries;
  const empty = query.day
    ? `No entry ${ledger.next || query.cursor ? "on this page " : ""}is about this day.`
    : "It has no entry yet.";
  const ticks = query.all ? ofDay : ofDay.slice(0, LEDGER_ROWS);
  return html`<${Facts} facts=${facts} />
    <${WaitingTicks} ticks=${schedule.waiting_ticks} />
    <div class="columns">
      <${Section} title=${schedule.paused ? "Next ticks, if it is resumed" : "Next ticks"}><${Preview} preview=${preview} /><//>
      <${Section} title="Calendar">
        <${Calendar} id=${schedule.id} upcoming=${schedule.paused ? [] : preview.ticks} zone=${preview.zone}
          chosen=${query.day} back=${Math.min(Number(query.back) || 0, 100)} />
      <//>
    </div>
    ${query.day && html`<${TicksOfDay} id=${schedule.id} day=${query.day} />`}
    <${Section} title=${query.day ? `Ledger of ${query.day}` : "Ledger"}>
      <${Ledger} ticks=${ticks} empty=${empty} />
      ${ticks.length < ofDay.length && html`<p class="pages"><a href=${linkWith({ all: true })}>Show all ${ofDay.length}</a></p>`}
      <${Pages} page=${ledger} />
    <//>`;
}

export default function Schedule({ id, query }) {
  const live = useLive(() => load(id, query.cursor), [id, query.cursor]);
  const { schedule, job, params, overlap, downstream } = live.data ?? {};
  return html`<${Heading} title=${`Schedule ${schedule?.id ?? id}`} beside=${schedule?.paused && html`<${State} state="paused" />`}>
      ${schedule && mayChange(job.owner) && html`<${Actions} schedule=${schedule} params=${params} overlap=${overlap} isAwaited=${Boolean(downstream)} />`}
    <//>
    <${Loaded} live=${live}>${(data) => html`<${Body} ...${data} query=${query} />`}<//>`;
}
