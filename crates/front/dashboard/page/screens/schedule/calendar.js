// The days of a schedule in its zone, with the state that each tick has now.

import { get, list } from "../../lib/api.js";
import { local, number } from "../../lib/format.js";
import { useLive } from "../../lib/live.js";
import { linkWith } from "../../lib/route.js";
import { Counts, countsInWords, Empty, Loaded, RunLink, Section, State, Table } from "../../parts/basics.js";
import { colorOf, tickLink, Wait } from "../../parts/ticks.js";
import { html } from "../../vendor/preact.js";

const DAY_MS = 86_400_000;
const [WEEKS, TICKS_MAX] = [5, 100];

/** The date of an instant, as `2026-12-24`. */
export const dateIn = (zone, instant) => new Date(instant).toLocaleDateString("sv", { timeZone: zone });

/** The dates of the weeks that end with that of `today`, or `back` times as many weeks earlier. */
function datesOf(today, back) {
  const last = new Date(today);
  const monday = last.getTime() - (((last.getUTCDay() + 6) % 7) + 7 * (WEEKS * (back + 1) - 1)) * DAY_MS;
  return Array.from({ length: 7 * WEEKS }, (_, at) => dateIn("UTC", monday + at * DAY_MS));
}

function Days({ dates, days, cut_off, today, upcoming, chosen }) {
  const planned = new Set(upcoming.map((tick) => tick.local.slice(0, 10)));
  const cell = (date, at) => {
    const counts = days[date];
    const day = html`<span>${at === 0 || date.endsWith("-01") ? date.slice(5) : date.slice(8)}</span>`;
    const classes = `${date === today ? "today" : ""} ${counts?.missing ? "hole" : ""}`;
    const isCutOff = cut_off && date <= cut_off;
    if (!counts && !isCutOff)
      return html`<div class=${classes}>${day}<small>${planned.has(date) && "due"}</small></div>`;
    return html`<a class=${classes} href=${linkWith({ day: date !== chosen && date })} aria-current=${date === chosen && "date"}
      title=${`${date}: ${counts ? countsInWords(counts) : "not counted"}`}>
      ${day}${counts && html`<${Counts} counts=${counts} isNarrow />`}${isCutOff && html`<small>…</small>`}
    </a>`;
  };
  return html`<div class="calendar">
      ${["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"].map((name) => html`<small>${name}</small>`)}
      ${dates.map(cell)}
    </div>
    <p class="muted">Hatched days have missing ticks.${cut_off && ` There are too many to count all up to ${cut_off}.`}</p>`;
}

export function Calendar({ id, zone, back, upcoming, chosen }) {
  const today = dateIn(zone, Date.now());
  const dates = datesOf(today, back);
  const live = useLive(() => get(["schedules", id, "days"], { from: dates[0], to: dates.at(-1) }), [id, dates[0]]);
  return html`<${Loaded} live=${live}>${(found) => html`<${Days} ...${{ ...found, dates, today, upcoming, chosen }} />`}<//>
    <p class="pages">
      <a href=${linkWith({ back: back + 1 })}>Earlier weeks</a>
      ${back > 0 && html`<a href=${linkWith({ back: back > 1 && back - 1 })}>Later weeks</a>`}
    </p>`;
}

const NOTES = {
  canceled: "its run was canceled",
  missed: "the ledger says why",
  before_job: "before the job was applied",
};

const COLUMNS = [
  ["Tick", (tick) => html`<a href=${tickLink(tick)}>${local(tick.local)}</a>`, "tight"],
  ["State", (tick) => html`<${State} state=${colorOf(tick)} />`, "tight"],
  ["Run", ({ run }) => run && html`<${RunLink} run=${run} />`, "tight"],
  ["Note", (tick) => (tick.why ? html`<div><${Wait} tick=${tick} /></div>` : NOTES[tick.result]), "grow"],
];

export function TicksOfDay({ id, day }) {
  const load = () => list(["schedules", id, "states"], "ticks", { from: day, to: day, limit: TICKS_MAX });
  return html`<${Section} title=${`Ticks of ${day}`}><${Loaded} live=${useLive(load, [id, day])}>
    ${({
      entries,
      next,
    }) => html`<${Table} columns=${COLUMNS} rows=${entries} empty="This day has no tick." isStacked />
      ${next && html`<${Empty}>These are its last ${number(entries.length)} ticks.<//>`}`}
  <//><//>`;
}
